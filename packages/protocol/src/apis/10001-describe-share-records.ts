/**
 * DescribeShareRecords (10001), an Ottla extension. Counts a share group's in-flight records in the partitions that a
 * broker leads. Kafka has no such request, so it is advertised only to Ottla's own client.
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
    /** Only the partitions that members of the group are consuming. */
    partitions:     array({
      topic:     string,
      partition: int32,
      /** The number of records that members have acquired. */
      locked:    int64,
      /** The number of records that are available to members, because they were released or recently became due. */
      waiting:   int64,
      /** The number of delayed records that are not due yet. */
      delayed:   int64,
      /**
       * The number of records that were rejected or exceeded the delivery limit since the group began consuming from
       * this broker.
       */
      archived:   int64,
    }),
  },
})
