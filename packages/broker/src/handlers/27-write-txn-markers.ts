/**
 * WriteTxnMarkers (27): writes transaction markers to partitions. Sent by transaction coordinators, and by operators who abort a hanging
 * transaction.
 */

import { ProtocolError } from '@ottla/protocol'
import { WriteTxnMarkers } from '@ottla/protocol/apis/27-write-txn-markers.ts'
import { appendMarkers } from '../coordinator/transaction/write-markers.ts'
import { CLUSTER_RESOURCE_NAME } from '../security/authorizer.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type ServedApi, serve } from './request/served-api.ts'

type Parts = Pick<BrokerParts, 'image' | 'partitions' | 'groups'>

export function writeTxnMarkers(parts: Parts): ServedApi<typeof WriteTxnMarkers> {
  const served = serve(
    WriteTxnMarkers,
    (context, request) => {
      const mayAlter = context.authorize('alter', 'cluster', CLUSTER_RESOURCE_NAME)
      if (!mayAlter && !context.authorize('clusterAction', 'cluster', CLUSTER_RESOURCE_NAME)) {
        throw new ProtocolError('CLUSTER_AUTHORIZATION_FAILED')
      }
      return appendMarkers(parts, request)
    },
    ({ markers }, { code }) => ({
      markers: markers.map(({ producerId, topics }) => ({
        producerId,
        topics: topics.map(({ name, partitionIndexes }) => ({
          name,
          partitions: partitionIndexes.map((partitionIndex) => ({ partitionIndex, errorCode: code })),
        })),
      })),
    }),
  )
  return { ...served, bytesQuota: () => null }
}
