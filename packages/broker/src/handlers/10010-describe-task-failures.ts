/** DescribeTaskFailures (10010), an Ottla extension: lists this broker's failing background tasks. */

import { errorCode } from '@ottla/protocol'
import { DescribeTaskFailures } from '@ottla/protocol/apis/10010-describe-task-failures.ts'
import { CLUSTER_RESOURCE_NAME } from '../security/authorizer.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type ServedApi, serve } from './request/served-api.ts'

export function describeTaskFailures(parts: Pick<BrokerParts, 'health'>): ServedApi<typeof DescribeTaskFailures> {
  return serve(
    DescribeTaskFailures,
    (context) =>
      context.authorize('describe', 'cluster', CLUSTER_RESOURCE_NAME)
        ? { errorCode: 0, failures: parts.health.failures() }
        : { errorCode: errorCode('CLUSTER_AUTHORIZATION_FAILED'), failures: [] },
    (_, { code }) => ({ errorCode: code, failures: [] }),
  )
}
