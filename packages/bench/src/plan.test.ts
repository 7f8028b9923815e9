import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryDisk } from '@ottla/base/disk'
import { systemClock, systemTimers } from '@ottla/base/time'
import type { Generators } from './generators.ts'
import { allGroups, missingFor, obstacleFor, selectGroups, warmUpRows } from './plan.ts'
import { rowTitle } from './row-title.ts'

const all = allGroups().flatMap((group) => group.rows)

function namesOf(selection: Parameters<typeof selectGroups>[1]): string[] {
  return selectGroups(allGroups(), selection).flatMap((group) => group.rows.map(rowTitle))
}

test('every workload has a unique name and distinct metrics', () => {
  assert.equal(new Set(all.map(rowTitle)).size, all.length)
  for (const { metrics } of all) assert.equal(new Set(metrics.map(({ name }) => name)).size, metrics.length)
})

test('every workload that needs a topic belongs to a workload group with a shared broker', () => {
  for (const { hasBroker, rows } of allGroups())
    for (const row of rows) assert.equal(row.partitions !== undefined, hasBroker)
})

test('every workload with a target is included in a quick run', () => {
  for (const { name, metrics, quick } of all)
    if (metrics.some(({ target }) => target !== undefined)) assert.ok(quick, name)
})

test('every write benchmark declares a durability level', () => {
  for (const { hasBroker, rows } of allGroups())
    for (const { durability, name } of rows)
      assert.equal(durability !== null, hasBroker || /^(floor|replicated|cores|secured)/.test(name), name)
})

test('a new broker is warmed up with workloads of every kind', () => {
  assert.deepEqual(warmUpRows(allGroups()).length, 6)
})

test('the workloads of a quick run are a subset of the workloads of a full run', () => {
  const quick = namesOf({ quick: true, only: null })
  const byDefault = allGroups().filter(({ isByName = false }) => !isByName)
  assert.deepEqual(
    namesOf({ quick: false, only: null }),
    byDefault.flatMap(({ rows }) => rows.map(rowTitle)),
  )
  assert.ok(quick.length > 0 && quick.length < all.length)
})

test('consumer group workloads run only if they are selected by name', () => {
  assert.ok(!namesOf({ quick: false, only: null }).some((name) => name.includes('KIP-848')))
  assert.equal(namesOf({ quick: true, only: /group/ }).length, 4)
})

test('selects workloads by name, and omits groups without a selected workload', () => {
  const groups = selectGroups(allGroups(), { quick: false, only: /^latency/ })
  assert.deepEqual(
    groups.map((group) => group.name),
    ['latency'],
  )
  assert.deepEqual(selectGroups(allGroups(), { quick: false, only: /no such row/ }), [])
})

test('a workload selected by name runs even in a quick run', () => {
  const named = all.map(rowTitle).filter((title) => /1000 partitions/.test(title))
  assert.ok(named.length > 0)
  assert.deepEqual(namesOf({ quick: true, only: /1000 partitions/ }), named)
})

test('a workload is skipped with a reason if its generator could not be compiled', () => {
  const needed = new Set(all.flatMap(({ needs }) => needs ?? []))
  const built = [...needed].map((name) => [name, name === 'librdkafka' ? { missing: 'no header' } : { path: '/x' }])
  const generators = Object.fromEntries(built) as Generators
  const reasons = all.map((row) => missingFor(row, generators))
  for (const [index, { needs }] of all.entries())
    assert.equal(reasons[index], needs === 'librdkafka' ? 'no header' : null)
})

test('the history workload is skipped if the disk has too little space', () => {
  const row = all.find(({ name }) => name.startsWith('history'))!
  const ports = { clock: systemClock, timers: systemTimers, disk: new MemoryDisk({ capacityBytes: 1e9 }) }
  const generators = { mixed: { path: '/x' } } as unknown as Generators
  assert.match(
    obstacleFor(row, { ports, generators, quick: false, directory: '/' })!,
    /^it needs 20\.0 GB of disk, there are /,
  )
})

test('the name of the history workload reflects a custom history size', () => {
  const names = allGroups({ historyGigabytes: 2 }).flatMap(({ rows }) => rows.map(({ name }) => name))
  assert.ok(names.some((name) => name.startsWith('history of 2 GB')))
})
