/** DescribeTaskFailures (10010), an Ottla extension: lists this broker's failing background tasks. */

import { errorCode } from '@ottla/protocol'
import { DescribeTaskFailures } from '@ottla/protocol/apis/10010-describe-task-failures.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'
import { mayOnCluster } from './request/permissions.ts'

export function describeTaskFailures(
  parts: Pick<BrokerParts, 'health' | 'restartProblem'>,
): ServedApi<typeof DescribeTaskFailures> {
  const handle: Handler<typeof DescribeTaskFailures> = (context) => {
    if (!mayOnCluster(context, 'describe'))
      return { errorCode: errorCode('CLUSTER_AUTHORIZATION_FAILED'), failures: [] }
    return { errorCode: 0, failures: parts.health.failures(), restartProblem: parts.restartProblem() ?? '' }
  }
  return serve(DescribeTaskFailures, handle, (_, { code }) => ({ errorCode: code, failures: [] }))
}
