/**
 * Measures how busy the event loop of each broker is, and its clients' traffic, from the counters that it reports at
 * each reading.
 */
import { adminRequest } from '@ottla/client/admin'
import { DescribeLoad } from '@ottla/protocol/apis/10012-describe-load.ts'
import type { Access } from '../cluster-memory.ts'
import type { BrokerSummary } from '../views.ts'
import { RESPONSE_MS_MAX } from './log-directories.ts'

export type BrokerActivity = Pick<BrokerSummary, 'utilization' | 'traffic'>

/**
 * Returns the activity of each broker in the last seconds. Omits a broker at its first reading, and if it does not
 * respond, does not support the request, or denies it. Never rejects.
 */
export async function brokerActivities(
  { client, memory }: Access,
  nodeIds: readonly number[],
): Promise<ReadonlyMap<number, BrokerActivity>> {
  const found = new Map<number, BrokerActivity>()
  const measure = async (nodeId: number): Promise<void> => {
    const call = { api: DescribeLoad, request: {}, reads: true, nodeId }
    const load = await adminRequest(client, call, { timeoutMs: RESPONSE_MS_MAX })
    if (load.errorCode !== 0) return
    const rateOf = (name: 'eventLoopBusyMs' | 'clientBytes' | 'clientRequests'): number | null => {
      const rate = load[name] < 0 ? null : memory.growth.of(`${name} ${nodeId}`, load[name], 1)
      return rate === null ? null : Math.round(rate)
    }
    const busyMsPerSecond = rateOf('eventLoopBusyMs')
    const bytesPerSecond = rateOf('clientBytes')
    const requestsPerSecond = rateOf('clientRequests')
    if (busyMsPerSecond === null) return
    // The samples are dated when they arrive, so a delayed first response can give more than 1.
    const utilization = Math.min(1, busyMsPerSecond / 1000)
    const isCounted = bytesPerSecond !== null && requestsPerSecond !== null
    found.set(nodeId, { utilization, ...(isCounted && { traffic: { bytesPerSecond, requestsPerSecond } }) })
  }
  await Promise.allSettled(nodeIds.map(measure))
  return found
}
