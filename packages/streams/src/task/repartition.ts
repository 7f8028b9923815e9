/**
 * The writer and the reader of a repartition topic. Each upstream task is a channel into each partition, with its own event time.
 *
 * packs.ts has the format of the records. The reader stores its `Channels` in the store of the operator that it feeds, under "i" and the
 * topic.
 *
 * Invariant: an event carries its source partition's watermark, which determines whether it is late. Windows close at the minimum watermark
 * of the channels, which is never higher. Repartitioning therefore never makes a record late, regardless of how the channels interleave. An
 * idle channel keeps sending heartbeats, and holds back the minimum when they stop (combined-time.ts).
 */
import { decodeValue, encodeValue } from '../encoding/values.ts'
import type { Epoch, Stage } from '../operators/barriers.ts'
import { CombinedTime } from '../operators/combined-time.ts'
import type { Item, Receiver } from '../operators/item.ts'
import { NO_HEADERS, type Scope } from '../operators/operator.ts'
import { calling, ENCODINGS_IN_FLIGHT_MAX } from '../operators/stateless.ts'
import type { ChannelStatus, UnsentEvents } from '../topology.ts'
import { Input, type InputOptions } from './input.ts'
import { type KeyFormat, partitionOfKey } from './key-formats.ts'
import { baseOf, type ChannelReport, type Event, PACK_LENGTH_MAX, PACK_VERSION, type Pack, packOf } from './packs.ts'

interface Channels {
  watermarkMs: number
  /** The highest timestamp of the packs so far, which is the wall-clock time at which their writer sent them. */
  sentMs: number
  /** Whether the last bounded run was processed completely. The channels are then stored as active, for the next run. */
  isFinished: boolean
  readonly channels: { watermarkMs: number; status: ChannelStatus }[]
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
  readonly #stage: Stage
  readonly #options: WriterOptions
  #unsent: (UnsentEvents | null)[]
  #watermarkMs = -Infinity
  #status: ChannelStatus = 'active'

  constructor(scope: Scope, options: WriterOptions) {
    this.#scope = scope
    this.#stage = scope.stage
    this.#options = options
    this.#unsent = Array.from({ length: scope.context.partitionCounts.get(options.topic)! }, () => null)
    scope.stage.flushes.push(() => this.#endEpoch())
  }

  write(item: Item, partition: number): void {
    const { key, value, timestampMs, watermarkMs, headers } = item
    const baseMs = this.#unsent[partition]?.baseMs ?? baseOf(timestampMs)
    const event: Event = [timestampMs - baseMs, watermarkMs - timestampMs, key, value]
    if (headers.length > 0) event.push(headers.map((header) => ({ key: header.key, value: header.value })))
    const text = encodeValue(event)
    const earlier = this.#unsent[partition]!
    // The last event of an epoch always stays unsent, so that its record can carry the watermarks of all tasks of the instance.
    if (earlier !== null && (!this.#options.packsEvents || earlier.length + text.length > PACK_LENGTH_MAX)) {
      this.#flush(partition, {
        ...this.#header,
        watermarkMs: this.#options.packsEvents ? this.#watermarkMs : earlier.beforeMs,
      })
      return this.write(item, partition)
    }
    const unsent = earlier ?? { texts: [], length: 0, baseMs, beforeMs: this.#watermarkMs }
    this.#unsent[partition] = unsent
    unsent.texts.push(text)
    unsent.length += text.length + 1
    if (unsent.length > PACK_LENGTH_MAX) this.#flush(partition, this.#header)
  }

  advance(watermarkMs: number, idleAsOfMs: number | null): void {
    if (watermarkMs === Infinity) this.#status = 'ended'
    else if (!this.#options.sendsTime) this.#status = 'active'
    else {
      this.#status = idleAsOfMs ?? 'active'
      this.#watermarkMs = watermarkMs
    }
  }

  get #header() {
    return { channel: this.#scope.context.partition, watermarkMs: this.#watermarkMs, status: this.#status }
  }

  #flush(partition: number, header: Parameters<typeof packOf>[0]): void {
    const value = packOf(header, this.#unsent[partition]!)
    this.#stage.epoch.send(this.#options.topic, { partition, value }, this.#scope.current)
    this.#unsent[partition] = null
  }

  #endEpoch(): void {
    const { topic, packsEvents } = this.#options
    this.#stage.epoch.channels.push({ ...this.#header, topic, packsEvents, unsent: this.#unsent })
    this.#unsent = this.#unsent.map(() => null)
  }
}

export class RepartitionInput extends Input {
  readonly #store: string
  /** Whether the writers read source topics that may gain partitions. */
  readonly #mayGainChannels: boolean
  readonly #key: string
  readonly #state: Channels
  readonly #combinedTime = new CombinedTime()
  #pack: Pack | null = null
  #isChanged = false
  #nowMs = -Infinity
  /**
   * If the clock advances event time, idle channels still hold back the watermark until this time. After a start, or when one of several
   * idle channels becomes active, the other channels may have records that their tasks have not committed yet.
   */
  #trustsIdleFromMs: number | null = null

