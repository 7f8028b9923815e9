/**
 * DescribeMirrors (10000), an Ottla extension: returns the progress of the mirror partitions that this broker leads.
 */

import { errorCode } from '@ottla/protocol'
import { DescribeMirrors } from '@ottla/protocol/apis/10000-describe-mirrors.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'
import { mayOnCluster } from './request/permissions.ts'

export function describeMirrors(parts: Pick<BrokerParts, 'mirrors'>): ServedApi<typeof DescribeMirrors> {
  const handle: Handler<typeof DescribeMirrors> = (context, { link: requestedLink }) => {
    if (!mayOnCluster(context, 'describe')) return { errorCode: errorCode('CLUSTER_AUTHORIZATION_FAILED'), mirrors: [] }
    const all = Array.from(parts.mirrors())
    const mirrors = all
      .filter(({ link }) => requestedLink === null || link === requestedLink)
      .map(({ link, mirror: { partition, reportedState: state, sourceOffset, behindMs, error } }) => ({
        link,
        topic: partition.topicName,
        partition: partition.index,
        state,
        endOffset: partition.highWatermark,
        sourceOffset,
        behindMs: Math.round(behindMs),
        error,
      }))
    return { errorCode: 0, mirrors }
  }
  return serve(DescribeMirrors, handle, (_, { code }) => ({ errorCode: code, mirrors: [] }))
}
