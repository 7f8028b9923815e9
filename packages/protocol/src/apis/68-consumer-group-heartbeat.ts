/**
 * ConsumerGroupHeartbeat (68). The only request of the consumer group protocol (KIP-848). Members use it to join,
 * heartbeat, leave, and receive their assignment.
 */
import { api } from '../codec.ts'
import { array, bool, int16, int32, string, struct, uuid } from '../types.ts'

const topicPartitions = { topicId: uuid, partitions: array(int32) }

export const ConsumerGroupHeartbeat = api(68, 'ConsumerGroupHeartbeat', {
  versions: [0, 1], flexible: 0, listeners: ['broker'],
}, {
  request: {
    groupId:              string,
    memberId:             string,
    memberEpoch:          int32,
    instanceId:           string.nullable().default(null),
    rackId:               string.nullable().default(null),
    rebalanceTimeoutMs:   int32.default(-1),
    subscribedTopicNames: array(string).nullable().default(null),
    subscribedTopicRegex: string.since(1).nullable().default(null),
    serverAssignor:       string.nullable().default(null),
    topicPartitions:      array({ topicId: uuid, partitions: array(int32) }).nullable().default(null),
    // An Ottla extension: requests `groupSessionTimeoutMs` in the response.
    wantsSessionTimeout:  bool.tag(10_000, 0).default(false).ignorable(),
    // An Ottla extension: why the member joins or leaves, as KIP-800 defines for the classic protocol.
    reason:               string.nullable().tag(10_001, 0).default(null).ignorable(),
  },
  response: {
    throttleTimeMs:      int32.default(0),
    errorCode:           int16,
    errorMessage:        string.nullable().default(null),
    memberId:            string.nullable().default(null),
    memberEpoch:         int32,
    heartbeatIntervalMs: int32,
    assignment:          struct({ topicPartitions: array(topicPartitions) }).nullable().default(null),
    // An Ottla extension: the group's `consumer.session.timeout.ms`, so that a member can tell when its session may
    // have expired.
    groupSessionTimeoutMs: int32.tag(10_000, 0).default(-1).ignorable(),
  },
})
