/**
 * What a diskless partition (`diskless.enable`) needs from the object store: a place for the records of the batches that producers send,
 * and these records for readers. Its log has references to them. diskless-log.ts implements it. Types only, as most brokers have no object
 * store and load none of that code.
 */

import type { Uuid } from '@ottla/metadata'
import type { Log, ReadLease, ReadRequest } from '@ottla/storage'

/** The partition, as its records in shared objects need it. */
export interface DisklessPartition {
  readonly topicId: Uuid
  readonly topicName: string
  readonly index: number
  readonly log: Log
}

export interface StoringBatch {
  /** Copied before `store` returns. */
  readonly bytes: Buffer
  /**
   * Called once, in the order of the calls of `store`: with the reference to append, or with the error of the object store. Must not throw.
   */
  readonly answer: (outcome: Buffer | Error) => void
}

export interface DisklessRecords {
  /**
   * False if too much waits for the object store already: nothing is stored then. If that may happen soon, `whenRoom` says when the
   * producer may go on.
   */
  store(batch: StoringBatch): boolean
  readonly whenRoom: Promise<void> | null
  /** As `Log.read`, with the batches themselves in place of references. LATE_LEASE: the object store needs longer. */
  read(request: ReadRequest): Promise<ReadLease>
  /** The batch of a reference. Rejects with RemoteLogError. */
  load(reference: Buffer): Promise<Buffer>
}
