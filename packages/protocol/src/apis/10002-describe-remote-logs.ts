/**
 * DescribeRemoteLogs (10002), an Ottla extension. Describes the remote storage of the tiered partitions that a broker
 * leads. Kafka reports these sizes only in its metrics, so the request is advertised only to Ottla's own client.
 */
import { api } from '../codec.ts'
import { array, int16, int32, int64, string } from '../types.ts'

export const DescribeRemoteLogs = api(10_002, 'DescribeRemoteLogs', { versions: [0, 0], flexible: 0, listeners: ['broker'] }, {
  request: {
    topic: string,
  },
  response: {
    throttleTimeMs: int32.default(0),
    errorCode:      int16,
    partitions:     array({
      partition:    int32,
      /** The size of the partition on this broker's disk. */
      localBytes:   int64,
      /** The size of the partition in the object store, or −1 if the broker does not know it yet. */
      remoteBytes:  int64,
      /** The size of the closed segments that have not been uploaded yet. */
      waitingBytes: int64,
      /** The reason why the last upload or deletion failed. */
      error:        string.nullable(),
    }),
  },
})
