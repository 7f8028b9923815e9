/** Asks brokers for their log directories. A broker that does not answer soon does not hold up the others. */

import { type Client, isRetriable } from '@ottla/client'
import { describeLogDirs, type LogDirectory } from '@ottla/client/admin'

/** Something may be wrong with a broker, and whoever looks has to learn it soon. */
export const ANSWER_MS_MAX = 2_000

export interface FoundDirectories {
  /** Empty if the caller may not see them. */
  readonly directories: readonly LogDirectory[]
  /** The brokers that have not answered. */
  readonly silent: readonly number[]
}

export async function logDirectories(
  client: Client,
  nodeIds: readonly number[],
  topics: { topics?: readonly { readonly topic: string; readonly partitions: readonly number[] }[] } = {},
): Promise<FoundDirectories> {
  const silent: number[] = []
  const asked = nodeIds.map(async (nodeId) => {
    try {
      return await describeLogDirs(client, { nodeIds: [nodeId], timeoutMs: ANSWER_MS_MAX, ...topics })
    } catch (error) {
      if (isRetriable(error)) silent.push(nodeId)
      return []
    }
  })
  return { directories: (await Promise.all(asked)).flat(), silent: silent.toSorted((a, b) => a - b) }
}
