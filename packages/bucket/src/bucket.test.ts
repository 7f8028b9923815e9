/** Tests `ottla bucket` against objects that a real broker has written. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { bytesSource, type ObjectStore, ObjectStoreError } from '@ottla/base/objects'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import {
  BrokerFixture,
  batchOf,
  fetchOne,
  NOW_MS,
  produceOne,
  type Settings,
} from '@ottla/broker/testing/broker-fixture.ts'
import { DeletedTopicSweep } from '@ottla/broker/testing/internals.ts'
import type { RawClient } from '@ottla/broker/testing/raw-client.ts'
import { openTieredBroker, TIERED_BROKER } from '@ottla/broker/testing/tiered-broker.ts'
import { DeleteRecords } from '@ottla/protocol/apis/21-delete-records.ts'
import { DescribeRemoteLogs } from '@ottla/protocol/apis/10002-describe-remote-logs.ts'
import { batchBaseOffset, batchesIn, batchRecordCount, endOffsetOf } from '@ottla/protocol/records'
import { segmentName, segmentsBelow, segmentsFrom } from '@ottla/storage/remote'
import { manifestsIn, objectPart } from './access.ts'
import {
  ATTACHMENT,
  assertNotSwept,
  type BucketAccess,
  claimTopic,
  formatAttachment,
  listClusters,
  listTopics,
  needsRebuild,
  quarantinedIn,
  quarantinedRecords,
  type RecoveredPartition,
  readPartition,
  readPartitions,
  rebuildManifest,
  recoverPartition,
  stagedTopics,
  stagePartition,
  stageTopic,
  verifyPartition,
} from './index.ts'

const TIERED = { 'internal.segment.bytes': '1000', 'local.retention.bytes': '1' }

/** With the default `configs`, offsets 0 to 5 have one object each. */
async function filled({
  configs = TIERED,
  count = 7,
  bytes = 600,
  settings = {},
}: {
  configs?: Settings
  count?: number
  bytes?: number
  settings?: Settings
} = {}) {
  const opened = await openTieredBroker({ configs, settings })
  const { fixture, client } = opened
  const { objects: store, time } = fixture
  for (let at = 0; at < count; at++) {
    const records = [{ value: 'v'.repeat(bytes), timestampMs: NOW_MS + at }]
    await produceOne(client, batchOf({ records, producerId: 7, producerEpoch: 0, baseSequence: at }))
  }
  await time.run(20_000)
  const access: BucketAccess = {
    store,
    clock: time,
    timers: time,
    random: seededRandom(3),
    signal: new AbortController().signal,
  }
  const [topic] = await listTopics(access, (await listClusters(access))[0]!)
  const topicPartition = { ...topic!, partition: 0 }
  const folder = await readPartition(access, topicPartition)
  const listed = folder.manifest!.segments
  const recover = async () => recoverPartition(access, await readPartition(access, topicPartition))
  return {
    ...opened,
    store,
    access,
    topicPartition,
    folder,
    listed,
    recover,
    manifestKey: `${folder.prefix}manifest.ndjson`,
    keyOf: (index: number) => folder.prefix + listed[index]!.name,
    content: (key: string) => objectPart(access, { key, position: 0, bytes: 1_000_000 }),
    async verify(deep = false): Promise<string[]> {
      const { findings } = await verifyPartition(access, { ...topicPartition, deep })
      return findings.map(({ kind, startOffset, endOffset }) => `${kind} ${startOffset}-${endOffset}`)
    },
    async writeManifest(segments: typeof listed, leaderEpoch = 0): Promise<void> {
      const { version } = await readPartition(access, topicPartition)
      await manifestsIn(access, folder.prefix).write(
        { ...folder.manifest!, segments, leaderEpoch },
        { ifMatch: version! },
      )
    },
  }
}

/** The offsets that have records. */
async function readAll(client: RawClient, { topic = 't', offset = 0 } = {}): Promise<number[]> {
  const { records, errorCode } = await fetchOne(client, { topic, offset })
  assert.equal(errorCode, 0)
  if (records === null || records.length === 0) return []
  const own = [...batchesIn(records)].filter((batch) => batchRecordCount(batch, 0) > 0)
  return [
    ...own.map((batch) => batchBaseOffset(batch, 0)),
    ...(await readAll(client, { topic, offset: endOffsetOf(records) })),
  ]
}

