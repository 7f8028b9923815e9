/** CreateTopics (19). Creates topics. */
import { api } from '../codec.ts'
import { array, bool, int8, int16, int32, string, uuid } from '../types.ts'
import { ZERO_UUID } from '../wire.ts'

export const CreateTopics = api(19, 'CreateTopics', {
  versions: [2, 7], servedFrom: 0, flexible: 5, listeners: ['broker', 'controller'],
}, {
  request: {
    topics:       array({
      name:              string,
      numPartitions:     int32,
      replicationFactor: int16,
      assignments:       array({ partitionIndex: int32, brokerIds: array(int32) }),
      configs:           array({ name: string, value: string.nullable() }),
    }),
    timeoutMs:    int32.default(60000),
    validateOnly: bool.since(1).default(false),
  },
  response: {
    throttleTimeMs: int32.since(2).default(0).ignorable(),
    topics:         array({
      name:                 string,
      topicId:              uuid.since(7).default(ZERO_UUID).ignorable(),
      errorCode:            int16,
      errorMessage:         string.since(1).nullable().ignorable(),
      topicConfigErrorCode: int16.tag(0, 5).ignorable(),
      numPartitions:        int32.since(5).default(-1).ignorable(),
      replicationFactor:    int16.since(5).default(-1).ignorable(),
      configs:              array({
        name:         string,
        value:        string.nullable(),
        readOnly:     bool,
        configSource: int8.default(-1).ignorable(),
        isSensitive:  bool,
      }).since(5).nullable().ignorable(),
    }),
  },
})
