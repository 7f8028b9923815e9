/** DescribeLoad (10012), an Ottla extension: returns how long this broker's event loop has been busy. */

import { errorCode } from '@ottla/protocol'
import { DescribeLoad } from '@ottla/protocol/apis/10012-describe-load.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'
import { mayOnCluster } from './request/permissions.ts'

export function describeLoad(parts: Pick<BrokerParts, 'eventLoopBusyMs'>): ServedApi<typeof DescribeLoad> {
  const handle: Handler<typeof DescribeLoad> = (context) => {
    if (!mayOnCluster(context, 'describe')) return { errorCode: errorCode('CLUSTER_AUTHORIZATION_FAILED') }
    return { errorCode: 0, eventLoopBusyMs: Math.round(parts.eventLoopBusyMs()) }
  }
  return serve(DescribeLoad, handle, (_, { code }) => ({ errorCode: code }))
}
