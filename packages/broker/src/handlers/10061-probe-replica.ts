/**
 * ProbeReplica (10061), an Ottla extension: sent by a replica before it gives way to this one, because it cannot read a
 * batch, or lacks segments.
 */

import { ProbeReplica } from '@ottla/protocol/apis/10061-probe-replica.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'
import { requireOnCluster } from './request/permissions.ts'

export function probeReplica({ partitions }: Pick<BrokerParts, 'partitions'>): ServedApi<typeof ProbeReplica> {
  const handle: Handler<typeof ProbeReplica> = async (context, { topicId, index, offset }) => {
    requireOnCluster(context, 'clusterAction')
    const partition = partitions.find(topicId, index)
    const nextOffset = (await partition?.reads.check(offset)) ?? -1
    if (partition === undefined || nextOffset < 0) return { errorCode: 0, nextOffset }
    // The other replica may discard records on this answer, so the files are checked now.
    if (!(await partitions.lostFiles.hasAllFiles(partition.log))) return { errorCode: 0, nextOffset: -1 }
    const { logStartOffset: startOffset, logEndOffset: endOffset, missing } = partition.log
    return { errorCode: 0, nextOffset, log: { startOffset, endOffset, missing } }
  }
  return serve(ProbeReplica, handle, (_, { code }) => ({ errorCode: code, nextOffset: -1 }))
}
