/**
 * The dialog that produces a record to any topic. The record is either new or a copy of an existing record, which the
 * user may edit.
 */
import { h, type JSX } from 'preact'
import { useState } from 'preact/hooks'
import type { Bytes, Content, NewRecord, RecordPlace, RecordRow, SubjectEntry } from '../api.ts'
import { fetchJson } from './api-client.ts'
import { ChangeDialog } from './change-dialog.ts'
import { apiPath, useConsole } from './console-context.ts'
import { useData } from './data.ts'
import { ottlaCommand, shellQuote } from './format.ts'
import { Caution, Choice, Field, inputOf } from './parts.ts'
import { useRefusal } from './permissions.ts'
import { base64OfHex, bytesOfBase64, hexOf, type jsonContent } from './record-export.ts'

/** The maximum length of the displayed command. A longer command would fill the dialog. */
const COMMAND_LENGTH_MAX = 600

type Form = 'text' | 'null' | 'hex'

interface Draft {
  readonly form: Form
  readonly text: string
}

const NULL: Draft = { form: 'null', text: '' }

/**
 * Whether the record can be resent. The record's exact bytes must be available, and its transaction must not be
 * aborted.
 */
export function canSendAgain({ key, value, headers, moreHeaders, transaction }: RecordRow): boolean {
  if (transaction !== undefined || moreHeaders !== undefined) return false
  const isExact = ({ as, cut, masked, original }: Content): boolean =>
    !cut && masked !== true && (original !== undefined || ['null', 'json', 'text', 'hex'].includes(as))
  return [key, value, ...headers.map((header) => header.value)].every(isExact)
}

interface SendRecordDialogProps {
  readonly topic: string
  readonly record?: RecordRow
  readonly onClose: () => void
  readonly onSent?: () => void
}

export function SendRecordDialog({ topic, record, onClose, onSent }: SendRecordDialogProps): JSX.Element {
  const { t, format } = useConsole()
  const [target, setTarget] = useState(topic)
  // The partition that the user has chosen, or null until the user chooses one.
  const [chosen, setChosen] = useState<string | null>(null)
  const [key, setKey] = useState<Draft>(record === undefined ? NULL : draftOf(record.key))
  const [value, setValue] = useState<Draft>(record === undefined ? { form: 'text', text: '' } : draftOf(record.value))
  const refusal = useRefusal({ operation: 'write', on: 'topic', name: target })
  // Unlike a request for one subject, the list causes no denied request.
  const { data: subjects } = useData<readonly SubjectEntry[]>('subjects')
  const schemaCaution = ({ form }: Draft, subject: string, option: string): JSX.Element | null =>
    form === 'text' && subjects?.some(({ name }) => name === subject)
      ? h(Caution, {}, t.sentWithoutSchema(subject, ottlaCommand('produce', target, [option, 'latest'])))
      : null
  const headers = record?.headers ?? []
  const own = record === undefined ? null : ownPartition(record, { topic, target, key: bytesOf(key) })
  const partition = chosen ?? own ?? ''
  const body: NewRecord = {
    ...(partition === '' ? {} : { partition: Number(partition) }),
    key: bytesOf(key),
    value: bytesOf(value),
    ...(headers.length === 0
      ? {}
      : { headers: headers.map((header) => ({ name: header.name, value: bytesOfContent(header.value) })) }),
  }
  const run = async (): Promise<string> => {
    const position = await fetchJson<RecordPlace>(apiPath('topics', target, 'records'), { method: 'POST', body })
    onSent?.()
    return t.recordSent(position.partition, format.count(position.offset))
  }
  const isReady =
    target !== '' && [key, value].every(({ form, text }) => form !== 'hex' || /^(?:\s*[0-9a-f]{2})*\s*$/i.test(text))
  return h(
    ChangeDialog,
    {
      title: record === undefined ? t.sendRecord : t.sendAgain,
      action: t.send,
      command: commandOf(target, body),
      ready: isReady,
      refusal,
      run,
      onClose,
    },
    h(
      'div',
      { class: 'row' },
      h(
        Field,
        { label: t.topic },
        h('input', { value: target, required: true, onInput: (event: Event) => setTarget(inputOf(event)) }),
      ),
      h(
        Field,
        { label: own !== null && partition === own ? t.partitionAsBefore : t.partition },
        h('input', {
          type: 'number',
          min: 0,
          value: partition,
          placeholder: t.byKey,
          onInput: (event: Event) => setChosen(inputOf(event)),
        }),
      ),
    ),
    h(DraftField, { title: t.key, draft: key, change: setKey, rows: 1 }),
    schemaCaution(key, `${target}-key`, '--key-schema'),
    h(DraftField, { title: t.value, draft: value, change: setValue, rows: 6, hint: t.tombstoneExplained }),
    schemaCaution(value, `${target}-value`, '--schema'),
    headers.length === 0 ? null : h('p', { class: 'dim' }, t.headersStay(headers.length)),
  )
}

