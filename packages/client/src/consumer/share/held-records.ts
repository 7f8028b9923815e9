/**
 * Tracks the records that a member has acquired from one broker. It renews their locks, detects lost locks, and handles
 * the broker's responses to acknowledgements. No acknowledgement is sent for a record whose lock is lost.
 */
import { getOrInsert } from '@ottla/base'
import type { Clock } from '@ottla/base/time'
import { type ErrorName, ProtocolError } from '@ottla/protocol'
import { type Acknowledgement, Acknowledgements, type AcknowledgeType } from './acknowledgements.ts'
import type { HeldRecord, Lock } from './held-record.ts'

export interface HeldRecordsOptions {
  readonly clock: Clock
  /** Called when there are acknowledgements to send. */
  readonly onUnsent: () => void
  /**
   * Called for records that the application has acknowledged, but whose acknowledgement the broker may not have stored.
   * The group redelivers these records.
   */
  readonly onFailed: (records: readonly HeldRecord[], error: Error) => void
  /** Called when a record is released whose last delivery the broker repeats. */
  readonly onRepeated: (held: HeldRecord) => void
}

/** The fraction of a lock's duration after which it is renewed. This leaves time to retry a failed renewal. */
const RENEWED_AFTER = 1 / 3
/** How long the release of a repeated last delivery waits, in ms, so that a record that always fails causes no busy loop. */
const REPEAT_MS = 500

/** These errors mean that the broker no longer leads the partition, or has dropped its locks. */
export const PARTITION_LOST: ReadonlySet<ErrorName> = new Set([
  'NOT_LEADER_OR_FOLLOWER',
  'FENCED_LEADER_EPOCH',
  'UNKNOWN_TOPIC_OR_PARTITION',
  'UNKNOWN_TOPIC_ID',
])
/** These errors mean that at least one of the records is not locked by this member. */
const NOT_HELD: ReadonlySet<ErrorName> = new Set(['INVALID_RECORD_STATE', 'INVALID_REQUEST'])

export class HeldRecords {
  readonly acknowledgements = new Acknowledgements()
  /** Whether the broker supports the acknowledge type `unprocessed`. */
  takesUnprocessed = false
  readonly #options: HeldRecordsOptions
  /** The acquired records, by partition key (`keyOf`) and offset. */
  readonly #held = new Map<string, Map<number, HeldRecord>>()
  /** The releases that wait for REPEAT_MS, with the monotonic time at which each is due. */
  readonly #postponed = new Map<HeldRecord, number>()

  constructor(options: HeldRecordsOptions) {
    this.#options = options
  }

  /** Whether the application has yet to acknowledge a record. */
  get hasUnsettled(): boolean {
    return this.#held.values().some((byOffset) => byOffset.values().some(({ isSettled }) => !isSettled))
  }

  get isEmpty(): boolean {
    return this.#held.size === 0
  }

