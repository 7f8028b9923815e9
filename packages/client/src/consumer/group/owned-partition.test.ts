import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Fetcher } from '../fetcher.ts'
import type { CommittedOffset } from './offset-requests.ts'
import { OwnedPartition } from './owned-partition.ts'

const PARTITION = { topic: 't', partition: 0 }

test('a partition that is regained starts after its processed records, which the next commit stores', () => {
  for (const [committedOffset, rowOffset, offset] of [
    [3, 3, 7],
    [0, 0, 7],
    [null, -1, 7],
    [7, 7, undefined],
  ] as const) {
    const owned = new OwnedPartition(PARTITION, { holds: () => true } as unknown as Fetcher)
    const row = { ...PARTITION, offset: rowOffset, leaderEpoch: 2, topicId: 'a' } as CommittedOffset
    assert.equal(owned.startAfterLoss(row), null)
    owned.lostProgress = { offset: 7, leaderEpoch: 2, topicId: 'a', committedOffset }
    assert.deepEqual([owned.startAfterLoss(undefined), owned.startAfterLoss({ ...row, offset: 9 })], [null, null])
    const position = owned.startAfterLoss(row)!
    assert.deepEqual([position.offset, position.lastEpoch, owned.uncommitted()?.offset], [7, 2, offset])
  }
})
