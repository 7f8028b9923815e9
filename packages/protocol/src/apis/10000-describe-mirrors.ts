/**
 * DescribeMirrors (10000), an Ottla extension. Returns the replication progress of the mirror partitions that a broker
 * leads. Kafka has no such request, so it is advertised only to Ottla's own client.
 */
import { api } from '../codec.ts'
import { array, int16, int32, int64, string } from '../types.ts'

export const DescribeMirrors = api(10_000, 'DescribeMirrors', { versions: [0, 0], flexible: 0, listeners: ['broker'] }, {
  request: {
    /** The link to describe, or null for all links. */
    link: string.nullable(),
  },
  response: {
    throttleTimeMs: int32.default(0),
    errorCode:      int16,
    mirrors:        array({
      link:         string,
      topic:        string,
      partition:    int32,
      /** One of starting, copying, waiting, failed, ending or ended. */
      state:        string,
      /** All records below this offset are committed in this cluster. */
      endOffset:    int64,
      /** −1 until the source cluster has responded. */
      sourceOffset: int64,
      /** The mirror's lag in ms: how long it has been behind the source. −1 if unknown. */
      behindMs:     int64,
      error:        string.nullable(),
    }),
  },
})
