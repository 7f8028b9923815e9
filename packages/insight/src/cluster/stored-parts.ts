/** Describes the uploaded segments of a tiered topic. */

import { describeRemoteLogs, type TopicDescription } from '@ottla/client/admin'
import type { Access } from '../cluster-memory.ts'
import type { StoredPart } from '../views.ts'
import { RESPONSE_MS_MAX } from './log-directories.ts'

/**
 * Returns the remote storage state of each partition. The result is empty if the topic is not tiered, or if the caller
 * is not authorized. Omits partitions whose leader does not respond in time.
 */
export async function storedParts(
  { client, memory }: Access,
  { name, partitions }: Pick<TopicDescription, 'name' | 'partitions'>,
): Promise<ReadonlyMap<number, StoredPart>> {
  if (!(await memory.permissions.allowsOnCluster(client, 'describe'))) return new Map()
  const leaders = new Set(partitions.map(({ leader }) => leader).filter((leader) => leader >= 0))
  const requests = Array.from(leaders, async (nodeId) => {
    return await describeRemoteLogs(client, { topic: name, nodeIds: [nodeId], timeoutMs: RESPONSE_MS_MAX }).catch(
      () => [],
    )
  })
  return new Map(
    (await Promise.all(requests)).flat().map(({ partition, remoteBytes, waitingBytes, error }) => {
      return [partition, { bytes: remoteBytes < 0 ? null : remoteBytes, waitingBytes, error }]
    }),
  )
}
