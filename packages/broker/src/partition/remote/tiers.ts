/**
 * The two tiers of a partition: the records that exist only in the object store, followed by this broker's local log.
 * Owns the partition's start offset. If this broker has no object store, the remote tier is unreadable, but not lost.
 * For a diskless partition, the log holds references, and `diskless` supplies the records.
 */
import { batchBaseOffset } from '@ottla/protocol/records'
import {
  type AbortedTransaction,
  endOffsetOfLease,
  type FetchLease,
  type LoadRecords,
  RangeLease,
  type ReadLease,
  type ReadRequest,
  RemoteLogError,
  type TimestampOffset,
} from '@ottla/storage'
import type {
  History,
  IndirectAppends,
  LeaderRecovery,
  PartitionStorage,
  TimestampLookup,
} from '../partition-storage.ts'
import { disklessAppends } from './diskless-appends.ts'
import type { DisklessRecords } from './diskless-records.ts'
import type { RemoteRecords, RemoteStorage, TieredPartition } from './remote-records.ts'

const NO_OBJECT_STORE_MESSAGE =
  'Cannot accept writes to a diskless topic because this broker has no object store configured. Start it with remote.log.storage.system.enable=true and the same object.store as the other brokers'

interface TiersOptions {
  readonly storage: RemoteStorage | null
  /** Null if the partition's start offset is unknown. */
  readonly startOffset: number | null
  readonly recovery: LeaderRecovery
}

export class Tiers implements PartitionStorage {
  /** False if the topic is no longer tiered. Its remote records are then hidden, and only remain to be deleted. */
  readonly extendsBelowLog: boolean
  readonly indirectAppends: IndirectAppends | null
  readonly recovery: LeaderRecovery
  /** Null if this broker has no object store. */
  readonly remote: RemoteRecords | null
  /** Null if this broker has no object store, or the topic is not diskless. */
  readonly diskless: DisklessRecords | null
  readonly #partition: TieredPartition
  /**
   * The partition's start offset; null if it is unknown, in which case it is obtained from the manifest or the leader.
   */
  #startOffset: number | null
  #isLowered = false

  constructor(partition: TieredPartition, { storage, startOffset, recovery }: TiersOptions) {
    this.extendsBelowLog = partition.rules.remote !== null
    this.recovery = recovery
    this.#partition = partition
    this.#startOffset = startOffset
    const records = storage?.open(partition)
    this.remote = records?.remote ?? null
    this.diskless = records?.diskless ?? null
    this.indirectAppends = this.diskless && disklessAppends(this.diskless)
  }

