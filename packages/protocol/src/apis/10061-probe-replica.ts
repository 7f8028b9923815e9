/**
 * ProbeReplica (10061), an Ottla extension between brokers. A replica that cannot read a batch asks whether another
 * replica can, and one whose segments are missing asks which offsets it has.
 */
import { api } from '../codec.ts'
import { array, int16, int32, int64, struct, uuid } from '../types.ts'

export const ProbeReplica = api(10_061, 'ProbeReplica', { versions: [0, 0], flexible: 0, listeners: ['broker'] }, {
  request: {
    topicId: uuid,
    index:   int32,
    offset:  int64,
  },
  response: {
    throttleTimeMs: int32.default(0),
    errorCode:      int16,
    /** The offset up to which the batches are intact, about 1 MiB further on; −1 if they cannot be read. */
    nextOffset:     int64,
    /** The offsets of the log. The end is −1 if the log is offline, and in the response of an earlier version. */
    log:            struct({
      startOffset: int64.default(0),
      endOffset:   int64.default(-1),
      missing:     array({ from: int64, to: int64 }).default([]),
    }).tag(0, 0),
  },
})
