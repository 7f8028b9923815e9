/**
 * Resends the results of a search to a topic, oldest first, for example from a dead-letter topic back to its source.
 */
import { h, type JSX } from 'preact'
import { useState } from 'preact/hooks'
import type { NewRecord, RecordRow, SearchEnd, Topic } from '../api.ts'
import { fetchJson, fetchRecords, HttpError, noResponseError } from './api-client.ts'
import { nowMs, rememberedList, rememberList } from './browser.ts'
import { ChangeDialog } from './change-dialog.ts'
import { apiPath, useConsole } from './console-context.ts'
import { ottlaCommand } from './format.ts'
import { Choice, Field, inputOf } from './parts.ts'
import { useRefusal } from './permissions.ts'
import { bytesOfContent } from './record-draft.ts'
import type { RecordSearch } from './record-search.ts'
import { canSendAgain } from './send-record.ts'
import type { Texts } from './texts-en.ts'
import { wholeRecords } from './whole-records.ts'

/** The maximum number of records to resend. Larger sets would take too long in a browser, and require the CLI tool. */
const RECORDS_MAX = 10_000
const PAGE_RECORDS = 1_000
/** The maximum number of truncated records whose full content is fetched concurrently. */
const LOADED_MAX = 8

/**
 * Returns the source of a dead-letter topic, for example `orders` for `orders.dead-letter`. Returns null for other
 * topics.
 */
export function originOf(topic: string): string | null {
  return /^(.+)[._-](?:dead[._-]?letters?|dlq|dlt|errors?|retry)$/i.exec(topic)?.[1] ?? null
}

interface SendAllDialogProps {
  readonly topic: string
  readonly partitions: number
  readonly search: RecordSearch
  /** The query of the search. */
  readonly queryString: string
  readonly onClose: () => void
}

export function SendAllDialog({ topic, partitions, search, queryString, onClose }: SendAllDialogProps): JSX.Element {
  const { t, format } = useConsole()
  const { rows, end } = search
  const [target, setTarget] = useState(originOf(topic) ?? topic)
  // If the search is incomplete, the user must choose the scope. The list may contain only the newest records, and
  // sending those first would reorder the records in the target topic.
  const [scope, setScope] = useState<'shown' | 'all' | null>(end?.cursor == null ? 'shown' : null)
  const [skipsSent, setSkipsSent] = useState(true)
  const [progress, setProgress] = useState({ sent: 0, all: 0 })
  const refusal = useRefusal({ operation: 'write', on: 'topic', name: target })
  const before = sentBefore(topic, target)
  const run = async (): Promise<string> => {
    const found = scope === 'all' ? await allFound({ topic, queryString, t }) : inOrder(rows, queryString)
    // Initialize the set with the records that were already resent, because an earlier attempt may have stopped
    // partway.
    const names = new Set(sentBefore(topic, target).names)
    const wanted = found.filter((row) => !skipsSent || !names.has(nameOf(row)))
    const keepsPartition = target === topic || (await partitionsOf(target)) === partitions
    let sent = 0
    try {
      for (let at = 0; at < wanted.length; at += LOADED_MAX) {
        const whole = await wholeRecords(topic, wanted.slice(at, at + LOADED_MAX))
        for (const row of whole.filter(canSendAgain)) {
          const body = newRecordOf(row, keepsPartition)
          await fetchJson(apiPath('topics', target, 'records'), { method: 'POST', body })
          names.add(nameOf(row))
          setProgress({ sent: ++sent, all: wanted.length })
        }
      }
    } catch (error) {
      const { message, status, code } = error as HttpError
      throw new HttpError(`${t.sentSoFar(sent, wanted.length)} ${message || t.noResponse}`, { status, code })
    } finally {
      if (sent > 0) rememberSent(topic, target, names)
    }
    search.again()
    return [t.allSent(sent, target), sent === wanted.length ? '' : t.notSent(wanted.length - sent)].join(' ')
  }
  const command = ottlaCommand('produce', target || 'TOPIC', ['--json', '--schema', 'none', '--file', `${topic}.jsonl`])
  const isReady = target !== '' && scope !== null
  return h(
    ChangeDialog,
    { title: t.sendTheseAgain, action: t.send, command, ready: isReady, refusal, run, onClose },
    h('p', null, t.sendAllExplained),
    end?.cursor == null
      ? null
      : h(Choice<'shown' | 'all'>, {
          label: t.record,
          value: scope as 'shown',
          options: [
            ['shown', t.sendShown(format.count(rows.length))],
            ['all', t.sendFound],
          ],
          onChange: setScope,
        }),
    h(
      Field,
      { label: t.topic },
      h('input', { value: target, required: true, onInput: (event: Event) => setTarget(inputOf(event)) }),
    ),
    before.names.size === 0
      ? null
      : h(
          'label',
          { class: 'check' },
          h('input', { type: 'checkbox', checked: skipsSent, onChange: () => setSkipsSent(!skipsSent) }),
          t.skipSent(before.names.size, format.time(before.atMs).slice(0, 16)),
        ),
    progress.sent === 0 ? null : h('progress', { value: progress.sent, max: progress.all, 'aria-label': t.send }),
  )
}

