/** Metadata (3). Returns the brokers, topics, partitions and leaders that a client needs to route its requests. */
import { api } from '../codec.ts'
import { array, bool, int16, int32, string, uuid } from '../types.ts'
import { ZERO_UUID } from '../wire.ts'

export const Metadata = api(3, 'Metadata', { versions: [0, 13], flexible: 9, listeners: ['broker'] }, {
  request: {
    topics:                             array({
      topicId: uuid.since(10).default(ZERO_UUID).ignorable(),
      name:    string.nullable(10),
    }).nullable(1),
    allowAutoTopicCreation:             bool.since(4).default(true),
    includeClusterAuthorizedOperations: bool.since(8).until(10).default(false),
    includeTopicAuthorizedOperations:   bool.since(8).default(false),
  },
  response: {
    throttleTimeMs:              int32.since(3).default(0).ignorable(),
    brokers:                     array({
      nodeId: int32,
      host:   string,
      port:   int32,
      rack:   string.since(1).nullable().default(null).ignorable(),
    }),
    clusterId:                   string.since(2).nullable().default(null).ignorable(),
    controllerId:                int32.since(1).default(-1).ignorable(),
    topics:                      array({
      errorCode:                 int16,
      name:                      string.nullable(12),
      topicId:                   uuid.since(10).default(ZERO_UUID).ignorable(),
      isInternal:                bool.since(1).default(false).ignorable(),
      partitions:                array({
        errorCode:       int16,
        partitionIndex:  int32,
        leaderId:        int32,
        leaderEpoch:     int32.since(7).default(-1).ignorable(),
        replicaNodes:    array(int32),
        isrNodes:        array(int32),
        offlineReplicas: array(int32).since(5).default([]).ignorable(),
      }),
      topicAuthorizedOperations: int32.since(8).default(-2147483648),
    }),
    clusterAuthorizedOperations: int32.since(8).until(10).default(-2147483648),
    errorCode:                   int16.since(13).default(0).ignorable(),
  },
})
