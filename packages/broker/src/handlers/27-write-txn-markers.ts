/**
 * WriteTxnMarkers (27): writes transaction markers to partitions. Sent by transaction coordinators, and by operators
 * who abort a hanging transaction.
 */

import { ProtocolError } from '@ottla/protocol'
import { WriteTxnMarkers } from '@ottla/protocol/apis/27-write-txn-markers.ts'
import { appendMarkers } from '../coordinator/transaction/write-markers.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'
import { mayOnCluster } from './request/permissions.ts'

type Parts = Pick<BrokerParts, 'image' | 'partitions' | 'groups'>

export function writeTxnMarkers(parts: Parts): ServedApi<typeof WriteTxnMarkers> {
  const handle: Handler<typeof WriteTxnMarkers> = (context, request) => {
    const mayAlter = mayOnCluster(context, 'alter')
    if (!mayAlter && !mayOnCluster(context, 'clusterAction')) throw new ProtocolError('CLUSTER_AUTHORIZATION_FAILED')
    return appendMarkers(parts, request)
  }
  const served = serve(WriteTxnMarkers, handle, ({ markers }, { code }) => ({
    markers: markers.map(({ producerId, topics }) => ({
      producerId,
      topics: topics.map(({ name, partitionIndexes }) => ({
        name,
        partitions: partitionIndexes.map((partitionIndex) => ({ partitionIndex, errorCode: code })),
      })),
    })),
  }))
  return { ...served, bytesQuota: () => null }
}
