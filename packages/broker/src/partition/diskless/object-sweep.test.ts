import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { bytesSource, type ObjectStore, ObjectStoreError } from '@ottla/base/objects'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { MemoryObjectStore } from '@ottla/base/testing/memory-object-store.ts'
import { eachSeed } from '@ottla/base/testing/seeds.ts'
import type { MetadataImage } from '@ottla/metadata'
import { objectKey } from '@ottla/storage'
import { DeletedObjects, type ObjectWriter } from '@ottla/storage/diskless'
import { ObjectSweep, QUARANTINE_MS, type QueryLeaders } from './object-sweep.ts'

const OWN = 1
const WRITER = 'AAAAAAAAAAAAAAAAAAAAAA'
const OTHER = 'BAAAAAAAAAAAAAAAAAAAAA'
const PREVIOUS = 'PAAAAAAAAAAAAAAAAAAAAA'
const ROUND_MS_MAX = 60_000

/**
 * The fixture has two diskless partitions and one ordinary partition. The test sets the offsets that their leaders
 * report.
 */
async function fixture() {
  const [time, logger] = [new FakeTime(), new MemoryLogger()]
  time.stall(10 * ROUND_MS_MAX)
  const store = new MemoryObjectStore({ clock: time })
  const configs = new Map([['diskless.enable', 'true']])
  const partitions = [0, 1].map((index) => ({ index, replicas: [10], isr: [10] }))
  const topicsById = new Map<string, unknown>([
    ['diskless', { id: 'diskless', name: 'd', partitions, configs }],
    ['other', { id: 'other', partitions, configs: new Map() }],
  ])
  const brokers = new Map([OWN, 10].map((id) => [id, {}]))
  const image = { clusterId: 'c', brokers, topicsById } as unknown as MetadataImage
  const ends: (number | null)[] = [0, 0]
  const starts: (number | null)[] = [0, 0]
  const writer = { id: WRITER, completedNumber: 0, stillReferenced: (() => []) as ObjectWriter['stillReferenced'] }
  const now = { asked: (): unknown => undefined, hasWriter: true, isLive: true, isRegistered: true, isController: true }
  const queryLeaders: QueryLeaders = async (topicPartitions, which) => {
    assert.ok(topicPartitions.every(({ topicId }) => topicId === 'diskless'))
    const offsets = which === 'log end' ? [...ends] : [...starts]
    await now.asked()
    return ({ index }) => offsets[index]!
  }
  const start = () =>
    new ObjectSweep({
      store,
      deleted: new DeletedObjects({ store, clusterId: () => 'c' }),
      clock: time,
      logger,
      brokerId: OWN,
      writer: () => (now.hasWriter ? writer : null),
      image: () => image,
      isController: () => now.isController,
      session: { isLive: () => now.isLive, confirm: async () => now.isLive && now.isRegistered },
      queryLeaders: queryLeaders,
      roundMsMax: () => ROUND_MS_MAX,
    })
  const put = (number: number, { brokerId = OWN, id = WRITER } = {}) =>
    store.put(objectKey('c', { writer: id, brokerId, number, bytes: 1 }), bytesSource(Buffer.alloc(1)))
  const left = async () => (await store.list('diskless/')).map(({ key }) => key.split('/').slice(2).join('/'))
  return {
    sweep: start(),
    start,
    store,
    time,
    logger,
    brokers,
    ends,
    starts,
    writer,
    topicsById,
    partitions,
    now,
    put,
    left,
  }
}

const OBJECT = (number: number): string => `${OWN}/${WRITER}/000000000${number}`

type World = Awaited<ReturnType<typeof fixture>>

const [REMOVED, THREE_DAYS_MS] = [7, 259_200_000]
const nothing = (): void => {}

/**
 * This process, its predecessor and a removed broker have each written one object, three days ago. Partition 0 is
 * merged during the round, which therefore takes two runs. The last column lists the writers whose object is left.
 */
