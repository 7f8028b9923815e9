/**
 * The interface between a diskless partition (`diskless.enable`) and the object store: it stores the records of
 * producers' batches, and loads them for readers. The partition's log holds references to them. diskless-log.ts
 * implements it. This file contains only types, because most brokers have no object store and load none of that code.
 */

import type { Uuid } from '@ottla/metadata'
import type { Log, ReadLease, ReadRequest } from '@ottla/storage'

/** The part of a partition that diskless storage needs. */
export interface DisklessPartition {
  readonly topicId: Uuid
  readonly topicName: string
  readonly index: number
  readonly log: Log
  readonly leaderEpoch: number
  readonly logStartOffset: number
  readonly highWatermark: number
  readonly lastStableOffset: number
  readonly waiters: { wake(): void }
}

export interface StoringBatch {
  /** The batch. It is copied before `store` returns. */
  readonly bytes: Buffer
  /**
   * Called once with the reference to append, or with the error of the object store. The callbacks are called in the
   * order of the `store` calls. Must not throw.
   */
  readonly onResult: (outcome: Buffer | Error) => void
}

export interface DisklessRecords {
  /**
   * Called before `store`. Returns the producer's throttle time in ms, or null if the merges are too far behind to
   * accept a batch.
   */
  admit(): number | null
  /**
   * Queues the batch for upload. Returns false without queuing the batch if too much data is already waiting for
   * upload. When that limit is near, `whenWritable` signals when the producer may continue.
   */
  store(batch: StoringBatch): boolean
  readonly whenWritable: Promise<void> | null
  /**
   * Like `Log.read`, but resolves references to their batches. Never waits for the object store: see
   * `DownloadSource.read`.
   */
  read(request: ReadRequest): ReadLease | Promise<ReadLease>
  /** Loads the batch that a reference points to. Rejects with RemoteLogError. */
  load(reference: Buffer): Promise<Buffer>
  /**
   * Yields the batches of the lease with their references resolved. Unlike `load`, it never reads merged segments,
   * which may have different records at these offsets. A reference whose object is missing or corrupt is yielded
   * unchanged. Rejects with RemoteLogError.
   */
  resolveAll(lease: ReadLease): AsyncIterable<Buffer>
}
