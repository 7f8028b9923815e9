/** DeleteShareGroupState (86): deletes share-partition state. Only brokers send this request. */

import { DeleteShareGroupState } from '@ottla/protocol/apis/86-delete-share-group-state.ts'
import { deleteStates } from '../coordinator/share/share-requests.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import type { ServedApi } from './request/handler.ts'
import { serveBrokers } from './request/share-state-requests.ts'

export function deleteShareGroupState({
  shares,
}: Pick<BrokerParts, 'shares'>): ServedApi<typeof DeleteShareGroupState> {
  return serveBrokers(DeleteShareGroupState, (request) => deleteStates(shares, request), {})
}
