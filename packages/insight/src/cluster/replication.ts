/**
 * Distinguishes a reassignment from a fault. Metadata lists the old and the new replicas of a moving partition
 * together, so on its own it shows too high a replication factor, and a replica that is missing from the ISR.
 */
import type { Client } from '@ottla/client'
import { type AdminOptions, listPartitionReassignments, type TopicDescription } from '@ottla/client/admin'
import { RESPONSE_MS_MAX } from './log-directories.ts'

interface Replicas {
  readonly replicas: readonly number[]
  readonly isr: readonly number[]
  /** Set by `withReassignments`. */
  readonly adding?: readonly number[]
  readonly removing?: readonly number[]
}

/** As in Kafka, a replica that is being added does not count. */
export function isUnderReplicated({ replicas, isr, adding = [] }: Replicas): boolean {
  return isr.length < replicas.length - adding.length
}

/**
 * Whether the partition rejects writes with acks=all. A minimum above the replication factor requires only all
 * replicas.
 */
export function isUnderMinIsr(partition: Replicas, inSyncMin: number): boolean {
  return isUnderReplicated(partition) && partition.isr.length < inSyncMin
}

/** The number of replicas that the first partition has, or will have after its reassignment. */
export function replicationFactorOf([first]: readonly Replicas[]): number {
  return first === undefined ? 0 : first.replicas.length - (first.removing?.length ?? 0)
}

/**
 * Adds `adding` and `removing` to the partitions that are being reassigned. A move ends when its replicas are in sync,
 * so nothing is requested if all are. Returns the topics unchanged if the controller does not respond, or the caller
 * may not describe the cluster.
 */
export async function withReassignments(
  client: Client,
  topics: readonly TopicDescription[],
  { mayAsk, ...options }: AdminOptions & { readonly mayAsk?: () => Promise<boolean> } = {},
): Promise<TopicDescription[]> {
  const isAnyBehind = topics.some(({ partitions }) => partitions.some(isUnderReplicated))
  if (!isAnyBehind || (await mayAsk?.()) === false) return [...topics]
  const running = await listPartitionReassignments(client, { timeoutMs: RESPONSE_MS_MAX, ...options }).catch(() => [])
  options.signal?.throwIfAborted()
  const byTopic = Map.groupBy(running, ({ topic }) => topic)
  return topics.map((topic) => {
    const moves = new Map(byTopic.get(topic.name)?.map((move) => [move.partition, move]))
    if (moves.size === 0) return topic
    const partitions = topic.partitions.map((one) => {
      const move = moves.get(one.partition)
      // The move may have started since the topics were read.
      if (move?.replicas.length !== one.replicas.length) return one
      return { ...one, adding: move.adding, removing: move.removing }
    })
    return { ...topic, partitions }
  })
}
