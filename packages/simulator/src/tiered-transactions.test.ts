/**
 * Tests how clients and replicas read transactions that span lost objects, or that span the parts of a merged diskless
 * segment.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { alterPartitionReassignments } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import { batchesIn, isControl, readBatchHeader } from '@ottla/protocol/records'
import { storedProducers } from '@ottla/storage'
import { copyOf, restore } from './disk-copy.ts'
import { DATA_DIRECTORY } from './machine.ts'
import { TOPIC, TOPIC_PARTITION, tieredFixture } from './testing/tiered-fixture.ts'
import { Bucket } from './tiered/bucket.ts'

type Fixture = Awaited<ReturnType<typeof tieredFixture>>

const UNCLEAN = { 'unclean.leader.election.enable': 'true' }
const MERGED_IN_PARTS = {
  replicas: [2],
  configs: { ...UNCLEAN, 'diskless.enable': 'true', 'internal.segment.bytes': '2500' },
  settings: { 'diskless.merge.interval.ms': '10000' },
}

/** Commits `abcd`, aborts `efgh` and commits `ijkl`, with one letter in each record. Returns the uploaded segments. */
async function transact({ cluster, client }: Fixture, afterSend = (_letter: string): unknown => undefined) {
  const { time } = cluster
  const producer = new Producer(client, { transactionalId: 'x' })
  const abort = new Error('abort')
  for (const letters of ['abcd', 'efgh', 'ijkl']) {
    const ending = producer.transaction(async (transaction) => {
      for (const letter of letters) {
        await transaction.send(TOPIC, { partition: 0, value: letter.padEnd(800, '.') })
        await afterSend(letter)
      }
      if (letters === 'efgh') throw abort
    })
    await time.until(ending.catch((error) => assert.equal(error, abort)))
  }
  await time.until(producer.close())
  await time.run(20_000)
  const bucket = new Bucket(cluster)
  const { id } = cluster.image.topicsByName.get(TOPIC)!
  const { segments } = (await time.until(bucket.manifest(id)))!
  const keys = segments.map(({ name }) => bucket.prefixOf(id) + name)
  const lose = async (lost: readonly string[]): Promise<void> => {
    await time.until(bucket.delete(lost))
    await time.until(bucket.rebuild(id))
  }
  return { bucket, segments, keys, lose, manifestKey: `${bucket.prefixOf(id)}manifest.ndjson` }
}

/** The letters that `read_committed` and `read_uncommitted` consumers see. */
async function letters({ cluster, client }: Fixture): Promise<string[]> {
  const seen: string[] = []
  for (const isolation of ['read_committed', 'read_uncommitted'] as const) {
    const values = await cluster.time.until(readValues(client, TOPIC, { isolation }))
    seen.push(values.map((value) => value[0]).join(''))
  }
  return seen
}

async function moveTo(w: Fixture, id: number): Promise<void> {
  const { time } = w.cluster
  await time.until(alterPartitionReassignments(w.client, [{ ...TOPIC_PARTITION, replicas: [id] }]))
  await time.run(20_000)
  assert.equal(w.state().leader, id)
}

test('a backup that ends at a lost and replaced transaction marker does not conflict with later segments', async () => {
  await using w = await tieredFixture({ replicas: [2], configs: UNCLEAN })
  const { cluster } = w
  let backup!: ReturnType<typeof copyOf>
  const { keys, lose } = await transact(w, (letter) => {
    if (letter === 'b') backup = copyOf(cluster.disk(2), DATA_DIRECTORY)
  })
  await cluster.stopBroker(2)
  await lose([keys[1]!])
  cluster.replaceDisk(2)
  restore(cluster.disk(2), backup)
  await cluster.startBroker(2)
  await cluster.time.run(20_000)
  assert.deepEqual(await letters(w), ['acdijk', 'acdefghijk'])
})

for (const [at, expected] of [
  [1, ['abijkl', 'abefghijkl']],
  [2, ['abcdijkl', 'abcdghijkl']],
  [3, ['abcdijkl', 'abcdefijkl']],
  [5, ['abcdij', 'abcdefghij']],
] as const) {
  test(`consumers of a new replica skip lost part ${at} of a merged segment, and read_committed returns no aborted records`, async () => {
    await using w = await tieredFixture(MERGED_IN_PARTS)
    const { keys, lose } = await transact(w)
    await lose([keys[at]!])
    await moveTo(w, 3)
    assert.deepEqual(await letters(w), expected)
  })
}

