/** DescribeShareGroupOffsets (90). Reads the start offsets of share groups. */
import { api } from '../codec.ts'
import { array, bool, bytes, int16, int32, int64, string, uuid } from '../types.ts'

export const DescribeShareGroupOffsets = api(90, 'DescribeShareGroupOffsets', {
  versions: [0, 1], flexible: 0, listeners: ['broker'],
}, {
  request: {
    groups: array({
      groupId: string,
      topics:  array({ topicName: string, partitions: array(int32) }).nullable(),
    }),
    /** An Ottla extension: asks for `finished`. */
    withFinished: bool.tag(10_000, 0).default(false).ignorable(),
  },
  response: {
    throttleTimeMs: int32.default(0),
    groups:         array({
      groupId:      string,
      topics:       array({
        topicName:  string,
        topicId:    uuid,
        partitions: array({
          partitionIndex: int32,
          startOffset:    int64,
          leaderEpoch:    int32,
          lag:            int64.since(1).default(-1).ignorable(),
          errorCode:      int16,
          errorMessage:   string.nullable().default(null),
          /** The acknowledged and archived offsets after the start offset, as an encoded OffsetSet. */
          finished:       bytes.nullable().tag(10_000, 0).default(null).ignorable(),
        }),
      }),
      errorCode:    int16,
      errorMessage: string.nullable().default(null),
    }),
  },
})