/** Attaches the partition as the topic `copy` on the same broker. */
async function attach(
  { fixture, client, access, topicPartition }: Awaited<ReturnType<typeof filled>>,
  recovered: RecoveredPartition,
) {
  const [earlier] = await stagedTopics(access, topicPartition.clusterId)
  const topic = earlier ?? (await stageTopic(access, { clusterId: topicPartition.clusterId, origin: 'test' }))
  const leaderEpoch = 1 + (await stagePartition(access, { source: access, recovered, topic, partition: 0 }))
  const configs = {
    'remote.storage.enable': 'true',
    'retention.ms': '-1',
    [ATTACHMENT]: formatAttachment({ ...topic, leaderEpoch }),
  }
  assert.equal(await fixture.createTopic(client, 'copy', { configs }), topic.topicId)
  await fixture.time.run(2000)
}

test('the retention of an attached partition counts from the copy', async () => {
  await using bucket = await filled()
  const { access, fixture } = bucket
  const recovered = await bucket.recover()
  fixture.time.jumpWall(3_600_000)
  const copiedMs = fixture.time.wallMs()
  const topic = await stageTopic(access, { clusterId: bucket.topicPartition.clusterId, origin: 'test' })
  await stagePartition(access, { source: access, recovered, topic, partition: 0 })
  const { manifest } = await readPartition(access, { ...topic, partition: 0 })
  assert.deepEqual(new Set(manifest!.segments.map(({ retentionTimeMs }) => retentionTimeMs)), new Set([copiedMs]))
})

test('verify reports the offsets of missing, truncated and corrupt objects, and of gaps', async () => {
  await using bucket = await filled()
  const { store, keyOf, content, listed } = bucket
  assert.deepEqual(await bucket.verify(true), [])
  const flipped = await content(keyOf(3))
  flipped[100]! ^= 1
  await store.put(keyOf(3), bytesSource(flipped))
  await store.put(keyOf(2), bytesSource((await content(keyOf(2))).subarray(0, 500)))
  await store.delete([keyOf(0), keyOf(4)])
  await bucket.writeManifest(listed.toSpliced(4, 1))
  assert.deepEqual(await bucket.verify(), ['gap 4-5', 'missing 0-1', 'corrupt 2-3'])
  assert.deepEqual(await bucket.verify(true), ['gap 4-5', 'missing 0-1', 'corrupt 2-3', 'corrupt 3-4'])
})

test('unreadable objects are not reported as lost, and prevent a manifest rebuild', async (t) => {
  await using bucket = await filled()
  const get = bucket.store.get.bind(bucket.store)
  let denied = bucket.keyOf(1)
  const failingGet: ObjectStore['get'] = (key, range) =>
    key === denied ? Promise.reject(new ObjectStoreError('No', 'denied')) : get(key, range)
  t.mock.method(bucket.store, 'get', failingGet)
  assert.deepEqual(await bucket.verify(true), ['unreadable 1-2'])
  denied = bucket.manifestKey
  assert.deepEqual(await bucket.verify(), ['unreadable null-null'])
  await assert.rejects(bucket.recover(), ObjectStoreError)
})

for (const loss of ['deleted', 'corrupt', 'older'] as const) {
  test(`a manifest that is ${loss} is reported and rebuilt`, async () => {
    await using bucket = await filled()
    const { store, manifestKey, listed, access } = bucket
    assert.equal(needsRebuild(await bucket.recover()), false)
    if (loss === 'deleted') await store.delete([manifestKey])
    if (loss === 'corrupt') await store.put(manifestKey, bytesSource(Buffer.from('{"version":')))
    if (loss === 'older') await bucket.writeManifest(listed.slice(0, 2))
    assert.deepEqual(await bucket.verify(), [`manifest ${loss === 'older' ? 2 : 0}-6`])
    const recovered = await bucket.recover()
    assert.ok(needsRebuild(recovered))
    await rebuildManifest(access, recovered)
    assert.deepEqual((await readPartition(access, bucket.topicPartition)).manifest!.segments, listed)
    await assert.rejects(rebuildManifest(access, recovered), { failure: 'precondition-failed' })
  })
}

