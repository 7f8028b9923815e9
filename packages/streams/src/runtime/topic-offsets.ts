/** Lists the offsets of an application's partitions. */
import { listOffsets } from '@ottla/client'
import { partitionKey } from '@ottla/client/consumer'
import type { InstanceContext } from './context.ts'
import type { Layout } from './layout.ts'

/** By `partitionKey`. */
export type Offsets = ReadonlyMap<string, number>
export type Partitions = { readonly topic: string; readonly partition: number }[]

export function partitionsOf(layout: Layout, topics: readonly string[]): Partitions {
  return topics.flatMap((topic) =>
    Array.from({ length: layout.partitionCounts.get(topic)! }, (_, partition) => ({ topic, partition })),
  )
}

/** `stable-end` is the last stable offset, and `end` the high watermark. */
export async function listTopicOffsets(
  context: InstanceContext,
  call: { partitions: Partitions; at: 'beginning' | 'stable-end' | 'end'; signal: AbortSignal },
): Promise<Offsets> {
  const { partitions, signal } = call
  const at = call.at === 'stable-end' ? 'end' : call.at
  const isolation = call.at === 'stable-end' ? 'read_committed' : 'read_uncommitted'
  const queries = partitions.map((partition) => ({ ...partition, at }))
  const list = () => listOffsets(context.client, queries, { isolation, signal })
  const found = await context.retry(`list the ${at} offsets`, list, { signal })
  return new Map(found.map((one) => [partitionKey(one), one.offset]))
}
