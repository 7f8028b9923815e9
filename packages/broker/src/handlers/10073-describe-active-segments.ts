/** DescribeActiveSegments (10073), an Ottla extension: says why a large active segment stays on disk. */

import { errorCode } from '@ottla/protocol'
import { DescribeActiveSegments, type KeptBecause } from '@ottla/protocol/apis/10073-describe-active-segments.ts'
import type { Partition } from '../partition/partition.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'

/** The space of a smaller segment is negligible. */
const LARGE_BYTES_MIN = 512 * 1024
/** A producer's clock may be this far ahead without a noticeable delay of retention. */
const SKEW_MS_MAX = 60_000

export function describeActiveSegments(
  parts: Pick<BrokerParts, 'partitions' | 'clock'>,
): ServedApi<typeof DescribeActiveSegments> {
  const handle: Handler<typeof DescribeActiveSegments> = (context, { topic }) => {
    if (!context.authorize('describe', 'topic', topic)) return { errorCode: errorCode('TOPIC_AUTHORIZATION_FAILED') }
    const led = Array.from(parts.partitions.all()).filter(
      ({ topicName, isLeader, isOffline }) => topicName === topic && isLeader && !isOffline,
    )
    const partitions = led.flatMap((partition) => {
      const { segmentBytes, segmentMs } = partition.log.settings
      const { bytes, retentionTimeMs } = partition.log.retainedSegments.at(-1)!
      const reason = bytes < LARGE_BYTES_MIN ? null : whyKept(partition, parts.clock.wallMs())
      const newestMs = Math.floor(retentionTimeMs ?? -1)
      return reason === null ? [] : [{ partition: partition.index, reason, bytes, newestMs, segmentBytes, segmentMs }]
    })
    return { errorCode: 0, partitions }
  }
  return serve(DescribeActiveSegments, handle, (_, { code }) => ({ errorCode: code }))
}

/** Returns null if the topic's settings would not remove any of the segment's records anyway. */
function whyKept({ log, rules, logStartOffset }: Partition, nowMs: number): KeptBecause | null {
  const { baseOffset, bytes, createdMs, retentionTimeMs } = log.retainedSegments.at(-1)!
  const { deletes, retentionMs, retentionBytes } = rules.retention
  const expires = deletes && retentionMs >= 0 && retentionTimeMs !== null
  if (expires && retentionTimeMs > nowMs + SKEW_MS_MAX) return 'future-timestamp'
  if (rules.compacted) return 'not-compacted'
  if (logStartOffset > baseOffset) return 'partly-deleted'
  if (expires && createdMs < nowMs - retentionMs && retentionTimeMs >= nowMs - retentionMs) return 'newer-records'
  return deletes && retentionBytes >= 0 && bytes > retentionBytes ? 'over-size' : null
}
