/**
 * A partition with tiered storage in two parts: the records that only the object store has, and behind them the log of this broker.
 * Owns where the partition begins. Where this broker has no object store, the first part cannot be read, but it is not lost. The log of a
 * diskless partition has references, and `diskless` the records.
 */
import {
  type AbortedTransaction,
  type LoadRecords,
  type ReadLease,
  type ReadRequest,
  RemoteLogError,
  type TimestampOffset,
} from '@ottla/storage'
import type { DisklessRecords } from '../storage/diskless-records.ts'
import type { History, RemoteRecords, RemoteStorage, TieredPartition } from './remote-records.ts'

export class Tiers {
  /** Null where this broker has no object store. */
  readonly remote: RemoteRecords | null
  /** Null where this broker has no object store, and where the log has the records themselves. */
  readonly diskless: DisklessRecords | null
  readonly #partition: TieredPartition
  /** Null if it is not known: then the manifest in the object store, or the leader, says it. */
  #startOffset: number | null
  #isLowered = false

  constructor(
    partition: TieredPartition,
    { storage, startOffset }: { readonly storage: RemoteStorage | null; readonly startOffset: number | null },
  ) {
    this.#partition = partition
    this.#startOffset = startOffset
    const records = storage?.open(partition)
    this.remote = records?.remote ?? null
    this.diskless = records?.diskless ?? null
  }

  get #log() {
    return this.#partition.log
  }

  get startOffset(): number {
    return Math.min(this.#startOffset ?? Number.POSITIVE_INFINITY, this.#log.logStartOffset)
  }

  /** Null while only the object store, or the leader, knows where the partition begins. */
  get knownStartOffset(): number | null {
    return this.#startOffset
  }

  /**
   * The log begins somewhere, and nobody has said yet whether the partition begins earlier. Until then its start must not be told: other
   * replicas would take it over, and delete what is below. This makes the leader look now.
   */
  get isStartUnknown(): boolean {
    if (this.#startOffset !== null || this.#log.logStartOffset === 0 || this.remote === null) return false
    if (this.#partition.isLeader) this.remote.copiedEndOffset().catch(() => undefined)
    return true
  }

  /** The records below this offset do not count any more. Never goes back. */
  advanceStart(offset: number): void {
    this.#startOffset = Math.max(this.#startOffset ?? 0, offset)
    this.#log.leaderEpochs.truncateFromStart(this.startOffset)
  }

  /** The log was cut, or begins anew: after an unclean election perhaps below the start of the partition. */
  restarted(): void {
    if ((this.#startOffset ?? 0) <= this.#log.logStartOffset) return
    this.#startOffset = null
    this.#isLowered = true
  }

  /** Whether the start was lowered since the last call. */
  takeLowered(): boolean {
    const isLowered = this.#isLowered
    this.#isLowered = false
    return isLowered
  }

  learnStart(offset: number): void {
    this.#startOffset ??= offset
  }

  /**
   * The object store may have records after the end of the log: the disk was replaced or restored, or the election was unclean. Nothing may be
   * appended before the leader has looked. This makes it look now.
   */
  get isEndUnknown(): boolean {
    const { remote } = this
    if (remote === null) return false
    // A new topic has nothing in the object store. Otherwise an empty log waits without a limit.
    const isLost = this.#log.logEndOffset === 0 && this.#partition.leaderEpoch > 0 && !remote.isKnown
    if (!isLost && !remote.comparison.blocksAppends()) return false
    remote.copiedEndOffset().catch(() => undefined)
    return true
  }

  /** Whether only the object store has the record. */
  isRemote(offset: number): boolean {
    return offset < this.#log.logStartOffset
  }

  /** As `Log.read`, for readers that are no followers. */
  read(request: ReadRequest): ReadLease | Promise<ReadLease> {
    if (this.isRemote(request.offset)) return this.#remoteOrThrow().reader.read(request)
    if (!this.#partition.rules.isDiskless) return this.#log.read(request)
    return this.#disklessOrThrow().read(request)
  }

  /** As `Log.abortedTransactions`, from an offset that is remote. */
  abortedTransactions(from: number, to: number): Promise<AbortedTransaction[] | null> {
    return this.#remoteOrThrow().reader.abortedTransactions(from, to)
  }

  async offsetForTimestamp(timestamp: number): Promise<TimestampOffset | null> {
    const hasRemote = this.isRemote(this.startOffset)
    const found = hasRemote ? await this.#remoteOrThrow().reader.offsetForTimestamp(timestamp) : null
    return found ?? (await this.#log.offsetForTimestamp(timestamp, this.#load))
  }

  async maxTimestampOffset(): Promise<TimestampOffset | null> {
    const remote = this.isRemote(this.startOffset) ? await this.#remoteOrThrow().reader.maxTimestampOffset() : null
    const local = await this.#log.maxTimestampOffset(this.#load)
    return remote !== null && remote.timestamp >= (local?.timestamp ?? -1) ? remote : local
  }

  /** What a log of this broker has to know that begins at `offset`. */
  historyBelow(offset: number): Promise<History | null> {
    return this.#remoteOrThrow().historyBelow(offset)
  }

  /** Only the broker's own references count: a producer may have set the same flag in its batches. */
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
      `Cannot read ${what} of "${topicName}-${index}": this broker has no object store; start it with remote.log.storage.system.enable=true`,
    )
    this.#partition.reads.failed(problem)
    throw problem
  }
}
