/**
 * FindTransactions (10020), an Ottla extension: sent by a partition leader that has a transaction which may be hanging.
 */

import { FindTransactions } from '@ottla/protocol/apis/10020-find-transactions.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'
import { requireOnCluster } from './request/permissions.ts'

export function findTransactions(parts: Pick<BrokerParts, 'transactions'>): ServedApi<typeof FindTransactions> {
  const handle: Handler<typeof FindTransactions> = async (context, request) => {
    requireOnCluster(context, 'clusterAction')
    return { errorCode: 0, awaited: await parts.transactions.find(request) }
  }
  return serve(FindTransactions, handle, (_, { code }) => ({ errorCode: code, awaited: [] }))
}
