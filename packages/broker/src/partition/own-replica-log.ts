/**
 * Reports the state of this broker's own replica to the controller in the same process, for an unclean recovery or
 * election.
 */
import type { Log } from '@ottla/storage'
import type { ReplicaQuery } from '../cluster/controller/replica-log-queries.ts'
import type { ReplicaLog } from '../cluster/controller/replica-logs.ts'
import type { Partition } from './partition.ts'
import { countOf } from './storage/gap-rules.ts'

/** A log that lacks more of another one's leader epochs is not recognized as its prefix. */
const EPOCHS_MAX = 64

interface OwnPartitions {
  find(topicId: string, index: number): Partition | undefined
  isOffline(topicId: string, index: number): boolean
}

/**
 * Returns the state of the local replica, or undefined while the log is being opened or truncated, or if the partition
 * is in another leader epoch.
 */
export function ownReplicaLog(
  partitions: OwnPartitions,
  { topicId, index, leaderEpoch }: ReplicaQuery,
): ReplicaLog | 'failed' | undefined {
  const partition = partitions.find(topicId, index)
  if (partition?.isOffline ?? partitions.isOffline(topicId, index)) return 'failed'
  if (partition === undefined || partition.leaderEpoch !== leaderEpoch || !partition.log.isUsable) return undefined
  const { logStartOffset, logEndOffset } = partition
  const { lastRecordEpoch } = partition.log
  return {
    startOffset: logStartOffset,
    endOffset: logEndOffset,
    lastEpoch: lastRecordEpoch < 0 ? null : lastRecordEpoch,
    ...electionDetails(partition.log),
  }
}

/** What an election compares beyond the fields of Kafka's ListOffsets. */
export function electionDetails({ missing, leaderEpochs }: Log): Pick<ReplicaLog, 'missingCount' | 'epochs'> {
  return {
    ...(missing.length > 0 && { missingCount: countOf(missing) }),
    ...(leaderEpochs.entries.length > 1 && { epochs: leaderEpochs.entries.slice(-EPOCHS_MAX) }),
  }
}
