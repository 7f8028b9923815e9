/** Tests that a leader that finds no segments in the manifest does not move the start offset past intact objects. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deleteRecords } from '@ottla/client/admin'
import { MANIFEST_NAME } from '@ottla/storage/remote'
import { DATA_DIRECTORY } from './machine.ts'
import { numbers, PLACE, TOPIC, tieredFixture } from './testing/tiered-fixture.ts'
import { Bucket } from './tiered/bucket.ts'

/** Uploads and deletes offsets 0 to 2. `rollBack` restores the empty manifest that results. */
async function emptied() {
  const w = await tieredFixture({ replicas: [2], configs: { 'unclean.leader.election.enable': 'true' } })
  const { cluster, client } = w
  const { time } = cluster
  const bucket = new Bucket(cluster)
  const prefix = bucket.prefixOf(cluster.image.topicsByName.get(TOPIC)!.id)
  const upload = async (count: number): Promise<void> => {
    await w.put(count)
    await time.run(6000)
  }
  const deleteBelow = async (beforeOffset: number): Promise<void> => {
    await time.until(deleteRecords(client, [{ ...PLACE, beforeOffset }]))
    await time.run(4000)
  }
  await upload(3)
  await deleteBelow(3)
  const manifest = await time.until(bucket.copy(prefix + MANIFEST_NAME))
  return {
    ...{ ...w, upload, deleteBelow },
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

test('a leader reports a gap if a stale manifest is empty and the oldest object is lost', async () => {
  await using w = await emptied()
  await w.upload(6)
  await w.lose('3'.padStart(20, '0'))
  await w.restart(w.rollBack)
  assert.deepEqual([w.held(2).logStartOffset, w.held(2).remote!.stats.missingOffsets], [3, 5])
  await w.deleteBelow(4)
  assert.deepEqual(await w.read(), numbers(9).slice(4))
})

test('a leader with an unknown start offset reports a gap if the manifest and an object are lost', async () => {
  await using w = await emptied()
  await w.upload(6)
  await w.lose('4'.padStart(20, '0'))
  await w.lose(MANIFEST_NAME)
  await w.restart(() => w.cluster.loseFiles(2, [`${DATA_DIRECTORY}/remote-start-offset-checkpoint`]))
  assert.ok(w.held(2).remote!.stats.missingOffsets > 0)
  await w.deleteBelow(5)
  assert.deepEqual(await w.read(), numbers(9).slice(5))
})

test('the start offset of a stale manifest does not delete the records that a later leader has uploaded below it', async () => {
  await using w = await emptied()
  await w.restart(() => w.cluster.replaceDisk(2))
  await w.upload(6)
  await w.restart(w.rollBack)
  assert.deepEqual(await w.read(), numbers(9).slice(3))
})