for (const [damage, listedCount, startOffset, lost] of [
  ['deleted', 5, 0, [{ startOffset: 0, endOffset: 1 }]],
  ['deleted', 3, 1, []],
  ['truncated', 3, 0, [{ startOffset: 0, endOffset: 1 }]],
] as const) {
  test(`a ${damage} oldest object is ${lost.length > 0 ? 'not ' : ''}treated as expired if the manifest lists ${listedCount} of 6 segments`, async () => {
    await using bucket = await filled()
    await bucket.writeManifest(bucket.listed.slice(0, listedCount))
    if (damage === 'deleted') await bucket.store.delete([bucket.keyOf(0)])
    else await bucket.store.put(bucket.keyOf(0), bytesSource(Buffer.from('x')))
    const recovered = await bucket.recover()
    assert.deepEqual([recovered.startOffset, recovered.endOffset, recovered.lost], [startOffset, 6, lost])
  })
}

for (const [bytes, segmentBytes] of [
  [600, 1000],
  [3000, 10_000],
  [1500, 12_000],
  [5000, 30_000],
] as const) {
  test(`recovers the manifest entries of ${segmentBytes}-byte segments from their content if their names do not encode them`, async () => {
    await using bucket = await filled({ configs: { 'internal.segment.bytes': `${segmentBytes}` }, count: 16, bytes })
    const { store, listed, folder, keyOf } = bucket
    const older = listed.map((one) => ({ ...one, name: one.name.replace(/(_\d+){10}\.segment$/, '.segment') }))
    for (const [at, { name }] of older.entries())
      await store.put(folder.prefix + name, bytesSource(await bucket.content(keyOf(at))))
    await store.delete([bucket.manifestKey, ...listed.map((_, at) => keyOf(at))])
    assert.deepEqual((await bucket.recover()).segments, older)
  })
}

test('a rebuild restores segments that were quarantined by a leader restored from a backup', async () => {
  await using bucket = await filled()
  await bucket.writeManifest(bucket.listed.slice(0, 4), 1)
  assert.deepEqual(await bucket.verify(), ['quarantined 4-5', 'quarantined 5-6'])
  assert.deepEqual((await bucket.recover()).segments, bucket.listed)
})

for (const manifest of ['deleted', 'intact'] as const) {
  test(`an earlier leader supplies the records that a later one has not uploaded again (${manifest} manifest)`, async () => {
    await using bucket = await filled()
    const { store, listed, folder } = bucket
    const again = { ...listed[2]!, name: segmentName(listed[2]!, { leaderEpoch: 2, random: 'r'.repeat(22) }) }
    await store.put(folder.prefix + again.name, bytesSource(await bucket.content(bucket.keyOf(2))))
    if (manifest === 'deleted') await store.delete([bucket.manifestKey])
    else await bucket.writeManifest([...listed.slice(0, 2), again], 2)
    assert.deepEqual((await bucket.recover()).segments, listed.with(2, again))
  })
}

test('recovers the history of the later leader epoch if the objects contain two divergent histories', async () => {
  await using bucket = await filled()
  const { store, listed, folder } = bucket
  const entry = { ...listed[2]!, epochs: [{ epoch: 2, startOffset: 2 }] }
  const name = segmentName(entry, { leaderEpoch: 2, random: 'r'.repeat(22) })
  await store.put(folder.prefix + name, bytesSource(await bucket.content(bucket.keyOf(2))))
  await store.delete([bucket.manifestKey])
  const names = (await bucket.recover()).segments.map((one) => one.name)
  assert.deepEqual(names, [listed[0]!.name, listed[1]!.name, name])
})

test('the leader reports the offsets of a lost object, and consumers skip them after a rebuild', async () => {
  await using bucket = await filled()
  const { fixture, client, store } = bucket
  const described = async () => (await client.request(DescribeRemoteLogs, 0, { topic: 't' })).partitions[0]!.error
  await store.delete([bucket.keyOf(2)])
  await fixture.time.until(fetchOne(await fixture.connect({ allowsDelay: true }), { offset: 2 }))
  assert.match((await described())!, /offsets 2 to 2 of "t-0" is missing.* below 3$/)
  const recovered = await bucket.recover()
  assert.deepEqual(recovered.lost, [{ startOffset: 2, endOffset: 3 }])
  await rebuildManifest(bucket.access, recovered)
  await fixture.time.run(620_000)
  assert.deepEqual(await readAll(client), [0, 1, 3, 4, 5, 6])
  assert.equal(await described(), null)
  assert.deepEqual(await bucket.verify(true), [])
})

