/**
 * OffsetForLeaderEpoch (23). Returns the end offset of a leader epoch, which determines the truncation offset after a
 * leader change (KIP-101).
 */
import { api } from '../codec.ts'
import { array, int16, int32, int64, string } from '../types.ts'

export const OffsetForLeaderEpoch = api(23, 'OffsetForLeaderEpoch', {
  versions: [2, 4], servedFrom: 0, flexible: 4, listeners: ['broker'],
}, {
  request: {
    replicaId: int32.since(3).default(-2).ignorable(),
    topics:    array({
      topic:      string,
      partitions: array({
        partition:          int32,
        currentLeaderEpoch: int32.since(2).default(-1).ignorable(),
        leaderEpoch:        int32,
      }),
    }),
  },
  response: {
    throttleTimeMs: int32.since(2).default(0).ignorable(),
    topics:         array({
      topic:      string,
      partitions: array({
        errorCode:   int16,
        partition:   int32,
        leaderEpoch: int32.since(1).default(-1).ignorable(),
        endOffset:   int64.default(-1),
      }),
    }),
  },
})
