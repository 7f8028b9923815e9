/** Tells an operator that a broker was started without data that it had, and what follows. */
import type { Logger } from '@ottla/base/logging/logger.ts'
import { INTACT_LOGS_MAX } from '../controller/broker-plans.ts'

export interface ReturnedData {
  /** The paths of log directories that the broker had and does not have now. */
  readonly missing: readonly string[]
  /** The paths of log directories with older data than the broker had. */
  readonly outdated: readonly string[]
  /** The number of logs in the other directories that stay candidates for leadership. */
  readonly intactLogs: number
}

export function logReturnedData({ missing, outdated, intactLogs }: ReturnedData, logger: Logger): void {
  if (missing.length > 0)
    logger.warn(
      'Log directories that this broker had are missing, or others are in their place: their replicas are copied from other brokers again, and partitions without other replicas wait for them',
      { missing, intactLogs },
    )
  if (outdated.length > 0)
    logger.warn(
      'The data of this broker are an older copy, as after a restore: it copies what is missing from other brokers, and leads their partitions only then. A partition that has no leader waits for a broker with all its records: start it, or see "ottla cluster elect-leaders --unclean"',
      { directories: outdated, intactLogs },
    )
  if (intactLogs === INTACT_LOGS_MAX)
    logger.warn(
      'Too many intact logs for a registration: the others are treated as lost, and catch up from other replicas. If a partition stays without a leader, see "ottla cluster elect-leaders --unclean"',
      { intactLogs },
    )
}