  /** Returns the records of each partition. No list is empty. */
  byPartition(): HeldRecord[][] {
    return Array.from(this.#held.values(), (byOffset) => [...byOffset.values()])
  }

  add(held: HeldRecord): void {
    const earlier = this.#held.get(held.key)?.get(held.offset)
    if (earlier !== undefined) this.#lose([earlier], lockLost('the broker has redelivered the record'))
    getOrInsert(this.#held, held.key, () => new Map()).set(held.offset, held)
  }

  acknowledge(held: HeldRecord, type: AcknowledgeType): void {
    if (held.isSettled || (held.isLost && type === 'renew')) return
    held.isSettled = type !== 'renew'
    if (type !== 'release' || !held.isRepeatedLast || held.isLost) return this.#queue(held, type)
    this.#postponed.set(held, this.#options.clock.monotonicMs() + REPEAT_MS)
    this.#options.onRepeated(held)
  }

  /** Queues the postponed releases that are due at this monotonic time. */
  releaseDue(nowMs: number): void {
    for (const [held, dueMs] of this.#postponed) {
      if (dueMs > nowMs) return
      this.#postponed.delete(held)
      if (!held.isLost) this.#queue(held, 'release')
    }
  }

  /** Requests the renewals that are due, and drops expired locks. Call it several times a second. */
  checkLocks({ renews }: { readonly renews: boolean }): void {
    const nowMs = this.#options.clock.monotonicMs()
    this.releaseDue(nowMs)
    const expired: HeldRecord[] = []
    for (const held of this.#all().filter(({ isSettled }) => !isSettled)) {
      const { lockMs, endMs } = held.lock
      if (endMs <= nowMs) expired.push(held)
      else if (renews && held.isRenewed && Math.max(endMs - lockMs, held.renewalMs) + lockMs * RENEWED_AFTER <= nowMs) {
        held.renewalMs = nowMs
        this.acknowledge(held, 'renew')
      }
    }
    if (expired.length > 0) this.#lose(expired, lockLost('it has expired'))
  }

  /**
   * Called when the broker has accepted the acknowledgements for a partition. `lock` is the new lock of the renewed
   * records.
   */
  stored(sent: readonly Acknowledgement[], lock: Lock): void {
    for (const { held, type } of sent) {
      if (type === 'renew') held.lock = lock
      else this.#end([held], null)
    }
  }

  /** Called when the broker has rejected the acknowledgements for a partition. */
  rejected(sent: readonly Acknowledgement[], error: ProtocolError): void {
    if (PARTITION_LOST.has(error.error)) return this.loseAll(error, sent[0]!.held.key)
    if (NOT_HELD.has(error.error)) {
      const isMixed = sent.some(({ held }) => held.lock !== sent[0]!.held.lock)
      if (isMixed) return this.retry(sent.map((one) => ({ ...one, isSuspect: true })))
      if (sent.some(({ type }) => type === 'renew')) return this.notRenewable(sent)
    }
    this.failed(sent, error)
  }

  /**
   * Handles a rejected renewal. The error is ambiguous: either the locks are lost, or the group or broker does not
   * allow renewals. The handlers therefore continue until their locks expire, and the broker decides whether their
   * acknowledgements count.
   */
  notRenewable(sent: readonly Acknowledgement[]): void {
    for (const { held } of sent.filter(({ type }) => type === 'renew')) held.renewalMs = Number.POSITIVE_INFINITY
    this.retry(sent.filter(({ type }) => type !== 'renew').map((one) => ({ ...one, isSuspect: true })))
  }

  /**
   * Called when a request has failed, so its acknowledgements may not have been stored. Renewals are requested again
   * before the locks expire.
   */
  failed(sent: readonly Acknowledgement[], error: Error): void {
    const settled = sent.filter(({ type, held }) => type !== 'renew' && !held.isLost).map(({ held }) => held)
    this.#end(settled, error)
  }

  retry(sent: readonly Acknowledgement[]): void {
    for (const one of sent) this.acknowledgements.retry(one)
  }

  /** Called when the broker has released the records of the partition with this key (`keyOf`), or of all partitions. */
  loseAll(error: Error, key?: string): void {
    this.#lose(key === undefined ? this.#all() : [...(this.#held.get(key)?.values() ?? [])], error)
  }

  /** Called when the broker has released the records that do not match. */
  keepOnly(isKept: (held: HeldRecord) => boolean, error: Error): void {
    this.#lose(
      this.#all().filter((held) => !isKept(held)),
      error,
    )
  }

  #queue(held: HeldRecord, type: AcknowledgeType): void {
    this.acknowledgements.add(held, type)
    if (held.loss === null) this.#options.onUnsent()
    else this.#end([held], held.loss)
  }

  #all(): HeldRecord[] {
    return this.byPartition().flat()
  }

  #lose(records: readonly HeldRecord[], error: Error): void {
    for (const held of records) held.loss = error
    this.#end(records, error)
    for (const held of records) if (!held.isSettled) held.abort(error)
  }

  #end(records: readonly HeldRecord[], error: Error | null): void {
    for (const held of records) {
      const byOffset = this.#held.get(held.key)
      if (byOffset?.get(held.offset) === held) byOffset.delete(held.offset)
      if (byOffset?.size === 0) this.#held.delete(held.key)
      this.acknowledgements.end(held, error)
    }
    if (error === null) return
    const settled = records.filter(({ isSettled }) => isSettled)
    if (settled.length > 0) this.#options.onFailed(settled, error)
  }
}

function lockLost(reason: string): ProtocolError {
  return new ProtocolError('INVALID_RECORD_STATE', `The record's acquisition lock was lost: ${reason}`)
}
