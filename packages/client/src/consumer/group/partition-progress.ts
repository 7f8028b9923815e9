/**
 * Owns the progress of a member in one partition: whether records may be delivered, which of them are processed, and which offset is to
 * be committed. A pure state machine: no network, no timers, no promises.
 *
 * Records are delivered under a lease on one batch. Invariant: a lease only moves from open to interrupted to void, an interrupted one
 * delivers no further record, and a void one changes no offset. So nothing that began before a seek, pause, revocation or stop can undo it.
 */
import { assert } from '@ottla/base'
import { GroupOffset, type StoredOffset } from './group-offset.ts'

/** The offsets of a batch. */
export interface Span {
  readonly fromOffset: number
  readonly nextOffset: number
  readonly leaderEpoch: number
}

/** The right to process one batch. Only PartitionProgress changes it. */
export class Lease {
  /** Where the batch begins, without the records that were processed under an earlier lease. */
  readonly fromOffset: number
  readonly nextOffset: number
  readonly leaderEpoch: number
  state: 'open' | 'interrupted' | 'void' = 'open'
  /** Records that are processed out of order: the offsets that were claimed, and the index of the first one that is not processed. */
  readonly claimed: number[] = []
  firstClaimed = 0
  /** Whether a handler has succeeded after the lease became void. */
  isProcessedLate = false

  constructor(fromOffset: number, { nextOffset, leaderEpoch }: Span) {
    this.fromOffset = fromOffset
    this.nextOffset = nextOffset
    this.leaderEpoch = leaderEpoch
  }
}

export class PartitionProgress {
  /** What is known about the group's committed offset. */
  readonly group = new GroupOffset()
  #ownership: 'owned' | 'stopped' | 'lost' = 'owned'
  #isPaused = false
  #generation = 0
  #lease: Lease | null = null
  #doneOffset: number | null = null
  #leaderEpoch = -1
  /** The end of what a loop has received. It is processed when the loop continues, or commits. */
  #handed: StoredOffset | null = null
  /** No record lies between the committed offset and this one. */
  #cleanOffset: number | null = null
  #hasRest = false
  /** Records of the current batch that are processed, although an earlier one is not. */
  readonly #processedAhead = new Set<number>()

  /** The first record that is not processed. Null until it is known where to begin. */
  get doneOffset(): number | null {
    return this.#doneOffset
  }

  /** Changes when earlier offsets lose their meaning: with a seek, and when the topic is recreated. */
  get generation(): number {
    return this.#generation
  }

  /** False from the beginning of the revocation. */
  get isReadable(): boolean {
    return this.#ownership === 'owned'
  }

  get isLost(): boolean {
    return this.#ownership === 'lost'
  }

  get isPaused(): boolean {
    return this.#isPaused
  }

  /** The next batch was delivered before, and was not finished. */
  get hasRest(): boolean {
    return this.#hasRest
  }

  /** Whether the next batch is a redelivery that a failed commit may have covered. The group's offset must be fetched first. */
  get needsLookup(): boolean {
    return this.#hasRest && this.group.isInDoubt
  }

