/** Tests a tiered topic that a cluster link mirrors from another cluster. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { MemoryDisk } from '@ottla/base/disk'
import { BrokerFixture } from '@ottla/broker/testing/broker-fixture.ts'
import { isCaughtUp, LinkedClusters, produce } from '@ottla/broker/testing/linked-clusters.ts'
import { TIERED_BROKER } from '@ottla/broker/testing/tiered-broker.ts'
import { createTopics, deleteRecords } from '@ottla/client/admin'
import { copyOf, restore } from './disk-copy.ts'
import { DATA_DIRECTORY } from './machine.ts'

/** The log in the backup ends at offset 2, and the data in the object store ends at offset 9. */
async function restoreMirror(sourceStartOffset: number): Promise<void> {
  await using clusters = await LinkedClusters.start({}, TIERED_BROKER)
  const { time, network, there } = clusters
  const put = (count: number) => produce(clusters, there, Array(count).fill('v'.repeat(600)))
  await clusters.until(createTopics(there, [{ name: 'orders', configs: { 'internal.segment.bytes': '1000' } }]))
  await put(2)
  await clusters.link('orders')
  await clusters.reach(isCaughtUp(2))
  await clusters.set(
    { type: 'topic', name: 'orders' },
    { 'remote.storage.enable': 'true', 'internal.segment.bytes': '1000' },
  )
  await time.run(3000)
  clusters.own = await clusters.own.restart()
  const files = copyOf(clusters.own.disk, DATA_DIRECTORY)
  const entries = new Map([...clusters.own.content.entries].filter(([, { leaseEpoch }]) => leaseEpoch === null))
  const content = { ...clusters.own.content, entries, history: [] }
  await put(8)
  await time.run(5000)
  await clusters.until(deleteRecords(there, [{ topic: 'orders', partition: 0, beforeOffset: sourceStartOffset }]))
  const { objects } = clusters.own
  for (const fixture of [clusters.own, clusters.source]) await clusters.until(fixture[Symbol.asyncDispose]())
  const disk = new MemoryDisk({ random: seededRandom(1), clock: time })
  restore(disk, files)
  const settings = { ...TIERED_BROKER, 'advertised.listeners': 'PLAINTEXT://own:9092' }
  clusters.own = await BrokerFixture.start({ time, network, host: 'own', settings, disk, content, objects })
  await time.run(5000)
  assert.equal((await clusters.mirrors())[0]!.endOffset, 9)
  clusters.source = await clusters.source.restart()
  await clusters.reach(isCaughtUp(10))
}

test('a mirror restored from a backup resumes mirroring after the uploaded records', () => restoreMirror(0))

test('a mirror restored from a backup resumes even if the source has deleted the records written after the backup', () =>
  restoreMirror(5))
