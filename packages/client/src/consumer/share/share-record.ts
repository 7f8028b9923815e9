/** A record that this member has acquired from a share group, and its acknowledgement. */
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
 * A record delivered by a share group. No other member receives it until its lock expires, by default 30 seconds after
 * the delivery. Only the first call of `accept`, `release` or `reject` takes effect. The acknowledgement is sent with
 * the next request to the broker; `ShareConsumer.commit` waits for it.
 */
export class ShareRecord implements ConsumerRecord {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly timestampMs: number
  readonly key: Buffer | null
  readonly value: Buffer | null
  readonly headers: readonly RecordHeader[]
  /** How many times the group has delivered the record, including this delivery. */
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
   * Aborts when the record's lock is lost, for example after a restart of the broker, or at the deadline of `close`.
   * Another member then gets the record, and no acknowledgement of this delivery counts, so a long handler should stop.
   */
  get signal(): AbortSignal {
    return this.#held.signal
  }

  /** Whether the application has accepted, released or rejected the record. */
  get isSettled(): boolean {
    return this.#held.isSettled
  }

  /** Acknowledges the record as processed. It is not redelivered. */
  accept(): void {
    this.#records.acknowledge(this.#held, 'accept')
  }

  /**
   * Releases the record for redelivery to any member. At the delivery limit, 5 by default, the record goes to the
   * group's dead-letter topic. Without such a topic, the last delivery is repeated. The record is dropped instead if
   * `share.delivery.count.limit` is set, and always on Apache Kafka.
   */
  release(): void {
    this.#records.acknowledge(this.#held, 'release')
  }

  /** Like `release`, but Ottla's brokers do not count the delivery. @internal */
  handBack(): void {
    this.#records.acknowledge(this.#held, this.#records.takesUnprocessed ? 'unprocessed' : 'release')
  }

  /** Hands the record back, and aborts its signal. @internal */
  abandon(reason: Error): void {
    this.handBack()
    this.#held.abort(reason)
  }

  /** Rejects the record as unprocessable. It is not redelivered. */
  reject(): void {
    this.#records.acknowledge(this.#held, 'reject')
  }

  /** Renews the acquisition lock. Requires Kafka 4.2. */
  renew(): void {
    this.#records.acknowledge(this.#held, 'renew')
  }
}
