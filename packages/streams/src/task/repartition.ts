/**
 * The writer and the reader of a repartition topic. Each upstream task is a channel into each partition, with its own event time.
 *
 * A record has no key. Its value is a `Pack`, encoded by `encodeValue`: a batch of events, the channel's watermark before the events, and
 * its watermark and status after them. A pack without events reports only the watermark and status. The reader stores its `Channels` in the
 * store of the operator that it feeds, under "i" and the topic.
 *
 * Invariant: an event carries its source partition's watermark, which determines whether it is late. Windows close at the minimum watermark
 * of the channels, which is never higher. Repartitioning therefore never makes a record late, regardless of how the channels interleave. An
 * idle channel keeps sending heartbeats, and holds back the minimum when they stop (combined-time.ts).
 */
import type { RecordHeader } from '@ottla/protocol/records'
import { decodeValue, encodeValue } from '../encoding/values.ts'
import { CombinedTime } from '../operators/combined-time.ts'
import { type Item, NO_HEADERS, type Receiver, type Scope } from '../operators/operator.ts'
import { calling, ENCODINGS_IN_FLIGHT_MAX } from '../operators/stateless.ts'
import type { Store } from '../topology.ts'
import { Input, type InputOptions } from './input.ts'
import { type KeyFormat, partitionOfKey } from './key-formats.ts'

const PACK_VERSION = 1
/** The maximum length of a packed record, in characters. A larger event is sent in a record of its own. */
const PACK_LENGTH_MAX = 16 * 1024
/**
 * A finished reader discards the end markers of its channels, so that they cannot end a later run. The reader needs the markers again if it
 * or one of its writers restarts within the same run. So an ended channel resends its marker at this interval, at the same wall-clock times
 * in all tasks.
 */
export const END_RESEND_MS = 5000

/** A number is the wall-clock time up to which the channel is confirmed to be idle. */
type Status = 'active' | 'ended' | number
/**
 * The timestamp is relative to the pack's `baseMs`, and the watermark is relative to the timestamp, because small integers are cheap to
 * serialize.
 */
type Event = [sinceBaseMs: number, watermarkAheadMs: number, key: unknown, value: unknown, headers?: RecordHeader[]]
/** The value of a repartition record. A watermark is null until the channel has one. */
type Pack = [
  version: number,
  channel: number,
  afterMs: number | null,
  status: Status,
  beforeMs: number | null,
  events: Event[],
  baseMs: number,
]

interface Channels {
  watermarkMs: number
  /** The highest timestamp of the packs so far, which is the wall-clock time at which their writer sent them. */
  sentMs: number
  /** Whether the last bounded run was processed completely. The channels are then stored as active, for the next run. */
  isFinished: boolean
  readonly channels: { watermarkMs: number; status: Status }[]
}

export interface WriterOptions {
  readonly topic: string
  readonly keyFormat: KeyFormat
  /** Whether watermarks are sent. If no downstream operator uses event time, only the start and the end of a channel are reported. */
  readonly sendsTime: boolean
  readonly packsEvents: boolean
}

export function repartitionWriter(scope: Scope, options: WriterOptions): Receiver {
  const writer = new PackWriter(scope, options)
  const { partition, partitionCounts } = scope.context
  const target = { keyFormat: options.keyFormat, count: partitionCounts.get(options.topic)! }
  return calling<number>(scope, {
    concurrency: ENCODINGS_IN_FLIGHT_MAX,
    idOf: () => null,
    call: ({ key }) => (key === null ? partition % target.count : partitionOfKey(key, target)),
    deliver: (item, to) => writer.write(item, to),
    next: writer,
  })
}

class PackWriter {
  readonly #scope: Scope
  readonly #options: WriterOptions
  /** For each partition, the unsent events, their total length and times, and the header of the last pack. */
  readonly #targets: { events: string[]; length: number; baseMs: number; beforeMs: number; sentHeader: string }[]
  #watermarkMs = -Infinity
  #status: Status = 'active'
  #endRound = 0

  constructor(scope: Scope, options: WriterOptions) {
    this.#scope = scope
    this.#options = options
    const length = scope.context.partitionCounts.get(options.topic)!
    this.#targets = Array.from({ length }, () => ({
      events: [],
      length: 0,
      baseMs: 0,
      beforeMs: -Infinity,
      sentHeader: '',
    }))
    scope.drains.push(() => this.#flushAll())
  }

  write(item: Item, partition: number): void {
    const { key, value, timestampMs, watermarkMs, headers } = item
    const target = this.#targets[partition]!
    if (target.length === 0) {
      target.baseMs = timestampMs
      target.beforeMs = this.#watermarkMs
    }
    const event: Event = [timestampMs - target.baseMs, watermarkMs - timestampMs, key, value]
    if (headers.length > 0) event.push(headers.map((header) => ({ key: header.key, value: header.value })))
    const text = encodeValue(event)
    if (target.length > 0 && target.length + text.length > PACK_LENGTH_MAX) {
      this.#flush(partition)
      this.write(item, partition)
      return
    }
    target.events.push(text)
    target.length += text.length + 1
    if (!this.#options.packsEvents) this.#flush(partition)
  }

  advance(watermarkMs: number, idleAsOfMs: number | null): void {
    if (watermarkMs === Infinity) this.#status = 'ended'
    else if (!this.#options.sendsTime) this.#status = 'active'
    else {
      this.#status = idleAsOfMs ?? 'active'
      this.#watermarkMs = watermarkMs
    }
  }

  #flushAll(): void {
    const round = Math.floor(this.#scope.nowMs / END_RESEND_MS)
    for (const [partition, target] of this.#targets.entries()) {
      if (this.#status === 'ended' && round !== this.#endRound) target.sentHeader = ''
      this.#flush(partition)
    }
    this.#endRound = round
  }

  #flush(partition: number): void {
    const { context } = this.#scope
    const target = this.#targets[partition]!
    const header = `${PACK_VERSION},${context.partition},${JSON.stringify(this.#watermarkMs)},${JSON.stringify(this.#status)}`
    if (target.length === 0 && header === target.sentHeader) return
    // `join` makes one flat string. With `+`, each event would remain an object that the garbage collector copies until the commit.
    context.send(this.#options.topic, {
      partition,
      value: `[${header},${JSON.stringify(target.beforeMs)},[${target.events.join()}],${target.baseMs}]`,
    })
    target.events = []
    target.length = 0
    target.sentHeader = header
  }
}

