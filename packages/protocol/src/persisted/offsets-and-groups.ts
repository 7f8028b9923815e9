/**
 * Records of `__consumer_offsets`: committed offsets (types 0 and 1) and classic groups (2).
 * Key: int16 `type`, then the key message in version 0. Value: int16 version, then the value message. A null value is a
 * tombstone.
 */
import { data } from '../codec.ts'
import { array, bool, bytes, int32, int64, int64Saturating, string, uuid } from '../types.ts'

const memberMetadata = {
  memberId:         string,
  groupInstanceId:  string.since(3).nullable().default(null).ignorable(),
  clientId:         string,
  clientHost:       string,
  rebalanceTimeout: int32.since(1).default(-1).ignorable(),
  sessionTimeout:   int32,
  subscription:     bytes,
  assignment:       bytes,
}

export const LegacyOffsetCommitKey = data('LegacyOffsetCommitKey', { versions: [0, 0], type: 0 }, {
  group:     string,
  topic:     string,
  partition: int32,
})

export const LegacyOffsetCommitValue = data('LegacyOffsetCommitValue', { versions: [0, 0], type: 0 }, {
  offset:          int64Saturating,
  metadata:        string,
  commitTimestamp: int64Saturating,
})

export const OffsetCommitKey = data('OffsetCommitKey', { versions: [0, 0], type: 1 }, {
  group:     string,
  topic:     string,
  partition: int32,
})

export const OffsetCommitValue = data('OffsetCommitValue', { versions: [0, 4], flexible: 4, type: 1 }, {
  offset:          int64Saturating,
  leaderEpoch:     int32.since(3).default(-1).ignorable(),
  metadata:        string,
  commitTimestamp: int64Saturating,
  expireTimestamp: int64Saturating.since(1).until(1).default(-1).ignorable(),
  topicId:         uuid.tag(0, 4).ignorable(),
})

/**
 * Ottla's own type, which Kafka and releases before 3.0.0 skip. `name` is a topic, or a pattern after a slash. See
 * broker/src/coordinator/group/first-subscriptions.ts.
 */
export const FirstSubscriptionKey = data('FirstSubscriptionKey', { versions: [0, 0], type: 10_000 }, {
  group: string,
  name:  string,
})

export const FirstSubscriptionValue = data('FirstSubscriptionValue', { versions: [0, 0], flexible: 0, type: 10_000 }, {
  /** The topic at the subscription, or the zero uuid and 0 if it did not exist. */
  topicId:        uuid,
  partitionCount: int32,
  /** The revision of the metadata at the subscription. */
  revision:       int64,
  /** Whether the group had committed in a deleted topic of this name. */
  hadOffsets:     bool,
  isDeclared:     bool,
  timestamp:      int64,
})

export const GroupMetadataKey = data('GroupMetadataKey', { versions: [0, 0], type: 2 }, { group: string })

export const GroupMetadataValue = data('GroupMetadataValue', { versions: [0, 4], flexible: 4, type: 2 }, {
  protocolType:          string,
  generation:            int32,
  protocol:              string.nullable(),
  leader:                string.nullable(),
  currentStateTimestamp: int64.since(2).default(-1).ignorable(),
  members:               array(memberMetadata),
})