const ROUNDS: [rule: string, before: (w: World) => unknown, during: (w: World) => unknown, left: string][] = [
  ['deletes all unreferenced objects', nothing, nothing, ''],
  ['keeps other objects until they are three days old', (w) => w.time.jumpWall(-1), nothing, 'previous removed'],
  [
    'ages them by the deletion time',
    (w) => Object.assign(w.time, { evidence: () => ({ witnessed: [{ fromMs: 0, toMs: w.time.wallMs() - 1 }] }) }),
    nothing,
    'previous removed',
  ],
  ['leaves removed brokers to the controller', (w) => (w.now.isController = false), nothing, 'removed'],
  ['keeps the objects of a broker that registers again', nothing, (w) => w.brokers.set(REMOVED, {}), 'removed'],
  [
    'ignores a broker that is removed during it',
    (w) => w.brokers.set(REMOVED, {}),
    (w) => w.brokers.delete(REMOVED),
    'removed',
  ],
  [
    'does not begin before the image is confirmed',
    (w) => (w.now.isRegistered = false),
    (w) => {
      w.now.isRegistered = true
      w.ends[0] = 20
    },
    'own previous removed',
  ],
  ['ends if the process is replaced', nothing, (w) => (w.now.isRegistered = false), 'own previous removed'],
  ['ends if the metadata is reloaded', nothing, (w) => (w.writer.id = OTHER), 'own previous removed'],
  [
    'begins again after a lost session',
    nothing,
    async (w) => {
      w.now.isLive = false
      await w.sweep.run()
      w.now.isLive = true
      w.ends[0] = 20
    },
    'own previous removed',
  ],
  ['waits for the last record', nothing, (w) => (w.starts[0] = 9), 'own previous removed'],
  ['waits for a leader that does not report its start', nothing, (w) => (w.starts[0] = null), 'own previous removed'],
  ['waits for an empty log whose start is unknown', (w) => (w.starts[1] = null), nothing, 'own previous removed'],
  ['waits for a log whose end is unknown', (w) => (w.ends[1] = null), nothing, 'own previous removed'],
  ['keeps the first end offset if the leader is lost', nothing, (w) => (w.ends[0] = null), ''],
  [
    'keeps other objects if it is overdue',
    (w) => (w.ends[1] = 5),
    (w) => w.time.stall(ROUND_MS_MAX),
    'previous removed',
  ],
  ['is not overdue earlier', (w) => (w.ends[1] = 5), (w) => w.time.stall(ROUND_MS_MAX - 1), 'own previous removed'],
]

for (const [rule, before, during, expected] of ROUNDS) {
  test(`a round ${rule}`, async () => {
    const w = await fixture()
    const writers = { own: { id: WRITER }, previous: { id: PREVIOUS }, removed: { id: OTHER, brokerId: REMOVED } }
    for (const one of Object.values(writers)) await w.put(0, one)
    w.writer.completedNumber = 1
    w.time.stall(THREE_DAYS_MS)
    w.ends[0] = 10
    await before(w)
    assert.equal(await w.sweep.run(), false)
    w.starts[0] = 10
    await during(w)
    await w.sweep.run()
    const keys = String(await w.left())
    assert.equal(
      Object.entries(writers)
        .flatMap(([name, { id }]) => (keys.includes(id) ? name : []))
        .join(' '),
      expected,
    )
  })
}

test('a round without candidates needs neither a confirmation nor the leaders', async () => {
  const w = await fixture()
  Object.assign(w.now, { isRegistered: false, asked: assert.fail })
  assert.equal(await w.sweep.run(), true)
})

test('deletes nothing before the ledger lists it, unless the store is full', async (t) => {
  const w = await fixture()
  for (const number of [0, 1, 2]) await w.put(number)
  w.writer.completedNumber = 3
  const failures = ['denied', 'full', 'full', 'unavailable'] as ObjectStoreError['failure'][]
  t.mock.method(w.store, 'put', () => Promise.reject(new ObjectStoreError('No', failures.shift()!)))
  for (const [failure, left] of [
    ['denied', 3],
    ['full', 1],
    ['unavailable', 1],
  ] as const) {
    await assert.rejects(w.sweep.run(), { failure })
    assert.equal((await w.left()).length, left)
  }
})

