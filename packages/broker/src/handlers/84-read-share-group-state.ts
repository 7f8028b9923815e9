/** ReadShareGroupState (84): returns share-partition state to partition leaders. Only brokers send this request. */

import { ReadShareGroupState } from '@ottla/protocol/apis/84-read-share-group-state.ts'
import { readStates } from '../coordinator/share/share-requests.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import type { ServedApi } from './request/handler.ts'
import { serveBrokers } from './request/share-state-requests.ts'

export function readShareGroupState({ shares }: Pick<BrokerParts, 'shares'>): ServedApi<typeof ReadShareGroupState> {
  return serveBrokers(ReadShareGroupState, (request) => readStates(shares, request), {
    stateEpoch: 0,
    startOffset: 0,
    stateBatches: [],
  })
}
