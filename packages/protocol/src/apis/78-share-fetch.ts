/** ShareFetch (78). Acquires records of share partitions, and acknowledges previously acquired records. */
import { api } from '../codec.ts'
import { array, bool, int8, int16, int32, int64, int64Saturating, records, string, struct, uuid } from '../types.ts'

export const ShareFetch = api(78, 'ShareFetch', { versions: [1, 2], flexible: 0, listeners: ['broker'] }, {
  request: {
    groupId:             string.nullable().default(null),
    memberId:            string.nullable(),
    shareSessionEpoch:   int32,
    maxWaitMs:           int32,
    minBytes:            int32,
    maxBytes:            int32.default(2147483647),
    maxRecords:          int32,
    batchSize:           int32,
    shareAcquireMode:    int8.since(2).default(0).ignorable(),
    isRenewAck:          bool.since(2).default(false),
    topics:              array({
      topicId:    uuid,
      partitions: array({
        partitionIndex:         int32,
        acknowledgementBatches: array({
          firstOffset:      int64Saturating,
          lastOffset:       int64Saturating,
          acknowledgeTypes: array(int8),
        }),
      }),
    }),
    forgottenTopicsData: array({ topicId: uuid, partitions: array(int32) }),
    // An Ottla extension: requests `deliveryCountLimit` in the response.
    wantsDeliveryCountLimit: bool.tag(10_000, 1).default(false).ignorable(),
    // An Ottla extension: requests `repeatsLastDelivery` in the response. Brokers before 3.0 repeat last deliveries only
    // for such a request.
    repeatsLastDelivery:     bool.tag(10_001, 1).default(false).ignorable(),
    // An Ottla extension, in a session's first request: the member keeps its locks across a reconnect. It numbers its
    // sessions from 1, and lists the records that it holds. Its other records are released as unprocessed.
    sessionNumber:           int32.tag(10_002, 1).default(0).ignorable(),
    heldRecords:             array({
      topicId:        uuid,
      partitionIndex: int32,
      offsets:        array(int64Saturating),
      deliveryCounts: array(int16),
    }).tag(10_003, 1).ignorable(),
  },
  response: {
    throttleTimeMs:           int32.default(0),
    errorCode:                int16,
    errorMessage:             string.nullable().default(null),
    acquisitionLockTimeoutMs: int32,
    // An Ottla extension that is sent only if the client requests it. A broker that sends it also accepts acknowledge
    // type 100, which releases a record without increasing its delivery count.
    deliveryCountLimit:       int16.tag(10_000, 1).default(-1).ignorable(),
    // An Ottla extension: whether the group repeats last deliveries.
    repeatsLastDelivery:      bool.tag(10_001, 1).default(false).ignorable(),
    // An Ottla extension that answers `sessionNumber`: how long the session outlasts its connection, and which of the
    // `heldRecords` the member still holds.
    reconnectGraceMs:         int32.tag(10_002, 1).default(0).ignorable(),
    keptRecords:              array({ topicId: uuid, partitionIndex: int32, offsets: array(int64) })
      .tag(10_003, 1).ignorable(),
    responses:                array({
      topicId:    uuid,
      partitions: array({
        partitionIndex:          int32,
        errorCode:               int16,
        errorMessage:            string.nullable().default(null),
        acknowledgeErrorCode:    int16,
        acknowledgeErrorMessage: string.nullable().default(null),
        currentLeader:           struct({ leaderId: int32, leaderEpoch: int32 }),
        records:                 records,
        acquiredRecords:         array({ firstOffset: int64, lastOffset: int64, deliveryCount: int16 }),
      }),
    }),
    nodeEndpoints:            array({
      nodeId: int32,
      host:   string,
      port:   int32,
      rack:   string.nullable().default(null),
    }),
  },
})
