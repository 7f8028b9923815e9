/**
 * Throttles the producers of diskless partitions whose merges are overdue. A merge costs up to one request per batch,
 * and a throttled producer sends fewer and larger batches. If the merges still do not catch up, the partition accepts
 * no further batches. This bounds its unmerged records, and the shared objects that it keeps from deletion.
 */
import { Counter } from '@ottla/base'
import type { Logger } from '@ottla/base/logging'
import type { Clock } from '@ottla/base/time'
import type { DisklessPartition } from '../remote/diskless-records.ts'

/** The throttle time grows by this much for each further `lagMsMax` that a merge is overdue. */
const THROTTLE_STEP_MS = 1000
const THROTTLE_MS_MAX = 5000
const LOG_INTERVAL_MS = 60_000

export interface MergeThrottleOptions {
  readonly clock: Clock
  readonly logger: Logger
  /** The time within which a closed segment is normally merged. */
  readonly lagMsMax: () => number
}

export class MergeThrottle {
  readonly batches = { delayed: new Counter(), rejected: new Counter() }
  readonly #options: MergeThrottleOptions
  /** The records below `offset` have been ready for their merge since `sinceMs`. */
  readonly #ready = new WeakMap<DisklessPartition, { leaderEpoch: number; offset: number; sinceMs: number }>()
  #loggedMs = Number.NEGATIVE_INFINITY

  constructor(options: MergeThrottleOptions) {
    this.#options = options
  }

  /** Returns the throttle time for the producer of a batch, or null if the batch must be rejected. */
  admit(partition: DisklessPartition, mergedEnd: number): number | null {
    const { clock, logger, lagMsMax } = this.#options
    const { leaderEpoch, log, lastStableOffset, topicName: topic, index } = partition
    const nowMs = clock.monotonicMs()
    const ready = this.#ready.get(partition)
    if (
      ready?.leaderEpoch !== leaderEpoch ||
      ready.offset <= Math.max(mergedEnd, partition.logStartOffset, log.logStartOffset)
    ) {
      // An open transaction delays the merge, but its producer must be able to finish it.
      const offset = log.retainedSegments.findLast(({ baseOffset }) => baseOffset <= lastStableOffset)?.baseOffset ?? 0
      this.#ready.set(partition, { leaderEpoch, offset, sinceMs: nowMs })
      return 0
    }
    const lagMs = Math.round(nowMs - ready.sinceMs)
    const throttleMs = Math.ceil((lagMs / lagMsMax() - 1) * THROTTLE_STEP_MS)
    if (throttleMs <= 0) return 0
    const outcome = throttleMs > THROTTLE_MS_MAX ? 'rejected' : 'delayed'
    this.batches[outcome].add()
    if (nowMs - this.#loggedMs >= LOG_INTERVAL_MS) {
      this.#loggedMs = nowMs
      logger.warn(
        'Throttling the producers of a diskless partition, because its merges are overdue. Check the log for upload errors, or raise diskless.cache.bytes',
        { event: 'diskless.producers-throttled', topic, partition: index, lagMs, outcome },
      )
    }
    return outcome === 'rejected' ? null : throttleMs
  }
}
