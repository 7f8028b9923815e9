/**
 * Manages a partition's start offset, which retention, DeleteRecords and the partition's leader can change. With tiered storage, the
 * partition may start before its local log, so this class also opens and closes the `Tiers` when tiering is enabled or disabled.
 */
import { type ErrorName, ProtocolError } from '@ottla/protocol'
import type { RetainedSegment } from '@ottla/storage'
import type { RemoteStorage, TieredPartition } from './remote/remote-records.ts'
import { Tiers } from './remote/tiers.ts'
import type { DisklessRecords } from './storage/diskless-records.ts'

interface StartingPartition extends TieredPartition {
  readonly isTiered: boolean
  /** The error that currently prevents appends, or null. */
  readonly appendError: ErrorName | null
}

interface LogStartOptions {
  /** The remote storage, or null if `remote.log.storage.system.enable` is false. */
  readonly remoteStorage: RemoteStorage | null
  /** Called when the start offset may have changed. */
  readonly onMoved: () => void
}

export class LogStart {
  readonly #partition: StartingPartition
  readonly #remoteStorage: RemoteStorage | null
  readonly #onMoved: () => void
  #tiers: Tiers | null = null

  /** The caller must call `openTiers` or `startAtLog` next. */
  constructor(partition: StartingPartition, { remoteStorage, onMoved }: LogStartOptions) {
    this.#partition = partition
    this.#remoteStorage = remoteStorage
    this.#onMoved = onMoved
  }

  /** The partition's storage tiers, or null if it is not tiered. */
  get tiers(): Tiers | null {
    return this.#tiers
  }

  /** See `Tiers`. Null if the partition has no tiers. */
  get diskless(): DisklessRecords | null {
    return this.#tiers?.diskless ?? null
  }

  /** See `Tiers.isStartUnknown`. */
  get isUnknown(): boolean {
    return this.#partition.isTiered && this.#tiers!.isStartUnknown
  }

  /**
   * Whether the start offset is saved in `LogDirectoryCheckpoints.remoteStarts`. True if the partition is tiered or the broker has remote
   * storage.
   */
  get hasRemoteStart(): boolean {
    return this.#partition.isTiered || this.#remoteStorage !== null
  }

  /** Initializes tiered storage. `startOffset` is null if the partition's start offset is unknown. */
  openTiers(startOffset: number | null): void {
    const { remote, deletesRemote } = this.#partition.rules
    const isNeeded = remote !== null || deletesRemote
    this.#tiers?.remote?.close()
    this.#tiers = isNeeded ? new Tiers(this.#partition, { storage: this.#remoteStorage, startOffset }) : null
  }

  /**
   * Called when the partition's configuration changes. Before the first upload, and after tiering is disabled, the partition's start offset
   * equals the local log start offset.
   */
  rulesChanged(before: TieredPartition['rules']): void {
    const { rules } = this.#partition
    if (isTieredAs(before) === isTieredAs(rules) && before.tierId === rules.tierId) return
    this.startAtLog()
    this.#onMoved()
  }

  /** Like `openTiers`, for a partition that has no records below its local log. */
  startAtLog(): void {
    const { logStartOffset, leaderEpochs } = this.#partition.log
    this.openTiers(logStartOffset)
    leaderEpochs.truncateFromStart(logStartOffset)
  }

  /**
   * Resolves the target offset of a DeleteRecords request, where −1 means the high watermark. Throws ProtocolError
   * OFFSET_OUT_OF_RANGE, NOT_LEADER_OR_FOLLOWER or KAFKA_STORAGE_ERROR.
   */
  deletionTarget(offset: number): number {
    const { appendError, highWatermark } = this.#partition
    if (appendError !== null) throw new ProtocolError(appendError)
    if (this.isUnknown) throw new ProtocolError('NOT_LEADER_OR_FOLLOWER')
    const target = offset === -1 ? highWatermark : offset
    if (target < 0 || target > highWatermark) throw new ProtocolError('OFFSET_OUT_OF_RANGE')
    return target
  }

  /** Advances the start offset to `offset`. The caller must already have persisted the new value. */
  advance(offset: number): void {
    this.#partition.log.changes.advanceLogStartOffset(offset)
    if (this.#partition.isTiered) this.#tiers!.advanceStart(offset)
    this.#onMoved()
  }

  /** See `TieredPartition`. */
  remoteStartsAt(offset: number): void {
    if (!this.#partition.isTiered) return
    this.#tiers!.advanceStart(offset)
    this.#onMoved()
  }

  /** See `LogChanges.removeOldest`. */
  async removeOldestSegment(offset: number): Promise<RetainedSegment | null> {
    const partition = this.#partition
    const { log, logStartOffset } = partition
    const tiers = this.#tiers
    const removed = await log.changes.removeOldest(offset)
    // Tiering was enabled while the segment was being removed. That segment was not uploaded to the object store, and now never will be.
    if (partition.isTiered && this.#tiers !== tiers) this.#tiers!.advanceStart(log.logStartOffset)
    if (partition.logStartOffset > logStartOffset) this.#onMoved()
    return removed
  }
}

function isTieredAs({ remote, deletesRemote }: TieredPartition['rules']): string {
  return remote !== null ? 'tiered' : deletesRemote ? 'no longer tiered' : 'not tiered'
}
