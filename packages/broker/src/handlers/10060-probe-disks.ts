/** ProbeDisks (10060), an Ottla extension: sent by a broker that compares its disk with those of its peers. */

import { taskFields } from '@ottla/base/logging'
import { ProbeDisks } from '@ottla/protocol/apis/10060-probe-disks.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'
import { requireOnCluster } from './request/permissions.ts'

export function probeDisks({
  partitions,
  logger,
}: Pick<BrokerParts, 'partitions' | 'logger'>): ServedApi<typeof ProbeDisks> {
  const handle: Handler<typeof ProbeDisks> = async (context, { brokerId, hungDirectory }) => {
    requireOnCluster(context, 'clusterAction')
    if (hungDirectory !== null)
      logger.warn(
        `The disk of "${hungDirectory}" hangs, so broker ${brokerId} has left the cluster. Check the disk. The broker rejoins automatically when an fsync completes`,
        { event: 'log-directory.peer-hung', ...taskFields('peer-disk', `${brokerId}`), brokerId },
      )
    const times = await Promise.all(Array.from(partitions.syncMeters.values(), (meter) => meter.upperBoundMs()))
    return { errorCode: 0, syncMs: Math.ceil(Math.max(...times.map((ms) => ms ?? -1))) }
  }
  return serve(ProbeDisks, handle, (_, { code }) => ({ errorCode: code, syncMs: -1 }))
}
