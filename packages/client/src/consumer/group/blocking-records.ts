/**
 * Detects a record whose handling blocks the event loop beyond the session each time. Nothing can be committed
 * afterwards, so the record would come again indefinitely, and without an error of its handler.
 */
import { BoundedMap } from '@ottla/base'
import { ProcessingTimeoutError } from '../../errors.ts'
import { type GroupPartition, partitionKey } from './membership.ts'

/** Fewer expirations at one record may be a breakpoint, or a machine that was suspended. */
const EXPIRATIONS_MAX = 3
const PARTITIONS_MAX = 1_000

/** The records that were in progress during a stall. */
export interface Suspects extends GroupPartition {
  readonly stalledMs: number
  readonly firstOffset: number
  readonly lastOffset: number
}

export class BlockingRecords {
  readonly #group: string
  /** The records that were in progress at the first of the partition's last `count` expirations. */
  readonly #suspects = new BoundedMap<string, Suspects & { readonly count: number }>(PARTITIONS_MAX)

  constructor(group: string) {
    this.#group = group
  }

  /**
   * Counts a stall that has outlasted the session. Returns an error if the consumer must fail. It also names the
   * `concurrent` records, because any handler may have caused the stall.
   */
  expired(suspects: Suspects, concurrent: readonly Suspects[]): Error | null {
    const key = partitionKey(suspects)
    const before = this.#suspects.get(key)
    // A later first offset shows progress, even if the batch ends where it did before.
    const isSame =
      before !== undefined && suspects.firstOffset <= before.firstOffset && before.firstOffset <= suspects.lastOffset
    const now = isSame ? { ...before, count: before.count + 1 } : { ...suspects, count: 1 }
    this.#suspects.set(key, now)
    if (now.count < EXPIRATIONS_MAX) return null
    return new ProcessingTimeoutError(
      `Left group "${this.#group}": the session has expired ${now.count} times because the event loop was blocked, most recently for ` +
        `${Math.round(suspects.stalledMs)} ms, during ${[suspects, ...concurrent].map(described).join(' or ')}; ` +
        "split the synchronous work or move it to a worker thread, raise the session timeout (the group's " +
        "consumer.session.timeout.ms, or sessionTimeoutMs with protocol: 'classic'), or seek past the record",
    )
  }
}

function described({ topic, partition, firstOffset, lastOffset }: Suspects): string {
  const records =
    firstOffset === lastOffset
      ? `record at offset ${firstOffset}`
      : `records at offsets ${firstOffset} to ${lastOffset}`
  return `the ${records} of "${topic}-${partition}"`
}
