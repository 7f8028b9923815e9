/**
 * DescribeRemoteLogs (10002), an Ottla extension: describes the remote logs of the tiered partitions that this broker
 * leads.
 */

import { errorCode, type ResponseInputOf } from '@ottla/protocol'
import { DescribeRemoteLogs } from '@ottla/protocol/apis/10002-describe-remote-logs.ts'
import type { Partition } from '../partition/partition.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'
import { mayOnCluster } from './request/permissions.ts'

type Response = ResponseInputOf<typeof DescribeRemoteLogs>

const STORELESS =
  'This broker has no object store configured: start it with remote.log.storage.system.enable=true and the same object.store as the other brokers'

export function describeRemoteLogs(parts: Pick<BrokerParts, 'partitions'>): ServedApi<typeof DescribeRemoteLogs> {
  const handle: Handler<typeof DescribeRemoteLogs> = (context, { topic }) => {
    // This API requires the same permission as DescribeLogDirs.
    if (!mayOnCluster(context, 'describe')) {
      return { errorCode: errorCode('CLUSTER_AUTHORIZATION_FAILED'), partitions: [] }
    }
    const led = Array.from(parts.partitions.all()).filter(
      ({ topicName, isLeader, tiering }) => isLeader && tiering.isEnabled && topicName === topic,
    )
    return { errorCode: 0, partitions: led.map(describe) }
  }
  return serve(DescribeRemoteLogs, handle, (_, { code }) => ({ errorCode: code, partitions: [] }))
}

function describe({ index: partition, log, tiering: { remote } }: Partition): Response['partitions'][number] {
  const stats = remote?.stats
  return {
    partition,
    localBytes: log.bytes,
    remoteBytes: remote?.isKnown === true ? stats!.bytes : -1,
    waitingBytes: stats?.waitingBytes ?? 0,
    error: remote === null ? STORELESS : ((remote.reader.missing?.error ?? remote.lastError)?.message ?? null),
  }
}
