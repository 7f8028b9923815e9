/**
 * DescribeLoad (10012), an Ottla extension: returns how long this broker's event loop has been busy, and its clients'
 * traffic.
 */

import { VERSION } from '@ottla/base'
import { errorCode } from '@ottla/protocol'
import { DescribeLoad } from '@ottla/protocol/apis/10012-describe-load.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'
import { mayOnCluster } from './request/permissions.ts'

export function describeLoad(
  parts: Pick<BrokerParts, 'eventLoopBusyMs' | 'partitions'>,
): ServedApi<typeof DescribeLoad> {
  const handle: Handler<typeof DescribeLoad> = (context, { includePartitions }) => {
    if (!mayOnCluster(context, 'describe')) return { errorCode: errorCode('CLUSTER_AUTHORIZATION_FAILED') }
    const used = [...parts.partitions.all().filter(({ traffic }) => traffic.requests > 0)]
    const partitions = (includePartitions ? used : []).map(({ topicName: topic, index: partition, traffic }) => {
      return { topic, partition, bytesIn: traffic.inBytes, bytesOut: traffic.outBytes, requests: traffic.requests }
    })
    return {
      errorCode: 0,
      eventLoopBusyMs: Math.round(parts.eventLoopBusyMs()),
      clientBytes: used.reduce((sum, { traffic }) => sum + traffic.inBytes + traffic.outBytes, 0),
      clientRequests: used.reduce((sum, { traffic }) => sum + traffic.requests, 0),
      partitions,
      softwareVersion: VERSION,
    }
  }
  return serve(DescribeLoad, handle, (_, { code }) => ({ errorCode: code }))
}
