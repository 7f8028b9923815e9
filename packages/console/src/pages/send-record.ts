/**
 * The dialog that produces a record to any topic. The record is either new or a copy of an existing record, which the
 * user may edit.
 */
import { h, type JSX } from 'preact'
import { useRef, useState } from 'preact/hooks'
import type { Bytes, Content, NewRecord, RecordPlace, RecordRow, SubjectEntry } from '../api.ts'
import { fetchJson } from './api-client.ts'
import { ChangeDialog } from './change-dialog.ts'
import { apiPath, useConsole } from './console-context.ts'
import { useData } from './data.ts'
import { ottlaCommand, shellQuote } from './format.ts'
import { Caution, Choice, Field, Icon, inputOf } from './parts.ts'
import { useRefusal } from './permissions.ts'
import { base64OfHex, bytesOfBase64, hexOf, type jsonContent } from './record-export.ts'
import { useRegistryOption } from './schema-changes.ts'

/** The maximum length of the displayed command. A longer command would fill the dialog. */
const COMMAND_LENGTH_MAX = 600

/** `schema`: JSON that the server encodes. It is shown and sent as `text` while the topic has no schema. */
type Form = 'schema' | 'text' | 'null' | 'hex'

interface Draft {
  readonly form: Form
  readonly text: string
}

