/**
 * FindTransactions (10020), an Ottla extension between brokers. Returns the partitions that await a marker from the
 * given producers. ListTransactions cannot prove that there are none, because it silently omits unavailable
 * coordinators and unauthorized transactional ids.
 */
import { api } from '../codec.ts'
import { array, int16, int32, int64, string } from '../types.ts'

export const FindTransactions = api(10_020, 'FindTransactions', { versions: [0, 0], flexible: 0, listeners: ['broker'] }, {
  request: {
    producerIds:     array(int64),
    /**
     * The partitions of `__transaction_state` to search. The request fails unless the broker coordinates all of them.
     */
    statePartitions: array(int32),
  },
  response: {
    throttleTimeMs: int32.default(0),
    errorCode:      int16,
    awaited:        array({
      producerId: int64,
      topic:      string,
      partitions: array(int32),
    }),
  },
})