test('deletes objects once every diskless log’s start offset reaches the end offset recorded at the start of the sweep', async () => {
  const w = await fixture()
  for (const number of [0, 1, 2]) await w.put(number)
  w.writer.completedNumber = 2
  w.ends.splice(0, 2, 10, 20)
  assert.equal(await w.sweep.run(), false)
  w.starts[0] = 10
  assert.equal(await w.sweep.run(), false)
  assert.equal((await w.left()).length, 3)
  // Objects written after the round began do not block it, and are left for the next round.
  w.ends.splice(0, 2, 100, 200)
  w.writer.completedNumber = 3
  w.starts[1] = 20
  assert.equal(await w.sweep.run(), true)
  assert.deepEqual(await w.left(), [OBJECT(2)])
})

test('defers an object to the next sweep if its upload completes while the leaders are being queried', async () => {
  const w = await fixture()
  await w.put(0)
  w.now.asked = () => {
    w.writer.completedNumber = 1
  }
  assert.equal(await w.sweep.run(), true)
  assert.deepEqual(await w.left(), [OBJECT(0)])
  assert.equal(await w.sweep.run(), true)
  assert.deepEqual(await w.left(), [])
})

for (const isFull of [false, true]) {
  test(`a round frees space with slow deletions in a store that ${isFull ? 'is too full' : 'has space'} for the ledger`, async (t) => {
    const w = await fixture()
    for (const number of [0, 1, 2]) await w.put(number)
    w.writer.completedNumber = 2
    const [put, remove] = [w.store.put.bind(w.store), w.store.delete.bind(w.store)]
    const limited: ObjectStore['put'] = async (key, source, options) => {
      if (isFull && (await w.left()).length === 3) throw new ObjectStoreError('There is no space', 'full')
      return await put(key, source, options)
    }
    t.mock.method(w.store, 'put', limited)
    t.mock.method(w.store, 'delete', (keys: readonly string[]) => w.time.sleep(100).then(() => remove(keys)))
    assert.equal(await w.time.until(w.sweep.run()), true)
    assert.deepEqual(await w.left(), [OBJECT(2)])
  })
}

test('the next process records the deletions that a full store had no space to record', async (t) => {
  const w = await fixture()
  for (const number of [0, 1, 2]) await w.put(number)
  w.writer.completedNumber = 5
  const full = t.mock.method(w.store, 'put', () => Promise.reject(new ObjectStoreError('There is no space', 'full')))
  await assert.rejects(w.sweep.run(), { failure: 'full' })
  assert.deepEqual(await w.left(), [OBJECT(2)])
  full.mock.restore()
  w.now.hasWriter = false
  await w.start().run()
  const next = w.start()
  w.time.stall(QUARANTINE_MS)
  await next.run()
  const { deleted } = await new DeletedObjects({ store: w.store, clusterId: () => 'c' }).read(OWN)
  assert.deepEqual([...deleted], [[WRITER, 3]])
})

for (const id of [WRITER, PREVIOUS]) {
  const whose = id === WRITER ? 'this' : 'the previous'
  test(`continues with newer objects if the store is still full after a round for the objects of ${whose} process`, async (t) => {
    const w = await fixture()
    await w.put(0, { id })
    w.writer.completedNumber = 1
    w.ends[0] = 1
    assert.equal(await w.sweep.run(), false)
    for (const number of [1, 2, 3]) await w.put(number)
    w.writer.completedNumber = 4
    t.mock.method(w.store, 'put', () => Promise.reject(new ObjectStoreError('There is no space', 'full')))
    w.starts[0] = 1
    w.time.stall(QUARANTINE_MS)
    await assert.rejects(w.sweep.run(), { failure: 'full' })
    await assert.rejects(w.sweep.run(), { failure: 'full' })
    assert.deepEqual(
      (await w.left()).filter((key) => key.includes(WRITER)),
      [OBJECT(3)],
    )
  })
}

test('records the deletions in a full store as soon as there is space, even if the next round is blocked', async (t) => {
  const w = await fixture()
  for (const number of [0, 1, 2]) await w.put(number)
  w.writer.completedNumber = 3
  const full = t.mock.method(w.store, 'put', () => Promise.reject(new ObjectStoreError('There is no space', 'full')))
  await assert.rejects(w.sweep.run(), { failure: 'full' })
  w.now.isLive = false
  await w.sweep.run()
  w.now.isLive = true
  // An uncleanly elected leader references the deleted objects, and cannot merge until the ledger lists them.
  w.ends[0] = 1
  full.mock.restore()
  assert.equal(await w.sweep.run(), false)
  const { deleted } = await new DeletedObjects({ store: w.store, clusterId: () => 'c' }).read(OWN)
  assert.deepEqual([...deleted], [[WRITER, 3]])
})