/**
 * Returns the record's original partition, if the topic and key are unchanged. Many clients use a different partitioner
 * than the console, so partitioning by key could send the record to another partition. The record could then overtake
 * older records with that key or, as a tombstone, fail to delete them.
 */
export function ownPartition(
  { partition, key }: RecordRow,
  sent: { readonly topic: string; readonly target: string; readonly key: Bytes },
): string | null {
  const isSame = sent.target === sent.topic && JSON.stringify(sent.key) === JSON.stringify(bytesOfContent(key))
  return isSame ? String(partition) : null
}

interface DraftFieldProps {
  readonly title: string
  readonly draft: Draft
  readonly change: (draft: Draft) => void
  readonly rows: number
  readonly hint?: string
}

function DraftField({ title, draft, change, rows, hint }: DraftFieldProps): JSX.Element {
  const { t } = useConsole()
  return h(
    'div',
    { class: 'draft' },
    h(
      'header',
      null,
      h('span', null, title),
      h(Choice<Form>, {
        label: t.formOf(title),
        value: draft.form,
        options: [
          ['text', t.asText],
          ['hex', t.asHex],
          ['null', 'null'],
        ],
        onChange: (form) => change({ ...draft, form }),
      }),
    ),
    draft.form === 'null'
      ? h('p', { class: 'dim' }, hint ?? t.noKey)
      : h('textarea', {
          rows,
          value: draft.text,
          spellcheck: false,
          'aria-label': title,
          onInput: (event: Event) => change({ ...draft, text: inputOf(event) }),
        }),
  )
}

function draftOf({ as, text, original }: Content): Draft {
  // Use the original bytes, because the displayed text of a format such as Avro differs from the bytes to send.
  if (original !== undefined) return { form: 'hex', text: hexOf(bytesOfBase64(original)) }
  return { form: as === 'null' || as === 'hex' ? as : 'text', text }
}

/** Returns the bytes of the content. They are exact only if `canSendAgain` is true. */
export function bytesOfContent(content: Content): Bytes {
  return bytesOf(draftOf(content))
}

function bytesOf({ form, text }: Draft): Bytes {
  if (form === 'null') return null
  return form === 'hex' ? { base64: base64OfHex(text) } : { text }
}

/** Returns the equivalent `ottla produce` command, which takes the record in the format of `ottla consume --json`. */
function commandOf(topic: string, { partition, key, value, headers = [] }: NewRecord): string {
  const plain = (bytes: Bytes): ReturnType<typeof jsonContent> =>
    bytes !== null && 'text' in bytes ? bytes.text : bytes
  const line = JSON.stringify({
    ...(key === null ? {} : { key: plain(key) }),
    value: plain(value),
    ...(headers.length === 0
      ? {}
      : { headers: headers.map((header) => ({ key: header.name, value: plain(header.value) })) }),
    ...(partition === undefined ? {} : { partition }),
  })
  const produce = (...options: string[]): string => ottlaCommand('produce', topic || 'TOPIC', options)
  if (line.length > COMMAND_LENGTH_MAX) return produce('--json', '--file', 'record.json')
  // Use printf if the line contains a backslash, because `echo` interprets backslashes in some shells.
  const print = line.includes('\\') ? "printf '%s\\n'" : 'echo'
  return `${print} ${shellQuote(line)} | ${produce('--json')}`
}
