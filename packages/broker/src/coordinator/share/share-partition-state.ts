/**
 * The stored state of a share partition, which is a partition of a topic as one share group sees it; and its records in
 * `__share_group_state`, in Kafka's formats. A snapshot has the whole state, an update what has changed since the last snapshot. A
 * tombstone of the snapshot deletes the state. Pure.
 *
 * If the finished records do not fit into one snapshot, each snapshot has the next slice of them. Finished records stay finished, so the
 * state is the union of one round of slices and the updates since its first one.
 */
import { OffsetSet } from '@ottla/base'
import { decodeKey, decodeVersioned, encodeKey, encodeVersioned, keyTypeOf } from '@ottla/protocol'
import {
  ShareSnapshotKey,
  ShareSnapshotValue,
  ShareUpdateKey,
  ShareUpdateValue,
} from '@ottla/protocol/persisted/share-group-state.ts'
import type { CoordinatorRecord } from '../runtime/state-machine.ts'
import type { StateBatch } from './state-batches.ts'
import { NO_RECORDS, plainBatches, type StoredRecords, withBatches } from './stored-records.ts'

export interface SharePartitionId {
  readonly groupId: string
  readonly topicId: string
  readonly partition: number
}

/** The text by which Kafka finds the coordinator of a share partition. */
export function coordinatorKey({ groupId, topicId, partition }: SharePartitionId): string {
  return `${groupId}:${topicId}:${partition}`
}

/** An offset or a count that is not known. */
export const UNKNOWN = -1
/** So many runs of finished records take 570 KB as batches. With the other fields that fits into a record of 1 MB. */
export const PLAIN_RUNS_MAX = 30_000
/** A slice may have this many bytes for each run that a plain snapshot may have. */
const SLICE_BYTES_PER_RUN = 8

export interface SharePartitionState extends StoredRecords {
  /** Counts the snapshots. */
  readonly snapshotEpoch: number
  /** Raised by the group coordinator when it initializes the state again, for example with another start. */
  readonly stateEpoch: number
  /** Of the leader that read the state last. */
  readonly leaderEpoch: number
  /** The first record that is not finished; UNKNOWN until a leader has found where the group starts. */
  readonly startOffset: number
  /** The finished records behind the start. UNKNOWN if the writer did not say. */
  readonly deliveryCompleteCount: number
  /**
   * The epoch of the leader that has written the start. UNKNOWN if none has since the state was initialized, or in records of earlier
   * versions. By it a later leader finds out whether its log still has what that one knew.
   */
  readonly writerEpoch: number
  /** The leader's index of delayed records. */
  readonly dueIndex: Buffer | null
  /** Where the slice of the next snapshot begins. UNKNOWN: a new round begins. */
  readonly nextSliceOffset: number
  /** Wall time of the snapshot that a write, or an initialization, has made. */
  readonly createdMs: number
  /** Wall time of the last snapshot. */
  readonly writtenMs: number
}

/** The answer for a state that does not exist. */
export const NO_STATE: SharePartitionState = {
  snapshotEpoch: 0,
  stateEpoch: 0,
  leaderEpoch: 0,
  startOffset: UNKNOWN,
  deliveryCompleteCount: UNKNOWN,
  writerEpoch: UNKNOWN,
  ...NO_RECORDS,
  dueIndex: null,
  nextSliceOffset: UNKNOWN,
  createdMs: 0,
  writtenMs: 0,
}

/** What a leader writes. */
export interface StateUpdate {
  readonly leaderEpoch: number
  /** UNKNOWN keeps the start, as a lower one does. */
  readonly startOffset: number
  readonly deliveryCompleteCount: number
  readonly writerEpoch: number
  readonly batches: readonly StateBatch[]
  /** Null or left out: the stored one stays. */
  readonly dueIndex?: Buffer | null
}

