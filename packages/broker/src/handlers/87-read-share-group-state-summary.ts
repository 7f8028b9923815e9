/**
 * ReadShareGroupStateSummary (87): returns the start offset of each share-partition, and the number of records after
 * that offset whose delivery is complete. Only brokers send this request.
 */

import { ReadShareGroupStateSummary } from '@ottla/protocol/apis/87-read-share-group-state-summary.ts'
import { summarizeStates } from '../coordinator/share/share-requests.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import type { ServedApi } from './request/handler.ts'
import { serveBrokers } from './request/share-state-requests.ts'

export function readShareGroupStateSummary({
  shares,
}: Pick<BrokerParts, 'shares'>): ServedApi<typeof ReadShareGroupStateSummary> {
  return serveBrokers(ReadShareGroupStateSummary, (request) => summarizeStates(shares, request), {
    stateEpoch: 0,
    leaderEpoch: 0,
    startOffset: 0,
  })
}
