import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { bytesSource, ObjectStoreError } from '@ottla/base/objects'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { MemoryObjectStore } from '@ottla/base/testing/memory-object-store.ts'
import { type ChangeSet, emptyImage, imageOf, type MetadataImage, type ObjectStoreDocument } from '@ottla/metadata'
import { MemoryStore } from '@ottla/metadata/memory'
import { mayInitialize, StoreLocation, shouldPropose } from './store-location.ts'

const [A, B] = ['file:///a', 'file:///b']

/** Broker 1 has the location A. */
const RECORDS: [
  rule: string,
  ObjectStoreDocument | null,
  hasTieredTopics: boolean,
  proposes: boolean,
  initializes: boolean,
][] = [
  ['the first broker proposes its location', null, false, true, false],
  ['tiered topics of an earlier release imply a store', null, true, false, false],
  ['a broker initializes its own proposal', { location: A, proposedBy: 1 }, true, false, true],
  ["a broker initializes another's equal proposal", { location: A, proposedBy: 2 }, false, false, true],
  ['a broker corrects its own proposal', { location: B, proposedBy: 1 }, false, true, false],
  ['a proposal that may hold records is final', { location: B, proposedBy: 1 }, true, false, false],
  ['a broker does not repeat its proposal', { location: A, proposedBy: 1 }, false, false, true],
  ["a broker leaves another's proposal alone", { location: B, proposedBy: 2 }, false, false, false],
  ['a store is initialized only once', { location: A }, false, false, false],
  ['a second store is never initialized', { location: B }, false, false, false],
]

for (const [rule, recorded, hasTieredTopics, ...expected] of RECORDS) {
  test(rule, () => {
    const proposes = shouldPropose(recorded, { brokerId: 1, location: A, hasTieredTopics })
    assert.deepEqual([proposes, mayInitialize(recorded, A)], expected)
  })
}

/** Returns the brokers of one cluster, each with an empty store of its own. */
function cluster(topicConfigs: Record<string, string> = {}) {
  const metadata = new MemoryStore()
  const topicsById = new Map([{}, topicConfigs].map((one, id) => [id, { configs: new Map(Object.entries(one)) }]))
  const commits: ChangeSet[] = []
  let image = emptyImage
  return (brokerId: number, location: string) => {
    const [objects, logger] = [new MemoryObjectStore(), new MemoryLogger()]
    const store = { get: objects.get.bind(objects), list: objects.list.bind(objects) }
    const own = new StoreLocation({
      store,
      logger,
      brokerId,
      location,
      image: () => ({ ...image, clusterId: 'c', topicsById }) as unknown as MetadataImage,
      commit: async (changes) => {
        commits.push(changes)
        const { type } = await metadata.commit(changes)
        image = imageOf(await metadata.read(''))
        return type === 'committed'
      },
    })
    const put = (key: string) => objects.put(key, bytesSource(Buffer.from('{}')))
    const initialize = async (): Promise<void> => {
      await own.recognize({ hasOwner: true })
      await own.record()
    }
    return { own, commits, store, logger, put, initialize, recorded: () => image.objectStore?.location }
  }
}

for (const [content, key, isRight] of [
  ['the owner object', 'leases/c', true],
  ['a topic, but no owner object', 'c/topic/topic.json', true],
  ["another cluster's owner object", 'leases/c2', false],
  ["another cluster's topic", 'c2/topic/topic.json', false],
] as const) {
  test(`a store with ${content} is ${isRight ? '' : 'not '}the cluster's, under any name`, async () => {
    const start = cluster()
    await start(1, A).initialize()
    for (const { own, put } of [start(2, A), start(2, B)]) {
      await put(key)
      assert.equal(await own.recognize({ hasOwner: false }), isRight)
    }
  })
}

test('of two brokers that start a cluster with different locations, only one may initialize its store', async () => {
  const start = cluster()
  const [first, second] = [start(1, A).own, start(2, B).own]
  assert.deepEqual(await Promise.all([first.propose(), second.propose()]), [true, false])
  assert.equal(await second.propose(), true)
  await first.assertRight()
  const message = `object.store is "${B}", which has no objects of this cluster. The cluster uses "${A}"`
  await assert.rejects(second.assertRight(), { failure: 'denied', message })
  assert.deepEqual([first.problem, second.problem], [null, message])
})

