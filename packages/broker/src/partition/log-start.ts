/**
 * Owns where one partition begins, and every move of that offset: by retention, by DeleteRecords, and by its leader. With tiered storage
 * the partition begins before its log does, so this also opens the `Tiers` when tiering is enabled, and closes them.
 */
import { type ErrorName, ProtocolError } from '@ottla/protocol'
import type { RetainedSegment } from '@ottla/storage'
import type { RemoteStorage, TieredPartition } from './remote/remote-records.ts'
import { Tiers } from './remote/tiers.ts'

interface StartingPartition extends TieredPartition {
  readonly isTiered: boolean
  /** Why nothing can be appended now; null if it can. */
  readonly refusal: ErrorName | null
}

interface LogStartOptions {
  /** Null without `remote.log.storage.system.enable`. */
  readonly remoteStorage: RemoteStorage | null
  /** Called after the start may have moved. */
  readonly onMoved: () => void
}

export class LogStart {
  readonly #partition: StartingPartition
  readonly #remoteStorage: RemoteStorage | null
  readonly #onMoved: () => void
  #tiers: Tiers | null = null

  /** The caller calls `openTiers` next. */
  constructor(partition: StartingPartition, { remoteStorage, onMoved }: LogStartOptions) {
    this.#partition = partition
    this.#remoteStorage = remoteStorage
    this.#onMoved = onMoved
  }

  /** Null without tiered storage. */
  get tiers(): Tiers | null {
    return this.#tiers
  }

  /** See `Tiers.isStartUnknown`. */
  get isUnknown(): boolean {
    return this.#partition.isTiered && this.#tiers!.isStartUnknown
  }

  /** Whether `LogDirectoryCheckpoints.remoteStarts` keeps the start: also while tiering may still be enabled. */
  get hasRemoteStart(): boolean {
    return this.#partition.isTiered || this.#remoteStorage !== null
  }

  /** `startOffset` is null if it is not known where the partition begins. */
  openTiers(startOffset: number | null): void {
    const { remote, deletesRemote } = this.#partition.rules
    const isNeeded = remote !== null || deletesRemote
    this.#tiers?.remote?.close()
    this.#tiers = isNeeded ? new Tiers(this.#partition, { storage: this.#remoteStorage, startOffset }) : null
  }

  /** The partition has new rules. Before the first upload, and after the last one, it begins where the log does. */
  rulesChanged(before: TieredPartition['rules']): void {
    const { rules, log } = this.#partition
    if (isTieredAs(before) === isTieredAs(rules)) return
    const { logStartOffset } = log
    this.openTiers(logStartOffset)
    log.leaderEpochs.truncateFromStart(logStartOffset)
    this.#onMoved()
  }

  /**
   * The new start that a DeleteRecords request asks for: `offset`, or the high watermark for −1. Throws ProtocolError
   * OFFSET_OUT_OF_RANGE, NOT_LEADER_OR_FOLLOWER or KAFKA_STORAGE_ERROR.
   */
  deletionTarget(offset: number): number {
    const { refusal, highWatermark } = this.#partition
    if (refusal !== null) throw new ProtocolError(refusal)
    if (this.isUnknown) throw new ProtocolError('NOT_LEADER_OR_FOLLOWER')
    const target = offset === -1 ? highWatermark : offset
    if (target < 0 || target > highWatermark) throw new ProtocolError('OFFSET_OUT_OF_RANGE')
    return target
  }

  /** Hides the records below `offset`. The caller has saved the new start on disk before. */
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

  /** As `LogChanges.removeOldest`. */
  async removeOldestSegment(offset: number): Promise<RetainedSegment | null> {
    const partition = this.#partition
    const { log, logStartOffset } = partition
    const tiers = this.#tiers
    const removed = await log.changes.removeOldest(offset)
    // The topic has become tiered meanwhile. The object store has no copy of what is removed, and never will.
    if (partition.isTiered && this.#tiers !== tiers) this.#tiers!.advanceStart(log.logStartOffset)
    if (partition.logStartOffset > logStartOffset) this.#onMoved()
    return removed
  }
}

function isTieredAs({ remote, deletesRemote }: TieredPartition['rules']): string {
  return remote !== null ? 'tiered' : deletesRemote ? 'no longer tiered' : 'not tiered'
}
