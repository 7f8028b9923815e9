import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DiskError } from '@ottla/base/disk'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { encodeBroker } from '@ottla/metadata'
import { type ControllerFixture, controllerFixture, plaintext } from '../../testing/controller-fixture.ts'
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
