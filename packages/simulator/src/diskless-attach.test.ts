import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import {
  type RecoveredPartition,
  readPartition,
  rebuildManifest,
  recoverPartition,
  stagePartition,
  stageTopic,
} from '@ottla/bucket'
import { Producer } from '@ottla/client/producer'
import { batchesIn, isControl, readBatchHeader } from '@ottla/protocol/records'
import { storedProducers } from '@ottla/storage'
import { objectBytes } from '@ottla/storage/remote'
import { TOPIC, tieredFixture } from './testing/tiered-fixture.ts'

/** Writes three transactions of four records each (commit, abort, commit), and waits until the records are merged. */
async function transact(w: Awaited<ReturnType<typeof tieredFixture>>): Promise<void> {
  const { time } = w.cluster
  const producer = new Producer(w.client, { transactionalId: 'x' })
  const abort = new Error('abort')
  for (const commits of [true, false, true]) {
    const ending = producer.transaction(async (transaction) => {
      for (let i = 0; i < 4; i++) await transaction.send(TOPIC, { partition: 0, value: '.'.repeat(900) })
      if (!commits) throw abort
    })
    await time.until(ending.catch((error) => assert.equal(error, abort)))
  }
  await time.until(producer.close())
  await time.run(20_000)
}

test('transactions in segments that are merged in multiple parts', async (t) => {
  const configs = { 'diskless.enable': 'true', 'internal.segment.bytes': '2500' }
  await using w = await tieredFixture({ replicas: [2], configs, settings: { 'diskless.merge.interval.ms': '10000' } })
  const { time, objects: store } = w.cluster
  const access = { store, clock: time, timers: time, random: seededRandom(1), signal: new AbortController().signal }
  await transact(w)
  const { clusterId, topicsByName } = w.cluster.image
  const topicPartition = { clusterId, topicId: topicsByName.get(TOPIC)!.id, partition: 0 }
  const whole = await time.until(recoverPartition(access, await time.until(readPartition(access, topicPartition))))

  /** Returns one letter for each batch: data, commit, abort, or `-` for lost offsets. */
  const lettersOf = async (partition: typeof topicPartition): Promise<string> => {
    const { prefix, manifest } = await readPartition(access, partition)
    let letters = ''
    for (const { name, sizes } of manifest!.segments) {
      const { content } = await store.get(prefix + name, { position: 0, bytesMax: sizes.log })
      for (const batch of batchesIn(content)) {
        const { attributes, producerId } = readBatchHeader(batch, 0)
        // A marker ends with its type, a value of 7 bytes, and the number of headers.
        if (isControl(attributes)) letters += 'AC'[batch.at(-9)!]
        else letters += producerId < 0 ? '-' : 'd'
      }
    }
    return letters
  }
  const attached = async (recovered: RecoveredPartition): Promise<string> => {
    const topic = await stageTopic(access, { clusterId, origin: '' })
    await stagePartition(access, { source: access, recovered, topic, partition: 0 })
    return await lettersOf({ ...topic, partition: 0 })
  }
  const without = (at: number): RecoveredPartition => {
    const { startOffset, endOffset } = whole.segments[at]!
    return { ...whole, segments: whole.segments.toSpliced(at, 1), lost: [{ startOffset, endOffset }] }
  }

  await t.test('each part of a merged segment stores the producer state as of its last offset', async () => {
    const states: number[][] = []
    for (const { name, sizes } of whole.segments.slice(0, 6)) {
      const range = { position: objectBytes(sizes) - sizes.producers, bytesMax: sizes.producers }
      assert.ok(sizes.producers > 0, name)
      const { content } = await time.until(store.get(whole.folder.prefix + name, range))
      const { lastOffset, currentTxnFirstOffset } = [...storedProducers(content)].at(-1)!
      states.push([lastOffset, currentTxnFirstOffset])
    }
    assert.deepEqual(
      states.filter((_, at) => at % 2 === 0),
      [
        [1, 0],
        [6, 5],
        [11, 10],
      ],
    )
  })

  await t.test('attach ends every open transaction, with or without producer snapshots', async () => {
    const bare = whole.segments.map((one) => ({ ...one, sizes: { ...one.sizes, producers: 0 } }))
    for (const all of [whole.segments, bare]) {
      const copies: string[] = []
      for (const [at, { endOffset }] of all.entries())
        copies.push(await time.until(attached({ ...whole, endOffset, segments: all.slice(0, at + 1) })))
      assert.deepEqual(copies, ['ddC', 'ddddC', 'ddddCddA', 'ddddCddddA', 'ddddCddddAddC', 'ddddCddddAddddC'])
    }
  })

  await t.test('attach replaces lost transaction markers', async () => {
    const copies: string[] = []
    for (const at of [1, 3, 5]) copies.push(await time.until(attached(without(at))))
    assert.deepEqual(copies, ['ddC-ddddAddddC', 'ddddCddA-ddddC', 'ddddCddddAddC-'])
  })

  await t.test('a manifest rebuild replaces lost transaction markers', async () => {
    await time.until(rebuildManifest(access, without(3)))
    assert.equal(await time.until(lettersOf(topicPartition)), 'ddddCddA-ddddC')
  })
})
