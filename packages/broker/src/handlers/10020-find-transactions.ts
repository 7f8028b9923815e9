/** FindTransactions (10020), an Ottla extension: sent by a partition leader that has a transaction which may be hanging. */

import { ProtocolError } from '@ottla/protocol'
import { FindTransactions } from '@ottla/protocol/apis/10020-find-transactions.ts'
import { CLUSTER_RESOURCE_NAME } from '../security/authorizer.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type ServedApi, serve } from './request/served-api.ts'

export function findTransactions(parts: Pick<BrokerParts, 'transactions'>): ServedApi<typeof FindTransactions> {
  return serve(
    FindTransactions,
    async (context, request) => {
      if (!context.authorize('clusterAction', 'cluster', CLUSTER_RESOURCE_NAME)) {
        throw new ProtocolError('CLUSTER_AUTHORIZATION_FAILED')
      }
      return { errorCode: 0, awaited: await parts.transactions.find(request) }
    },
    (_, { code }) => ({ errorCode: code, awaited: [] }),
  )
}
