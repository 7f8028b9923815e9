/**
 * Tracks a member's progress in one partition: whether records may be delivered, which records are processed, and which
 * offset to commit. This is a pure state machine, without I/O, timers or promises.
 *
 * Records are delivered under a lease on one batch. A lease only moves from open to interrupted to void. An interrupted
 * lease delivers no further records, and a void lease changes no offset. Work that began before a seek, pause,
 * revocation or stop therefore cannot undo that operation.
 */
import { assert } from '@ottla/base'
import { GroupOffset, type StoredOffset } from './group-offset.ts'

/** The offsets of a batch. */
export interface Span {
  readonly fromOffset: number
  readonly nextOffset: number
  readonly leaderEpoch: number
}

/** A lease permits the application to process one batch. Only PartitionProgress modifies it. */
export class Lease {
  /** The first offset of the batch, excluding records that were processed under an earlier lease. */
  readonly fromOffset: number
  readonly nextOffset: number
  readonly leaderEpoch: number
  state: 'open' | 'interrupted' | 'void' = 'open'
  /**
   * For out-of-order processing: the claimed offsets, and the index of the first claimed offset that is not processed
   * yet.
   */
  readonly claimed: number[] = []
  firstClaimed = 0
  /** Whether a handler completed successfully after the lease was invalidated. */
  isProcessedLate = false

  constructor(fromOffset: number, { nextOffset, leaderEpoch }: Span) {
    this.fromOffset = fromOffset
    this.nextOffset = nextOffset
    this.leaderEpoch = leaderEpoch
  }
}

export class PartitionProgress {
  /** The member's view of the group's committed offset. */
  readonly group = new GroupOffset()
  #ownership: 'owned' | 'stopped' | 'lost' = 'owned'
  #isPaused = false
  #generation = 0
  #lease: Lease | null = null
  #doneOffset: number | null = null
  #leaderEpoch = -1
  /**
   * The offset after the records yielded to a `for await` loop. They are marked as processed once the loop continues.
   */
  #yielded: StoredOffset | null = null
  /** An offset that is equivalent to the committed offset, because there are no records between the two. */
  #cleanOffset: number | null = null
  #hasRest = false
  #needsRewind = false
  /** The uncommitted dead letters, which a rewind must not repeat. Null until a transaction has aborted. */
  #deadOffsets: Set<number> | null = null
  /** The first unprocessed offset before a rewind, until the fetcher has returned records that are due again. */
  #rewoundFrom: number | null = null
  /** The offsets in the current batch that are processed although an earlier record is still unprocessed. */
  readonly #processedAhead = new Set<number>()

  /** The offset of the first unprocessed record, or null until the start position is known. */
  get doneOffset(): number | null {
    return this.#doneOffset
  }

  /** The offset after the records that a `for await` loop has received and not finished, or null if there are none. */
  get yieldedOffset(): number | null {
    return this.#yielded?.offset ?? null
  }

  /** A counter that changes whenever earlier offsets become invalid: on a seek, and when the topic is recreated. */
  get generation(): number {
    return this.#generation
  }

  /** Whether records may be delivered. Becomes false when the revocation begins. */
  get isReadable(): boolean {
    return this.#ownership === 'owned'
  }

  get isLost(): boolean {
    return this.#ownership === 'lost'
  }

  get isPaused(): boolean {
    return this.#isPaused
  }

  /** Whether the next batch is the unprocessed remainder of an earlier delivery. */
  get hasRest(): boolean {
    return this.#hasRest
  }

