/** Owns a record that a share group has given to this member, and what the program says about it. */
import type { RecordHeader } from '@ottla/protocol/records'
import type { ConsumerRecord } from '../fetched-batch.ts'
import type { HeldRecord } from './held-record.ts'
import type { HeldRecords } from './held-records.ts'

export interface Delivered {
  readonly record: ConsumerRecord
  readonly deliveryCount: number
  readonly held: HeldRecord
  readonly records: HeldRecords
}

/**
 * A record of a share group. No other member has it until its lock ends, 30 seconds after the delivery by default. The first of `accept`,
 * `release` and `reject` counts. What was said is sent with the next request to the broker: `ShareConsumer.commit` waits for that.
 */
export class ShareRecord implements ConsumerRecord {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly timestampMs: number
  readonly key: Buffer | null
  readonly value: Buffer | null
  readonly headers: readonly RecordHeader[]
  /** How often the group has delivered the record, with this time. */
  readonly deliveryCount: number
  readonly #held: HeldRecord
  readonly #records: HeldRecords

  /** @internal */
  constructor({ record, deliveryCount, held, records }: Delivered) {
    this.topic = record.topic
    this.partition = record.partition
    this.offset = record.offset
    this.timestampMs = record.timestampMs
    this.key = record.key
    this.value = record.value
    this.headers = record.headers
    this.deliveryCount = deliveryCount
    this.#held = held
    this.#records = records
  }

  /**
   * Aborts when the record's lock is lost or cannot be renewed, for example after a restart of the broker. Another member may then get the
   * record, so a long handler should stop.
   */
  get signal(): AbortSignal {
    return this.#held.signal
  }

  /** Whether the program has accepted, released or rejected the record. */
  get isSettled(): boolean {
    return this.#held.isSettled
  }

  /** The record is processed. No member gets it again. */
  accept(): void {
    this.#records.acknowledge(this.#held, 'accept')
  }

  /** Another member may try, or this one again. After too many deliveries, 5 by default, the group gives the record up. */
  release(): void {
    this.#records.acknowledge(this.#held, 'release')
  }

  /** Nobody can process the record. No member gets it again. */
  reject(): void {
    this.#records.acknowledge(this.#held, 'reject')
  }

  /** Begins the time of the lock anew. Needs Kafka 4.2. */
  renew(): void {
    this.#records.acknowledge(this.#held, 'renew')
  }
}
