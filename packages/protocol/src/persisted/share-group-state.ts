/**
 * Records of `__share_group_state`.
 * Key: int16 `type`, then the key message in version 0. Value: int16 version, then the value message. A null value is a
 * tombstone.
 */
import { data } from '../codec.ts'
import { array, bytes, int8, int16, int32, int64, string, uuid } from '../types.ts'

export const ShareSnapshotKey = data('ShareSnapshotKey', { versions: [0, 0], type: 0 }, {
  groupId:   string,
  topicId:   uuid,
  partition: int32,
})

export const ShareSnapshotValue = data('ShareSnapshotValue', { versions: [0, 0], flexible: 0, type: 0 }, {
  snapshotEpoch:         int32,
  stateEpoch:            int32,
  leaderEpoch:           int32,
  startOffset:           int64,
  deliveryCompleteCount: int32.tag(0, 0).default(-1),
  // An Ottla extension: the epoch of the leader that wrote the start offset, or -1 if no leader wrote it or the epoch
  // is unknown.
  writerEpoch:           int32.tag(10_000, 0).default(-1),
  // The leader's index of delayed records. Opaque to the coordinator.
  dueIndex:              bytes.nullable().tag(10_001, 0).default(null),
  // The completed offsets not covered by a state batch, as a slice of an OffsetSet. They are merged with those from
  // earlier records. Null if there are none.
  finished:              bytes.nullable().tag(10_002, 0).default(null),
  // The start offset of the next slice, or -1 for the last slice.
  nextSliceOffset:       int64.tag(10_003, 0).default(-1),
  createTimestamp:       int64,
  writeTimestamp:        int64,
  stateBatches:          array({
    firstOffset:   int64,
    lastOffset:    int64,
    deliveryState: int8,
    deliveryCount: int16,
  }),
})

export const ShareUpdateKey = data('ShareUpdateKey', { versions: [0, 0], type: 1 }, {
  groupId:   string,
  topicId:   uuid,
  partition: int32,
})

export const ShareUpdateValue = data('ShareUpdateValue', { versions: [0, 0], flexible: 0, type: 1 }, {
  snapshotEpoch:         int32,
  leaderEpoch:           int32,
  startOffset:           int64,
  deliveryCompleteCount: int32.tag(0, 0).default(-1),
  writerEpoch:           int32.tag(10_000, 0).default(-1),
  dueIndex:              bytes.nullable().tag(10_001, 0).default(null),
  stateBatches:          array({
    firstOffset:   int64,
    lastOffset:    int64,
    deliveryState: int8,
    deliveryCount: int16,
  }),
})
