/** Share group statistics for this broker's partitions, since startup. */
import { Histogram } from '@ottla/base'
import { ACK_TYPES, type AcknowledgedBatch } from './acknowledged-batches.ts'

export class ShareCounters {
  /** Acknowledged records by acknowledgement type. */
  readonly acknowledged = { accept: 0, release: 0, reject: 0, renew: 0, unprocessed: 0 }
  /** Records whose acquisition lock expired. */
  lockTimeouts = 0
  /** Unacknowledged records that retention or DeleteRecords has removed. */
  deletedUnfinished = 0
  /**
   * The number of times that a share partition stopped reading new records because it had too many scattered
   * unacknowledged records.
   */
  stalls = 0
  /** The number of times that a share partition reached `share.partition.max.record.locks`. */
  lockLimits = 0
  /** The number of times that a delayed-record index was full and doubled the size of its ranges. */
  indexCoarsenings = 0
  /** The number of dead letters that were written, and the number that failed and will be retried. */
  readonly deadLetters = { written: 0, failed: 0 }
  /** Time from a group's first fetch until the share-partition state is loaded. */
  readonly loadMs = new Histogram()
  /** Time that a fetch spends reading a partition. Other fetches wait meanwhile. */
  readonly readMs = new Histogram()
  /** The fraction of the time since the previous read that was spent reading the partition, from 0 to 1. */
  readonly readShare = new Histogram()
  /** The number of consecutive records in each acquired range. */
  readonly rangeRecords = new Histogram()
  /** The fraction of a fetch's partitions that returned records, from 0 to 1. */
  readonly fetchedShare = new Histogram()
  /** Time from the start of a fetch until it has acquired records. */
  readonly acquireMs = new Histogram()

  count({ firstOffset, lastOffset, acknowledgeTypes }: AcknowledgedBatch): void {
    const size = acknowledgeTypes.length === 1 ? lastOffset - firstOffset + 1 : 1
    for (const type of acknowledgeTypes) {
      if (type === ACK_TYPES.accept) this.acknowledged.accept += size
      else if (type === ACK_TYPES.release) this.acknowledged.release += size
      else if (type === ACK_TYPES.reject) this.acknowledged.reject += size
      else if (type === ACK_TYPES.renew) this.acknowledged.renew += size
      else if (type === ACK_TYPES.unprocessed) this.acknowledged.unprocessed += size
    }
  }
}