test('a rebuilt manifest excludes quarantined records, which can still be restored into another topic', async () => {
  await using bucket = await filled()
  const { access, folder, listed, topicPartition } = bucket
  const name = await manifestsIn(access, folder.prefix).quarantine(segmentsFrom(listed, 3), 1)
  await bucket.writeManifest(segmentsBelow(listed, 3), 1)
  assert.deepEqual(await bucket.verify(), ['quarantined 3-6'])
  const now = await readPartition(access, topicPartition)
  assert.deepEqual(
    (await quarantinedIn(access, now)).map(({ key }) => key),
    [folder.prefix + name],
  )
  await bucket.store.delete([bucket.manifestKey])
  assert.equal((await bucket.recover()).endOffset, 3)
  await attach(bucket, await quarantinedRecords(access, { folder: now, names: [name] }))
  assert.deepEqual(await readAll(bucket.client, { topic: 'copy', offset: 3 }), [3, 4, 5])
})

for (const damage of ['missing', 'corrupt'] as const) {
  for (const deleted of [[], [6], [0, 1], [0, 1, 2, 3, 4, 5, 6]]) {
    test(`the loss of segments [${deleted}] is reported if a manifest page is ${damage}`, async () => {
      await using bucket = await filled({ count: 8, settings: { 'internal.remote.log.chapter.segments': '2' } })
      const page = bucket.folder.prefix + bucket.folder.manifest!.pages[0]!.name
      if (damage === 'missing') await bucket.store.delete([page])
      else await bucket.store.put(page, bytesSource(Buffer.from('x')))
      await bucket.store.delete(deleted.map(bucket.keyOf))
      const recovered = await bucket.recover()
      const offsets = [0, 1, 2, 3, 4, 5, 6]
      const lost = offsets.filter((at) => recovered.lost.some((one) => one.startOffset <= at && at < one.endOffset))
      assert.deepEqual(lost, deleted)
      await attach(bucket, recovered)
      assert.equal((await produceOne(bucket.client, batchOf(), { topic: 'copy' })).baseOffset, 7)
      const read = await readAll(bucket.client, { topic: 'copy', offset: recovered.startOffset })
      assert.deepEqual(read, [...offsets.filter((at) => !lost.includes(at)), 7])
      await rebuildManifest(bucket.access, recovered)
      assert.deepEqual(await bucket.verify(true), [])
    })
  }
}

test('the missing first page of a stale manifest is treated as expired', async () => {
  await using bucket = await filled({ count: 8, settings: { 'internal.remote.log.chapter.segments': '2' } })
  await bucket.writeManifest(bucket.listed.slice(0, 5))
  const page = bucket.folder.prefix + bucket.folder.manifest!.pages[0]!.name
  await bucket.store.delete([page, bucket.keyOf(0), bucket.keyOf(1)])
  const { startOffset, endOffset, lost } = await bucket.recover()
  assert.deepEqual([startOffset, endOffset, lost], [2, 7, []])
})

test('a restore reports missing segments at both ends of a conflict', async () => {
  await using bucket = await filled()
  const { access, folder, listed, topicPartition } = bucket
  const name = await manifestsIn(access, folder.prefix).quarantine(segmentsFrom(listed, 3), 1)
  await bucket.writeManifest(segmentsBelow(listed, 3), 1)
  await bucket.store.delete([bucket.keyOf(3), bucket.keyOf(5)])
  const restored = await quarantinedRecords(access, {
    folder: await readPartition(access, topicPartition),
    names: [name],
  })
  assert.deepEqual(restored.lost, [
    { startOffset: 3, endOffset: 4 },
    { startOffset: 5, endOffset: 6 },
  ])
  await attach(bucket, restored)
  assert.deepEqual(await readAll(bucket.client, { topic: 'copy', offset: 4 }), [4])
})

