/**
 * DescribeActiveSegments (10073), an Ottla extension. Says why compaction or retention keeps a large active segment, for
 * the partitions of a topic that a broker leads. The other partitions are omitted.
 */
import { api } from '../codec.ts'
import { array, int16, int32, int64, int64Saturating, string } from '../types.ts'

/** A newer broker may report others. */
export type KeptBecause = 'future-timestamp' | 'not-compacted' | 'newer-records' | 'over-size' | 'partly-deleted'

export const DescribeActiveSegments = api(10_073, 'DescribeActiveSegments', { versions: [0, 0], flexible: 0, listeners: ['broker'] }, {
  request: {
    topic: string,
  },
  response: {
    throttleTimeMs: int32.default(0),
    errorCode:      int16,
    partitions:     array({
      partition:    int32,
      reason:       string,
      bytes:        int64,
      /** The time from which retention counts, or −1 if it is unknown. */
      newestMs:     int64Saturating,
      /** The limits at which the next append rolls the segment. */
      segmentBytes: int64,
      segmentMs:    int64Saturating,
    }).default([]),
  },
})
