import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DiskError } from '@ottla/base/disk'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { encodeBroker, encodeBrokerData, MetadataWatcher } from '@ottla/metadata'
import { type ControllerFixture, controllerFixture, plaintext } from '../../testing/controller-fixture.ts'
import { brokerDocument } from '../../testing/metadata-copies.ts'
import { type Documents, ScriptedStore } from '../../testing/scripted-store.ts'
import { DataGenerations } from './data-generations.ts'

const MINUTE_MS = 60_000

/** Sets up broker 1 with two log directories. Writes to the second directory can be made to fail. */
async function fixture(others = [plaintext(2)]) {
  const one = await controllerFixture({ others })
  const noted = { x: 0, y: 0 }
  const state = { isFull: false }
  const directory = (id: 'x' | 'y') => ({
    id,
    path: `/${id}`,
    noteGeneration: async (generation: number) => {
      assert.ok(generation >= noted[id])
      if (id === 'y' && state.isFull) throw new DiskError('full', 'ENOSPC')
      noted[id] = generation
    },
  })
  const { store, watcher, timers } = one
  const known = { brokerId: 1, brokerEpoch: one.image().brokers.get(1)!.epoch }
  const directories = [directory('x'), directory('y')]
  const missing = () => new Map<string, string>()
  const generations = new DataGenerations({
    ...known,
    store,
    watcher,
    timers,
    logger: new MemoryLogger(),
    directories,
    missing,
  })
  return { one, noted, state, generations, signed: () => publishedBy(one) }
}

function publishedBy(one: ControllerFixture): number | undefined {
  return one.image().brokerData.get(1)?.generation
}

/** Broker 2 without a controller. Its one directory takes 10 ms for a write, which fails with the next of `errors`. */
async function scripted({ isAlone = false, errors = [] as (Error | null)[] } = {}) {
  const [store, timers, logger] = [new ScriptedStore(), new FakeTime({ isAlone: true }), new MemoryLogger()]
  await store.write({ 'brokers/2': brokerDocument(2), ...(!isAlone && { 'brokers/3': brokerDocument(3) }) })
  const watcher = await MetadataWatcher.open({ store, onImage: () => {}, onFailure: assert.ifError })
  const writesMs: number[] = []
  const noteGeneration = async () => {
    writesMs.push(timers.monotonicMs())
    await timers.sleep(10)
    const error = errors.shift()
    if (error) throw error
  }
  const own = { directories: [{ id: 'x', path: '/x', noteGeneration }], missing: () => new Map([['y', '/y']]) }
  const generations = new DataGenerations({ brokerId: 2, brokerEpoch: 1, store, watcher, timers, logger, ...own })
  return {
    store,
    timers,
    logger,
    generations,
    writesMs,
    begin: () => timers.until(generations.begin(), { withinMs: 1_000 }),
  }
}

const FULL = new DiskError('full', 'ENOSPC')
const BUG = new TypeError('a bug')

const SCHEDULES: [rule: string, Parameters<typeof scripted>[0], writesMs: number[], commits: number, errors: number][] =
  [
    ['the generation advances every minute', {}, [0, 60_010, 120_020], 3, 0],
    ['the only broker advances its generation only at startup', { isAlone: true }, [0], 1, 0],
    ['a failed write is not published, and is soon retried', { errors: [FULL] }, [0, 510, 60_520, 120_530], 3, 0],
    ['the only broker also retries a failed write', { isAlone: true, errors: [FULL, FULL] }, [0, 510, 1_020], 1, 0],
    ['an unexpected error is logged, and nothing more is published', { errors: [null, BUG] }, [0, 60_010], 1, 1],
  ]

for (const [rule, options, ...expected] of SCHEDULES) {
  test(rule, async () => {
    const { store, timers, logger, generations, writesMs, begin } = await scripted({
      ...options,
      errors: [...(options!.errors ?? [])],
    })
    await begin()
    await timers.run(2.5 * MINUTE_MS)
    await timers.until(generations[Symbol.asyncDispose](), { withinMs: 1 })
    await timers.run(MINUTE_MS)
    assert.deepEqual([writesMs, store.commits.length, logger.lines.length], expected)
  })
}

test('an unexpected error in the first write fails the startup, but not the shutdown', async () => {
  const { store, generations, begin } = await scripted({ errors: [BUG] })
  await assert.rejects(begin(), BUG)
  await generations[Symbol.asyncDispose]()
  assert.deepEqual(store.commits, [])
})

test('a shutdown waits for a write in flight', async () => {
  const { timers, generations, begin } = await scripted()
  await begin()
  await timers.run(MINUTE_MS + 1)
  await timers.until(generations[Symbol.asyncDispose](), { withinMs: 1_000 })
  assert.equal(timers.monotonicMs(), 60_020)
})

const OWN = encodeBrokerData({ generation: 1, directories: new Map([['x', '/x']]), missing: new Map([['y', '/y']]) })
const FOREIGN = encodeBrokerData({ generation: 9, directories: new Map() })

const RACES: [rule: string, meanwhile: Documents, commits: number, published: string | undefined][] = [
  ['a generation is published with the present and the missing directories', {}, 1, OWN],
  [
    'a generation is not published if another process registers meanwhile',
    { 'brokers/2': brokerDocument(2) },
    1,
    undefined,
  ],
  ['a generation is not published if the broker is unregistered meanwhile', { 'brokers/2': null }, 1, undefined],
  ['a commit of a generation conflicts with a concurrent one, and is retried', { 'data/2': FOREIGN }, 2, OWN],
]

for (const [rule, meanwhile, ...expected] of RACES) {
  test(rule, async () => {
    const { store, begin } = await scripted()
    store.beforeCommit = async (index) => (index === 0 ? await store.write(meanwhile) : undefined)
    await begin()
    assert.deepEqual([store.commits.length, (await store.documents())['data/2']], expected)
  })
}

test('bumps the data generation at startup and every minute, and writes it to disk before publishing it', async () => {
  const { one, noted, state, generations, signed } = await fixture()
  await using _ = one
  await generations.begin()
  const first = signed()!
  assert.deepEqual(noted, { x: first, y: first })
  assert.deepEqual(
    [...one.image().brokerData.get(1)!.directories.entries()],
    [
      ['x', '/x'],
      ['y', '/y'],
    ],
  )
  await one.timers.run(MINUTE_MS)
  assert.ok(signed()! > first)
  state.isFull = true
  const second = signed()!
  await one.timers.run(MINUTE_MS)
  assert.deepEqual([signed(), noted.y], [second, second], 'the store is not ahead of any directory')
  state.isFull = false
  await one.timers.run(MINUTE_MS)
  assert.deepEqual([signed()! > second, noted.x, noted.y], [true, signed(), signed()])
  await generations[Symbol.asyncDispose]()
})

test('startup waits until the metadata store has recorded the data generation, even if responses are lost', async () => {
  const { one, generations, signed } = await fixture()
  await using _ = one
  one.faults.nextCommit = 'unknown, lost'
  const started = generations.begin()
  await one.timers.run(1000)
  await started
  assert.notEqual(signed(), undefined)
  await generations[Symbol.asyncDispose]()
})

test('a broker process that has been replaced stops publishing data generations', async () => {
  const { one, generations, signed } = await fixture()
  await using _ = one
  await generations.begin()
  const before = signed()
  const value = encodeBroker({ ...one.image().brokers.get(1)!, epoch: null })
  await one.store.commit({ ifRevision: [], puts: [{ key: 'brokers/1', value }], deletes: [] })
  await one.timers.run(MINUTE_MS)
  assert.equal(signed(), before)
  await generations[Symbol.asyncDispose]()
})
