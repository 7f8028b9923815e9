/**
 * The records of a repartition topic. An *event* is one record of the application, and a *channel* is the sequence of
 * events that one task sends to the topic. A channel's *watermark* is the event time that it has reached.
 *
 * A record of the topic has no key. Its value is a `Pack`, encoded by `encodeValue`: a batch of events, a channel's
 * watermark before the events, its watermark and status after them, and the same for other channels of the instance.
 *
 * At a commit, an instance merges the unsent events of its tasks, and attaches the watermarks to them. A partition
 * without events gets one record with watermarks each second, so their cost grows with the number of instances and not
 * with the number of tasks.
 *
 * Invariant: a partition receives a channel's watermark only after all earlier events of that channel.
 */
import { getOrInsert } from '@ottla/base'
import type { ProducerRecord } from '@ottla/client/producer'
import type { RecordHeader } from '@ottla/protocol/records'
import type { ChannelStatus, ChannelUpdate, UnsentEvents } from '../topology.ts'

const PACK_VERSION = 1
/**
 * The version of a pack with `failures`. Release 0.3.0 stops at it, whereas it would skip the failures of a version
 * that it knows.
 */
const FAILURE_PACK_VERSION = 2
/** The maximum length of a pack's events, in characters. A larger event is sent in a record of its own. */
export const PACK_LENGTH_MAX = 16 * 1024
/**
 * A finished reader discards the end markers of its channels, so that they cannot end a later run. The reader needs the
 * markers again if it or one of its writers restarts within the same run. So an ended channel resends its marker at
 * this interval, at the same wall-clock times in all tasks.
 */
export const END_RESEND_MS = 5000
/** The minimum interval between the records to a partition that have only watermarks. */
const HEARTBEAT_MS = 1000
/** A pack's `baseMs` is a multiple of this, so that the events of different tasks can share a pack. */
const BASE_STEP_MS = 1_000_000

/**
 * The timestamp is relative to the pack's `baseMs`, and the watermark is relative to the timestamp, because small
 * integers are cheap to serialize.
 */
export type Event = [
  sinceBaseMs: number,
  watermarkAheadMs: number,
  key: unknown,
  value: unknown,
  headers?: RecordHeader[],
]
/** A watermark is null until the channel has one. */
export type ChannelReport = [channel: number, watermarkMs: number | null, status: ChannelStatus]
/** A reader that ignores `others` only advances its watermark later. */
export type Pack = [
  version: number,
  ...own: ChannelReport,
  beforeMs: number | null,
  events: Event[],
  baseMs: number,
  others?: ChannelReport[],
  /** Records for `failed()` of the reading operator. Each value is a `Failed`. */
  failures?: Event[],
]

type Header = Pick<ChannelUpdate, 'channel' | 'watermarkMs' | 'status'>

const NO_EVENTS: UnsentEvents = { texts: [], length: 0, baseMs: 0, beforeMs: -Infinity }

export function baseOf(timestampMs: number): number {
  return timestampMs - (timestampMs % BASE_STEP_MS)
}

export function packOf(
  header: Header,
  { texts, beforeMs, baseMs }: UnsentEvents,
  others: readonly Header[] = [],
): string {
  const rest = others.length === 0 ? '' : `,[${others.map((other) => `[${reportOf(other)}]`).join()}]`
  // `join` makes one flat string. With `+`, each event would remain an object that the garbage collector copies until
  // the commit.
  return `[${PACK_VERSION},${reportOf(header)},${JSON.stringify(beforeMs)},[${texts.join()}],${baseMs}${rest}]`
}

/** A failure travels alone, and leaves the channel's watermark unchanged. `event` is relative to a base of 0. */
export function failurePackOf(channel: number, event: string): string {
  return `[${FAILURE_PACK_VERSION},${channel},null,"active",null,[],0,[],[${event}]]`
}

/** Whether the text begins like a pack of a known version. */
export function isPack(text: string): boolean {
  return text.startsWith(`[${PACK_VERSION},`) || text.startsWith(`[${FAILURE_PACK_VERSION},`)
}

function reportOf({ channel, watermarkMs, status }: Header): string {
  return `${channel},${JSON.stringify(watermarkMs)},${JSON.stringify(status)}`
}

/** What a partition has last received from this instance. */
interface Target {
  readonly headers: Map<number, Header>
  sentMs: number
}

/** Turns the channel updates of a commit into records. It must be replaced after a rollback or a rebalance. */
export class PackMerger {
  readonly #targets = new Map<string, Target[]>()

  /** Returns the records for each topic. With `isUrgent`, no watermark waits for the heartbeat interval. */
  merge(
    updates: readonly ChannelUpdate[],
    options: { nowMs: number; isUrgent: boolean },
  ): Map<string, ProducerRecord[]> {
    const records = new Map<string, ProducerRecord[]>()
    for (const [topic, channels] of Map.groupBy(updates, (update) => update.topic)) {
      const targets = getOrInsert(this.#targets, topic, () =>
        channels[0]!.unsent.map(() => ({ headers: new Map(), sentMs: -Infinity })),
      )
      const packs = targets.flatMap((target, partition) =>
        packsFor(channels, { target, partition, ...options }).map((value) => ({ partition, value })),
      )
      if (packs.length > 0) records.set(topic, packs)
    }
    return records
  }
}

function packsFor(
  channels: readonly ChannelUpdate[],
  { target, partition, nowMs, isUrgent }: { target: Target; partition: number; nowMs: number; isUrgent: boolean },
): string[] {
  const resendsEnd = Math.floor(nowMs / END_RESEND_MS) !== Math.floor(target.sentMs / END_RESEND_MS)
  const changed = channels.filter(({ channel, watermarkMs, status }) => {
    const sent = target.headers.get(channel)
    return sent?.watermarkMs !== watermarkMs || sent.status !== status || (status === 'ended' && resendsEnd)
  })
  const batches = batchesFor(channels, partition)
  if (batches.length === 0) {
    const isDue = isUrgent || Math.abs(nowMs - target.sentMs) >= HEARTBEAT_MS
    if (changed.length === 0 || !isDue) return []
    batches.push({ header: changed[0]!, events: NO_EVENTS })
  }
  for (const { channel, watermarkMs, status } of changed) target.headers.set(channel, { channel, watermarkMs, status })
  target.sentMs = nowMs
  return batches.map(({ header, events }, index) =>
    packOf(header, events, index === batches.length - 1 ? changed.filter((one) => one !== header) : []),
  )
}

function batchesFor(channels: readonly ChannelUpdate[], partition: number): { header: Header; events: UnsentEvents }[] {
  const batches: { header: Header; events: UnsentEvents }[] = []
  for (const header of channels) {
    const events = header.unsent[partition]!
    if (events === null) continue
    const last = batches.at(-1)?.events
    if (header.packsEvents && last?.baseMs === events.baseMs && last.length + events.length <= PACK_LENGTH_MAX) {
      last.texts.push(...events.texts)
      last.length += events.length
    } else batches.push({ header, events })
  }
  return batches
}
