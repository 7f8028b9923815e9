/**
 * Detects a record whose handling blocks the event loop beyond the session each time. Nothing can be committed afterwards, so the record
 * would come again indefinitely, and without an error of its handler.
 */
import { BoundedMap } from '@ottla/base'
import { ProcessingTimeoutError } from '../../errors.ts'
import { type GroupPartition, partitionKey } from './membership.ts'

/** Fewer expirations at one record may be a breakpoint, or a machine that was suspended. */
const EXPIRATIONS_MAX = 3
const PARTITIONS_MAX = 1_000

/** An inclusive range of offsets. */
export interface Suspects {
  readonly firstOffset: number
  readonly lastOffset: number
}

export class BlockingRecords {
  readonly #group: string
  /** The records that were in progress at each of the partition's last `count` expirations. */
  readonly #suspects = new BoundedMap<string, Suspects & { readonly count: number }>(PARTITIONS_MAX)

  constructor(group: string) {
    this.#group = group
  }

  /** Counts a stall that has outlasted the session while these records were in progress. Returns an error if the consumer must give up. */
  expired(where: GroupPartition, suspects: Suspects & { readonly stalledMs: number }): Error | null {
    const key = partitionKey(where)
    const before = this.#suspects.get(key) ?? { ...suspects, count: 0 }
    const firstOffset = Math.max(before.firstOffset, suspects.firstOffset)
    const lastOffset = Math.min(before.lastOffset, suspects.lastOffset)
    const now =
      firstOffset <= lastOffset ? { firstOffset, lastOffset, count: before.count + 1 } : { ...suspects, count: 1 }
    this.#suspects.set(key, now)
    if (now.count < EXPIRATIONS_MAX) return null
    const records =
      firstOffset === lastOffset
        ? `record at offset ${firstOffset}`
        : `records at offsets ${firstOffset} to ${lastOffset}`
    return new ProcessingTimeoutError(
      `Left group "${this.#group}": the session has expired ${now.count} times during the ${records} of ` +
        `"${where.topic}-${where.partition}", because the event loop was blocked, most recently for ${Math.round(suspects.stalledMs)} ms; ` +
        "split the synchronous work or move it to a worker thread, raise the session timeout (the group's " +
        "consumer.session.timeout.ms, or sessionTimeoutMs with protocol: 'classic'), or seek past the record",
    )
  }
}