/** Returns the rows oldest first. The server returns them either in arrival order or in reverse. */
function inOrder(rows: readonly RecordRow[], queryString: string): readonly RecordRow[] {
  return new URLSearchParams(queryString).has('from') ? rows : rows.toReversed()
}

async function allFound({
  topic,
  queryString,
  t,
}: {
  topic: string
  queryString: string
  t: Texts
}): Promise<RecordRow[]> {
  const query = new URLSearchParams({ from: 'oldest', ...Object.fromEntries(new URLSearchParams(queryString)) })
  query.set('limit', String(PAGE_RECORDS))
  const found: RecordRow[] = []
  let cursor: string | null = null
  for (;;) {
    let end: SearchEnd | null = null
    for await (const some of fetchRecords(topic, { query: query.toString(), cursor })) {
      found.push(...some.filter((line) => line.type === 'record'))
      end ??= some.find((line) => line.type === 'end') ?? null
    }
    if (end === null) throw noResponseError()
    if (end.reason === 'error') throw new HttpError(end.message ?? t.ends.error, { status: 500, code: null })
    if (found.length > RECORDS_MAX) throw new HttpError(t.tooManyToSend(RECORDS_MAX), { status: 400, code: null })
    cursor = end.cursor
    if (cursor === null) return found
  }
}

async function partitionsOf(topic: string): Promise<number> {
  return (await fetchJson<Topic>(apiPath('topics', topic))).partitions
}

function newRecordOf({ partition, key, value, headers }: RecordRow, keepsPartition: boolean): NewRecord {
  return {
    ...(keepsPartition ? { partition } : {}),
    key: bytesOfContent(key),
    value: bytesOfContent(value),
    headers: headers.map((header) => ({ name: header.name, value: bytesOfContent(header.value) })),
  }
}

/** Returns an identifier of the record. It includes the timestamp, because a recreated topic reuses the offsets. */
function nameOf({ partition, offset, timestampMs }: RecordRow): string {
  return `${partition}-${offset}-${timestampMs}`
}

/**
 * Returns the records that this browser has already resent from `topic` to `target`, so that the user does not resend
 * them twice by mistake.
 */
function sentBefore(topic: string, target: string): { readonly atMs: number; readonly names: ReadonlySet<string> } {
  const [to, atMs, ...names] = rememberedList(`sent.${topic}`)
  return to === target ? { atMs: Number(atMs), names: new Set(names) } : { atMs: 0, names: new Set() }
}

function rememberSent(topic: string, target: string, names: ReadonlySet<string>): void {
  rememberList(`sent.${topic}`, [target, String(nowMs()), ...[...names].slice(-RECORDS_MAX)])
}
