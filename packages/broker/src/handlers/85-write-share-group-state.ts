/**
 * WriteShareGroupState (85): stores partition leaders' changes to share-partition state. Only brokers send this
 * request.
 */

import { WriteShareGroupState } from '@ottla/protocol/apis/85-write-share-group-state.ts'
import { writeStates } from '../coordinator/share/share-requests.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import type { ServedApi } from './request/handler.ts'
import { serveBrokers } from './request/share-state-requests.ts'

export function writeShareGroupState({ shares }: Pick<BrokerParts, 'shares'>): ServedApi<typeof WriteShareGroupState> {
  return serveBrokers(WriteShareGroupState, (request) => writeStates(shares, request), {})
}
