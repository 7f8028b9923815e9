/**
 * Reads the records of one partition, up to the offset that each kind of reader may see. A follower reads the log, and
 * a consumer the partition's storage. Leaders and followers serve reads in the same way.
 */
import { deferred } from '@ottla/base'
import { type LogFields, type Logger, taskFields } from '@ottla/base/logging'
import type { Clock } from '@ottla/base/time'
import { batchesIn, endOffsetOf } from '@ottla/protocol/records'
import {
  type AbortedTransaction,
  CorruptLogError,
  endOffsetOfLease,
  type FetchLease,
  type Log,
  noRecords,
  type OffsetRange,
  type RangeLease,
  type ReadFault,
  type ReadLease,
  type ReadObserver,
  type SegmentAge,
} from '@ottla/storage'
import type { FetchWaiters } from './leader/fetch-waiters.ts'
import type { ReadRequest } from './leader/partition-requests.ts'
import type { PartitionStorage } from './partition-storage.ts'
import { isStorageFailure, nullOnStorageFailure, remedyFor } from './storage/storage-failures.ts'

/**
 * The kind of reader. `committed consumer` is a consumer with `isolation.level=read_committed`, which reads only up to
 * the last stable offset.
 */
export type Reader = 'consumer' | 'committed consumer' | 'follower'

interface ReadablePartition {
  readonly topicName: string
  readonly index: number
  readonly log: Log
  readonly image: { readonly replicas: readonly number[] }
  readonly logStartOffset: number
  readonly highWatermark: number
  readonly lastStableOffset: number
  readonly waiters: FetchWaiters
  readonly storage: Pick<PartitionStorage, 'extendsBelowLog' | 'read' | 'isInLog' | 'abortedTransactions'>
}

/**
 * A batch that this replica cannot read. health/damaged-replicas.ts advances the stage:
 * - `found`: the other replicas have not been asked yet.
 * - `shared`: no other in-sync replica has shown that it can read the batch, so this one serves what it can.
 * - `local`: another in-sync replica can read it, so this one does not lead.
 * - `replaceable`: the leader has read everything from the damaged segment on, so this one leaves the ISR.
 * - `discarded`: the log was taken offline, to be fetched again from the damaged segment on.
 */
export interface Damage extends ReadFault {
  stage: 'found' | 'shared' | 'local' | 'replaceable' | 'discarded'
  /**
   * Whether the replica still leads, long after it has asked to be replaced. It then serves what it can, as with shared
   * damage.
   */
  lacksSuccessor?: boolean
}

type LogRead = ReadRequest & { readonly maxOffset: number; needsAborted?: boolean }

/**
 * The minimum interval between log lines about failed reads. Otherwise a client that retries its fetch would flood the
 * broker's log.
 */
const FAILURE_INTERVAL_MS = 60_000

/** How many batches with shared damage are remembered. The other replicas are asked again about a forgotten one. */
const SHARED_MAX = 64

/** How long `batchAt` waits for a download. The download continues, so a later call finds its result. */
const DOWNLOAD_WAIT_MS_MAX = 10_000

const NONE_LOST: readonly OffsetRange[] = []

export class PartitionReads implements ReadObserver {
  /** The missing offsets that no replica has. Consumers skip these, and wait at others: see health/missing-records.ts. */
  lost: readonly OffsetRange[] = NONE_LOST
  readonly #partition: ReadablePartition
  readonly #clock: Clock
  readonly #logger: Logger
  /** When a failed read was last logged; null if no read has failed. */
  #failureLoggedMs: number | null = null
  #damage: Damage | null = null
  /** The offsets of earlier shared damage. */
  #sharedOffsets: readonly number[] = []

  constructor(partition: ReadablePartition, { clock, logger }: { readonly clock: Clock; readonly logger: Logger }) {
    this.#partition = partition
    this.#clock = clock
    this.#logger = logger
  }

  /** The end offset of the records that are visible to this reader. */
  readableEnd(reader: Reader): number {
    const partition = this.#partition
    if (reader === 'follower') return partition.log.logEndOffset
    return reader === 'consumer' ? partition.highWatermark : partition.lastStableOffset
  }