  get #log() {
    return this.#partition.log
  }

  get appendProblem(): string | null {
    return this.#partition.rules.isDiskless && this.diskless === null ? NO_OBJECT_STORE_MESSAGE : null
  }

  get startOffset(): number {
    return this.extendsBelowLog ? this.#firstOffset : this.#log.logStartOffset
  }

  /** The first offset in either tier. */
  get #firstOffset(): number {
    return Math.min(this.#startOffset ?? Number.POSITIVE_INFINITY, this.#log.logStartOffset)
  }

  /** Null until the partition's start offset has been obtained from the object store or the leader. */
  get knownStartOffset(): number | null {
    return this.#startOffset
  }

  /**
   * Whether the local log starts above 0 and it is not yet known whether the partition starts earlier. The start offset
   * must not be reported in this state, because other replicas would adopt it and delete the records below it. Reading
   * this property makes the leader load the manifest.
   */
  get isStartUnknown(): boolean {
    if (!this.extendsBelowLog || this.#startOffset !== null || this.#log.logStartOffset === 0) return false
    if (this.#partition.isLeader) this.remote?.copiedEndOffset().catch(() => undefined)
    return true
  }

  /** Logically deletes the records below this offset. The start offset never decreases here. */
  advanceStart(offset: number): void {
    if (!this.extendsBelowLog) return
    this.#startOffset = Math.max(this.#startOffset ?? 0, offset)
    this.#log.leaderEpochs.truncateFromStart(this.#firstOffset)
  }

  /** After an unclean election, the log may now be below the partition's start offset. */
  logTruncated(): void {
    if ((this.#startOffset ?? 0) <= this.#log.logStartOffset) return
    this.#startOffset = null
    this.#isLowered = true
  }

  /** Whether the start offset was lowered since the last call. */
  takeLowered(): boolean {
    const isLowered = this.#isLowered
    this.#isLowered = false
    return isLowered
  }

  learnStart(offset: number): void {
    this.#startOffset ??= offset
  }

  /** Whether only the object store has the record. */
  isRemote(offset: number): boolean {
    return offset < this.#log.logStartOffset
  }

  /** Whether the local log has the record itself, and not a reference to it. */
  isInLog(offset: number): boolean {
    return !this.isRemote(offset) && !this.#partition.rules.isDiskless
  }

  /**
   * Like `Log.read`, for readers other than followers. A read whose records have moved continues where they are now.
   */
  read(request: ReadRequest): ReadLease | Promise<ReadLease> {
    const reading = this.#tierOf(request.offset).read(request)
    if (!(reading instanceof Promise)) return reading.kind === 'moved' ? this.#readMoved(request, reading) : reading
    return reading.then((lease) => (lease.kind === 'moved' ? this.#readMoved(request, lease) : lease))
  }

  #tierOf(offset: number): { read(request: ReadRequest): ReadLease | Promise<ReadLease> } {
    if (this.isRemote(offset)) return this.#remoteOrThrow().reader
    return this.#partition.rules.isDiskless ? this.#disklessOrThrow() : this.#log
  }

  async #readMoved(request: ReadRequest, moved: ReadLease): Promise<ReadLease> {
    await this.#log.changes.removal
    const offset = moved.nextOffset ?? request.offset
    const hasMoved = offset > request.offset || (moved.nextOffset === undefined && this.isRemote(offset))
    const isReadable = offset >= this.#firstOffset && offset <= this.#log.logEndOffset
    return hasMoved && isReadable ? await this.read({ ...request, offset }) : moved
  }

  abortedTransactions(lease: FetchLease, from: number): AbortedTransaction[] | Promise<AbortedTransaction[] | null> {
    const start = this.isRemote(from) ? Math.max(from, baseOffsetOf(lease)) : from
    // The local segment was deleted since the read, so the read must be repeated in the object store.
    if (this.isRemote(start)) return Promise.resolve(null)
    return this.#log.abortedTransactions(start, endOffsetOfLease(lease))
  }

  get timestamps(): TimestampLookup {
    return this.extendsBelowLog ? this : this.#log
  }

  offsetForTimestamp(timestamp: number): Promise<TimestampOffset | null> {
    return this.#retryIfLocalStartMoved(async () => {
      const hasRemote = this.isRemote(this.#firstOffset)
      const found = hasRemote ? await this.#remoteOrThrow().reader.offsetForTimestamp(timestamp) : null
      return found ?? (await this.#log.offsetForTimestamp(timestamp, this.#load))
    })
  }

  maxTimestampOffset(): Promise<TimestampOffset | null> {
    return this.#retryIfLocalStartMoved(async () => {
      const remote = this.isRemote(this.#firstOffset) ? await this.#remoteOrThrow().reader.maxTimestampOffset() : null
      const local = await this.#log.maxTimestampOffset(this.#load)
      return remote !== null && remote.timestamp >= (local?.timestamp ?? -1) ? remote : local
    })
  }

  /** A search misses a segment in both tiers if local retention deletes that segment in the meantime. */
  async #retryIfLocalStartMoved<Result>(search: () => Promise<Result>): Promise<Result> {
    for (;;) {
      const { logStartOffset } = this.#log
      const result = await search()
      await this.#log.changes.removal
      if (this.#log.logStartOffset === logStartOffset) return result
    }
  }

  historyBelow(offset: number): Promise<History | null> | null {
    return this.extendsBelowLog && offset > 0 ? this.#remoteOrThrow().historyBelow(offset) : null
  }

  /**
   * References are resolved only in a diskless partition, where the broker has written them. In other partitions, a
   * producer may have set the same flag in its own batches.
   */
  get #load(): LoadRecords | undefined {
    return this.#partition.rules.isDiskless ? (reference) => this.#disklessOrThrow().load(reference) : undefined
  }

  #disklessOrThrow(): DisklessRecords {
    return this.diskless ?? this.#cannotRead('the records')
  }

  #remoteOrThrow(): RemoteRecords {
    return this.remote ?? this.#cannotRead('the oldest records')
  }

  #cannotRead(what: string): never {
    const { topicName, index } = this.#partition
    const problem = new RemoteLogError(
      `Cannot read ${what} of "${topicName}-${index}": this broker has no object store configured; start it with remote.log.storage.system.enable=true`,
    )
    this.#partition.reads.failed(problem)
    throw problem
  }
}

function baseOffsetOf(lease: FetchLease): number {
  return lease instanceof RangeLease ? lease.parts[0].baseOffset : batchBaseOffset(lease.parts[0]!, 0)
}
