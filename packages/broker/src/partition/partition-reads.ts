/**
 * Reads the records of one partition, from its log or from the object store, up to the offset that each kind of reader may see. Leaders and
 * followers serve reads in the same way.
 */
import type { Logger } from '@ottla/base/logging'
import type { Clock } from '@ottla/base/time'
import { batchesIn } from '@ottla/protocol/records'
import {
  type AbortedTransaction,
  EMPTY_LEASE,
  LATE_LEASE,
  type Log,
  type ReadLease,
  THROTTLED_LEASE,
  type TimestampOffset,
} from '@ottla/storage'
import type { ReadRequest } from './leader/partition-requests.ts'
import type { Tiers } from './remote/tiers.ts'
import { remedyFor } from './storage/storage-failures.ts'

/**
 * The kind of reader. `committed consumer` is a consumer with `isolation.level=read_committed`, which reads only up to the last stable
 * offset.
 */
export type Reader = 'consumer' | 'committed consumer' | 'follower'

interface ReadablePartition {
  readonly topicName: string
  readonly index: number
  readonly log: Log
  readonly logStartOffset: number
  readonly highWatermark: number
  readonly lastStableOffset: number
  readonly isTiered: boolean
  readonly logStart: { readonly tiers: Tiers | null }
}

/** See `Log`. */
interface TimestampLookup {
  offsetForTimestamp(timestamp: number): Promise<TimestampOffset | null>
  maxTimestampOffset(): Promise<TimestampOffset | null>
}

/** The minimum interval between log lines about failed reads. Otherwise a client that retries its fetch would flood the broker's log. */
const FAILURE_INTERVAL_MS = 60_000

/**
 * The maximum number of attempts for a read from the object store. Each waits up to `remote.fetch.max.wait.ms`, half a second by default.
 */
const READ_RETRIES_MAX = 20

export class PartitionReads {
  readonly #partition: ReadablePartition
  readonly #clock: Clock
  readonly #logger: Logger
  /** When a failed read was last logged; null if no read has failed. */
  #failureLoggedMs: number | null = null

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
    const read = { ...request, maxOffset: Math.min(maxOffset, this.readableEnd(reader)) }
    const { tiers } = this.#partition.logStart
    const isOwn = tiers === null || (reader === 'follower' && !tiers.isRemote(request.offset))
    return isOwn ? this.#partition.log.read(read) : tiers.read(read)
  }

  /**
   * Returns a copy of the first batch that ends at or after the offset, or null if the offset was deleted or no such batch exists. Unlike
   * `read`, it rejects if the records are only temporarily unavailable. The quota for remote reads does not throttle the `follower` reader,
   * because consumers could otherwise block a mirror indefinitely.
   */
  async batchAt(offset: number, reader: Reader = 'consumer'): Promise<Buffer | null> {
    for (let retries = 0; retries <= READ_RETRIES_MAX; retries++) {
      if (offset < this.#partition.logStartOffset) return null
      // A new leader's high watermark may be lower than the previous leader's, in which case the read would be empty.
      if (offset >= this.readableEnd(reader)) throw new Error(`Offset ${offset} is not readable yet`)
      const { log } = this.#partition
      const { logStartOffset } = log
      const lease = await this.read(
        { offset, maxBytes: 1, minOneBatch: true, exceedsQuota: reader === 'follower' },
        reader,
      )
      // The object store read timed out. The next read continues with the data received so far.
      if (lease === LATE_LEASE) continue
      if (lease === THROTTLED_LEASE) throw new Error('Reads from the object store are throttled')
      if (lease === EMPTY_LEASE) {
        // A read finds nothing while its local segment is being deleted, but the object store may still have the record.
        await log.changes.removal
        if (log.logStartOffset !== logStartOffset || log.isOffline) continue
      }
      try {
        const [batch] = lease.parts.flatMap((part) => [...batchesIn(part)])
        return batch === undefined ? null : Buffer.from(batch)
      } finally {
        lease.release()
      }
    }
    throw new Error('The read from the object store timed out')
  }

  /** See `Log.abortedTransactions`. */
  abortedTransactions(from: number, to: number): AbortedTransaction[] | Promise<AbortedTransaction[] | null> {
    const { tiers } = this.#partition.logStart
    return (tiers?.isRemote(from) ? tiers : this.#partition.log).abortedTransactions(from, to)
  }

  /** Looks up records by timestamp, in both tiers if the partition is tiered. */
  get timestamps(): TimestampLookup {
    const { isTiered, logStart, log } = this.#partition
    return isTiered ? logStart.tiers! : log
  }

  /** Called when a read has found corruption, or the disk has failed. */
  failed(error: Error): void {
    const nowMs = this.#clock.monotonicMs()
    if (this.#failureLoggedMs !== null && nowMs - this.#failureLoggedMs < FAILURE_INTERVAL_MS) return
    this.#failureLoggedMs = nowMs
    const { topicName: topic, index: partition } = this.#partition
    this.#logger.error(`Cannot read records from a partition, so its consumers are blocked. ${remedyFor(error)}`, {
      event: 'partition.read-failed',
      topic,
      partition,
      error,
    })
  }
}
