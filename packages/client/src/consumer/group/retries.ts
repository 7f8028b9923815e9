/**
 * Handles a failed record or batch: retries it with backoff, and sends it to the dead-letter topic after the last attempt. Only an error
 * caused by the record counts as an attempt or produces a dead letter (see blame.ts). No handler holds the record during a backoff, so the
 * backoff does not count as processing time, other partitions continue, and the partition can be revoked.
 */
import { getOrInsert } from '@ottla/base'
import { isLogAppendTime } from '@ottla/protocol/records'
import { blameOf, isUnrecoverable } from '../../blame.ts'
import type { Client } from '../../client.ts'
import type { Blame } from '../../errors.ts'
import { type Backoff, backoffMs } from '../../retry.ts'
import type { ConsumerRecord } from '../fetched-batch.ts'
import { type DeadLetterOptions, deadLetterOf } from './dead-letters.ts'
import type { Delivery } from './delivery.ts'
import type { HandlerCall } from './handler-call.ts'
import type { PartitionProgress } from './partition-progress.ts'

export interface RetryOptions {
  readonly attempts?: number
  readonly backoff?: Backoff
  readonly deadLetters?: DeadLetterOptions
}

export interface FailedCall {
  readonly call: HandlerCall
  readonly error: unknown
  /** The failed record, or null if a batch handler failed. */
  readonly record: ConsumerRecord | null
}

type Counts = Record<Exclude<Blame, 'fatal'>, number>

/** The failures of unprocessed records, by offset. The failures of a batch are stored under the offset of its first record. */
interface Failures {
  readonly generation: number
  readonly counts: Map<number, Counts>
}

const BACKOFF: Backoff = { firstMs: 1_000, maxMs: 60_000 }

export class Retries {
  readonly #client: Client
  readonly #group: string
  readonly #options: RetryOptions
  /** The failures of each partition. Created when a handler first fails. */
  #failures: WeakMap<PartitionProgress, Failures> | null = null

  /** Throws RangeError if `attempts` is invalid. */
  constructor(client: Client, { group, ...options }: RetryOptions & { readonly group: string }) {
    const { attempts = 1 } = options
    if (attempts !== Number.POSITIVE_INFINITY && (!Number.isSafeInteger(attempts) || attempts < 1))
      throw new RangeError(`Invalid attempts ${attempts}: it must be a positive integer or Infinity`)
    this.#client = client
    this.#group = group
    this.#options = options
  }

  /** Returns the number of the next attempt for the record at this offset. */
  attemptAt({ progress, generation }: Delivery, offset: number): number {
    const failures = this.#failures?.get(progress)
    return failures?.generation === generation ? 1 + (failures.counts.get(offset)?.record ?? 0) : 1
  }

  /**
   * Returns true if the delivery must end, so that its unprocessed records are redelivered after a backoff. Returns false if the record has
   * been sent to the dead-letter topic. Rethrows the error if it is fatal for `forEach`.
   */
  async retryOrDeadLetter(failed: FailedCall): Promise<boolean> {
    const { call, error } = failed
    const { delivery } = call
    const { attempts = 1, backoff = BACKOFF, deadLetters } = this.#options
    if (call.wasAborted) {
      // After any other abort, a callback follows, or the application has itself moved the position or stopped reading.
      delivery.owned.isGoingBack ||= delivery.hasExpired && delivery.lease.state !== 'void'
      return true
    }
    delivery.hasFailed = true
    const blame = blameOf(error)
    if (blame === 'fatal' || (attempts === 1 && deadLetters === undefined)) throw error
    // After a seek the record need not be retried. If the partition was lost, the record is redelivered to another member.
    if (delivery.lease.state === 'void') return true
    // A handler may throw because the session may have expired, which is no fault of the record.
    delivery.checkSession()
    if (delivery.hasExpired) return true
    const count = ++this.#countsOf(failed)[blame]
    // A failed transaction may still have been committed, so the group's offset is fetched before the record is redelivered.
    const mayBeProcessed = delivery.progress.group.isInDoubt && deadLetters !== undefined
    if (blame === 'transient' || (count < attempts && !isUnrecoverable(error)) || mayBeProcessed) {
      delivery.pauseMs = Math.max(delivery.pauseMs, backoffMs(count, { backoff, random: this.#client.ports.random }))
      return true
    }
    if (blame !== 'record' || deadLetters === undefined) throw error
    await this.#sendToDeadLetterTopic(failed, deadLetters)
    call.markProcessed()
    return false
  }

  #countsOf({ call, record }: FailedCall): Counts {
    const { progress, generation, batch } = call.delivery
    this.#failures ??= new WeakMap()
    let failures = this.#failures.get(progress)
    if (failures?.generation !== generation) failures = { generation, counts: new Map() }
    this.#failures.set(progress, failures)
    const doneOffset = progress.doneOffset ?? 0
    for (const offset of failures.counts.keys()) if (offset < doneOffset) failures.counts.delete(offset)
    const offset = record?.offset ?? Math.max(doneOffset, batch.fromOffset)
    return getOrInsert(failures.counts, offset, () => ({ record: 0, transient: 0, environment: 0 }))
  }

  async #sendToDeadLetterTopic(
    { call, error, record }: FailedCall,
    { producer, topic }: DeadLetterOptions,
  ): Promise<void> {
    const { batch, progress } = call.delivery
    const failure = { error, group: this.#group, isLogAppendTime: isLogAppendTime(batch.header.attributes) }
    const records = record === null ? batch.startingAt(progress.doneOffset ?? 0).records() : [record]
    const stored = records.map(async (one) => {
      await producer.send(typeof topic === 'string' ? topic : topic(one, error), deadLetterOf(one, failure))
    })
    await Promise.all(stored)
  }
}
