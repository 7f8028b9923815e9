/** DescribeClock (10021), an Ottla extension: sent by each other broker, to check its own clock. */

import { DescribeClock } from '@ottla/protocol/apis/10021-describe-clock.ts'
import type { CheckedClock } from './request/broker-parts.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'
import { requireOnCluster } from './request/permissions.ts'

export function describeClock(report: CheckedClock['report']): ServedApi<typeof DescribeClock> {
  const handle: Handler<typeof DescribeClock> = (context) => {
    requireOnCluster(context, 'clusterAction')
    return { errorCode: 0, ...report() }
  }
  return serve(DescribeClock, handle, (_, { code }) => ({ errorCode: code, timeMs: -1 }))
}
