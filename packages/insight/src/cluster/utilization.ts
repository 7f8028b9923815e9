/** Measures how busy the event loop of each broker is, from the busy time that it reports at each reading. */
import { adminRequest } from '@ottla/client/admin'
import { DescribeLoad } from '@ottla/protocol/apis/10012-describe-load.ts'
import type { Access } from '../cluster-memory.ts'
import { RESPONSE_MS_MAX } from './log-directories.ts'

/**
 * Returns the share of the last seconds in which each broker was busy, from 0 to 1. Omits a broker at its first reading, and if it does not
 * respond, does not support the request, or denies it. Never rejects.
 */
export async function utilizations(
  { client, memory }: Access,
  nodeIds: readonly number[],
): Promise<ReadonlyMap<number, number>> {
  const found = new Map<number, number>()
  const measure = async (nodeId: number): Promise<void> => {
    const call = { api: DescribeLoad, request: {}, reads: true, nodeId }
    const { errorCode, eventLoopBusyMs } = await adminRequest(client, call, { timeoutMs: RESPONSE_MS_MAX })
    if (errorCode !== 0) return
    const busyMsPerSecond = memory.growth.of(`busy ${nodeId}`, eventLoopBusyMs, 1)
    // The samples are dated when they arrive, so a delayed first response can give more than 1.
    if (busyMsPerSecond !== null) found.set(nodeId, Math.min(1, Math.round(busyMsPerSecond) / 1000))
  }
  await Promise.allSettled(nodeIds.map(measure))
  return found
}
