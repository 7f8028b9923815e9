/** What the consumers of share groups have done with records of this broker's partitions, since it has started. */
import { Histogram } from '@ottla/base'
import { ACK_TYPES, type AcknowledgedBatch } from './acknowledged-batches.ts'

export class ShareCounters {
  /** Records by what their consumers have said. */
  readonly acknowledged = { accept: 0, release: 0, reject: 0, renew: 0, unprocessed: 0 }
  /** Records whose consumer has said nothing in time. */
  lockTimeouts = 0
  /** Unfinished records that retention or DeleteRecords has removed. */
  deletedUnfinished = 0
  /** How often a share partition has stopped reading new records, because too many unfinished ones are scattered in it. */
  stalls = 0
  /** How often a share partition has reached `share.partition.max.record.locks`. */
  lockLimits = 0
  /** How often an index of delayed records was full, and has doubled the size of its ranges. */
  indexCoarsenings = 0
  /** Dead letters that were written, and those in writes that failed and are retried. */
  readonly deadLetters = { written: 0, failed: 0 }
  /** From the first fetch of a group to the state of a partition. */
  readonly loadMs = new Histogram()
  /** How long a fetch reads a partition. Others wait meanwhile. */
  readonly readMs = new Histogram()
  /** Which part of the time since the read before a partition was being read, from 0 to 1. */
  readonly readShare = new Histogram()
  /** How many neighbouring records consumers have got together. */
  readonly rangeRecords = new Histogram()
  /** Which part of its partitions had records for a fetch, from 0 to 1. */
  readonly fetchedShare = new Histogram()
  /** From the start of a fetch until it has acquired records. */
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
