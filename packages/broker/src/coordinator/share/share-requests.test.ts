import assert from 'node:assert/strict'
import { test } from 'node:test'
import { OffsetSet } from '@ottla/base'
import type { ShareCoordinator } from './share-coordinator.ts'
import { NO_STATE, PLAIN_RUNS_MAX } from './share-partition-state.ts'
import { readStates } from './share-requests.ts'

test('state batches include the highest completed offset, for compatibility with leaders that ignore the packed offset set', async () => {
  const finished = new OffsetSet()
  finished.add(Array.from({ length: PLAIN_RUNS_MAX + 1 }, (_, i) => ({ first: 2 * i + 1, last: 2 * i + 1 })))
  const coordinator = { submit: async () => ({ ...NO_STATE, startOffset: 0, finished }) } as unknown as ShareCoordinator
  const topics = [{ topicId: 'A'.repeat(22), partitions: [{ partition: 0, leaderEpoch: 1 }] }]
  const { results } = await readStates(coordinator, { groupId: 'g', topics })
  const { stateBatches } = results[0]!.partitions[0]!
  assert.deepEqual(
    stateBatches.map(({ lastOffset, deliveryState }) => [lastOffset, deliveryState]),
    [[finished.end - 1, 2]],
  )
})