  /** Whether records were processed, or received by a loop, whose offsets are not committed. */
  get hasUncommittedRecords(): boolean {
    return (this.#handed?.offset ?? this.#doneOffset) !== this.#cleanOffset
  }

  /** Continues at the group's committed offset. */
  startAt(committed: StoredOffset): void {
    this.seek(committed.offset)
    this.#leaderEpoch = committed.leaderEpoch
    this.group.stored(committed)
  }

  /**
   * Moves to this offset or, with null, to wherever the next batch begins. The current batch is neither marked as processed nor
   * redelivered.
   */
  seek(offset: number | null): void {
    if (this.#lease !== null) this.#lease.state = 'void'
    this.#generation++
    // Uncommitted records below the new offset are not delivered again, and the next commit covers them.
    const passesRecords = offset !== null && this.hasUncommittedRecords && offset > (this.#cleanOffset ?? offset)
    if (!passesRecords) this.#cleanOffset = offset
    this.#doneOffset = offset
    this.#leaderEpoch = -1
    this.#handed = null
    this.#hasRest = false
    this.group.endDoubt()
  }

  /** The offsets of the old topic are dropped: with them, the group would skip records of the new one. */
  topicRecreated(): void {
    this.seek(null)
    this.group.forget()
  }

  pause(): void {
    this.#isPaused = true
    this.interrupt()
  }

  resume(): void {
    this.#isPaused = false
  }

  /** Stops delivering records. Records in progress can still be marked as processed. */
  stop(): void {
    if (this.#ownership === 'owned') this.#ownership = 'stopped'
    this.interrupt()
  }

  /** Another member may have the partition. Nothing is committed any more. */
  lose(): void {
    this.#ownership = 'lost'
    if (this.#lease !== null) this.#lease.state = 'void'
  }

  /** The current lease delivers no further record. */
  interrupt(): void {
    if (this.#lease?.state === 'open') this.#lease.state = 'interrupted'
  }

  /** Leases the next batch. Returns null if all of it is processed already. */
  begin(batch: Span): Lease | null {
    assert(this.#lease === null && this.isReadable && !this.#isPaused, 'Only an idle, readable partition is leased')
    const isRest = this.#hasRest
    this.#hasRest = false
    if (isRest) this.confirmHanded()
    else this.#processedAhead.clear()
    const fromOffset = isRest ? Math.max(batch.fromOffset, this.#doneOffset ?? 0) : batch.fromOffset
    if (fromOffset >= batch.nextOffset) {
      this.#skipTo(batch.nextOffset)
      return null
    }
    // The log was truncated, or the topic recreated. With the higher offset, a failed batch would be treated as processed.
    if (this.#doneOffset === null || fromOffset < this.#doneOffset) {
      this.#skipTo(fromOffset)
      this.group.dropFloor()
    }
    this.#lease = new Lease(fromOffset, batch)
    return this.#lease
  }

  /** Ends the lease. Returns whether the batch has to be redelivered, from the first record that is not processed. */
  end(lease: Lease, { isExhausted }: { readonly isExhausted: boolean }): boolean {
    assert(lease === this.#lease, 'A lease ends once')
    const isVoid = lease.state === 'void'
    lease.state = 'void'
    this.#lease = null
    if (isVoid) return false
    if (isExhausted && lease.firstClaimed === lease.claimed.length) {
      this.confirmHanded()
      this.#skipTo(lease.nextOffset)
    } else this.#hasRest = this.isReadable
    return this.#hasRest
  }

  /** All records below this offset are processed. */
  processedBelow(lease: Lease, offset: number): void {
    lease.isProcessedLate = lease.state === 'void'
    if (lease.isProcessedLate) return
    this.#doneOffset = offset
    this.#leaderEpoch = lease.leaderEpoch
  }

  /** A loop has received the records below this offset. */
  handOut(lease: Lease, offset: number): void {
    if (lease.state !== 'void') this.#handed = { offset, leaderEpoch: lease.leaderEpoch }
  }

  /** What a loop has received is processed. */
  confirmHanded(): void {
    if (this.#handed === null) return
    this.#doneOffset = this.#handed.offset
    this.#leaderEpoch = this.#handed.leaderEpoch
    this.#handed = null
  }

  /** Whether this record of the leased batch was processed out of order under an earlier lease. */
  isProcessedAhead(offset: number): boolean {
    return this.#processedAhead.size > 0 && this.#processedAhead.has(offset)
  }

  /** The batch's next record may be processed out of order. Returns false if it is processed already. */
  claim(lease: Lease, offset: number): boolean {
    lease.claimed.push(offset)
    if (!this.isProcessedAhead(offset)) return true
    this.processed(lease, offset)
    return false
  }

  /** A claimed record is processed. */
  processed(lease: Lease, offset: number): void {
    if (lease.state === 'void') return
    this.#processedAhead.add(offset)
    const { claimed } = lease
    while (this.#processedAhead.delete(claimed[lease.firstClaimed] ?? -1))
      this.processedBelow(lease, claimed[lease.firstClaimed++]! + 1)
  }

  /**
   * Records that the buffer is empty and the next fetch starts here. The offsets in between are hidden from consumers, like transaction
   * markers, or are no longer in the log.
   */
  drained({ offset, leaderEpoch }: StoredOffset): void {
    if (this.#lease !== null || !this.isReadable) return
    this.#skipTo(offset)
    this.#leaderEpoch = leaderEpoch
  }

  /**
   * The group has stored an offset that was sent in this generation. If the application has declared it processed, it is, even beyond what
   * was delivered. Otherwise an offset above the present one means that the log was truncated meanwhile.
   */
  stored(stored: StoredOffset, sent: { readonly generation: number; readonly isDeclared: boolean }): void {
    if (sent.generation !== this.#generation) return this.group.forget()
    this.group.stored(stored)
    this.#cleanOffset = stored.offset
    if (sent.isDeclared && this.#doneOffset !== null) this.#doneOffset = Math.max(this.#doneOffset, stored.offset)
  }

  /** Records that a commit sent in this generation has failed, but may still have been stored. */
  doubt(offset: number, { generation }: { readonly generation: number }): void {
    if (generation === this.#generation) this.group.doubt(offset)
    else this.group.forget()
  }

  /** The result of the lookup after `doubt`; undefined if the group has no offset. */
  learn(committed: StoredOffset | undefined): void {
    if (!this.group.resolve(committed) || committed === undefined) return
    if (committed.offset > (this.#doneOffset ?? -1))
      this.stored(committed, { generation: this.#generation, isDeclared: true })
  }

  /** The offset of what is processed, or null if it need not or must not be committed. */
  uncommitted(): StoredOffset | null {
    const offset = this.#doneOffset
    if (offset === null || this.isLost || !this.group.needs(offset)) return null
    return { offset, leaderEpoch: this.#leaderEpoch }
  }

  /** Like `uncommitted`, but includes what a loop has received. */
  uncommittedWithHanded(): StoredOffset | null {
    return this.#handed === null || this.isLost ? this.uncommitted() : this.#handed
  }

  /** Moves over offsets that have no record to process. */
  #skipTo(offset: number): void {
    if (this.#cleanOffset === this.#doneOffset) this.#cleanOffset = offset
    this.#doneOffset = offset
  }
}
