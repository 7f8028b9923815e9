/**
 * VerifyLink (10011), an Ottla extension. Compares this cluster with the source cluster of a link. The comparison runs
 * on a broker, because the broker has the link's credentials.
 */
import { api } from '../codec.ts'
import { array, bool, int16, int32, int64, string } from '../types.ts'

const position = { topic: string, partition: int32, offset: int64 }

export const VerifyLink = api(10_011, 'VerifyLink', { versions: [0, 2], flexible: 0, listeners: ['broker'] }, {
  request: {
    link:       string,
    /** The topics to compare, or null for all topics of the link. */
    topics:     array(string).nullable(),
    /** The timeout for each request to either cluster. */
    timeoutMs:  int32,
    /** Whether the response should list, in `unverified`, the start positions for a full batch-by-batch comparison. */
    records:    bool,
    /**
     * The `unverified` positions of the previous response. If not empty, the broker only resumes comparing batches, for
     * a few seconds.
     */
    resumeFrom: array(position),
    /**
     * The settings of a link that does not exist yet, which the broker uses for this request only. Empty for an
     * existing link.
     */
    proposed:   array({ name: string, value: string }).since(1).default([]),
    /** Whether the response should have `fingerprints`. */
    fingerprints: bool.since(2).default(false).ignorable(),
  },
  response: {
    throttleTimeMs: int32.default(0),
    errorCode:      int16,
    errorMessage:   string.nullable().default(null),
    topics:         array(string),
    groupCount:     int32,
    differences:    array({
      name:   string,
      /** One of pending, different, unknown or note. */
      status: string,
      reason: string,
      remedy: string,
      lag:    int64,
    }),
    unverified:     array(position),
    /**
     * Checksums of the source's offsets, which let a client see whether they have changed between two comparisons.
     * `records:T` covers the end offsets of a mirrored topic, and `group:G` the group's offsets in the mirrored topics.
     */
    fingerprints:   array({ name: string, checksum: int64 }).nullable().since(2).default(null),
  },
})
