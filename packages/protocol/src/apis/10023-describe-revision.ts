/**
 * DescribeRevision (10023), an Ottla extension between brokers. Returns how far a broker has applied the cluster
 * metadata.
 */
import { api } from '../codec.ts'
import { int16, int32, int64 } from '../types.ts'

export const DescribeRevision = api(10_023, 'DescribeRevision', { versions: [0, 0], flexible: 0, listeners: ['broker'] }, {
  request: {},
  response: {
    throttleTimeMs: int32.default(0),
    errorCode:      int16,
    /** The revision of the metadata store. */
    revision:       int64,
    /** No setting has changed after this revision. Releases before 3.0 omit it. */
    settingsRevision: int64.tag(0, 0).default(-1),
  },
})
