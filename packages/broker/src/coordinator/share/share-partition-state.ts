/**
 * The persistent state of a share-partition (one share group's view of a topic partition), and its records in
 * `__share_group_state`, in Kafka's formats. A snapshot contains the whole state, and an update contains changes since
 * the last snapshot. A snapshot tombstone deletes the state. All functions are pure.
 *
 * If the set of finished records does not fit into one snapshot, it is split into slices, and each snapshot contains
 * the next slice. A round is a sequence of snapshots that covers all slices. Finished records stay finished, so the
 * state is the union of one round of slices and the updates since the first slice of that round.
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

/** The key that Kafka uses to look up a share-partition's coordinator. */
export function coordinatorKey({ groupId, topicId, partition }: SharePartitionId): string {
  return `${groupId}:${topicId}:${partition}`
}

/** Sentinel value for an unknown offset or count. */
export const UNKNOWN = -1
/**
 * The maximum number of offset ranges of finished records in a snapshot in Kafka's format. That many ranges take 570 KB
 * as state batches, which fits into a 1 MB record together with the other fields.
 */
export const PLAIN_RUNS_MAX = 30_000
/** The size limit of a snapshot slice, in bytes per offset range allowed in an unsliced snapshot. */
const SLICE_BYTES_PER_RUN = 8

export interface SharePartitionState extends StoredRecords {
  /** Incremented with each snapshot. */
  readonly snapshotEpoch: number
  /** Bumped by the group coordinator when it reinitializes the state, for example with a different start offset. */
  readonly stateEpoch: number
  /** The epoch of the leader that last read the state. */
  readonly leaderEpoch: number
  /**
   * The offset of the first record whose delivery is not complete; UNKNOWN until a leader has initialized the
   * share-partition start offset.
   */
  readonly startOffset: number
  /**
   * The number of records after the start offset whose delivery is complete, or UNKNOWN if the writer did not provide
   * it.
   */
  readonly deliveryCompleteCount: number
  /**
   * The epoch of the leader that wrote the start offset. UNKNOWN if no leader has written it since the state was
   * initialized, or in records of earlier versions. A later leader uses it to check whether its log still contains the
   * earlier leader's records.
   */
  readonly writerEpoch: number
  /** The partition leader's serialized index of records with delayed delivery. */
  readonly dueIndex: Buffer | null
  /**
   * The start offset of the slice that the next snapshot will contain, or UNKNOWN to start again with the first slice.
   */
  readonly nextSliceOffset: number
  /** Wall-clock time of the last snapshot triggered by a write or an initialization. */
  readonly createdMs: number
  /** Wall-clock time of the last snapshot. */
  readonly writtenMs: number
}

/** The placeholder that is returned for a share-partition without stored state. */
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

/** The state change that a leader writes. */
export interface StateUpdate {
  readonly leaderEpoch: number
  /** The new start offset. It is ignored if it is UNKNOWN or below the stored start offset. */
  readonly startOffset: number
  readonly deliveryCompleteCount: number
  readonly writerEpoch: number
  readonly batches: readonly StateBatch[]
  /** The new index of delayed records. If it is null or omitted, the stored index is unchanged. */
  readonly dueIndex?: Buffer | null
}

/**
 * Applies an update to the state. A stale write with a lower start offset changes neither the start offset nor the
 * fields that depend on it.
 */
export function updated(
  state: SharePartitionState,
  update: StateUpdate,
  runsMax = PLAIN_RUNS_MAX,
): SharePartitionState {
  const isStale = update.startOffset !== UNKNOWN && update.startOffset < state.startOffset
  const startOffset = Math.max(state.startOffset, update.startOffset)
  const records = withBatches(state, update.batches, { startOffset, runsMax })
  return {
    ...state,
    ...records,
    leaderEpoch: update.leaderEpoch === UNKNOWN ? state.leaderEpoch : update.leaderEpoch,
    startOffset,
    deliveryCompleteCount: isStale ? state.deliveryCompleteCount : update.deliveryCompleteCount,
    writerEpoch: isStale ? state.writerEpoch : update.writerEpoch,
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

/** Returns null for an unknown record type. Throws DecodeError for malformed bytes. */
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
  // Update records are never deleted by a tombstone, so a null value is ignored.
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

/** Copies the bytes, because a decoded field is a view into the log's buffer. */
function copyOf(bytes: Buffer | null): Buffer | null {
  return bytes && Buffer.from(bytes)
}
