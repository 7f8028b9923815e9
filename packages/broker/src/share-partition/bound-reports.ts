/** Updates the metrics and logs a message when a share partition reaches one of its limits. */
import type { Logger } from '@ottla/base/logging'
import type { Clock } from '@ottla/base/time'
import type { DeliveryRules } from './delivery-types.ts'
import type { InFlightRecords } from './in-flight-records.ts'
import type { ShareCounters } from './share-counters.ts'

export interface BoundReportsOptions {
  readonly counters: ShareCounters
  readonly clock: Clock
  /** A child logger with the group and the partition as fields. */
  readonly logger: Logger
}

/**
 * The minimum interval between log messages about the lock limit, because busy consumers can reach that limit with
 * every fetch.
 */
const LOCK_LIMIT_LOG_INTERVAL_MS = 300_000

export class BoundReports {
  readonly #options: BoundReportsOptions
  #isFull = false
  #isAtLockLimit = false
  #nextLockLimitLogMs = -Infinity
  #coarsenings = 0

  constructor(options: BoundReportsOptions) {
    this.#options = options
  }

  /** Checks the limits. Must be called after each change to the in-flight records. */
  check(records: InFlightRecords, rules: DeliveryRules): void {
    this.#checkFull(records)
    this.#checkLockLimit(records, rules)
    this.#checkIndex(records)
  }

  #checkFull({ isFull }: InFlightRecords): void {
    const wasFull = this.#isFull
    this.#isFull = isFull
    if (wasFull || !isFull) return
    this.#options.counters.stalls++
    this.#options.logger.warn(
      'Share group stopped reading new records from a partition because it has too many delayed records at non-consecutive offsets. Reading resumes when some of these records are acknowledged. Add partitions, or move delayed records to a separate topic',
      { event: 'share-partition.stalled' },
    )
  }

  #checkLockLimit(
    { counts: { locked, waiting }, limitedCount }: InFlightRecords,
    { recordsInFlightMax }: DeliveryRules,
  ): void {
    const { counters, clock, logger } = this.#options
    const wasAtLimit = this.#isAtLockLimit
    this.#isAtLockLimit = limitedCount >= recordsInFlightMax
    if (wasAtLimit || !this.#isAtLockLimit) return
    counters.lockLimits++
    if (clock.monotonicMs() < this.#nextLockLimitLogMs) return
    this.#nextLockLimitLogMs = clock.monotonicMs() + LOCK_LIMIT_LOG_INTERVAL_MS
    logger.info(
      'Share group reached share.partition.max.record.locks and receives no new records from the partition until in-flight records are acknowledged. If members are idle, raise the limit or add partitions',
      { event: 'share-partition.lock-limit-reached', locked, waiting, limit: recordsInFlightMax },
    )
  }

  #checkIndex({ indexGrain: { coarsenings, rangeSize } }: InFlightRecords): void {
    if (coarsenings === this.#coarsenings) return
    this.#options.counters.indexCoarsenings += coarsenings - this.#coarsenings
    this.#coarsenings = coarsenings
    this.#options.logger.info(
      'The delayed-record index of a share partition is full and has merged its ranges, which increases read amplification for due records. If records are delivered late, add partitions',
      { event: 'share-partition.index-coarsened', offsetsPerRange: rangeSize },
    )
  }
}
