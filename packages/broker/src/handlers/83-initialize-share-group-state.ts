/** InitializeShareGroupState (83): creates or reinitializes share-partition state. Only brokers send this request. */

import { InitializeShareGroupState } from '@ottla/protocol/apis/83-initialize-share-group-state.ts'
import { initializeStates } from '../coordinator/share/share-requests.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import type { ServedApi } from './request/handler.ts'
import { serveBrokers } from './request/share-state-requests.ts'

export function initializeShareGroupState({
  shares,
}: Pick<BrokerParts, 'shares'>): ServedApi<typeof InitializeShareGroupState> {
  return serveBrokers(InitializeShareGroupState, (request) => initializeStates(shares, request), {})
}
