/** ListOffsets (2). Looks up offsets by timestamp, or returns the earliest or latest offset. */
import { api } from '../codec.ts'
import { array, int8, int16, int32, int64, string, timestamp64 } from '../types.ts'

export const ListOffsets = api(2, 'ListOffsets', {
  versions: [1, 11], servedFrom: 0, flexible: 6, listeners: ['broker'],
}, {
  request: {
    replicaId:      int32,
    isolationLevel: int8.since(2).default(0),
    topics:         array({
      name:       string,
      partitions: array({
        partitionIndex:     int32,
        currentLeaderEpoch: int32.since(4).default(-1).ignorable(),
        timestamp:          timestamp64,
        maxNumOffsets:      int32.until(0).default(1),
      }),
    }),
    timeoutMs:      int32.since(10).default(0).ignorable(),
  },
  response: {
    throttleTimeMs: int32.since(2).default(0).ignorable(),
    topics:         array({
      name:       string,
      partitions: array({
        partitionIndex:  int32,
        errorCode:       int16,
        oldStyleOffsets: array(int64).until(0).default([]),
        timestamp:       timestamp64.since(1).default(-1),
        offset:          int64.since(1).default(-1),
        leaderEpoch:     int32.since(4).default(-1),
        // Ottla's extensions: see `ReplicaLog`.
        missingCount:    int64.tag(10_000, 6).default(0).ignorable(),
        epochs:          array({ epoch: int32, startOffset: int64 }).tag(10_001, 6).ignorable(),
      }),
    }),
  },
})
