/**
 * DescribeShareRecords (10001), of Ottla: the records that a share group has in flight in the partitions that a broker leads. Kafka has no such
 * request, so only Ottla's own client learns of it.
 */
import { api } from '../codec.ts'
import { array, int16, int32, int64, string } from '../types.ts'

export const DescribeShareRecords = api(10_001, 'DescribeShareRecords', {
  versions: [0, 0], flexible: 0, listeners: ['broker'],
}, {
  request: {
    groupId: string,
  },
  response: {
    throttleTimeMs: int32.default(0),
    errorCode:      int16,
    /** Only those in which members of the group read. */
    partitions:     array({
      topic:     string,
      partition: int32,
      /** Some member has them. */
      locked:    int64,
      /** Records that await a member, because they were released or recently became due. */
      waiting:   int64,
      /** Records that are not due yet. */
      delayed:   int64,
      /** Since members of the group read here: rejected, or delivered too often. */
      archived:   int64,
    }),
  },
})
