import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import {
  brokerKey,
  encodeBroker,
  encodePartitions,
  encodeTopic,
  imageOf,
  partitionsKey,
  topicKey,
} from '@ottla/metadata'
import { type MemoryFaults, MemoryStore } from '@ottla/metadata/memory'
import { plaintext } from '../testing/controller-fixture.ts'
import { claimNodeId, nextNodeId } from './open-storage.ts'

const claim = (store: MemoryStore, name: string): Promise<number> => {
  return claimNodeId({ store, random: seededRandom(name) })
}

test('new brokers that start concurrently are assigned unique ids starting at 1', async () => {
  const store = new MemoryStore()
  assert.equal(await claim(store, 'first'), 1)
  const together = await Promise.all(['second', 'third', 'fourth'].map((name) => claim(store, name)))
  assert.deepEqual(together.toSorted(), [2, 3, 4])
})

test('a current or former broker id is not reused', async () => {
  const store = new MemoryStore()
  const partition = { index: 0, replicas: [7, 4], isr: [4], leader: 4, leaderEpoch: 0, partitionEpoch: 0 }
  await store.commit({
    ifRevision: [],
    puts: [
      { key: brokerKey(4), value: encodeBroker({ ...plaintext(4), fenced: false, epoch: 1, lostData: false }) },
      { key: topicKey('topic'), value: encodeTopic({ name: 't', partitionCount: 1, configs: new Map() }) },
      { key: partitionsKey('topic', 0), value: encodePartitions([partition]) },
    ],
    deletes: [],
  })
  assert.equal(nextNodeId(imageOf(await store.read(''))), 8)
  assert.equal(await claim(store, 'new'), 8)
})

for (const fault of ['unknown, applied', 'unknown, lost'] as const) {
  test(`a broker id allocation whose commit outcome is unknown (${fault}) consumes only one id`, async () => {
    const faults: MemoryFaults = { nextCommit: fault }
    const store = new MemoryStore({ faults })
    assert.equal(await claim(store, 'first'), 1)
    assert.deepEqual([...imageOf(await store.read('')).brokers.keys()], [1])
  })
}
