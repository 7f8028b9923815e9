/**
 * The interface to the share coordinator, which stores the state of share partitions (Kafka's ReadShareGroupState and
 * WriteShareGroupState). The implementation finds the coordinator, and retries while the coordinator is moving or
 * loading. Methods reject with ProtocolError.
 */
import type { RecordChanges, StoredRecords } from './delivery-types.ts'

/** Identifies one topic partition for one share group. */
export interface SharePartitionId {
  readonly groupId: string
  readonly topicId: string
  readonly partition: number
}

export interface StoredSharePartition extends StoredRecords {
  /** Incremented when the group coordinator reinitializes the state. */
  readonly stateEpoch: number
  /** −1 until a leader has initialized the share-partition start offset. */
  readonly startOffset: number
  /** The epoch of the leader that wrote the start offset, or −1 if unknown. */
  readonly writerEpoch: number
  /** The most recently written delayed-record index (due-index.ts). */
  readonly dueIndex?: Buffer | null
}

export interface ShareStateWrite extends RecordChanges {
  readonly stateEpoch: number
  readonly leaderEpoch: number
  /** The new delayed-record index, or null to keep the stored index. */
  readonly dueIndex?: Buffer | null
}

export interface SharePersister {
  /** Reads the state and fences writes from leaders with an earlier epoch. */
  read(id: SharePartitionId, leaderEpoch: number): Promise<StoredSharePartition>
  /** Like `read`, but does not fence any leader. The start offset is −1 if there is no state. */
  summary(id: SharePartitionId): Promise<Pick<StoredSharePartition, 'stateEpoch' | 'startOffset'>>
  /** Replaces the state with a new state that has no in-flight records. */
  initialize(id: SharePartitionId, start: Pick<StoredSharePartition, 'stateEpoch' | 'startOffset'>): Promise<void>
  /** Writes state changes. If this fails, the changes may still have been stored. */
  write(id: SharePartitionId, write: ShareStateWrite): Promise<void>
}
