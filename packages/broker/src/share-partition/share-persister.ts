/**
 * The port to the share coordinator, which stores the state of share partitions: Kafka's ReadShareGroupState and
 * WriteShareGroupState. The port finds the coordinator, and tries again while it moves or loads. It rejects with ProtocolError.
 */
import type { RecordChanges, StoredRecords } from './delivery-types.ts'

/** A partition of a topic as one share group sees it. */
export interface SharePartitionId {
  readonly groupId: string
  readonly topicId: string
  readonly partition: number
}

export interface StoredSharePartition extends StoredRecords {
  /** Raised when the group coordinator initializes the state again. */
  readonly stateEpoch: number
  /** −1: no leader has found yet where the group begins. */
  readonly startOffset: number
  /** The epoch of the leader that has written the start. −1 if that is not known. */
  readonly writerEpoch: number
  /** The last index of delayed records that was written (due-index.ts). */
  readonly dueIndex?: Buffer | null
}

export interface ShareStateWrite extends RecordChanges {
  readonly stateEpoch: number
  readonly leaderEpoch: number
  /** Null keeps the stored one. */
  readonly dueIndex?: Buffer | null
}

export interface SharePersister {
  /** From now on the writes of leaders with an earlier epoch are refused. */
  read(id: SharePartitionId, leaderEpoch: number): Promise<StoredSharePartition>
  /** Says what `read` would, and keeps nobody out. Without a state the start is −1. */
  summary(id: SharePartitionId): Promise<Pick<StoredSharePartition, 'stateEpoch' | 'startOffset'>>
  /** Replaces the state, without any records in flight. */
  initialize(id: SharePartitionId, start: Pick<StoredSharePartition, 'stateEpoch' | 'startOffset'>): Promise<void>
  /** After an error it may be stored nevertheless. */
  write(id: SharePartitionId, write: ShareStateWrite): Promise<void>
}
