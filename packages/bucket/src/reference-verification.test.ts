import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { bytesSource } from '@ottla/base/objects'
import { batchOf, produceOne, type Settings } from '@ottla/broker/testing/broker-fixture.ts'
import { openTieredBroker } from '@ottla/broker/testing/tiered-broker.ts'
import { parseObjectKey } from '@ottla/storage'
import { DeletedObjects } from '@ottla/storage/diskless'
import { isDiskless, listClusters, listTopics, verifyReferences } from './index.ts'

/** Returns a running broker whose diskless topic has offsets 0 to 5, two in each shared object. */
async function filled(settings: Settings = {}) {
  const configs = { 'diskless.enable': 'true' }
  const opened = await openTieredBroker({ configs, settings, allowsDelay: true })
  const { objects: store, time, disk, broker } = opened.fixture
  const clients = [opened.client, await opened.fixture.connect({ allowsDelay: true })]
  for (const _ of [0, 1, 2]) await time.until(Promise.all(clients.map((client) => produceOne(client, batchOf()))))
  const keys = (await store.list('diskless/')).map(({ key }) => key)
  await time.run(5000)
  const access = { store, clock: time, timers: time, random: seededRandom(3), signal: new AbortController().signal }
  const [clusterId] = await listClusters(access)
  const topics = (await listTopics(access, clusterId!)).filter(isDiskless)
  const { log } = [...broker.partitions()].find(({ topicName }) => topicName === 't')!
  const directory = log.directory.replace(/\/[^/]+$/, '')
  const verify = async (): Promise<string[][]> => {
    const logs = await time.until(Array.fromAsync(verifyReferences(access, { disk, directory, topics })))
    return logs.map(({ findings }) =>
      findings.map((one) => `${one.kind} ${one.startOffset}-${one.endOffset} ${one.key}`),
    )
  }
  return { ...opened, store, keys, log, clusterId: clusterId!, verify }
}

test('a missing or truncated shared object is reported with its offsets', async () => {
  await using w = await filled()
  assert.deepEqual(await w.verify(), [[]])
  await w.store.delete([w.keys[1]!])
  await w.store.put(w.keys[2]!, bytesSource(Buffer.alloc(1)))
  assert.deepEqual(await w.verify(), [[`missing 2-4 ${w.keys[1]}`, `corrupt 4-6 ${w.keys[2]}`]])
})

test('the references of merged records need no shared object', async () => {
  await using w = await filled({ 'diskless.merge.interval.ms': '2000', 'log.initial.task.delay.ms': '600000' })
  await w.store.delete(w.keys)
  assert.equal(w.log.logStartOffset, 0)
  assert.deepEqual(await w.verify(), [[]])
})

test('an object that its writer has deleted is no finding', async () => {
  await using w = await filled()
  const { brokerId, writer } = parseObjectKey(w.clusterId, w.keys[0]!)!
  await new DeletedObjects({ store: w.store, clusterId: () => w.clusterId }).add(brokerId, new Map([[writer, 1]]))
  await w.store.delete(w.keys.slice(0, 2))
  assert.deepEqual(await w.verify(), [[`missing 2-4 ${w.keys[1]}`]])
})