  /**
   * Whether the next batch is a redelivery after a commit with an unknown outcome. If so, the group's offset must be
   * fetched first.
   */
  get needsLookup(): boolean {
    return (this.#hasRest || this.#rewoundFrom !== null) && this.group.isInDoubt
  }

  /** Whether a transaction with this partition's offset was aborted, and `rewind` has not been called yet. */
  get needsRewind(): boolean {
    return this.#needsRewind
  }

  /** Whether the records of an aborted transaction are waiting to be delivered again. */
  get isRewound(): boolean {
    return this.#rewoundFrom !== null && (this.#doneOffset ?? 0) < this.#rewoundFrom
  }

  /** Whether any records that were processed, or yielded to a `for await` loop, are still uncommitted. */
  get hasUncommittedRecords(): boolean {
    return (this.#yielded?.offset ?? this.#doneOffset) !== this.#cleanOffset
  }

  /** Whether an open transaction contains the offset of a record that is not marked as processed yet. */
  get isBehindTransaction(): boolean {
    return this.#doneOffset !== null && this.group.isBelowTransaction(this.#doneOffset)
  }

  /** Resumes consumption at the group's committed offset. */
  startAt(committed: StoredOffset): void {
    this.seek(committed.offset)
    this.#leaderEpoch = committed.leaderEpoch
    this.group.stored(committed)
  }

  /**
   * Seeks to the offset, or to the start of the next batch if the offset is null. The current batch is neither marked
   * as processed nor redelivered.
   */
  seek(offset: number | null): void {
    if (this.#lease !== null) this.#lease.state = 'void'
    this.#generation++
    // Uncommitted records below the new offset are not delivered again, and the next commit covers them.
    const passesRecords = offset !== null && this.hasUncommittedRecords && offset > (this.#cleanOffset ?? offset)
    if (!passesRecords) this.#cleanOffset = offset
    this.#doneOffset = offset
    this.#leaderEpoch = -1
    this.#yielded = null
    this.#hasRest = false
    this.#needsRewind = false
    this.#deadOffsets?.clear()
    this.#rewoundFrom = null
    this.group.clearInDoubt()
  }

  transactionAborted(): void {
    this.#needsRewind = true
    this.#deadOffsets ??= new Set()
  }

  /** Called when the application commits the processed records without a transaction. */
  cancelRewind(): void {
    this.#needsRewind = false
  }

  markDead(lease: Lease, offset: number): void {
    if (lease.state !== 'void') this.#deadOffsets?.add(offset)
  }

  isDead(offset: number): boolean {
    return this.#deadOffsets?.has(offset) === true
  }

  /** The offsets that a batch must not be delivered with, because they are dead letters. */
  get deadOffsets(): Iterable<number> {
    return this.#deadOffsets ?? []
  }

  /**
   * Takes back the uncommitted records after an aborted transaction. Returns the offset from which they must be fetched
   * again, or null if there are none. Unlike a seek, it keeps the generation, and with it the records' attempts.
   */
  rewind(): number | null {
    const isDue = this.#needsRewind
    this.#needsRewind = false
    const offset = this.#cleanOffset
    if (!isDue || offset === null || (this.#doneOffset ?? 0) <= offset) return null
    this.#rewoundFrom = this.#doneOffset
    this.#doneOffset = offset
    this.#leaderEpoch = -1
    this.#hasRest = false
    return offset
  }

  /**
   * Drops the offsets of the old topic, because committing them would make the group skip records of the recreated
   * topic.
   */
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

  /** Called when another member may own the partition. No further offsets are committed. */
  lose(): void {
    this.#ownership = 'lost'
    if (this.#lease !== null) this.#lease.state = 'void'
  }

  /** Ends the lease's effect on the offsets. */
  cancel(lease: Lease): void {
    lease.state = 'void'
  }

  /** Stops the current lease from delivering further records. */
  interrupt(): void {
    if (this.#lease?.state === 'open') this.#lease.state = 'interrupted'
  }

  /** Leases the next batch. Returns null if all its records are already processed. */
  begin(batch: Span): Lease | null {
    assert(this.#lease === null && this.isReadable && !this.#isPaused, 'Only an idle, readable partition may be leased')
    if (this.#isBelowRewound(batch.nextOffset)) return null
    const isRepeat = this.#hasRest || this.#rewoundFrom !== null
    if (!this.#hasRest) this.#processedAhead.clear()
    this.#hasRest = false
    this.#rewoundFrom = null
    const fromOffset = isRepeat ? Math.max(batch.fromOffset, this.#doneOffset ?? 0) : batch.fromOffset
    if (fromOffset >= batch.nextOffset) {
      this.#skipTo(batch.nextOffset)
      return null
    }
    // The offset moves back if the log was truncated or the topic was recreated. Keeping the higher offset would mark a
    // failed batch as processed.
    if (this.#doneOffset === null || fromOffset < this.#doneOffset) {
      this.#skipTo(fromOffset)
      this.group.dropFloor()
      this.#deadOffsets?.clear()
    }
    this.#lease = new Lease(fromOffset, batch)
    return this.#lease
  }

  /** Ends the lease. Returns whether the batch has to be redelivered, from the first record that is not processed. */
  end(lease: Lease, { isExhausted }: { readonly isExhausted: boolean }): boolean {
    assert(lease === this.#lease, 'A lease must be released only once')
    const isVoid = lease.state === 'void'
    lease.state = 'void'
    this.#lease = null
    if (isVoid) return false
    if (isExhausted && lease.firstClaimed === lease.claimed.length) this.#skipTo(lease.nextOffset)
    else this.#hasRest = this.isReadable
    return this.#hasRest
  }

  /** Marks all records below this offset as processed. */
  processedBelow(lease: Lease, offset: number): void {
    lease.isProcessedLate = lease.state === 'void'
    if (lease.isProcessedLate) return
    assert(lease === this.#lease && !this.isLost, 'Only the current lease of an owned partition may advance its offset')
    this.#doneOffset = offset
    this.#leaderEpoch = lease.leaderEpoch
  }

  /** Marks the records below this offset as yielded to a `for await` loop. */
  markYielded(lease: Lease, offset: number): void {
    if (lease.state !== 'void') this.#yielded = { offset, leaderEpoch: lease.leaderEpoch }
  }

  /** Marks the records yielded to a `for await` loop as processed. */
  confirmYielded(): void {
    if (this.#yielded === null) return
    this.#doneOffset = this.#yielded.offset
    this.#leaderEpoch = this.#yielded.leaderEpoch
    this.#yielded = null
  }

  /** Leaves the records yielded to a `for await` loop unprocessed. */
  discardYielded(): void {
    this.#yielded = null
  }

  /**
   * Whether the application has itself committed the records below this offset, or added them to a transaction that is
   * still open.
   */
  isDeclared(offset: number): boolean {
    return offset <= (this.#doneOffset ?? -1) || this.group.isBelowTransaction(offset - 1)
  }

  /** Whether this record of the leased batch was processed under an earlier lease: out of order, or as a dead letter. */
  isProcessedAhead(offset: number): boolean {
    return (this.#processedAhead.size > 0 && this.#processedAhead.has(offset)) || this.isDead(offset)
  }

  /** Claims the batch's next record for out-of-order processing. Returns false if the record is already processed. */
  claim(lease: Lease, offset: number): boolean {
    lease.claimed.push(offset)
    if (!this.isProcessedAhead(offset)) return true
    this.processed(lease, offset)
    return false
  }

  /** Marks a claimed record as processed. */
  processed(lease: Lease, offset: number): void {
    if (lease.state === 'void') return
    const { claimed } = lease
    // Most records finish in order, and then need no entry in the set.
    if (this.#processedAhead.size === 0 && offset === claimed[lease.firstClaimed]) {
      lease.firstClaimed++
      return this.processedBelow(lease, offset + 1)
    }
    this.#processedAhead.add(offset)
    while (this.#processedAhead.delete(claimed[lease.firstClaimed] ?? -1))
      this.processedBelow(lease, claimed[lease.firstClaimed++]! + 1)
  }

  /**
   * Records that the buffer is empty and that the next fetch starts at this offset. The skipped offsets are either
   * hidden from consumers, such as transaction markers, or no longer in the log.
   */
  drained({ offset, leaderEpoch }: StoredOffset): void {
    if (this.#lease !== null || !this.isReadable || this.#isBelowRewound(offset)) return
    this.#skipTo(offset)
    this.#leaderEpoch = leaderEpoch
  }

  /**
   * Records that the coordinator has stored an offset that was sent in the given generation. If the application passed
   * the offset explicitly (`isDeclared`), all records below it are treated as processed, including undelivered records.
   * Otherwise, a stored offset above the current offset means that the log was truncated while the commit was in
   * flight.
   */
  stored(stored: StoredOffset, sent: { readonly generation: number; readonly isDeclared: boolean }): void {
    if (sent.generation !== this.#generation) return this.group.forget()
    this.group.stored(stored)
    this.#cleanOffset = stored.offset
    for (const offset of this.deadOffsets) if (offset < stored.offset) this.#deadOffsets!.delete(offset)
    if (sent.isDeclared && this.#doneOffset !== null) this.#doneOffset = Math.max(this.#doneOffset, stored.offset)
  }

  /** Records that a commit sent in the given generation has failed, but may still have been stored. */
  markInDoubt(offset: number, { generation }: { readonly generation: number }): void {
    if (generation === this.#generation) this.group.markInDoubt(offset)
    else this.group.forget()
  }

  /**
   * Applies the committed offset that was fetched after `markInDoubt`. `committed` is undefined if the group has no
   * offset.
   */
  learn(committed: StoredOffset | undefined): void {
    if (!this.group.resolve(committed) || committed === undefined) return
    if (committed.offset > (this.#doneOffset ?? -1))
      this.stored(committed, { generation: this.#generation, isDeclared: true })
  }

  /** Returns the offset after the processed records, or null if it need not or must not be committed. */
  uncommitted(): StoredOffset | null {
    const offset = this.#doneOffset
    if (offset === null || this.isLost || !this.group.needs(offset)) return null
    return { offset, leaderEpoch: this.#leaderEpoch }
  }

  /** After a rewind, the fetcher also returns records that a retry of the transaction has committed meanwhile. */
  #isBelowRewound(offset: number): boolean {
    return this.#rewoundFrom !== null && offset < (this.#doneOffset ?? 0)
  }

  /** Advances past offsets that have no record to process. */
  #skipTo(offset: number): void {
    if (this.#cleanOffset === this.#doneOffset) this.#cleanOffset = offset
    this.#doneOffset = offset
  }
}