interface HeaderDraft extends Draft {
  readonly name: string
  /** A header that is resent may have an empty name. */
  readonly isNew?: true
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
  const [value, setValue] = useState<Draft>(record === undefined ? { form: 'schema', text: '' } : draftOf(record.value))
  const [headers, setHeaders] = useState<readonly HeaderDraft[]>(
    (record?.headers ?? []).map((header) => ({ name: header.name, ...draftOf(header.value) })),
  )
  const refusal = useRefusal({ operation: 'write', on: 'topic', name: target })
  // Unlike a request for one subject, the list causes no denied request.
  const { data: subjects, failure } = useData<readonly SubjectEntry[]>('subjects')
  const registry = useRegistryOption()
  const [keySubject, valueSubject] = [`${target}-key`, `${target}-value`].map((subject) =>
    subjects?.some(({ name }) => name === subject) ? subject : null,
  ) as [string | null, string | null]
  const encode = [
    ...(key.form === 'schema' && keySubject !== null ? (['key'] as const) : []),
    ...(value.form === 'schema' && valueSubject !== null ? (['value'] as const) : []),
  ]
  // The bytes of a key that the server encodes may differ from the record's.
  const isPlaced = record !== undefined && !encode.includes('key')
  const own = isPlaced ? ownPartition(record, { topic, target, key: bytesOf(key) }) : null
  const partition = chosen ?? own ?? ''
  const body: NewRecord = {
    ...(partition === '' ? {} : { partition: Number(partition) }),
    key: bytesOf(key),
    value: bytesOf(value),
    ...(encode.length === 0 ? {} : { encode }),
    ...(headers.length === 0
      ? {}
      : { headers: headers.map((header) => ({ name: header.name, value: bytesOf(header) })) }),
  }
  const run = async (): Promise<string> => {
    const position = await fetchJson<RecordPlace>(apiPath('topics', target, 'records'), { method: 'POST', body })
    onSent?.()
    return t.recordSent(position.partition, format.count(position.offset))
  }
  // Until the subjects have loaded, JSON for a topic with a schema would be sent as text.
  const isLoading = value.form === 'schema' && subjects === null && failure === null
  const isReady =
    target !== '' &&
    !isLoading &&
    [key, value, ...headers].every(({ form, text }) => form !== 'hex' || /^(?:\s*[0-9a-f]{2})*\s*$/i.test(text))
  return h(
    ChangeDialog,
    {
      title: record === undefined ? t.sendRecord : t.sendAgain,
      action: t.send,
      command: commandOf(target, body, registry),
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
    h(DraftField, { title: t.key, draft: key, change: setKey, subject: keySubject, original: record?.key, rows: 1 }),
    h(DraftField, {
      title: t.value,
      draft: value,
      change: setValue,
      subject: valueSubject,
      original: record?.value,
      rows: 6,
      hint: t.tombstoneExplained,
    }),
    h(HeaderFields, { headers, change: setHeaders }),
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
  /** Null if the topic has no schema for this part. */
  readonly subject: string | null
  /** The content that is resent. */
  readonly original: Content | undefined
  readonly rows: number
  readonly hint?: string
}

function DraftField({ title, draft, change, subject, original, rows, hint }: DraftFieldProps): JSX.Element {
  const { t } = useConsole()
  const form = draft.form === 'schema' && subject === null ? 'text' : draft.form
  return h(
    'div',
    { class: 'draft' },
    h(
      'header',
      null,
      h('span', null, title),
      h(Choice<Form>, {
        label: t.formOf(title),
        value: form,
        options: [
          ...(subject === null ? [] : [['schema', t.asSchema] as const]),
          ['text', t.asText],
          ['hex', t.asHex],
          ['null', 'null'],
        ],
        onChange: (chosen) => change(withForm(draft, { form: chosen, original })),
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
    subject !== null && form === 'schema' ? h('p', { class: 'dim' }, t.sentWithSchema(subject)) : null,
    subject !== null && form === 'text' ? h(Caution, {}, t.sentWithoutSchema(subject)) : null,
  )
}

/** Until the user edits a record that was decoded, its text follows the form: JSON, or the bytes in hex. */
function withForm(draft: Draft, { form, original }: { form: Form; original: Content | undefined }): Draft {
  if (original?.original === undefined) return { ...draft, form }
  const hex = draftOf(original).text
  const json = original.scalar === 'string' ? JSON.stringify(original.text) : original.text
  const isUnchanged = draft.text === hex || draft.text === json
  return { form, text: isUnchanged ? (form === 'hex' ? hex : json) : draft.text }
}

function HeaderFields(props: {
  readonly headers: readonly HeaderDraft[]
  readonly change: (headers: readonly HeaderDraft[]) => void
}): JSX.Element {
  const { t } = useConsole()
  const { headers, change } = props
  const add = useRef<HTMLButtonElement>(null)
  const forms = Object.entries({ text: t.asText, hex: t.asHex, null: 'null' })
  const row = (header: HeaderDraft, index: number): JSX.Element => {
    const title = t.headerNumber(index + 1)
    const bound = (member: 'name' | 'text' | 'form') => ({
      value: header[member],
      spellcheck: false,
      onInput: (event: Event) => change(headers.with(index, { ...header, [member]: inputOf(event) })),
    })
    const remove = (): void => {
      change(headers.toSpliced(index, 1))
      add.current?.focus()
    }
    return h(
      'div',
      { key: index, class: 'header-draft' },
      h('input', {
        ...bound('name'),
        'aria-label': t.nameOfHeader(title),
        placeholder: t.name,
        required: header.isNew,
      }),
      h('input', { ...bound('text'), 'aria-label': title, placeholder: t.value, disabled: header.form === 'null' }),
      h(
        'select',
        { ...bound('form'), 'aria-label': t.formOf(title) },
        forms.map(([value, label]) => h('option', { key: value, value }, label)),
      ),
      h(
        'button',
        { type: 'button', class: 'quiet only-icon', onClick: remove },
        h(Icon, { name: 'close', label: t.removeHeader(title) }),
      ),
    )
  }
  const append = (): void => change([...headers, { name: '', form: 'text', text: '', isNew: true }])
  return h(
    'div',
    { class: 'references', role: 'group', 'aria-label': t.headers },
    headers.length === 0 ? null : h('span', null, t.headers),
    headers.map(row),
    h(
      'button',
      { key: 'add', ref: add, type: 'button', class: 'quiet', onClick: append },
      h(Icon, { name: 'plus' }),
      t.addHeader,
    ),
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
function commandOf(topic: string, record: NewRecord, registry: readonly string[]): string {
  const { partition, key, headers = [], encode = [] } = record
  const plain = (bytes: Bytes): ReturnType<typeof jsonContent> =>
    bytes !== null && 'text' in bytes ? bytes.text : bytes
  // JSON is inserted as it was typed, so that its numbers keep all digits.
  const jsonOf = (part: 'key' | 'value'): string => {
    const content = plain(record[part])
    if (typeof content !== 'string' || !encode.includes(part)) return JSON.stringify(content)
    return content.trim().replaceAll(/\s*\n\s*/g, ' ') || '…'
  }
  const pairs = headers.map((header) => ({ key: header.name, value: plain(header.value) }))
  const members = [
    ...(key === null ? [] : [`"key":${jsonOf('key')}`]),
    `"value":${jsonOf('value')}`,
    ...(headers.length === 0 ? [] : [`"headers":${JSON.stringify(pairs)}`]),
    ...(partition === undefined ? [] : [`"partition":${JSON.stringify(partition)}`]),
  ]
  const line = `{${members.join(',')}}`
  const schemas = encode.flatMap((part) => [part === 'key' ? '--key-schema' : '--schema', 'latest'])
  if (schemas.length > 0) schemas.push(...registry)
  const produce = (...options: string[]): string => ottlaCommand('produce', topic || 'TOPIC', [...options, ...schemas])
  if (line.length > COMMAND_LENGTH_MAX) return produce('--json', '--file', 'record.json')
  // Use printf if the line contains a backslash, because `echo` interprets backslashes in some shells.
  const print = line.includes('\\') ? "printf '%s\\n'" : 'echo'
  return `${print} ${shellQuote(line)} | ${produce('--json')}`
}
