import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorCode } from '@ottla/protocol'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { OffsetCommit } from '@ottla/protocol/apis/08-offset-commit.ts'
import { OffsetFetch } from '@ottla/protocol/apis/09-offset-fetch.ts'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { fakeCluster, settled } from '../testing/fake-broker.ts'
import { alterGroupOffsets, listGroupOffsets, resetGroupOffsets } from './group-offsets.ts'

const END = 5

/**
 * Creates the topic `t` with two partitions. In partition 0, offset 2 has timestamp 1000; in partition 1, all records
 * are older. An open transaction is about to change the group's committed offset for partition 0, which is 3.
 */
async function fixture() {
  const { broker, open, time } = await fakeCluster({ partitions: 2 })
  broker.on(FindCoordinator, ({ coordinatorKeys }) => ({
    coordinators: coordinatorKeys.map((key) => ({ key, nodeId: 1, host: 'broker', port: 9092, errorCode: 0 })),
  }))
  broker.on(ListOffsets, ({ topics }) => ({
    topics: topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map(({ partitionIndex, timestamp }) => {
        const byTime = partitionIndex === 0 ? 2 : -1
        const offset = timestamp === 1000 ? byTime : timestamp === -1 ? END : 0
        return { partitionIndex, errorCode: 0, offset }
      }),
    })),
  }))
  broker.on(OffsetFetch, ({ requireStable }) => {
    const error = errorCode(requireStable ? 'UNSTABLE_OFFSET_COMMIT' : 'NONE')
    const row = { partitionIndex: 0, committedOffset: requireStable ? -1 : 3, metadata: '', errorCode: error }
    return { groups: [{ groupId: 'g', topics: [{ name: 't', partitions: [row] }] }] }
  })
  const committed = new Map<number, number>()
  broker.on(OffsetCommit, ({ topics }) => ({
    topics: topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map(({ partitionIndex, committedOffset }) => {
        committed.set(partitionIndex, committedOffset)
        return { partitionIndex, errorCode: 0 }
      }),
    })),
  }))
  return { time, committed, client: await open() }
}

test('lists the offsets of a group while a transactional offset commit is pending', async () => {
  const { time, client } = await fixture()
  const [row] = await settled(time, listGroupOffsets(client, 'g'), 5000)
  assert.deepEqual([row?.offset, row?.lag], [3, 2])
})

test('resets group offsets to a timestamp, or to the log end if all records are older', async () => {
  const { time, client, committed } = await fixture()
  const reset = resetGroupOffsets(client, 'g', { topics: ['t'], to: { timestampMs: 1000 } })
  const rows = await settled(time, reset, 1000)
  assert.deepEqual(
    rows.map(({ partition, offset, error }) => [partition, offset, error]),
    [
      [0, 2, null],
      [1, END, null],
    ],
  )
  assert.deepEqual(
    [...committed],
    [
      [0, 2],
      [1, END],
    ],
  )
})

test('a negative or fractional offset is rejected, and nothing is changed', async () => {
  const { time, client, committed } = await fixture()
  for (const offset of [-1, 1.5, Number.NaN]) {
    const offsets = [
      { topic: 't', partition: 0, offset: 3 },
      { topic: 't', partition: 1, offset },
    ]
    const altering = alterGroupOffsets(client, 'g', { offsets })
    await assert.rejects(settled(time, altering, 1000), {
      name: 'RangeError',
      message: /Cannot commit offset .* "t-1"/,
    })
  }
  assert.equal(committed.size, 0)
})