test('an upgraded cluster with a tiered topic initializes no empty store', async () => {
  const { own, recorded } = cluster({ 'remote.storage.enable': ' TRUE' })(1, B)
  await own.propose()
  await assert.rejects(own.assertRight(), /tiered topics from an earlier release/)
  assert.equal(recorded(), undefined)
})

test('the record follows a moved bucket, and two names of one store do not alternate', async () => {
  const start = cluster()
  const [before, after] = [start(1, A), start(2, B)]
  await before.initialize()
  await after.initialize()
  await before.own.record()
  assert.equal(before.recorded(), B)
})

test('a wrong store is logged once, and so is its initialization', async () => {
  const start = cluster()
  await start(1, A).initialize()
  const { own, logger } = start(2, A)
  for (const hasOwner of [false, false, true, true]) await own.recognize({ hasOwner })
  assert.deepEqual(
    logger.lines.map(({ level, fields }) => `${level} ${fields.event}`),
    ['error object-store.wrong-location', 'info object-store.recognized'],
  )
  assert.match(logger.lines[0]!.message, /check the endpoint or the mount/)
  assert.deepEqual(logger.lines[1]!.fields, {
    event: 'object-store.recognized',
    task: 'object-store-lease',
    subject: 'object.store',
  })
})

test('a slow check does not overrule an owner object that has appeared since', async () => {
  const { own, store } = cluster()(1, A)
  const listing = deferred<[]>()
  store.list = () => listing.promise
  const checked = own.assertRight()
  await own.recognize({ hasOwner: true })
  listing.resolve([])
  await checked
})

test('an unreadable store is not empty, and stops a rolling restart only if the setting has changed', async () => {
  const start = cluster()
  await start(1, A).initialize()
  const problems: (string | null)[] = []
  for (const { own, store, logger } of [start(2, A), start(2, B)]) {
    problems.push(own.problem)
    store.get = () => Promise.reject(new ObjectStoreError('No', 'unavailable'))
    await assert.rejects(own.assertRight(), { failure: 'unavailable' })
    problems.push(own.problem)
    assert.deepEqual(logger.lines, [])
  }
  const unchecked = 'object.store has not been checked yet'
  assert.deepEqual(problems, [unchecked, null, unchecked, `Cannot read object.store "${B}". The cluster uses "${A}"`])
})

test('a store that this process has never read is unusable, and stops a rolling restart if it denies access', async () => {
  const start = cluster()
  await start(1, A).initialize()
  for (const [failure, problem] of [
    ['unavailable', /^null$/],
    ['denied', /access is denied. Check the credentials/],
  ] as const) {
    const { own, store } = start(2, A)
    const states = [own.isUnusable]
    store.get = () => Promise.reject(new ObjectStoreError('No', failure))
    await assert.rejects(own.assertRight(), { failure })
    assert.match(`${own.problem}`, problem)
    states.push(own.isUnusable)
    await own.recognize({ hasOwner: true })
    assert.deepEqual([...states, own.isUnusable], [false, true, false])
  }
})

test('a proposal is recorded as initialized once, and nothing is logged', async () => {
  const start = cluster({ 'remote.storage.enable': 'false' })
  const { own, initialize, commits, logger } = start(1, A)
  await own.propose()
  await initialize()
  await start(2, A).initialize()
  const values = [`{"v":1,"location":"${A}","proposedBy":1}`, `{"v":1,"location":"${A}"}`]
  assert.deepEqual(
    commits.map(({ puts, deletes }) => ({ puts, deletes })),
    values.map((value) => ({ puts: [{ key: 'object-store', value }], deletes: [] })),
  )
  assert.deepEqual(logger.lines, [])
})

test('requests use the last verdict, and only a read of the owner object renews it', async () => {
  const { own, put } = cluster()(1, A)
  await assert.rejects(own.assertRight())
  await put('c/topic/topic.json')
  await assert.rejects(own.assertRight())
  assert.equal(await own.recognize({ hasOwner: false }), true)
})

test('an unreadable store does not stop the rolling upgrade of a cluster without a record', async () => {
  const { own, store } = cluster()(1, A)
  store.get = () => Promise.reject(new ObjectStoreError('No', 'unavailable'))
  await assert.rejects(own.assertRight())
  assert.equal(own.problem, null)
})