export class RepartitionInput extends Input {
  readonly #store: Store
  readonly #key: string
  readonly #state: Channels
  readonly #combinedTime = new CombinedTime()
  #pack: Pack | null = null
  #isChanged = false
  #nowMs = -Infinity
  /**
   * Until this time, idle channels still hold back the watermark. After a start, or when one of several idle channels becomes active, the
   * other channels may have records that their tasks have not committed yet.
   */
  #trustsIdleFromMs: number | null = null

  constructor(scope: Scope, options: InputOptions & { store: string; channelCount: number }) {
    super(scope, options)
    scope.readsRepartition = true
    this.#store = scope.store(options.store)
    this.#key = `i${options.topic}`
    const stored = this.#store.get(this.#key) as Channels | undefined
    const channels = Array.from({ length: options.channelCount }, (_, index) => {
      return { watermarkMs: -Infinity, status: 'active' as Status, ...stored?.channels[index] }
    })
    this.watermarkMs = stored?.watermarkMs ?? -Infinity
    this.#state = {
      watermarkMs: this.watermarkMs,
      sentMs: stored?.sentMs ?? -Infinity,
      isFinished: stored?.isFinished ?? false,
      channels,
    }
  }

  get hasEnded(): boolean {
    return this.queuedCount === 0 && (this.#state.isFinished || this.#haveAllEnded)
  }

  protected get metadata(): string {
    return ''
  }

  peek(): number {
    this.#pack ??= this.#decode()
    const first = this.#pack[5][0]
    return first === undefined ? -Infinity : this.#pack[6] + first[0]
  }

  step(): number {
    const [, index, afterMs, status, beforeMs, events, baseMs] = this.#pack!
    const { signal } = this.scope.context
    this.#pack = null
    this.#state.sentMs = Math.max(this.#state.sentMs, this.head!.timestampMs)
    // A channel is unknown if its source topic has gained partitions since this task was created.
    const channel = this.#state.channels[index]
    if (channel !== undefined && beforeMs !== null && beforeMs > channel.watermarkMs) {
      channel.watermarkMs = beforeMs
      this.#advance()
    }
    for (const event of events) {
      const timestampMs = baseMs + event[0]
      const watermarkMs = timestampMs + event[1]
      const headers = event[4] ?? NO_HEADERS
      this.next.push({ key: event[2], value: event[3], timestampMs, watermarkMs, headers, signal })
    }
    this.shift()
    if (channel !== undefined) {
      if (status === 'active' && this.#state.channels.every((one) => typeof one.status === 'number'))
        this.#trustsIdleFromMs = this.#nowMs + this.idleMs
      channel.watermarkMs = Math.max(channel.watermarkMs, afterMs ?? -Infinity)
      channel.status = status
    }
    if (status !== 'ended' || events.length > 0) this.#state.isFinished = false
    this.#isChanged = true
    this.#advance()
    return Math.max(events.length, 1)
  }

  tick(nowMs: number): void {
    this.#nowMs = nowMs
    this.#trustsIdleFromMs ??= nowMs + this.idleMs
    this.#advance()
  }

  /** `isFinished` refers to the whole task. Until the task has finished, the end markers of its channels must survive a restart. */
  save(isFinished: boolean): void {
    const state = this.#state
    const finishes = isFinished && !state.isFinished && this.#haveAllEnded
    if (!this.#isChanged && !finishes && state.watermarkMs === this.watermarkMs) return
    this.#isChanged = false
    state.watermarkMs = this.watermarkMs
    state.isFinished ||= finishes
    const channels = state.channels.map(({ watermarkMs, status }) => ({
      watermarkMs,
      status: state.isFinished ? 'active' : status,
    }))
    this.#store.put(this.#key, { ...state, channels })
  }

  get #haveAllEnded(): boolean {
    return this.#state.channels.every(({ status }) => status === 'ended')
  }

  #advance(): void {
    const trustsIdle = this.#nowMs >= this.#trustsIdleFromMs!
    const { channels, sentMs } = this.#state
    const times = channels.map(({ watermarkMs, status }) => ({
      watermarkMs: status === 'ended' ? Infinity : watermarkMs,
      idleAsOfMs: typeof status === 'number' && trustsIdle ? status : null,
    }))
    // Use the writers' send time, so that the watermark also advances while a backlog is processed. Cap it at the local time, in case a
    // writer's clock is ahead.
    const { watermarkMs, idleAsOfMs } = this.#combinedTime.of(times, Math.min(sentMs, this.scope.nowMs))
    if (watermarkMs !== Infinity) this.watermarkMs = Math.max(this.watermarkMs, watermarkMs)
    this.next.advance(Math.max(this.watermarkMs, watermarkMs), idleAsOfMs)
  }

  #decode(): Pack {
    const { value, topic, partition, offset } = this.head!
    const text = value?.toString() ?? ''
    if (text.startsWith(`[${PACK_VERSION},`)) return decodeValue(text) as Pack
    throw new Error(
      `The record at offset ${offset} of the internal topic "${topic}-${partition}" has an unknown format`,
    )
  }
}
