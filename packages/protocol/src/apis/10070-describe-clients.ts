/**
 * DescribeClients (10070), an Ottla extension. Lists what clients have recently done on one broker, in pages. Times are
 * ages in ms, so the clocks of the brokers need not agree.
 */
import { api } from '../codec.ts'
import { array, bool, int8, int16, int32, int64, string } from '../types.ts'

export const DescribeClients = api(10_070, 'DescribeClients', { versions: [0, 0], flexible: 0, listeners: ['broker'] }, {
  request: {
    /** Omits the entries of other topics. The entries without a topic remain. */
    topic:  string.nullable().default(null),
    /** 0 for the first page, and then the `nextCursor` of the previous page. */
    cursor: int64.default(0),
  },
  response: {
    throttleTimeMs:     int32.default(0),
    errorCode:          int16,
    /** −1 on the last page. */
    nextCursor:         int64.default(-1),
    /** How long the broker keeps an entry after its last request. */
    retentionMs:        int64.default(-1),
    /** How long the broker has been recording. */
    uptimeMs:           int64.default(-1),
    /** The age of the newest entry that the broker has evicted to stay within its limit, or −1. */
    evictedAgeMs:       int64.default(-1),
    /** The broker that was last unregistered, and whose entries are therefore lost, or −1. */
    removedBrokerId:    int32.default(-1),
    removedAgeMs:       int64.default(-1),
    /** Whether this page omits topics that the caller may not describe. */
    hasHiddenTopics:    bool.default(false),
    entries:            array({
      // The client. These fields are the same in each of its entries.
      principal:         string,
      clientId:          string,
      address:           string,
      /** Both are empty if the client has not named its library. */
      softwareName:      string,
      softwareVersion:   string,
      connections:       int32,
      throttledRequests: int64,
      /** The length and the age of the last throttling. The age is −1 if there was none. */
      lastThrottleMs:    int32,
      throttleAgeMs:     int64,
      /** When the broker last closed one of its connections because of `connections.max.idle.ms`, or −1. */
      idleCloseAgeMs:    int64.tag(0, 0).default(-1).ignorable(),

      /** `write`, `read`, `share-read`, `group` or `error`. */
      kind:              string,
      /** Empty for an error that concerns no topic. */
      topic:             string,
      firstAgeMs:        int64,
      lastAgeMs:         int64,
      /** The record batches that were accepted or served, as they are on the wire. */
      bytes:             int64,
      bytesPerSecond:    int64,
      // Only for `write`.
      acks:              int8,
      isIdempotent:      bool,
      isTransactional:   bool,
      isReplicated:      bool,
      /** Only for `group`: the group for which the client reads the topic. */
      groupId:           string,
      // Only for `error`.
      lastErrorCode:     int16,
      lastErrorApi:      string,
    }).default([]),
  },
})
