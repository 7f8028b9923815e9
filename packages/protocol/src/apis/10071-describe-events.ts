/**
 * DescribeEvents (10071), an Ottla extension. Lists what one broker remembers of groups or transactional ids: why they
 * rebalanced, repeated or skipped records, or were fenced. Times are ages in ms, as in DescribeClients.
 */
import { api } from '../codec.ts'
import { array, bool, int16, int32, int64, string, struct } from '../types.ts'

/** docs/reference/log-events.md describes each cause. A newer broker may report others. */
export type EventCause =
  | 'member-joined'
  | 'member-left'
  | 'member-returned'
  | 'member-rejoined'
  | 'member-replaced'
  | 'member-removed'
  | 'session-expired'
  | 'rebalance-timed-out'
  | 'sync-timed-out'
  | 'removal-loop'
  | 'subscription-changed'
  | 'topics-changed'
  | 'join-rejected'
  | 'instance-conflict'
  | 'commit-rejected'
  | 'reset-rejected'
  | 'offsets-reset'
  | 'offsets-deleted'
  | 'offsets-expired'
  | 'records-missed'
  | 'offset-beyond-end'
  | 'locks-expired'
  | 'acknowledgement-rejected'
  | 'record-repeated'
  | 'record-dropped'
  | 'transaction-timed-out'
  | 'transaction-fenced'
  | 'producer-replaced'

const client = { clientId: string, address: string }

export const DescribeEvents = api(10_071, 'DescribeEvents', { versions: [0, 0], flexible: 0, listeners: ['broker'] }, {
  request: {
    /** Whether `names` are transactional ids. Otherwise they are group ids. */
    isTransactional: bool.default(false),
    /** At most 100. */
    names:           array(string),
    /** Omits the events of other causes. */
    cause:           string.nullable().default(null),
  },
  response: {
    throttleTimeMs:  int32.default(0),
    errorCode:       int16,
    // These fields mean the same as in DescribeClients.
    retentionMs:     int64.default(-1),
    uptimeMs:        int64.default(-1),
    evictedAgeMs:    int64.default(-1),
    removedBrokerId: int32.default(-1),
    removedAgeMs:    int64.default(-1),
    hasHiddenTopics: bool.default(false),
    /** The most recent first. A row stands for `count` events, and has the details of the last. */
    events:          array({
      /** The index in `names`. */
      nameIndex:      int32,
      cause:          string,
      count:          int64,
      firstAgeMs:     int64,
      lastAgeMs:      int64,
      /** True for the row that counts the older events of a cause. It has no details. */
      isSummary:      bool,
      /** Null if no request has caused the event. */
      principal:      string.nullable(),
      /** The first three. */
      clients:        array(client),
      hasMoreClients: bool,
      /** The client that was replaced, or that has removed a member. */
      other:          struct(client).nullable(),
      instanceId:     string.nullable(),
      /** The client's own words, or the details of a rejection. */
      reason:         string.nullable(),
      errorCode:      int16,
      /** The timeout or interval that the cause refers to, or −1. */
      timeoutMs:      int64,
      /** The first three. A partition of −1 is the whole topic, and an offset of −1 is unknown. */
      partitions:     array({ topic: string, partition: int32, fromOffset: int64, toOffset: int64 }),
      partitionCount: int32,
      /** With `records-missed`, the number of deleted offsets. With `removal-loop`, the sum of the committed ones. */
      offsets:        int64,
    }).default([]),
  },
})
