/**
 * The writer and the reader of a repartition topic. Each upstream task is a channel into each partition, with its own
 * event time.
 *
 * packs.ts has the format of the records. The reader stores its `Channels` in the store of the operator that it feeds,
 * under "i" and the topic.
 *
 * Invariant: an event carries its source partition's watermark, which determines whether it is late. Windows close at
 * the minimum watermark of the channels, which is never higher. Repartitioning therefore never makes a record late,
 * regardless of how the channels interleave. An idle channel keeps sending heartbeats, and holds back the minimum when
 * they stop (combined-time.ts).
 */
import { decodeValue, encodeValue } from '../encoding/values.ts'
import { type Failed, Failure, failureOf, orFailure } from '../operators/attempts.ts'
import type { Epoch, Stage } from '../operators/barriers.ts'
import { CombinedTime, type Sample } from '../operators/combined-time.ts'
import { ProcessingError } from '../operators/errors.ts'
import type { Item, Receiver } from '../operators/item.ts'
import { changed, NO_HEADERS, NOWHERE, type Scope } from '../operators/operator.ts'
import { calling, ENCODINGS_IN_FLIGHT_MAX } from '../operators/stateless.ts'
import type { ChannelStatus, UnsentEvents } from '../topology.ts'
import { Input, type InputOptions } from './input.ts'
import { type KeyFormat, partitionOfKey } from './key-formats.ts'
import {
  baseOf,
  type ChannelReport,
  type Event,
  failurePackOf,
  isPack,
  PACK_LENGTH_MAX,
  type Pack,
  packOf,
} from './packs.ts'

interface Channels {
  watermarkMs: number
  /** The highest timestamp of the packs so far, which is the wall-clock time at which their writer sent them. */
  sentMs: number
  /**
   * Whether the last bounded run was processed completely. The channels are then stored as active, for the next run.
   */
  isFinished: boolean
  readonly channels: { watermarkMs: number; status: ChannelStatus }[]
  /**
   * If the clock advances event time, idle channels still hold back the watermark until this time. After a start, or
   * when one of several idle channels becomes active, the other channels may have records that their tasks have not
   * committed yet.
   */
  trustsIdleFromMs: number
}

/** Version 0.3.0 stores neither of the optional fields, and ignores them. */
type StoredChannels = Omit<Channels, 'trustsIdleFromMs'> & { trustsIdleFromMs?: number; history?: Sample[] }

export interface WriterOptions {
  readonly topic: string
  readonly keyFormat: KeyFormat
  /** Whether each record goes to the task's own partition, whatever its key. */
  readonly keepsPartition: boolean
  /**
   * Whether watermarks are sent. If no downstream operator uses event time, only the start and the end of a channel are
   * reported.
   */
  readonly sendsTime: boolean
  readonly packsEvents: boolean
  /** Whether a record that cannot be sent is replaced by a failure, which the reader passes to `failed()`. */
  readonly divertsFailures: boolean
}

/** Returns the receiver of records, and the receiver of the failures of the operators that prepare them. */
export function repartitionWriter(scope: Scope, options: WriterOptions): [records: Receiver, failures: Receiver] {
  const writer = new PackWriter(scope, options)
  const { partition, partitionCounts } = scope.context
  const target = { keyFormat: options.keyFormat, count: partitionCounts.get(options.topic)! }
  const own = partition % target.count
  const partitionOf = ({ key }: Item) => (key === null || options.keepsPartition ? own : partitionOfKey(key, target))
  const calls = { concurrency: ENCODINGS_IN_FLIGHT_MAX, idOf: () => null, next: writer }
  if (!options.divertsFailures)
    return [
      calling<number>(scope, { ...calls, call: partitionOf, deliver: (item, to) => writer.write(item, to) }),
      NOWHERE,
    ]
  const reject = ({ item }: Failure, to: number): void => {
    scope.context.report({ type: 'failed', source: options.topic })
    writer.writeFailure(item, to)
  }
  const deliver = (item: Item, to: number | Failure): void => {
    if (to instanceof Failure) return reject(new Failure(changed(to.item, null, to.item.value)), own)
    try {
      writer.write(item, to)
    } catch (error) {
      reject(failureOf(item, error), to)
    }
  }
  const failures = { push: (item: Item) => writer.writeFailure(item, own), advance() {} }
  return [calling<number | Failure>(scope, { ...calls, call: orFailure(partitionOf), deliver }), failures]
}