  constructor(scope: Scope, options: InputOptions & { store: string; channelCount: number; mayGainChannels: boolean }) {
    super(scope, options)
    scope.readsRepartition = true
    this.#store = options.store
    this.#mayGainChannels = options.mayGainChannels
    this.#key = `i${options.topic}`
    const stored = scope.store(options.store).get(this.#key) as Channels | undefined
    const channels = Array.from({ length: options.channelCount }, (_, index) => {
      return { watermarkMs: -Infinity, status: 'active' as ChannelStatus, ...stored?.channels[index] }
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
    const stops = this.scope.context.stopsAtMs !== null
    return this.queuedCount === 0 && (stops || this.#state.isFinished || this.#haveAllEnded)
  }

  peek(): number {
    this.#pack ??= this.#decode()
    const first = this.#pack[5][0]
    return first === undefined ? -Infinity : this.#pack[6] + first[0]
  }

  step(): number {
    const [, index, afterMs, status, beforeMs, events, baseMs, others = []] = this.#pack!
    const { scope } = this
    const { signal } = scope.context
    const origin = this.head!
    scope.current = { origin, key: null }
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
      const item = { key: event[2], value: event[3], timestampMs, watermarkMs, headers, signal, origin }
      scope.current = item
      this.next.push(item)
    }
    this.shift()
    this.#update([index, afterMs, status])
    for (const other of others) this.#update(other)
    if (events.length > 0) this.#state.isFinished = false
    this.#isChanged = true
    this.#advance()
    return Math.max(events.length, 1)
  }

  #update([index, watermarkMs, status]: ChannelReport): void {
    const { channels } = this.#state
    const channel = channels[index]
    if (status !== 'ended') this.#state.isFinished = false
    if (channel === undefined) return
    if (status === 'active' && channels.every((one) => typeof one.status === 'number'))
      this.#trustsIdleFromMs = this.#nowMs + this.idleMs
    channel.watermarkMs = Math.max(channel.watermarkMs, watermarkMs ?? -Infinity)
    channel.status = status
  }

  tick(nowMs: number): void {
    this.#nowMs = nowMs
    this.#trustsIdleFromMs ??= nowMs + this.idleMs
    this.#advance()
  }

  /** `isFinished` refers to the whole task. Until the task has finished, the end markers of its channels must survive a restart. */
  save(epoch: Epoch, isFinished: boolean): void {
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
    epoch.inputStates.push({ store: this.#store, key: this.#key, value: { ...state, channels } })
  }

  get #haveAllEnded(): boolean {
    return this.#state.channels.every(({ status }) => status === 'ended')
  }

  #advance(): void {
    const { context, time, readMs } = this.scope
    const trustsIdle = !time.usesClock || context.stopsAtMs !== null || this.#nowMs >= this.#trustsIdleFromMs!
    const { channels, sentMs } = this.#state
    const times = channels.map(({ watermarkMs, status }) => ({
      watermarkMs: status === 'ended' ? Infinity : watermarkMs,
      idleAsOfMs: typeof status === 'number' && trustsIdle ? status : null,
    }))
    // Use the writers' send time, so that the watermark also advances while a backlog is processed. Cap it at the local time, in case a
    // writer's clock is ahead.
    let { watermarkMs, idleAsOfMs } = this.#combinedTime.of(times, Math.min(sentMs, readMs))
    if (this.#mayGainChannels && watermarkMs !== Infinity) {
      // A partition that was just added is like an input that is idle until the partition count was last confirmed.
      const confirmedMs = context.partitionsConfirmedMs()
      watermarkMs = Math.min(watermarkMs, this.#combinedTime.reachedBy(confirmedMs))
      if (idleAsOfMs !== null) idleAsOfMs = Math.min(idleAsOfMs, confirmedMs)
    }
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
