/**
 * PrepareLeaderTransfer (10022), an Ottla extension: sent by the controller before it moves leaderships away from this
 * broker.
 */

import { PrepareLeaderTransfer } from '@ottla/protocol/apis/10022-prepare-leader-transfer.ts'
import { drainForTransfer } from '../partition/leader/transfer-hold.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'
import { requireOnCluster } from './request/permissions.ts'

type Parts = Pick<BrokerParts, 'partitions' | 'clock' | 'timers'>

export function prepareLeaderTransfer(parts: Parts): ServedApi<typeof PrepareLeaderTransfer> {
  const handle: Handler<typeof PrepareLeaderTransfer> = async (context, request) => {
    requireOnCluster(context, 'clusterAction')
    return { errorCode: 0, isDrained: await drainForTransfer(request, parts) }
  }
  return serve(PrepareLeaderTransfer, handle, (_, { code }) => ({ errorCode: code, isDrained: false }))
}
