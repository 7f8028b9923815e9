/** Advances a partition's start offset, for retention, DeleteRecords and the partition's leader. */
import { type ErrorName, ProtocolError } from '@ottla/protocol'
import type { Log, RetainedSegment } from '@ottla/storage'
import type { PartitionStorage } from './partition-storage.ts'

interface StartingPartition {
  readonly log: Log
  readonly storage: Pick<PartitionStorage, 'startOffset' | 'isStartUnknown' | 'advanceStart'>
  readonly highWatermark: number
  /** The error that currently prevents appends, or null. */
  readonly appendError: ErrorName | null
}

export class LogStart {
  readonly #partition: StartingPartition
  readonly #onMoved: () => void

  /** `onMoved` is called when the start offset may have changed. */
  constructor(partition: StartingPartition, onMoved: () => void) {
    this.#partition = partition
    this.#onMoved = onMoved
  }

  /**
   * Resolves the target offset of a DeleteRecords request, where −1 means the high watermark. Throws ProtocolError
   * OFFSET_OUT_OF_RANGE, NOT_LEADER_OR_FOLLOWER or KAFKA_STORAGE_ERROR.
   */
  deletionTarget(offset: number): number {
    const { appendError, highWatermark, storage } = this.#partition
    if (appendError !== null) throw new ProtocolError(appendError)
    if (storage.isStartUnknown) throw new ProtocolError('NOT_LEADER_OR_FOLLOWER')
    const target = offset === -1 ? highWatermark : offset
    if (target < 0 || target > highWatermark) throw new ProtocolError('OFFSET_OUT_OF_RANGE')
    return target
  }

  /** Advances the start offset to `offset`. The caller must already have persisted the new value. */
  advance(offset: number): void {
    this.#partition.log.changes.advanceLogStartOffset(offset)
    this.#partition.storage.advanceStart(offset)
    this.#onMoved()
  }

  /** Lets the log begin at `offset`, because the object store has the earlier records. The partition's start stays. */
  skipUploaded(offset: number): void {
    this.#partition.log.changes.advanceLogStartOffset(offset)
    this.#onMoved()
  }

  /** See `LogChanges.removeOldest`. */
  async removeOldestSegment(offset: number): Promise<RetainedSegment | null> {
    const partition = this.#partition
    const { log, storage: before } = partition
    const { startOffset } = before
    const removed = await log.changes.removeOldest(offset)
    // A storage that began during the removal starts at this segment, but has no copy of it.
    if (partition.storage !== before) partition.storage.advanceStart(log.logStartOffset)
    if (partition.storage.startOffset > startOffset) this.#onMoved()
    return removed
  }
}
