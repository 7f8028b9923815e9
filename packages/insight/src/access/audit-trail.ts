/** Searches the audit trail from its newest event backwards, and reports whether the brokers are recording. */
import { type Client, listOffsets } from '@ottla/client'
import { describeTopics } from '@ottla/client/admin'
import { AssignedConsumer, EventLoopShare } from '@ottla/client/consumer'
import type { Masks } from '../records/masks.ts'
import { withReadTimeout } from '../records/read-timeout.ts'
import { isDenied } from '../records/readable-topics.ts'
import type { AuditEntry, AuditPage } from '../views.ts'
import { type AuditFilter, entryOf, matches } from './audit-events.ts'
import { brokerSettings, flagIn } from './broker-settings.ts'
import { KnownPermissions, onTopic } from './known-permissions.ts'

export interface AuditSearch {
  readonly filter: AuditFilter
  /** The cursor of an earlier page. */
  readonly before?: number
  readonly limit: number
  /** Applied before the filter. */
  readonly masks?: Masks | null
  readonly signal: AbortSignal
  /** The number of events after which the search ends with a cursor. */
  readonly readMax?: number
}

type Scan = Pick<AuditPage, 'events' | 'read' | 'reachedMs' | 'cursor'>

const ENABLE = 'audit.enable'
const TOPIC_NAME = 'audit.topic.name'
const DEFAULT_TOPIC = '__audit_log'
const READ_MAX = 100_000
const TIME_MS_MAX = 3_000
/** The number of events in the first window that is read, and in the largest. */
const WINDOW_FIRST = 500
const WINDOW_MAX = 8_000
/** A search by time reads this much further, because a broker queues its events while the topic is unavailable. */
const LATE_MS_MAX = 60 * 60_000
/** An event has the time of its own broker, and is stored under that of the topic's leader. */
const CLOCK_SKEW_MS_MAX = 5 * 60_000
const NOTHING: Scan = { events: [], read: 0, reachedMs: null, cursor: null }

export async function searchAuditTrail(client: Client, search: AuditSearch): Promise<AuditPage> {
  const brokers = [...(await brokerSettings(client, [ENABLE, TOPIC_NAME]))]
  const idsWhere = (flag: boolean | null): number[] =>
    brokers.filter(([, settings]) => flagIn(settings, ENABLE) === flag).map(([id]) => id)
  const recording = idsWhere(true)
  const notRecording = idsWhere(false)
  const unconfirmed = idsWhere(null)
  const named = brokers.filter(([id]) => recording.length === 0 || recording.includes(id))
  const topic = named.map(([, settings]) => settings?.get(TOPIC_NAME)).find(Boolean) ?? DEFAULT_TOPIC
  const about = { topic, recording, notRecording, unconfirmed }
  if (!(await new KnownPermissions().allows(client, onTopic('read', topic))))
    return { ...about, access: 'denied', ...NOTHING }
  try {
    const { error, isInternal } = (await describeTopics(client, [topic]))[0]!
    if (error !== null && error.error !== 'UNKNOWN_TOPIC_OR_PARTITION') throw error
    // Clients can write to an ordinary topic with this name, so its records prove nothing.
    if (error !== null || !isInternal) return { ...about, access: 'missing', ...NOTHING }
    return { ...about, access: 'readable', ...(await scan(client, topic, search)) }
  } catch (error) {
    if (isDenied(error)) return { ...about, access: 'denied', ...NOTHING }
    throw error
  }
}

async function scan(client: Client, topic: string, search: AuditSearch): Promise<Scan> {
  const { limit, readMax = READ_MAX } = search
  const { clock } = client.ports
  const deadlineMs = clock.monotonicMs() + TIME_MS_MAX
  const { start, end } = await rangeOf(client, topic, search)
  // An event can be stored twice.
  const found = new Map<string, AuditEntry>()
  let until = end
  let size = WINDOW_FIRST
  let reachedMs: number | null = null
  while (until > start && end - until < readMax && clock.monotonicMs() < deadlineMs) {
    const from = Math.max(start, until - size, end - readMax)
    const window = await readWindow(client, { topic, from, until }, search)
    for (const entry of window.entries.toReversed()) {
      if (!found.has(entry.id)) found.set(entry.id, entry)
      if (found.size < limit) continue
      const cursor = entry.offset > start ? entry.offset : null
      return { events: [...found.values()], read: end - entry.offset, reachedMs: entry.timeMs, cursor }
    }
    reachedMs = window.firstMs ?? reachedMs
    until = from
    size = Math.min(WINDOW_MAX, 2 * size)
  }
  return { events: [...found.values()], read: end - until, reachedMs, cursor: until > start ? until : null }
}

async function rangeOf(client: Client, topic: string, { filter, before = Infinity, signal }: AuditSearch) {
  const offsetAt = async (at: 'beginning' | 'end' | { timestampMs: number }): Promise<number> =>
    (await listOffsets(client, [{ topic, partition: 0, at }], { signal }))[0]!.offset
  const { fromMs = 0, untilMs } = filter
  const [last, first, late] = await Promise.all([
    offsetAt('end'),
    offsetAt(fromMs > CLOCK_SKEW_MS_MAX ? { timestampMs: fromMs - CLOCK_SKEW_MS_MAX } : 'beginning'),
    untilMs === undefined ? -1 : offsetAt({ timestampMs: untilMs + LATE_MS_MAX }),
  ])
  // A negative offset means that nothing has been stored since that time.
  return { start: first < 0 ? last : first, end: Math.min(before, late < 0 ? last : late) }
}

async function readWindow(
  client: Client,
  range: { readonly topic: string; readonly from: number; readonly until: number },
  { filter, masks, signal }: AuditSearch,
): Promise<{ readonly entries: readonly AuditEntry[]; readonly firstMs: number | null }> {
  const options = { assignments: [{ ...range, partition: 0 }], onOutOfRange: 'beginning' } as const
  await using consumer = await AssignedConsumer.open(client, options, { signal })
  const share = new EventLoopShare(client.ports)
  const entries: AuditEntry[] = []
  let firstMs: number | null = null
  for await (const batch of withReadTimeout(consumer, { signal })) {
    for (const record of batch.records()) {
      firstMs ??= record.timestampMs
      const entry = entryOf(record, masks)
      if (matches(entry, filter)) entries.push(entry)
      await share.next()
    }
  }
  return { entries, firstMs }
}
