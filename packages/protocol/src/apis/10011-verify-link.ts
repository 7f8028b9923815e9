/** VerifyLink (10011), of Ottla: compares this cluster with the source of a link. A broker does it, because it has the credentials. */
import { api } from '../codec.ts'
import { array, bool, int16, int32, int64, string } from '../types.ts'

const position = { topic: string, partition: int32, offset: int64 }

export const VerifyLink = api(10_011, 'VerifyLink', { versions: [0, 0], flexible: 0, listeners: ['broker'] }, {
  request: {
    link:       string,
    /** Null for all that the link covers. */
    topics:     array(string).nullable(),
    /** The timeout for each request to either cluster. */
    timeoutMs:  int32,
    /** Whether `unverified` names where the comparison of all batches begins. */
    records:    bool,
    /** The `unverified` of the last response. If it is not empty, only batches are compared, for a few seconds. */
    resumeFrom: array(position),
  },
  response: {
    throttleTimeMs: int32.default(0),
    errorCode:      int16,
    errorMessage:   string.nullable().default(null),
    topics:         array(string),
    groupCount:     int32,
    differences:    array({
      name:   string,
      /** pending, different, unknown or note. */
      status: string,
      reason: string,
      remedy: string,
      lag:    int64,
    }),
    unverified:     array(position),
  },
})