/** A write that arrives late, with an earlier start, changes neither the start nor what follows from it. */
export function updated(
  state: SharePartitionState,
  update: StateUpdate,
  runsMax = PLAIN_RUNS_MAX,
): SharePartitionState {
  const isLate = update.startOffset !== UNKNOWN && update.startOffset < state.startOffset
  const startOffset = Math.max(state.startOffset, update.startOffset)
  const records = withBatches(state, update.batches, { startOffset, runsMax })
  return {
    ...state,
    ...records,
    leaderEpoch: update.leaderEpoch === UNKNOWN ? state.leaderEpoch : update.leaderEpoch,
    startOffset,
    deliveryCompleteCount: isLate ? state.deliveryCompleteCount : update.deliveryCompleteCount,
    writerEpoch: isLate ? state.writerEpoch : update.writerEpoch,
    dueIndex: update.dueIndex ?? state.dueIndex,
  }
}

export function snapshotRecord(
  id: SharePartitionId,
  state: SharePartitionState,
  runsMax = PLAIN_RUNS_MAX,
): CoordinatorRecord {
  const { batches, finished, nextSliceOffset, createdMs, writtenMs, ...fields } = state
  const plain = plainBatches(state, runsMax)
  const slice =
    plain === null ? finished.encode({ from: nextSliceOffset, bytesMax: runsMax * SLICE_BYTES_PER_RUN }) : null
  const value = {
    ...fields,
    createTimestamp: createdMs,
    writeTimestamp: writtenMs,
    stateBatches: plain ?? batches,
    finished: slice?.bytes ?? null,
    nextSliceOffset: slice?.next ?? UNKNOWN,
  }
  return { key: encodeKey(ShareSnapshotKey, id), value: encodeVersioned(ShareSnapshotValue, 0, value) }
}

export function updateRecord(id: SharePartitionId, snapshotEpoch: number, update: StateUpdate): CoordinatorRecord {
  const { batches, ...fields } = update
  const value = { ...fields, snapshotEpoch, stateBatches: batches }
  return { key: encodeKey(ShareUpdateKey, id), value: encodeVersioned(ShareUpdateValue, 0, value) }
}

export function stateTombstone(id: SharePartitionId): CoordinatorRecord {
  return { key: encodeKey(ShareSnapshotKey, id), value: null }
}

export type ShareStateRecord = { readonly id: SharePartitionId } & (
  | { readonly kind: 'snapshot'; readonly state: SharePartitionState; readonly slice: OffsetSet | null }
  | { readonly kind: 'update'; readonly update: StateUpdate }
  | { readonly kind: 'deleted' }
)

/** Null for an unknown type of record. Throws DecodeError for malformed bytes. */
export function decodeShareStateRecord({ key, value }: CoordinatorRecord): ShareStateRecord | null {
  const type = keyTypeOf(key)
  if (type === ShareSnapshotKey.type) {
    const id = decodeKey(ShareSnapshotKey, key)
    if (value === null) return { id, kind: 'deleted' }
    const { stateBatches, finished, createTimestamp, writeTimestamp, ...fields } = decodeVersioned(
      ShareSnapshotValue,
      value,
    )
    const times = { createdMs: createTimestamp, writtenMs: writeTimestamp }
    const state = {
      ...fields,
      ...withBatches(NO_RECORDS, stateBatches, { startOffset: UNKNOWN, runsMax: PLAIN_RUNS_MAX }),
      ...times,
      dueIndex: copyOf(fields.dueIndex),
    }
    return { id, kind: 'snapshot', state, slice: finished && OffsetSet.decode(finished) }
  }
  // An update has no tombstone.
  if (type !== ShareUpdateKey.type || value === null) return null
  const {
    stateBatches: batches,
    leaderEpoch,
    startOffset,
    deliveryCompleteCount,
    writerEpoch,
    dueIndex,
  } = decodeVersioned(ShareUpdateValue, value)
  const update = { leaderEpoch, startOffset, deliveryCompleteCount, writerEpoch, batches, dueIndex: copyOf(dueIndex) }
  return { id: decodeKey(ShareUpdateKey, key), kind: 'update', update }
}

/** A decoded field is a view of the log's buffer. */
function copyOf(bytes: Buffer | null): Buffer | null {
  return bytes && Buffer.from(bytes)
}
