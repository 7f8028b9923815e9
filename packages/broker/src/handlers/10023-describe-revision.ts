/** DescribeRevision (10023), an Ottla extension: sent for DescribeQuorum, and to confirm a broker's settings. */

import { DescribeRevision } from '@ottla/protocol/apis/10023-describe-revision.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'
import { requireOnCluster } from './request/permissions.ts'

export function describeRevision(
  parts: Pick<BrokerParts, 'image' | 'settingsRevision'>,
): ServedApi<typeof DescribeRevision> {
  const handle: Handler<typeof DescribeRevision> = (context) => {
    requireOnCluster(context, 'clusterAction')
    return { errorCode: 0, revision: parts.image().revision, settingsRevision: parts.settingsRevision() }
  }
  return serve(DescribeRevision, handle, (_, { code }) => ({ errorCode: code, revision: -1 }))
}
