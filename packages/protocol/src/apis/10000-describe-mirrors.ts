/**
 * DescribeMirrors (10000), of Ottla: how far a broker has copied the partitions of other clusters that it leads. Kafka has no such
 * request, so only Ottla's own client learns of it.
 */
import { api } from '../codec.ts'
import { array, int16, int32, int64, string } from '../types.ts'

export const DescribeMirrors = api(10_000, 'DescribeMirrors', { versions: [0, 0], flexible: 0, listeners: ['broker'] }, {
  request: {
    /** Null for all links. */
    link: string.nullable(),
  },
  response: {
    throttleTimeMs: int32.default(0),
    errorCode:      int16,
    mirrors:        array({
      link:         string,
      topic:        string,
      partition:    int32,
      /** starting, copying, waiting, failed, ending or ended. */
      state:        string,
      /** Everything below is committed here. */
      endOffset:    int64,
      /** −1 until the source has responded. */
      sourceOffset: int64,
      /** How long this copy has lacked a record of the source, in ms; −1 if that is not known. */
      behindMs:     int64,
      error:        string.nullable(),
    }),
  },
})