test('a leader that recovers its producer state from a part of a merged segment deduplicates a retried batch', async () => {
  await using w = await tieredFixture(MERGED_IN_PARTS)
  const { cluster } = w
  const { bucket, segments, keys, lose, manifestKey } = await transact(w)
  await cluster.stopBroker(2)
  await lose([manifestKey, ...keys.slice(3)])
  cluster.replaceDisk(2)
  await cluster.startBroker(2)
  await cluster.time.run(20_000)
  const object = (await cluster.time.until(bucket.copy(keys[2]))).get(keys[2]!)!
  const buffer = Buffer.from([...batchesIn(object.subarray(0, segments[2]!.sizes.log))].at(-1)!)
  buffer.writeBigInt64BE(0n, 0)
  const appended = w.held(2).append({ buffer, at: 0, end: buffer.length, acks: 1, timeoutMs: 1000 })
  assert.ok(appended.kind === 'storing')
  const result = await cluster.time.until(appended.result)
  assert.partialDeepStrictEqual(result, { baseOffset: segments[2]!.endOffset - 1 })
  assert.equal(w.held(2).logEndOffset, segments[2]!.endOffset)
})

/** The number of markers in the filler that replaces a lost segment. */
async function markersReplacing(
  { cluster }: Fixture,
  { bucket, keys, lose }: Awaited<ReturnType<typeof transact>>,
  at: number,
): Promise<number> {
  await lose([keys[at]!])
  const { id } = cluster.image.topicsByName.get(TOPIC)!
  const { name } = (await cluster.time.until(bucket.manifest(id)))!.segments[at]!
  const [filler] = (await cluster.time.until(bucket.copy(bucket.prefixOf(id) + name))).values()
  return [...batchesIn(filler!)].filter((batch) => isControl(readBatchHeader(batch, 0).attributes)).length
}

test('a lost transaction marker is replaced even if the preceding producer snapshot is corrupt', async () => {
  await using w = await tieredFixture({ replicas: [2] })
  const { time } = w.cluster
  const other = new Producer(w.client)
  const interleave = () => other.send(TOPIC, { partition: 0, value: 'x'.repeat(800) })
  // The segment before the lost segment has no batch from the open transaction.
  const uploaded = await transact(w, (letter) => (letter === 'a' ? interleave() : undefined))
  await time.until(other.close())
  const { bucket, segments, keys } = uploaded
  const at = segments.findIndex(({ startOffset }) => startOffset === 2)
  const copy = await time.until(bucket.copy(keys[at - 1]))
  const [object] = copy.values()
  object![object!.length - 1]! ^= 1
  await time.until(bucket.write(copy))
  assert.equal(await markersReplacing(w, uploaded, at), 1)
})

test('uploads have the same producers whether or not the first snapshot is corrupt', async () => {
  const intact = await uploadedProducers({ isCorrupt: false })
  assert.equal(new Set(intact.at(-1)).size, 2)
  assert.deepEqual(await uploadedProducers({ isCorrupt: true }), intact)
})

/** The producer ids in the snapshot of each uploaded segment. */
async function uploadedProducers({ isCorrupt }: { isCorrupt: boolean }) {
  await using w = await tieredFixture(MERGED_IN_PARTS)
  const { cluster } = w
  const disk = cluster.disk(2)
  await w.put(1)
  await cluster.time.run(20_000)
  const directory = `${DATA_DIRECTORY}/${TOPIC}-0`
  for (const { name } of disk.list(directory).filter(({ name }) => isCorrupt && name.endsWith('.snapshot'))) {
    const file = disk.open(`${directory}/${name}`)
    file.write(Buffer.from('corrupt'), 0)
    file.close()
  }
  const { bucket, segments, keys } = await transact(w)
  const ids = []
  for (const [at, { sizes }] of segments.entries()) {
    const [object] = (await cluster.time.until(bucket.copy(keys[at]))).values()
    const stored = sizes.producers === 0 ? [] : storedProducers(object!.subarray(-sizes.producers))
    ids.push(Array.from(stored, ({ producerId }) => producerId))
  }
  return ids
}
