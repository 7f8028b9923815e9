import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DiskError } from '@ottla/base/disk'
import { emptyImage } from '@ottla/metadata'
import { noCluster } from '../../testing/no-cluster.ts'
import { idOf, PartitionsFixture } from '../../testing/partitions-fixture.ts'
import { CHECK_INTERVAL_MS } from './strays.ts'

const TOPICS = [{ id: 'T' }, { id: 'U', name: 'u' }]

/** Restarts a broker with metadata that lacks both its topics. */
async function withStrays(confirm = async () => true) {
  const one = new PartitionsFixture()
  one.cluster = { ...noCluster(), confirm }
  await one.open(TOPICS)
  await one.stop()
  await one.open([])
  const bury = (id: string): void => {
    const tombstones = new Map([[idOf(id), { revision: 1 }]])
    one.partitions.publish({ ...one.image, tombstones }, one.config)
  }
  const outlast = () => one.time.run(2 * CHECK_INTERVAL_MS + one.config.int('log.segment.delete.delay.ms'))
  return { one, bury, outlast }
}

test('a stray is removed once its topic has a tombstone in a confirmed image, and the other one stays', async () => {
  let isCurrent = false
  const { one, bury, outlast } = await withStrays(async () => isCurrent)
  bury('T')
  await outlast()
  assert.deepEqual(one.names(), ['t-0.#-stray', 'u-0.#-stray'])
  isCurrent = true
  await outlast()
  assert.deepEqual(one.names(), ['u-0.#-stray'])
  assert.equal(one.partitions.strays.knownIn(one.directories[0]!).length, 1)
})

test('an operator removes one stray, which a failing disk reports, and one that was removed by hand is forgotten', async () => {
  const { one, outlast } = await withStrays()
  const { strays } = one.partitions
  const [first, second] = await one.until(strays.describe())
  assert.deepEqual([first!.reason, first!.topicId, first!.bytes > 0], ['unknown-partition', idOf('T'), true])
  const { rename } = one.disk
  one.disk.rename = () => {
    throw new DiskError('Cannot rename', 'EIO')
  }
  assert.deepEqual(await one.until(strays.remove([first!])), [first])
  one.disk.rename = rename
  assert.deepEqual(await one.until(strays.remove([first!])), [])
  await one.time.run(1)
  assert.deepEqual(one.names(), ['u-0.#-stray'])
  await one.until(one.disk.removeTree(`/data/${second!.name}`))
  await outlast()
  assert.deepEqual(strays.knownIn(one.directories[0]!), [])
})

test('a running broker that has missed two deletions removes the copy with a tombstone, and lists the other', async () => {
  const one = new PartitionsFixture()
  await one.open(TOPICS)
  await one.time.run(CHECK_INTERVAL_MS)
  const tombstones = new Map([[idOf('T'), { revision: 2 }]])
  one.partitions.publish({ ...emptyImage, revision: 2, isReloaded: true, tombstones }, one.config)
  await one.time.run(2 * CHECK_INTERVAL_MS + one.config.int('log.segment.delete.delay.ms'))
  assert.deepEqual([one.names(), one.partitions.strays.knownIn(one.directories[0]!).length], [['u-0.#-stray'], 1])
})
