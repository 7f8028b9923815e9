/**
 * DescribeRemoteLogs (10002), Ottla's own: the remote storage of the tiered partitions that a broker leads. Kafka reports these sizes only
 * in its metrics, so the request is advertised only to Ottla's own client.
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
      /** On the disk of this broker. */
      localBytes:   int64,
      /** In the object store; −1 if the broker does not know that yet. */
      remoteBytes:  int64,
      /** In closed segments that are not copied yet. */
      waitingBytes: int64,
      /** Why the last attempt to copy or delete has failed. */
      error:        string.nullable(),
    }),
  },
})