  /** Reads whole batches below `readableEnd`. The caller has checked that the offset is within the partition. */
  read(request: ReadRequest, reader: Reader = 'consumer'): ReadLease | Promise<ReadLease> {
    const { maxOffset = Infinity } = request
    const gapOffset = this.#gapOffset(request.offset, reader)
    if (gapOffset <= request.offset) return noRecords('end')
    const read: LogRead = { ...request, maxOffset: Math.min(maxOffset, gapOffset, this.readableEnd(reader)) }
    if (reader === 'follower') return this.#partition.log.read({ ...read, isWithinSegment: this.#isDated(read.offset) })
    if (reader === 'committed consumer') read.needsAborted = true
    return this.#partition.storage.read(read)
  }

  /** The first range of missing offsets that ends after this offset. */
  gapFrom(offset: number): OffsetRange | undefined {
    return this.#partition.log.missing.find(({ to }) => to > offset)
  }

  /** Whether no replica has the offsets of this gap. */
  isLost({ from, to }: OffsetRange): boolean {
    const { image, storage } = this.#partition
    if (image.replicas.length === 1 && !storage.extendsBelowLog) return true
    return this.lost.some((gap) => gap.from <= from && to <= gap.to)
  }

  /**
   * Where a read stops for a gap. A follower must find a gap at the start of a response, which names it. A consumer
   * finds no marker for a transaction that is hidden before a gap, so that must be the end of its response. While
   * another replica may have that marker, a committed consumer waits before the transaction.
   */
  #gapOffset(offset: number, reader: Reader): number {
    let endOffset = Infinity
    for (const gap of this.#partition.log.missing) {
      const waits = reader !== 'follower' && gap.to > offset && !this.isLost(gap)
      if (waits || gap.from > offset) endOffset = Math.min(endOffset, gap.from)
      if (waits && reader === 'committed consumer') endOffset = Math.min(endOffset, gap.undecidedFrom ?? Infinity)
    }
    return endOffset
  }

  /** The age of the records that a follower has just read from `offset`, or null if they count as new. */
  ageOf(lease: FetchLease, offset: number): SegmentAge | null {
    if (lease.parts.length === 0 || !this.#isDated(offset)) return null
    return nullOnStorageFailure(() => this.#partition.log.ageOf({ offset, endOffset: endOffsetOfLease(lease) }))
  }

  /** Only a follower that is catching up reads committed records, so an in-sync follower costs nothing. */
  #isDated(offset: number): boolean {
    return offset < this.#partition.highWatermark && this.#partition.log.settings.agesByAppend
  }

  /**
   * Like `read`, but lends the batches as a range of a file, for a response. Returns null if they must be read instead.
   *
   * Only committed records are lent, even to a follower. The socket's buffer refers to the file's pages until the peer
   * has received them, and an ordinary leader change must not truncate and overwrite those.
   */
  lend(request: ReadRequest, reader: Reader): RangeLease | null {
    const { log, highWatermark, storage } = this.#partition
    const { offset, maxBytes, minOneBatch } = request
    if (!log.mayLend(offset) || this.awaitsFailover) return null
    if (this.gapFrom(offset) !== undefined) return null
    if (reader !== 'follower' && !storage.isInLog(offset)) return null
    const maxOffset = Math.min(request.maxOffset ?? Infinity, highWatermark, this.readableEnd(reader))
    return log.lend({ offset, maxOffset, maxBytes, minOneBatch, nowMs: this.#clock.monotonicMs() })
  }

  /**
   * Returns a copy of the first batch that ends at or after the offset, or null if the offset was deleted or no such
   * batch exists. Unlike `read`, it rejects if the records are only temporarily unavailable. The quota for remote reads
   * does not throttle the `follower` reader, because consumers could otherwise block a mirror indefinitely.
   */
  async batchAt(offset: number, reader: Reader = 'consumer'): Promise<Buffer | null> {
    const { waiters } = this.#partition
    const request = { offset, maxBytes: 1, minOneBatch: true, exceedsQuota: reader === 'follower' }
    for (const endMs = this.#clock.monotonicMs() + DOWNLOAD_WAIT_MS_MAX; this.#clock.monotonicMs() < endMs;) {
      if (offset < this.#partition.logStartOffset) return null
      // A new leader's high watermark may be lower than the previous leader's, in which case the read would be empty.
      const endOffset = Math.min(this.readableEnd(reader), this.#gapOffset(offset, reader))
      if (offset >= endOffset) throw new Error(`Offset ${offset} is not readable yet`)
      const { promise: woken, resolve: wake } = deferred<void>()
      const listener = { wake }
      waiters.add(listener)
      try {
        // Unlike a follower's fetch, this read continues below the log.
        const lease = await (reader === 'follower'
          ? this.#partition.storage.read({ ...request, maxOffset: Infinity })
          : this.read(request, reader))
        if (lease.kind !== 'pending') return await this.#firstBatchOf(lease)
        await woken
      } finally {
        waiters.remove(listener)
      }
    }
    throw new Error('The read from the object store has timed out or is throttled')
  }

  async #firstBatchOf(lease: ReadLease): Promise<Buffer | null> {
    const { log } = this.#partition
    if (lease.kind === 'moved') await log.changes.removal
    // The deletion of the segment has failed, so the batch may still exist.
    if (lease.kind === 'moved' && log.isOffline) throw new Error('The log is offline')
    const [batch] = lease.parts.flatMap((part) => [...batchesIn(part)])
    const copy = batch === undefined ? null : Buffer.from(batch)
    if (copy !== null) lease.served?.(endOffsetOf(copy))
    lease.release()
    return copy
  }

  /**
   * Like `Log.abortedTransactions`, for the records that a committed consumer has read at offset `from`. The lease must
   * have records.
   */
  abortedTransactions(
    lease: FetchLease,
    from: number,
  ): readonly AbortedTransaction[] | Promise<AbortedTransaction[] | null> {
    return lease.aborted ?? this.#partition.storage.abortedTransactions(lease, from)
  }

  /** The first fault of a read from the log's files, until that read succeeds. */
  get damage(): Damage | null {
    return this.#damage
  }

  /** Whether another replica may have an intact copy of this batch, and may take over. */
  #mayFailOver(offset: number): boolean {
    const isShared =
      this.#damage?.offset === offset ? this.#damage.stage === 'shared' : this.#sharedOffsets.includes(offset)
    return !isShared && this.#damage?.lacksSuccessor !== true && this.#partition.image.replicas.length > 1
  }

  /** Whether another replica is expected to serve the records that this one cannot read. */
  get awaitsFailover(): boolean {
    return this.#damage !== null && this.#mayFailOver(this.#damage.offset)
  }

  faulted(fault: ReadFault): void {
    // Shared damage is permanent, and must not hide another fault.
    if (this.#damage?.stage === 'shared' && this.#mayFailOver(fault.offset)) {
      this.#sharedOffsets = [...this.#sharedOffsets, this.#damage.offset].slice(-SHARED_MAX)
      this.#damage = null
    }
    this.#damage ??= { ...fault, stage: 'found' }
    this.failed(fault.error)
  }

  /** Like `Log.checkBatches`, but resolves to null if the batches cannot be read. */
  async check(offset: number): Promise<number | null> {
    const { log } = this.#partition
    if (!log.isUsable) return null
    try {
      return await log.checkBatches(offset)
    } catch (error) {
      if (error instanceof CorruptLogError || isStorageFailure(error) || !log.isUsable) return null
      throw error
    }
  }

  /** Called when the damaged batch can be read again, or is no longer in the log. */
  recovered(): void {
    this.#damage = null
    this.#sharedOffsets = []
    this.#failureLoggedMs = null
    this.#logger.info('A replica no longer has records that it cannot read', {
      event: 'partition.readable',
      ...this.#task,
    })
  }

  get #task(): LogFields {
    return taskFields('unreadable-log', `${this.#partition.topicName}-${this.#partition.index}`)
  }

  /** Called when a read has found corruption, or the disk has failed. */
  failed(error: Error): void {
    const nowMs = this.#clock.monotonicMs()
    if (this.#failureLoggedMs !== null && nowMs - this.#failureLoggedMs < FAILURE_INTERVAL_MS) return
    this.#failureLoggedMs = nowMs
    const { topicName: topic, index: partition, image } = this.#partition
    const needsReplica = this.#damage !== null && image.replicas.length === 2
    const remedy = `${remedyFor(error)}${needsReplica ? ', and add a third replica, so that this one is fetched again' : ''}`
    this.#logger.error(
      `Cannot read records from a partition, so its consumers are blocked unless another replica takes over. ${remedy}`,
      {
        event: 'partition.read-failed',
        ...(this.#damage !== null && this.#task),
        topic,
        partition,
        error,
      },
    )
  }
}
