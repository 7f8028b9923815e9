/**
 * Owns the records that a member holds from one broker: renews their locks, notices which are lost, and decides what follows from the
 * broker's response to an acknowledgement. Nothing is sent about a record whose lock is lost.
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
  /** Called for records that the application has acknowledged, if the broker may not have stored that. The group redelivers them. */
  readonly onFailed: (records: readonly HeldRecord[], error: Error) => void
}

/** The fraction of a lock's duration after which it is renewed. This leaves time for a second attempt. */
const RENEWED_AFTER = 1 / 3

/** The broker does not lead the partition any more, or has dropped its locks. */
export const PARTITION_LOST: ReadonlySet<ErrorName> = new Set([
  'NOT_LEADER_OR_FOLLOWER',
  'FENCED_LEADER_EPOCH',
  'UNKNOWN_TOPIC_OR_PARTITION',
  'UNKNOWN_TOPIC_ID',
])
/** At least one of the records is not locked for this member. */
const NOT_HELD: ReadonlySet<ErrorName> = new Set(['INVALID_RECORD_STATE', 'INVALID_REQUEST'])

export class HeldRecords {
  readonly acknowledgements = new Acknowledgements()
  readonly #options: HeldRecordsOptions
  /** By `keyOf` the partition, and by offset. */
  readonly #held = new Map<string, Map<number, HeldRecord>>()

  constructor(options: HeldRecordsOptions) {
    this.#options = options
  }

  add(held: HeldRecord): void {
    const earlier = this.#held.get(held.key)?.get(held.offset)
    if (earlier !== undefined) this.#lose([earlier], lockLost('the broker has delivered the record again'))
    getOrInsert(this.#held, held.key, () => new Map()).set(held.offset, held)
  }

  acknowledge(held: HeldRecord, type: AcknowledgeType): void {
    if (held.isSettled || (held.isLost && type === 'renew')) return
    held.isSettled = type !== 'renew'
    this.acknowledgements.add(held, type)
    if (held.loss === null) this.#options.onUnsent()
    else this.#end([held], held.loss)
  }

  /** Requests the renewals that are due, and drops expired locks. Call it several times a second. */
  checkLocks({ renews }: { readonly renews: boolean }): void {
    const nowMs = this.#options.clock.monotonicMs()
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

  /** The broker has accepted the acknowledgements of a partition. `lock` is for the renewals. */
  stored(sent: readonly Acknowledgement[], lock: Lock): void {
    for (const { held, type } of sent) {
      if (type === 'renew') held.lock = lock
      else this.#end([held], null)
    }
  }

  /** The broker has rejected the acknowledgements of a partition. */
  rejected(sent: readonly Acknowledgement[], error: ProtocolError): void {
    if (PARTITION_LOST.has(error.error)) return this.loseAll(error, sent[0]!.held.key)
    if (NOT_HELD.has(error.error)) {
      const isMixed = sent.some(({ held }) => held.lock !== sent[0]!.held.lock)
      if (isMixed) return this.retry(sent.map((one) => ({ ...one, isSuspect: true })))
      if (sent.some(({ type }) => type === 'renew')) return this.notRenewable(sent, error)
    }
    this.failed(sent, error)
  }

  /**
   * The locks are lost, or the group or the broker does not allow renewals, which has the same error. So the handlers are aborted, but what
   * they decide until the lock expires is still sent.
   */
  notRenewable(sent: readonly Acknowledgement[], error: Error): void {
    for (const { held } of sent.filter(({ type }) => type === 'renew')) {
      held.renewalMs = Number.POSITIVE_INFINITY
      held.abort(error)
    }
    this.retry(sent.filter(({ type }) => type !== 'renew').map((one) => ({ ...one, isSuspect: true })))
  }

  /** The acknowledgements may not be stored. Renewals are requested again in time. */
  failed(sent: readonly Acknowledgement[], error: Error): void {
    const settled = sent.filter(({ type, held }) => type !== 'renew' && !held.isLost).map(({ held }) => held)
    this.#end(settled, error)
  }

  retry(sent: readonly Acknowledgement[]): void {
    for (const one of sent) this.acknowledgements.retry(one)
  }

  /** The broker has released the records of one partition, by `keyOf`, or of all. */
  loseAll(error: Error, key?: string): void {
    this.#lose(key === undefined ? this.#all() : [...(this.#held.get(key)?.values() ?? [])], error)
  }

  #all(): HeldRecord[] {
    return [...this.#held.values()].flatMap((byOffset) => [...byOffset.values()])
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
  return new ProtocolError('INVALID_RECORD_STATE', `The lock of the record is lost: ${reason}`)
}
