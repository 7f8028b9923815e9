/** DescribeElections (10014), an Ottla extension: says what the partitions without a leader are waiting for. */

import { DescribeElections } from '@ottla/protocol/apis/10014-describe-elections.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'
import { requireOnCluster } from './request/permissions.ts'

export function describeElections(parts: Pick<BrokerParts, 'electionOutlooks'>): ServedApi<typeof DescribeElections> {
  const handle: Handler<typeof DescribeElections> = (context) => {
    requireOnCluster(context, 'describe')
    return { errorCode: 0, partitions: parts.electionOutlooks() }
  }
  return serve(DescribeElections, handle, (_, { code }) => ({ errorCode: code, partitions: [] }))
}