test('the segments of a corrupt quarantine object are listed and restored individually', async () => {
  await using bucket = await filled()
  const { access, listed, topicPartition } = bucket
  const name = await manifestsIn(access, bucket.folder.prefix).quarantine(segmentsFrom(listed, 4), 1)
  await bucket.writeManifest(segmentsBelow(listed, 4), 1)
  await bucket.store.put(bucket.folder.prefix + name, bytesSource(Buffer.from('x')))
  assert.deepEqual(await bucket.verify(), ['quarantined 4-5', 'quarantined 5-6'])
  const [folder, names] = [await readPartition(access, topicPartition), [listed[4]!.name, listed[5]!.name]]
  assert.deepEqual((await quarantinedRecords(access, { folder, names })).segments, listed.slice(4))
})

for (const epoch of [0, 2]) {
  test(`overlapping objects are ${epoch === 0 ? 'restored together if their leader epochs match' : 'rejected if their leader epochs differ'}`, async () => {
    await using bucket = await filled()
    const { access, store, listed, topicPartition } = bucket
    const entry = { ...listed[2]!, epochs: [{ epoch, startOffset: 2 }] }
    const name = segmentName(entry, { leaderEpoch: 2, random: 'r'.repeat(22) })
    const content = await bucket.content(bucket.keyOf(2))
    // Set the batch's leader epoch.
    content.writeInt32BE(epoch, 12)
    await store.put(bucket.folder.prefix + name, bytesSource(content))
    const names = [listed[2]!.name, listed[3]!.name, name]
    const restored = quarantinedRecords(access, { folder: await readPartition(access, topicPartition), names })
    if (epoch === 0) assert.equal((await restored).endOffset, 4)
    else await assert.rejects(restored, /Restore each key into its own topic/)
  })
}

test('overlapping objects with the same leader epoch are rejected if their records differ', async () => {
  await using bucket = await filled()
  const { access, store, listed, topicPartition } = bucket
  const name = segmentName({ ...listed[2]!, sizes: listed[3]!.sizes }, { leaderEpoch: 2, random: 'r'.repeat(22) })
  const content = await bucket.content(bucket.keyOf(3))
  // Set the batch's base offset.
  content.writeBigInt64BE(2n)
  await store.put(bucket.folder.prefix + name, bytesSource(content))
  const [folder, names] = [await readPartition(access, topicPartition), [listed[2]!.name, name]]
  await assert.rejects(quarantinedRecords(access, { folder, names }), /Restore each key into its own topic/)
})

test('an interrupted copy resumes without modifying the source, and does not carry over producer state', async (t) => {
  await using bucket = await filled()
  const { store, access, topicPartition, client } = bucket
  const put = store.put.bind(store)
  const uploaded: string[] = []
  let uploadsMax = 3
  const limited: ObjectStore['put'] = async (key, source, options) => {
    if (key.endsWith('.segment') && uploaded.length >= uploadsMax) throw new ObjectStoreError('Down', 'unavailable')
    if (key.endsWith('.segment')) uploaded.push(key)
    return await put(key, source, options)
  }
  t.mock.method(store, 'put', limited)
  await assert.rejects(attach(bucket, await bucket.recover()), /Down/)
  uploadsMax = Number.POSITIVE_INFINITY
  await attach(bucket, await bucket.recover())
  assert.equal(uploaded.length, 6)
  assert.deepEqual(await readPartition(access, topicPartition), bucket.folder)
  assert.deepEqual(await readAll(client, { topic: 'copy' }), [0, 1, 2, 3, 4, 5])
  const reused = batchOf({ producerId: 7, producerEpoch: 0, baseSequence: 5 })
  assert.equal((await produceOne(client, reused, { topic: 'copy' })).baseOffset, 6)
  await assert.rejects(attach(bucket, await bucket.recover()), /already in use by a broker/)
})

test('finds a partition by its manifest if the object listing omits it', async (t) => {
  await using bucket = await filled()
  t.mock.method(bucket.store, 'list', async () => [])
  assert.deepEqual(await readPartitions(bucket.access, bucket.topicPartition), [0])
})