test('a local out-of-sync replica blocks the sweep, because it may have records that the leader lacks', async () => {
  const w = await fixture()
  await w.put(0)
  w.writer.completedNumber = 1
  w.partitions[1]!.replicas.push(OWN)
  assert.equal(await w.sweep.run(), false)
  w.partitions[1]!.isr.push(OWN)
  assert.equal(await w.sweep.run(), true)
  assert.deepEqual(await w.left(), [])
})

test('a partition without a leader blocks the sweep until its topic is deleted', async () => {
  const w = await fixture()
  await w.put(0)
  w.writer.completedNumber = 1
  w.ends[1] = null
  assert.equal(await w.sweep.run(), false)
  w.topicsById.delete('diskless')
  assert.equal(await w.sweep.run(), true)
  assert.deepEqual(await w.left(), [])
})

test('the sweep completes even if an unclean election has truncated a log', async () => {
  const w = await fixture()
  await w.put(0)
  w.writer.completedNumber = 1
  w.ends.splice(0, 2, 10, 10)
  assert.equal(await w.sweep.run(), false)
  w.ends.splice(0, 2, 7, 7)
  w.starts.splice(0, 2, 6, 6)
  assert.equal(await w.sweep.run(), false)
  w.starts.splice(0, 2, 7, 7)
  assert.equal(await w.sweep.run(), true)
})

test('quarantines the objects of another process, and logs that once', async () => {
  const w = await fixture()
  await w.put(0, { id: PREVIOUS })
  assert.equal(await w.sweep.run(), true)
  assert.equal(await w.sweep.run(), true)
  assert.deepEqual([w.sweep.stats.quarantinedObjects, w.logger.lines.map(({ level }) => level)], [1, ['info']])
})

test('deletes objects of other processes and removed brokers once they are three days old', async () => {
  const w = await fixture()
  const registered = { id: 'EAAAAAAAAAAAAAAAAAAAAA', brokerId: 10 }
  const removed = ['CAAAAAAAAAAAAAAAAAAAAA', 'DAAAAAAAAAAAAAAAAAAAAA'].map((id) => ({ id, brokerId: 7 }))
  for (const one of [{ id: OTHER }, registered, ...removed, {}]) await w.put(0, one)
  await w.store.put('diskless/c/1/notes', bytesSource(Buffer.alloc(1)))
  assert.equal(await w.sweep.run(), true)
  assert.deepEqual(w.sweep.stats, { quarantinedObjects: 3, quarantinedBytes: 3, blockingPartitions: 0 })
  w.time.stall(QUARANTINE_MS - 1000)
  await w.sweep.run()
  const restarted = w.start()
  assert.equal(await restarted.run(), true)
  assert.equal((await w.left()).length, 6)
  assert.deepEqual(w.logger.lines[0]!.fields, {
    event: 'diskless.objects-quarantined',
    prefix: `diskless/c/1/${OTHER}/`,
    objects: 1,
    bytes: 1,
  })
  w.time.stall(1000)
  assert.equal(await restarted.run(), true)
  assert.deepEqual(await w.left(), [OBJECT(0), '1/notes', `10/${registered.id}/0000000000`])
  assert.equal(restarted.stats.quarantinedObjects, 0)
})

test('keeps objects in quarantine while their writer is still running', async () => {
  const w = await fixture()
  for (const number of [0, 1, 2]) {
    await w.put(number, { id: OTHER })
    assert.equal(await w.sweep.run(), true)
    w.time.stall(QUARANTINE_MS)
  }
  assert.equal((await w.left()).length, 3)
})

test('retains objects that a log may still reference after their quarantine, and excludes newer objects from the sweep', async () => {
  const w = await fixture()
  await w.put(0, { id: OTHER })
  await w.sweep.run()
  w.time.stall(QUARANTINE_MS)
  w.ends[0] = 5
  assert.equal(await w.sweep.run(), false)
  await w.put(1, { id: OTHER })
  assert.equal((await w.left()).length, 2)
  w.starts[0] = 5
  assert.equal(await w.sweep.run(), true)
  assert.deepEqual(await w.left(), [`${OWN}/${OTHER}/0000000001`])
})

