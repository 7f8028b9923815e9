/** Decides whether a restarted broker has caught up, so that a rolling restart may stop the next broker. */
import { NO_LEADER, type PartitionImage } from '@ottla/metadata'

type Replication = Pick<PartitionImage, 'index' | 'leader' | 'replicas' | 'isr' | 'addingReplicas'>

export interface LocalReplicas {
  readonly brokerId: number
  readonly topics: Iterable<{ readonly name: string; readonly partitions: readonly Replication[] }>
}

/**
 * Returns the partitions, as TOPIC-INDEX, whose ISR this broker has yet to rejoin. Partitions without a leader are
 * omitted, because no replica can catch up there. Replicas that a reassignment is adding are omitted, because the
 * partition does not rely on them yet.
 */
export function outOfSyncReplicas({ brokerId, topics }: LocalReplicas): string[] {
  const isOutOfSync = ({ leader, replicas, isr, addingReplicas }: Replication): boolean =>
    leader !== NO_LEADER &&
    replicas.includes(brokerId) &&
    !isr.includes(brokerId) &&
    !addingReplicas?.includes(brokerId)
  return Array.from(topics).flatMap(({ name, partitions }) =>
    partitions.filter(isOutOfSync).map(({ index }) => `${name}-${index}`),
  )
}