test('an object with a corrupt batch is not copied, even on a retry', async () => {
  await using bucket = await filled()
  const flipped = await bucket.content(bucket.keyOf(3))
  flipped[100]! ^= 1
  await bucket.store.put(bucket.keyOf(3), bytesSource(flipped))
  await assert.rejects(attach(bucket, await bucket.recover()), /the batch at byte 0 is corrupt/)
  await assert.rejects(attach(bucket, await bucket.recover()), /the batch at byte 0 is corrupt/)
})

test('a topic id can be claimed only once, and not after the unknown-topic sweep has deleted any of its objects', async () => {
  await using bucket = await filled()
  const { access, store } = bucket
  const { clusterId } = bucket.topicPartition
  const topic = await stageTopic(access, { clusterId, origin: 'test' })
  await stagePartition(access, { source: access, recovered: await bucket.recover(), topic, partition: 0 })
  await claimTopic(access, topic)
  await assert.rejects(claimTopic(access, topic), /another "ottla bucket attach"/)
  let nowMs = 0
  const interrupted: ObjectStore['delete'] = async (keys) => {
    await store.delete(keys.slice(0, 1))
    if (keys.length > 1) throw new ObjectStoreError('Down', 'unavailable')
  }
  const deleted = new DeletedTopicSweep({
    store: { list: store.list.bind(store), get: store.get.bind(store), delete: interrupted },
    clock: { monotonicMs: () => nowMs, wallMs: () => nowMs },
    logger: new MemoryLogger(),
    image: () => ({ clusterId, topicsById: new Map() }),
    hasTopic: async (id) => id !== topic.topicId,
  })
  await deleted.sweep(() => false)
  await assertNotSwept(access, topic)
  nowMs = 3 * 24 * 3_600_000
  await assert.rejects(
    deleted.sweep(() => false),
    /Down/,
  )
  await assert.rejects(claimTopic(access, topic), /staged copy expired/)
  await assert.rejects(assertNotSwept(access, topic), /staged copy expired/)
})

test('the unknown-topic sweep retains the objects of a topic that is created while its id claim is being deleted', async () => {
  await using bucket = await filled()
  const { access, store } = bucket
  const { clusterId } = bucket.topicPartition
  const topic = await stageTopic(access, { clusterId, origin: 'test' })
  await stagePartition(access, { source: access, recovered: await bucket.recover(), topic, partition: 0 })
  let [nowMs, isCreated] = [0, false]
  const slow: ObjectStore['delete'] = (keys) => {
    isCreated = true
    return store.delete(keys)
  }
  const deleted = new DeletedTopicSweep({
    store: { list: store.list.bind(store), get: store.get.bind(store), delete: slow },
    clock: { monotonicMs: () => nowMs, wallMs: () => nowMs },
    logger: new MemoryLogger(),
    image: () => ({ clusterId, topicsById: new Map() }),
    hasTopic: async (id) => id !== topic.topicId || isCreated,
  })
  await deleted.sweep(() => false)
  nowMs = 3 * 24 * 3_600_000
  await deleted.sweep(() => false)
  assert.equal(isCreated, true)
  assert.equal((await readPartition(access, { ...topic, partition: 0 })).manifest?.segments.length, 6)
})

test('a partition whose records were all deleted keeps its log end offset', async () => {
  await using bucket = await filled()
  const { fixture, client } = bucket
  await client.request(DeleteRecords, 2, {
    topics: [{ name: 't', partitions: [{ partitionIndex: 0, offset: 7 }] }],
    timeoutMs: 1000,
  })
  await fixture.time.run(5000)
  await attach(bucket, await bucket.recover())
  assert.deepEqual(await readAll(client, { topic: 'copy', offset: 6 }), [])
  assert.equal((await produceOne(client, batchOf(), { topic: 'copy' })).baseOffset, 7)
})

test('a topic cannot be created with an id that is invalid or in use', async () => {
  await using fixture = await BrokerFixture.start({ settings: TIERED_BROKER })
  const client = await fixture.connect()
  const create = (value: string) =>
    fixture.createTopic(client, 'copy', { configs: { 'remote.storage.enable': 'true', [ATTACHMENT]: value } })
  const topicId = await fixture.createTopic(client, 't')
  await assert.rejects(create(`${topicId}:1`), /already exists/)
  for (const value of ['', '../x:1', `${'A'.repeat(22)}:1`, `${'B'.repeat(21)}A:0`])
    await assert.rejects(create(value), /is reserved/)
})