test('retains this process’s first object even if it is written while the sweep is listing objects', async () => {
  for (const slow of [1, 2, 3]) {
    const w = await fixture()
    w.now.hasWriter = false
    const list = w.store.list.bind(w.store)
    let lists = 0
    w.store.list = async (...args) => {
      if (++lists === slow) {
        w.now.hasWriter = true
        await w.put(0)
        w.writer.completedNumber = 1
        w.ends[0] = 100
      }
      return await list(...args)
    }
    await w.sweep.run()
    await w.sweep.run()
    assert.deepEqual([await w.left(), w.logger.lines], [[OBJECT(0)], []])
  }
})

test('a sweep sends no requests without a session, and deletes nothing if the broker process is replaced mid-sweep', async () => {
  const w = await fixture()
  await w.put(0)
  w.writer.completedNumber = 1
  w.now.asked = () => Object.assign(w.now, { isRegistered: false })
  assert.equal(await w.sweep.run(), false)
  assert.deepEqual(await w.left(), [OBJECT(0)])
  w.now.isLive = false
  w.store.list = () => assert.fail('the object store must not be listed')
  assert.equal(await w.sweep.run(), false)
})

test('a restarted broker completes an interrupted deletion without a new quarantine', async () => {
  const w = await fixture()
  await w.put(0)
  w.writer.completedNumber = 1
  const remove = w.store.delete.bind(w.store)
  w.store.delete = () => Promise.reject(new Error('interrupted'))
  await assert.rejects(w.sweep.run(), /interrupted/)
  w.store.delete = remove
  w.now.hasWriter = false
  assert.equal(await w.start().run(), true)
  assert.deepEqual(await w.left(), [])
})

test('logs a partition that blocks the sweep, and counts it in the statistics', async () => {
  const w = await fixture()
  await w.put(0)
  w.ends[1] = 5
  await w.sweep.run()
  assert.equal(w.sweep.stats.blockingPartitions, 0)
  await w.time.run(ROUND_MS_MAX)
  await w.sweep.run()
  await w.sweep.run()
  assert.deepEqual(
    w.logger.lines.map(({ fields }) => fields),
    [{ event: 'diskless.sweep-blocked', partitions: 'd-1', count: 1, task: 'object-deletion', waitedMs: ROUND_MS_MAX }],
  )
  assert.equal(w.sweep.stats.blockingPartitions, 1)
  w.starts[1] = 5
  await w.sweep.run()
  assert.equal(w.sweep.stats.blockingPartitions, 0)
})

test('an overdue round retains only the objects of its unmerged partitions, and the next round continues their wait', async () => {
  const w = await fixture()
  let from = 1
  w.writer.stillReferenced = (mergedBelow) => {
    from = Math.max(from, mergedBelow('diskless 1'))
    return from < 4 ? [{ from, to: 4 }] : []
  }
  const ledger = () => new DeletedObjects({ store: w.store, clusterId: () => 'c' }).read(OWN)
  for (const number of [0, 1, 2, 3, 4]) await w.put(number)
  await w.put(0, { id: OTHER })
  w.writer.completedNumber = 3
  w.ends[1] = 5
  assert.equal(await w.sweep.run(), false)
  w.time.stall(ROUND_MS_MAX)
  assert.equal(await w.sweep.run(), true)
  const own = async () => (await w.left()).filter((key) => key.includes(WRITER))
  assert.deepEqual(await own(), [1, 2, 3, 4].map(OBJECT))
  // The partition is slow: it never reaches its current log end, but it does reach that of the first round.
  w.writer.completedNumber = 5
  w.ends[1] = 10
  w.starts[1] = 5
  assert.equal(await w.sweep.run(), true)
  assert.deepEqual(await own(), [OBJECT(3)])
  assert.deepEqual([[...(await ledger()).deleted], w.sweep.stats.quarantinedObjects], [[[WRITER, 3]], 0])
  w.starts[1] = 10
  assert.equal(await w.sweep.run(), true)
  assert.deepEqual([await own(), w.sweep.stats.quarantinedObjects], [[], 1])
})

