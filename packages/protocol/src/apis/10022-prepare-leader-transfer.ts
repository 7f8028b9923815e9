/**
 * PrepareLeaderTransfer (10022), an Ottla extension between brokers. The controller sends it to a leader before a
 * planned change of leader. The leader holds new batches, and responds when the earlier ones are committed.
 */
import { api } from '../codec.ts'
import { array, bool, int16, int32, uuid } from '../types.ts'

export const PrepareLeaderTransfer = api(10_022, 'PrepareLeaderTransfer', { versions: [0, 0], flexible: 0, listeners: ['broker'] }, {
  request: {
    timeoutMs:  int32,
    partitions: array({
      topicId:     uuid,
      index:       int32,
      /** The leader epoch that is about to end. */
      leaderEpoch: int32,
    }),
  },
  response: {
    throttleTimeMs: int32.default(0),
    errorCode:      int16,
    /** False if a partition may still have uncommitted batches. */
    isDrained:      bool,
  },
})
