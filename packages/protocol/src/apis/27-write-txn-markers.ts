/**
 * WriteTxnMarkers (27). Sent by a transaction coordinator to write commit or abort markers to partitions.
 * `hasNextBegun` is an Ottla extension. It means that the partition already has the marker, followed by records of the
 * producer's next transaction, which a broker on an earlier release began but did not record.
 */
import { api } from '../codec.ts'
import { array, bool, int8, int16, int32, int64, string } from '../types.ts'

export const WriteTxnMarkers = api(27, 'WriteTxnMarkers', {
  versions: [1, 2], servedFrom: 0, flexible: 1, listeners: ['broker'],
}, {
  request: {
    markers: array({
      producerId:         int64,
      producerEpoch:      int16,
      transactionResult:  bool,
      topics:             array({ name: string, partitionIndexes: array(int32) }),
      coordinatorEpoch:   int32,
      transactionVersion: int8.since(2).default(0).ignorable(),
    }),
  },
  response: {
    markers: array({
      producerId: int64,
      topics:     array({
        name:       string,
        partitions: array({
          partitionIndex: int32,
          errorCode:      int16,
          hasNextBegun:   bool.tag(10_000, 1).default(false).ignorable(),
        }),
      }),
    }),
  },
})