test('retains an unknown object for the full quarantine period across sweeps and restarts', async () => {
  await eachSeed({ file: import.meta.url, count: 10 }, async (seed) => {
    const random = seededRandom(seed)
    const w = await fixture()
    await w.put(0, { id: OTHER })
    let { sweep } = w
    for (let elapsedMs = 0; elapsedMs < QUARANTINE_MS;) {
      await sweep.run()
      assert.equal((await w.left()).length, 1)
      if (random.below(2) === 0) sweep = w.start()
      const stepMs = 1000 * (1 + random.below(QUARANTINE_MS / 2000))
      w.time.stall(stepMs)
      elapsedMs += stepMs
    }
    await sweep.run()
    assert.deepEqual(await w.left(), [])
  })
})

test('an object that cannot be deleted blocks neither the rest of its round nor later rounds', async (t) => {
  const w = await fixture()
  const remove = w.store.delete.bind(w.store)
  t.mock.method(w.store, 'delete', async (keys: readonly string[]) => {
    const unlocked = keys.filter((key) => !key.endsWith(OBJECT(0)))
    await remove(unlocked)
    if (unlocked.length < keys.length) throw new ObjectStoreError('Access denied', 'denied')
  })
  for (const count of [1, 1500]) {
    while (w.writer.completedNumber < count) await w.put(w.writer.completedNumber++)
    await assert.rejects(w.sweep.run(), { failure: 'denied' })
    assert.equal((await w.left()).length, 1)
  }
})

test('a round does not wait for a partition that is missing from restored metadata', async () => {
  const w = await fixture()
  await w.put(0, { id: PREVIOUS })
  w.ends[1] = null
  assert.equal(await w.sweep.run(), false)
  w.partitions.pop()
  assert.equal(await w.sweep.run(), true)
})

test('a blocking partition counts between rounds, and the quarantine is counted only by whole rounds', async () => {
  const w = await fixture()
  await w.put(0, { id: PREVIOUS })
  await w.sweep.run()
  await w.put(0, { id: OTHER })
  w.ends[1] = 5
  await w.sweep.run()
  w.time.stall(ROUND_MS_MAX)
  await w.sweep.run()
  assert.deepEqual(w.sweep.stats, { quarantinedObjects: 1, quarantinedBytes: 1, blockingPartitions: 1 })
  w.starts[1] = 5
  w.ends[0] = 5
  await w.sweep.run()
  assert.equal(w.sweep.stats.blockingPartitions, 0)
  w.starts[0] = 5
  for (const _ of [1, 2]) await w.sweep.run()
  const logged = w.logger.lines.flatMap(({ fields }) => fields['prefix'] ?? [])
  assert.deepEqual(logged, [`diskless/c/1/${PREVIOUS}/`, `diskless/c/1/${OTHER}/`])
})

test("the objects that this process retains do not protect another writer's with the same numbers", async () => {
  const w = await fixture()
  w.writer.stillReferenced = () => [{ from: 0, to: 1 }]
  w.writer.completedNumber = 1
  for (const id of [WRITER, PREVIOUS]) await w.put(0, { id })
  w.time.stall(THREE_DAYS_MS)
  await w.sweep.run()
  assert.deepEqual(await w.left(), [OBJECT(0)])
})

test('a topic may be deleted while its leaders are queried', async () => {
  for (const start of [0, 5]) {
    const w = await fixture()
    await w.put(0)
    w.ends[1] = 5
    await w.sweep.run()
    w.time.stall(ROUND_MS_MAX)
    w.starts[1] = start
    w.now.asked = () => w.topicsById.delete('diskless')
    assert.equal(await w.sweep.run(), true)
  }
})

test("an overdue round sends no request for another writer's objects", async () => {
  const w = await fixture()
  await w.put(0, { id: PREVIOUS })
  w.ends[1] = 5
  await w.sweep.run()
  w.time.stall(ROUND_MS_MAX)
  w.store.get = () => assert.fail('The ledger must not be read')
  assert.equal(await w.sweep.run(), true)
})

test('a full store gets no deletion request for the only object of this process', async (t) => {
  const w = await fixture()
  await w.put(0)
  w.writer.completedNumber = 1
  t.mock.method(w.store, 'put', () => Promise.reject(new ObjectStoreError('There is no space', 'full')))
  const remove = t.mock.method(w.store, 'delete')
  await assert.rejects(w.sweep.run(), { failure: 'full' })
  assert.equal(remove.mock.callCount(), 0)
})
