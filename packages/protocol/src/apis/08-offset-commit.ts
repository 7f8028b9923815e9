/** OffsetCommit (8). Stores the offsets of a consumer group. */
import { api } from '../codec.ts'
import { array, bool, int16, int32, int64Saturating, string, uuid } from '../types.ts'
import { ZERO_UUID } from '../wire.ts'

export const OffsetCommit = api(8, 'OffsetCommit', {
  versions: [2, 10], servedFrom: 0, flexible: 8, listeners: ['broker'],
}, {
  request: {
    groupId:                   string,
    generationIdOrMemberEpoch: int32.since(1).default(-1).ignorable(),
    memberId:                  string.since(1).ignorable(),
    groupInstanceId:           string.since(7).nullable().default(null),
    retentionTimeMs:           int64Saturating.since(2).until(4).default(-1).ignorable(),
    topics:                    array({
      name:       string.until(9).default('').ignorable(),
      topicId:    uuid.since(10).default(ZERO_UUID).ignorable(),
      partitions: array({
        partitionIndex:       int32,
        committedOffset:      int64Saturating,
        committedLeaderEpoch: int32.since(6).default(-1).ignorable(),
        commitTimestamp:      int64Saturating.since(1).until(1).default(-1).ignorable(),
        committedMetadata:    string.nullable(),
      }),
    }),
    /**
     * An Ottla extension for cluster links: commit even if the group has members, unless a member subscribes to these
     * topics.
     */
    unlessSubscribed:          bool.tag(10_000, 8).default(false).ignorable(),
    /**
     * An Ottla extension: the topics, and the patterns after a slash, of a consumer that is about to join. The group
     * keeps them like offsets, even if they have no partition yet.
     */
    declared:                  array(string).tag(10_001, 8).default([]).ignorable(),
  },
  response: {
    throttleTimeMs: int32.since(3).default(0).ignorable(),
    topics:         array({
      name:       string.until(9).default('').ignorable(),
      topicId:    uuid.since(10).default(ZERO_UUID).ignorable(),
      partitions: array({ partitionIndex: int32, errorCode: int16 }),
    }),
  },
})
