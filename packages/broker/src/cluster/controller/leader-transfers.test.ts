import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { NO_LEADER, type PartitionImage } from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import { type Cluster, clusterImage, TOPIC_ID } from '../../testing/plan-image.ts'
import { LeaderTransfers, transfersIn } from './leader-transfers.ts'
import { editPartitions } from './partition-writes.ts'

/** Broker 1 leads the only partition, in epoch 4. */
function planned(change: Partial<PartitionImage>, cluster: Cluster = {}) {
  const image = clusterImage([{}], cluster)
  return {
    image,
    sets: editPartitions(image, (before) => ({ ...before, leaderEpoch: 5, partitionEpoch: 8, ...change })),
  }
}

const CASES: readonly [name: string, change: Partial<PartitionImage>, cluster: Cluster, isTransfer: boolean][] = [
  ['another leader', { leader: 2 }, {}, true],
  ['another leader for a stopping broker', { leader: 2 }, { stopping: [1] }, true],
  ['a new epoch of the same leader', {}, {}, false],
  ['no leader', { leader: NO_LEADER }, { stopping: [1] }, false],
  ['a failover from a fenced broker', { leader: 2 }, { fenced: [1], sessions: [1, 2, 3] }, false],
  ['a failover from a broker without a session', { leader: 2 }, { sessions: [2, 3] }, false],
  ['a failover from a broker that cannot write', { leader: 2 }, { cannotWrite: [1] }, false],
]

for (const [name, change, cluster, isTransfer] of CASES) {
  test(`${name} is ${isTransfer ? 'a' : 'no'} transfer`, () => {
    const { image, sets } = planned(change, cluster)
    const expected = isTransfer ? [[1, [{ topicId: TOPIC_ID, index: 0, leaderEpoch: 4 }]]] : []
    assert.deepEqual([...transfersIn(image, sets)], expected)
  })
}

test('a leader of an earlier version does not delay the change', async () => {
  const [timers, logger] = [new FakeTime(), new MemoryLogger()]
  const drain = () => Promise.reject(new ProtocolError('UNSUPPORTED_VERSION'))
  const { image, sets } = planned({ leader: 2 })
  await new LeaderTransfers({ drain, timers, logger }).prepare(image, sets)
  assert.deepEqual(
    logger.lines.map(({ fields }) => fields),
    [{ event: 'election.leader-not-drained', brokerId: 1, count: 1 }],
  )
})
