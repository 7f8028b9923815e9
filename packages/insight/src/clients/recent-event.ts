/** Converts an event of DescribeEvents, whose times are ages, to its view. */
import { errorName, type ResponseOf } from '@ottla/protocol'
import type { DescribeEvents } from '@ottla/protocol/apis/10071-describe-events.ts'
import type { RecentEvent } from '../views.ts'

export function eventOf(row: ResponseOf<typeof DescribeEvents>['events'][number], nowMs: number): RecentEvent {
  const { nameIndex: _, firstAgeMs, lastAgeMs, errorCode, timeoutMs, partitions, ...same } = row
  const known = (value: number): number | null => (value < 0 ? null : value)
  return {
    ...same,
    firstMs: nowMs - firstAgeMs,
    lastMs: nowMs - lastAgeMs,
    error: errorCode === 0 ? null : errorName(errorCode),
    timeoutMs: known(timeoutMs),
    partitions: partitions.map(({ topic, partition, fromOffset, toOffset }) => {
      return { topic, partition: known(partition), fromOffset: known(fromOffset), toOffset: known(toOffset) }
    }),
  }
}
