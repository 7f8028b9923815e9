/**
 * The basic workload: clients produce numbered records to every partition, and consume each partition from the
 * beginning. The workload records the client history for the checkers.
 */

import type { Random } from '@ottla/base'
import type { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { DELIVER_AT_HEADER } from '@ottla/broker/testing/internals.ts'
import type { Client, Isolation } from '@ottla/client'
import { AssignedConsumer } from '@ottla/client/consumer'
import { Producer, type ProducerOptions } from '@ottla/client/producer'
import type { Codec } from '@ottla/protocol/records'
import { isAt, nameOf, OWN_HEADER, type Seen, seenOf, type TopicPartition } from './workload.ts'

/** One record passed to a producer. `offset` is set once it is acknowledged. */
export interface Sent extends TopicPartition {
  readonly producer: string
  /** The sequence number of the record, which starts at 0 for each producer and partition. */
  readonly number: number
  readonly value: string
  /** The key, or null if the record has none. */
  readonly key: string | null
  readonly acks: 'all' | 1
  offset: number | null
  /** When the producer received the acknowledgement. */
  ackedMs?: number | null
  /** The error that left the outcome unknown. Null while the record is in flight, or once it is acknowledged. */
  error: Error | null
}

/** The records that one consumer read from one partition, in delivery order. */
export interface Reading extends TopicPartition {
  readonly consumer: string
  readonly records: Seen[]
  error: Error | null
  /** The next offset to read. It also advances over offsets without records. */
  position: () => number
}

const BURST_MAX = 5
const TOMBSTONES_ONE_IN = 8
const VALUE_BYTES_MAX = 300
/** The delivery timeout is shorter than a run, so that some deliveries time out. */
const DELIVERY_TIMEOUT_MS = 15_000
const REQUEST_TIMEOUT_MS = 4_000
const REOPEN_PAUSE_MS = 200
/** On average, a reader restarts once in this many batches. */
const LEAVES_OFF_ONE_IN = 30

export interface ReadOptions {
  readonly name: string
  readonly topicPartitions: readonly TopicPartition[]
  readonly rack?: string
  readonly leavesOff?: boolean
  readonly isolation?: Isolation
  /** Whether the reader skips records that were deleted from the start of the log. */
  readonly skipsWhatIsGone?: boolean
}

export interface ProduceOptions {
  readonly name: string
  readonly acks: 'all' | 1
  readonly topicPartitions: readonly TopicPartition[]
  /** The compression codec. Default: `none`. */
  readonly compression?: Codec
  /** The number of distinct keys. Some records are tombstones. Default: no keys. */
  readonly keys?: number
  /** Sends one record at this interval, continuously. Default: bursts with pauses. */
  readonly everyMs?: number
  /** The timestamp of all records. Default: the time of each. */
  readonly timestampMs?: number
  /** Returns the wall-clock time in ms at which share groups may receive each record, or null for no delay. */
  readonly deliverAtMs?: (topicPartition: TopicPartition) => number | null
}

export interface ProduceAndReadOptions {
  readonly time: FakeTime
  readonly random: Random
  /** The maximum pause between the bursts of a producer. */
  readonly pauseMsMax: number
  /** The maximum wait time of the readers' fetches. */
  readonly fetchWaitMs: number
  /** Called when a record was acknowledged with acks=all, or was read. */
  readonly onExposed?: (topicPartition: TopicPartition, offset: number) => void
}

export class ProduceAndRead {
  readonly sent: Sent[] = []
  readonly readings: Reading[] = []
  readonly #options: ProduceAndReadOptions
  readonly #time: FakeTime
  readonly #random: Random
  readonly #producers: Producer[] = []
  readonly #running: Promise<void>[] = []
  readonly #stop = new AbortController()
  #isProducing = true
  #unsettled = 0

  constructor(options: ProduceAndReadOptions) {
    this.#options = options
    this.#time = options.time
    this.#random = options.random
  }

  /** The number of records whose send has neither succeeded nor failed yet. */
  get unsettled(): number {
    return this.#unsettled
  }

  produce(client: Client, options: ProduceOptions): void {
    const settings: ProducerOptions = {
      acks: options.acks,
      compression: options.compression ?? 'none',
      deliveryTimeoutMs: DELIVERY_TIMEOUT_MS,
      requestTimeoutMs: REQUEST_TIMEOUT_MS,
    }
    const producer = new Producer(client, settings)
    this.#producers.push(producer)
    this.#running.push(this.#keepProducing(producer, options))
  }

  /** Treats pre-existing records as acknowledged at these offsets. */
  found(topicPartition: TopicPartition, values: readonly string[]): void {
    const common = { ...topicPartition, producer: 'another cluster', key: null, acks: 'all', error: null } as const
    this.sent.push(...values.map((value, offset) => ({ ...common, value, number: offset, offset, ackedMs: 0 })))
  }

  /**
   * Starts a reader. With `leavesOff`, it occasionally stops, even in the middle of a batch, and resumes with a new
   * consumer.
   */
  read(client: Client, options: ReadOptions): void {
    const readings = options.topicPartitions.map((topicPartition): Reading => {
      return { ...topicPartition, consumer: options.name, records: [], error: null, position: () => 0 }
    })
    this.readings.push(...readings)
    this.#running.push(this.#keepReading(client, readings, options))
  }

  endProducing(): void {
    this.#isProducing = false
  }

  /** The position of the slowest reader of the partition. */
  readTo(topicPartition: TopicPartition): number {
    return Math.min(...this.readings.filter(isAt(topicPartition)).map(({ position }) => position()))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.endProducing()
    this.#stop.abort(new Error('The run has ended'))
    for (const producer of this.#producers) await producer[Symbol.asyncDispose]()
    await Promise.all(this.#running)
  }

  async #keepProducing(producer: Producer, options: ProduceOptions): Promise<void> {
    const { topicPartitions, everyMs } = options
    const numbers = topicPartitions.map(() => 0)
    while (this.#isProducing) {
      const at = this.#random.below(topicPartitions.length)
      const burst = everyMs === undefined ? 1 + this.#random.below(BURST_MAX) : 1
      for (let left = burst; left > 0; left--) {
        this.#send(producer, { ...options, topicPartition: topicPartitions[at]!, number: numbers[at]!++ })
      }
      await this.#pause(everyMs ?? 1 + this.#random.below(this.#options.pauseMsMax))
    }
  }

  #send(producer: Producer, options: ProduceOptions & { topicPartition: TopicPartition; number: number }): void {
    const { name, acks, topicPartition, number, keys, timestampMs } = options
    const value = `${name} ${number} `.padEnd(this.#random.below(VALUE_BYTES_MAX), '.')
    const key = keys === undefined ? null : `key ${this.#random.below(keys)}`
    const isTombstone = key !== null && this.#random.below(TOMBSTONES_ONE_IN) === 0
    const deliverAtMs = options.deliverAtMs?.(topicPartition) ?? null
    const headers = deliverAtMs === null ? [] : [{ key: DELIVER_AT_HEADER, value: String(deliverAtMs) }]
    const record = isTombstone ? { key, value: null, headers: [{ key: OWN_HEADER, value }] } : { key, value, headers }
    const sent: Sent = {
      ...topicPartition,
      producer: name,
      number,
      value,
      key,
      acks,
      offset: null,
      error: null,
      ackedMs: null,
    }
    this.sent.push(sent)
    this.#unsettled++
    const settled = (): void => {
      this.#unsettled--
    }
    void producer
      .send(topicPartition.topic, {
        partition: topicPartition.partition,
        ...record,
        ...(timestampMs !== undefined && { timestampMs }),
      })
      .then(
        (metadata) => {
          sent.offset = metadata.offset
          if (acks === 'all') this.#options.onExposed?.(topicPartition, metadata.offset!)
          sent.ackedMs = this.#time.monotonicMs()
        },
        (error: Error) => {
          sent.error = error
        },
      )
      .then(settled)
  }

  async #keepReading(client: Client, readings: readonly Reading[], from: ReadOptions): Promise<void> {
    const { signal } = this.#stop
    const { rack, leavesOff, skipsWhatIsGone, isolation = 'read_uncommitted' } = from
    try {
      while (!signal.aborted) {
        const assignments = readings.map(({ topic, partition, records }) => {
          return { topic, partition, from: records.length === 0 ? 'beginning' : records.at(-1)!.offset + 1 } as const
        })
        const onOutOfRange = skipsWhatIsGone === true ? 'beginning' : 'error'
        const { fetchWaitMs } = this.#options
        const options = {
          assignments,
          onOutOfRange,
          fetchWaitMs,
          isolation,
          ...(rack === undefined ? {} : { rack }),
        } as const
        // Ignore connection errors, because no broker may be reachable. A reader that never resumes is reported as
        // stuck at the end of the run.
        await using consumer = await AssignedConsumer.open(client, options, { signal }).catch(() => null)
        if (consumer === null) await this.#pause(REOPEN_PAUSE_MS)
        else await this.#readFrom(consumer, readings, leavesOff === true)
      }
    } catch (error) {
      if (!signal.aborted) for (const reading of readings) reading.error = error as Error
    }
  }

  /** Reads until the run ends or the reader restarts. */
  async #readFrom(consumer: AssignedConsumer, readings: readonly Reading[], leavesOff: boolean): Promise<void> {
    const byPartition = new Map(readings.map((reading) => [nameOf(reading), reading]))
    for (const reading of readings) {
      reading.position = () => consumer.positions.find(isAt(reading))?.offset ?? 0
    }
    for await (const batch of consumer.batches({ signal: this.#stop.signal })) {
      const reading = byPartition.get(nameOf(batch))!
      let left = leavesOff && this.#random.below(LEAVES_OFF_ONE_IN) === 0 ? 1 : Infinity
      for (const record of batch.records()) {
        reading.records.push(seenOf(record))
        this.#options.onExposed?.(reading, record.offset)
        if (--left > 0) continue
        // Track the position here, because the consumer's own position is already after the batch and the next consumer
        // does not exist yet.
        reading.position = () => record.offset + 1
        return
      }
    }
  }

  async #pause(delayMs: number): Promise<void> {
    await this.#time.sleep(delayMs, { signal: this.#stop.signal }).catch(() => undefined)
  }
}
