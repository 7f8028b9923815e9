/** Tests which start offset a leader adopts if it finds no segments in the manifest. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deleteRecords } from '@ottla/client/admin'
import { MANIFEST_NAME } from '@ottla/storage/remote'
import { copyOf, restore } from './disk-copy.ts'
import { DATA_DIRECTORY } from './machine.ts'
import { numbers, TOPIC, TOPIC_PARTITION, tieredFixture } from './testing/tiered-fixture.ts'
import { Bucket } from './tiered/bucket.ts'

/** Uploads and deletes offsets 0 to 2. `rollBack` restores the empty manifest that results. */
async function emptied(replicas = [2]) {
  const w = await tieredFixture({ replicas, configs: { 'unclean.leader.election.enable': 'true' } })
  const { cluster, client } = w
  const { time } = cluster
  const bucket = new Bucket(cluster)
  const prefix = bucket.prefixOf(cluster.image.topicsByName.get(TOPIC)!.id)
  const upload = async (count: number): Promise<void> => {
    await w.put(count)
    await time.run(6000)
  }
  const deleteBelow = async (beforeOffset: number): Promise<void> => {
    await time.until(deleteRecords(client, [{ ...TOPIC_PARTITION, beforeOffset }]))
    await time.run(4000)
  }
  await upload(3)
  await deleteBelow(3)
  const manifest = await time.until(bucket.copy(prefix + MANIFEST_NAME))
  return {
    ...w,
    upload,
    deleteBelow,
    rollBack: () => time.until(bucket.write(manifest)),
    lose: async (name: string) => time.until(bucket.delete(await time.until(bucket.keys(prefix + name)))),
    async restart(whileStopped: () => unknown): Promise<void> {
      await cluster.stopBroker(2)
      await whileStopped()
      await cluster.startBroker(2)
      await time.run(20_000)
    },
  }
}

test('a leader waits for a rebuild if a stale manifest is empty and the oldest object is lost', async () => {
  await using w = await emptied()
  await w.upload(6)
  await w.lose('3'.padStart(20, '0'))
  await w.restart(w.rollBack)
  assert.deepEqual([w.held(2).logStartOffset, w.held(2).recovery.isActive], [3, true])
  await w.rebuild()
  assert.deepEqual(await w.read(), numbers(9).slice(4))
})

test('a leader with an unknown start offset waits for a rebuild if the manifest and an object are lost', async () => {
  await using w = await emptied()
  await w.upload(6)
  await w.lose('4'.padStart(20, '0'))
  await w.lose(MANIFEST_NAME)
  await w.restart(() => w.cluster.loseFiles(2, [`${DATA_DIRECTORY}/remote-start-offset-checkpoint`]))
  assert.ok(w.held(2).recovery.isActive)
  await w.rebuild()
  assert.deepEqual(await w.read(), ['3', ...numbers(9).slice(5)])
})

test('the start offset of a stale manifest does not delete the records that a later leader has uploaded below it', async () => {
  await using w = await emptied()
  await w.restart(async () => {
    w.cluster.replaceDisk(2)
    await w.lose(MANIFEST_NAME)
  })
  await w.upload(6)
  assert.equal(w.held(2).logStartOffset, 0)
  await w.restart(w.rollBack)
  await w.rebuild()
  assert.deepEqual(await w.read(), numbers(9).slice(3))
})

for (const more of [0, 2]) {
  test(`deleted records do not reappear after a restore (${more} more records in the backup)`, async () => {
    await using w = await emptied()
    await w.upload(1 + more)
    const backup = copyOf(w.cluster.disk(2), DATA_DIRECTORY)
    await w.upload(2 - more)
    await w.deleteBelow(6)
    await w.restart(() => {
      w.cluster.replaceDisk(2)
      restore(w.cluster.disk(2), backup)
    })
    await w.put(1)
    assert.deepEqual([await w.read(), w.held(2).logStartOffset], [['6'], 6])
  })
}

test('a leader that has lost its log continues at the start offset of an empty manifest', async () => {
  await using w = await emptied()
  await w.restart(() => w.cluster.replaceDisk(2))
  assert.deepEqual([w.held(2).logStartOffset, w.held(2).highWatermark], [3, 3])
  await w.upload(3)
  assert.deepEqual(await w.objects(), [3, 4])
  assert.deepEqual(await w.read(), ['3', '4', '5'])
})

test('a follower truncates its log for a leader that has continued at the start offset of an empty manifest', async () => {
  await using w = await emptied([2, 1])
  await w.upload(1)
  await w.cluster.stopBroker(1)
  await w.restart(() => w.cluster.replaceDisk(2))
  await w.upload(1)
  await w.cluster.startBroker(1)
  await w.cluster.time.untilTrue(() => w.state().isr.length === 2)
  await w.cluster.stopBroker(2)
  assert.deepEqual([await w.read(), w.held(1).logStartOffset], [['4'], 3])
})

test('the start offset of an empty manifest does not discard the records of a log that ends below it', async () => {
  await using w = await emptied()
  await w.restart(async () => {
    w.cluster.replaceDisk(2)
    await w.lose(MANIFEST_NAME)
  })
  await w.upload(1)
  await w.restart(w.rollBack)
  assert.match(String(w.held(2).tiering.remote!.lastError), /--discard-from 1"/)
  await w.cluster.time.until(new Bucket(w.cluster).discard(w.held(2).topicId, 1))
  assert.deepEqual(await w.read(), ['3'])
})