/** `baseMs` is subtracted from the timestamp. */
function textOf({ key, value, timestampMs, watermarkMs, headers }: Item, baseMs: number): string {
  const event: Event = [timestampMs - baseMs, watermarkMs - timestampMs, key, value]
  if (headers.length > 0) event.push(headers.map((header) => ({ key: header.key, value: header.value })))
  return encodeValue(event)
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
    const baseMs = this.#unsent[partition]?.baseMs ?? baseOf(item.timestampMs)
    const text = textOf(item, baseMs)
    if (this.#options.divertsFailures) {
      const alone = packOf(this.#header, { texts: [text], length: text.length, baseMs, beforeMs: this.#watermarkMs })
      this.#scope.checkSendable(this.#options.topic, { value: alone })
    }
    const earlier = this.#unsent[partition]!
    // The last event of an epoch always stays unsent, so that its record can carry the watermarks of all tasks of the
    // instance.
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

  /** Leaves out the parts that cannot be sent: first the value, and then the key and the headers. */
  writeFailure(item: Item, partition: number): void {
    const { topic } = this.#options
    const valueless = changed(item, item.key, { ...(item.value as Failed<unknown>), value: null })
    const versions = [item, valueless, { ...valueless, key: null, headers: NO_HEADERS }]
    for (const version of versions) {
      try {
        const record = { partition, value: failurePackOf(this.#scope.context.partition, textOf(version, 0)) }
        this.#scope.checkSendable(topic, record)
        return this.#stage.epoch.send(topic, record, item)
      } catch (error) {
        if (version === versions.at(-1)) throw error
      }
    }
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

interface ReaderOptions extends InputOptions {
  readonly store: string
  readonly channelCount: number
  /** See `WriterOptions`. The partition then has only the channel of its own task. */
  readonly keepsPartition: boolean
  readonly mayGainChannels: boolean
  readonly failed: Receiver
}

export class RepartitionInput extends Input {
  readonly #store: string
  /** Whether the writers read source topics that may gain partitions. */
  readonly #mayGainChannels: boolean
  readonly #failed: Receiver
  /** The number of the first channel. */
  readonly #firstChannel: number
  readonly #key: string
  readonly #state: Channels
  readonly #combinedTime: CombinedTime
  #pack: Pack | null = null
  #isChanged = false
  #nowMs = -Infinity

  constructor(scope: Scope, options: ReaderOptions) {
    super(scope, options)
    scope.readsRepartition = true
    this.#store = options.store
    this.#failed = options.failed
    this.#firstChannel = options.keepsPartition ? scope.context.partition : 0
    this.#mayGainChannels = options.mayGainChannels
    this.#key = `i${options.topic}`
    const stored = scope.store(options.store).get(this.#key) as StoredChannels | undefined
    this.#combinedTime = new CombinedTime(stored?.history)
    const channels = Array.from({ length: options.keepsPartition ? 1 : options.channelCount }, (_, index) => {
      return { watermarkMs: -Infinity, status: 'active' as ChannelStatus, ...stored?.channels[index] }
    })
    this.watermarkMs = stored?.watermarkMs ?? -Infinity
    this.#state = {
      watermarkMs: this.watermarkMs,
      sentMs: stored?.sentMs ?? -Infinity,
      isFinished: stored?.isFinished ?? false,
      channels,
      trustsIdleFromMs: stored?.trustsIdleFromMs ?? -Infinity,
    }
  }

  get hasEnded(): boolean {
    const stops = this.scope.context.stopsAtMs !== null
    return this.queuedCount === 0 && (stops || this.#state.isFinished || this.#haveAllEnded)
  }

  override get hasEvent(): boolean {
    return this.#pack![5].length > 0
  }

  peek(): number {
    this.#pack ??= this.#decode()
    const first = this.#pack[5][0]
    return first === undefined ? -Infinity : this.#pack[6] + first[0]
  }

  step(): number {
    const [, index, afterMs, status, beforeMs, events, baseMs, others = [], failures = []] = this.#pack!
    const { scope } = this
    scope.current = { origin: this.head!, key: null }
    this.#pack = null
    this.#state.sentMs = Math.max(this.#state.sentMs, this.head!.timestampMs)
    // A channel is unknown if its source topic has gained partitions since this task was created.
    const channel = this.#state.channels[index - this.#firstChannel]
    if (channel !== undefined && beforeMs !== null && beforeMs > channel.watermarkMs) {
      channel.watermarkMs = beforeMs
      this.#advance()
    }
    for (const event of events) this.next.push(this.#itemOf(event, baseMs))
    for (const event of failures) this.#divert(this.#itemOf(event, baseMs))
    this.shift()
    this.#update([index, afterMs, status])
    for (const other of others) this.#update(other)
    if (events.length > 0) this.#state.isFinished = false
    this.#isChanged = true
    this.#advance()
    return Math.max(events.length, 1)
  }

  #itemOf(event: Event, baseMs: number): Item {
    const { scope, head } = this
    const { signal } = scope.context
    const timestampMs = baseMs + event[0]
    const watermarkMs = timestampMs + event[1]
    const headers = event[4] ?? NO_HEADERS
    const item = { key: event[2], value: event[3], timestampMs, watermarkMs, headers, signal, origin: head! }
    scope.current = item
    return item
  }

  /** Only an earlier version of the application can have sent a failure that has no consumer. */
  #divert(item: Item): void {
    const failed = item.value as Failed<unknown>
    if (this.#failed === NOWHERE) throw new ProcessingError({ origin: failed, key: item.key }, failed.reason)
    this.#failed.push(item)
  }

  #update([index, watermarkMs, status]: ChannelReport): void {
    const { channels } = this.#state
    const channel = channels[index - this.#firstChannel]
    if (channel === undefined) return
    if (status !== 'ended') this.#state.isFinished = false
    if (status === 'active' && channels.every((one) => typeof one.status === 'number'))
      this.#state.trustsIdleFromMs = this.#nowMs + this.idleMs
    channel.watermarkMs = Math.max(channel.watermarkMs, watermarkMs ?? -Infinity)
    channel.status = status
  }

  tick(nowMs: number): void {
    const state = this.#state
    // A wait that ends later than this was begun by a clock that was ahead.
    state.trustsIdleFromMs = Math.min(state.trustsIdleFromMs, nowMs + this.idleMs)
    if (this.#nowMs === -Infinity) state.trustsIdleFromMs = Math.max(state.trustsIdleFromMs, nowMs + this.reconnectMs)
    this.#nowMs = nowMs
    this.#advance()
  }

  /**
   * `isFinished` refers to the whole task. Until the task has finished, the end markers of its channels must survive a
   * restart.
   */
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
    const value: StoredChannels = { ...state, channels, history: this.#combinedTime.samples(this.trailMs) }
    epoch.inputStates.push({ store: this.#store, key: this.#key, value })
  }

  get #haveAllEnded(): boolean {
    return this.#state.channels.every(({ status }) => status === 'ended')
  }

  #advance(): void {
    const { context, time, readMs } = this.scope
    const trustsIdle = !time.usesClock || context.stopsAtMs !== null || this.#nowMs >= this.#state.trustsIdleFromMs
    const { channels, sentMs } = this.#state
    const times = channels.map(({ watermarkMs, status }) => ({
      watermarkMs: status === 'ended' ? Infinity : watermarkMs,
      idleAsOfMs: typeof status === 'number' && trustsIdle ? status : null,
    }))
    // Use the writers' send time, so that the watermark also advances while a backlog is processed. Cap it at the local
    // time, in case a writer's clock is ahead.
    let { watermarkMs, idleAsOfMs } = this.#combinedTime.of(times, Math.min(sentMs, readMs))
    if (this.#mayGainChannels && watermarkMs !== Infinity) {
      // A partition that was just added is like an input that is idle until the partition count was last confirmed.
      const confirmedMs = context.partitionsConfirmedMs()
      watermarkMs = Math.min(watermarkMs, this.#combinedTime.reachedBy(confirmedMs))
      if (idleAsOfMs !== null) idleAsOfMs = Math.min(idleAsOfMs, confirmedMs)
    }
    if (watermarkMs !== Infinity) this.watermarkMs = Math.max(this.watermarkMs, watermarkMs)
    this.next.advance(Math.max(this.watermarkMs, watermarkMs), idleAsOfMs)
    this.#failed.advance(Math.max(this.watermarkMs, watermarkMs), idleAsOfMs)
  }

  #decode(): Pack {
    const { value, topic, partition, offset } = this.head!
    const text = value?.toString() ?? ''
    if (isPack(text)) return decodeValue(text) as Pack
    throw new Error(
      `The record at offset ${offset} of the internal topic "${topic}-${partition}" has an unknown format`,
    )
  }
}
