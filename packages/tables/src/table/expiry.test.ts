import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DAY_MS } from '@ottla/base/time'
import type { Properties, SnapshotRef, TableMetadata } from '../format/metadata.ts'
import { range } from '../testing/lake.ts'
import { expiredIn, isCleaningDue, SNAPSHOTS_MAX } from './expiry.ts'

const NOW_MS = 100 * DAY_MS
const AGE = 'history.expire.max-snapshot-age-ms'

/**
 * A chain of snapshots with these ages in days. Their ids count from 1, and by default the last is the head of `main`.
 */
function tableOf(
  ages: readonly number[],
  { refs = {}, properties = {} }: { refs?: Record<string, SnapshotRef>; properties?: Properties },
) {
  const snapshots = ages.map((age, index) => ({
    'snapshot-id': index + 1,
    'parent-snapshot-id': index,
    'timestamp-ms': NOW_MS - age * DAY_MS,
  }))
  return { snapshots, refs: { main: branch(ages.length), ...refs }, properties } as unknown as TableMetadata
}

function branch(id: number, rest: Partial<SnapshotRef> = {}): SnapshotRef {
  return { 'snapshot-id': id, type: 'branch', ...rest }
}

test('snapshots and references expire by the retention policy', () => {
  const tag = (rest: Partial<SnapshotRef> = {}) => branch(2, { type: 'tag', ...rest })
  const cases: [string, Parameters<typeof tableOf>[1], number[], string[]?][] = [
    ['one day by default', {}, [1, 2, 3, 4]],
    ["the table's age", { properties: { [AGE]: String(5 * DAY_MS) } }, [1, 2]],
    ['an invalid age', { properties: { [AGE]: '5d' } }, [1, 2, 3, 4]],
    ['the head stays', { properties: { [AGE]: '0', 'history.expire.min-snapshots-to-keep': '0' } }, [1, 2, 3, 4, 5]],
    ["the table's count", { properties: { 'history.expire.min-snapshots-to-keep': '4' } }, [1, 2]],
    [
      "the branch's age",
      { properties: { [AGE]: '1' }, refs: { main: branch(6, { 'max-snapshot-age-ms': 8 * DAY_MS }) } },
      [1],
    ],
    ['an age beyond 2^53', { refs: { main: branch(6, { 'max-snapshot-age-ms': 2n ** 63n - 1n }) } }, []],
    ["the branch's count", { refs: { main: branch(6, { 'min-snapshots-to-keep': 3 }) } }, [1, 2, 3]],
    [
      'a tag keeps one snapshot',
      { refs: { t: tag() }, properties: { 'history.expire.min-snapshots-to-keep': '2' } },
      [1, 3, 4],
    ],
    ['another branch has five days', { refs: { b: branch(4) } }, [1, 2]],
    ['a tag at its age', { refs: { t: tag({ 'max-ref-age-ms': 8 * DAY_MS }) } }, [1, 3, 4]],
    ['a tag beyond its age', { refs: { t: tag({ 'max-ref-age-ms': 8 * DAY_MS - 1 }) } }, [1, 2, 3, 4], ['t']],
    [
      'main never expires',
      { refs: { t: tag() }, properties: { 'history.expire.max-ref-age-ms': '1' } },
      [1, 2, 3, 4],
      ['t'],
    ],
    ['snapshots of no branch have five days', { refs: { main: branch(1) } }, [2]],
    ["or the table's age", { refs: { main: branch(1) }, properties: { [AGE]: String(DAY_MS) } }, [2, 3, 4]],
  ]
  for (const [name, options, snapshots, refs = []] of cases) {
    assert.deepEqual(expiredIn(tableOf([9, 8, 5, 2, 1, 0.5], options), NOW_MS), { snapshots, refs }, name)
  }
})

test('a replaced snapshot stays for an hour, unless the age of snapshots is less', () => {
  const cases: [sinceMs: number, Properties, number[]][] = [
    [3_599_999, {}, [1]],
    [3_600_000, {}, [1, 2]],
    [999, { [AGE]: '1000' }, [1]],
    [1_000, { [AGE]: '1000' }, [1, 2]],
  ]
  for (const [sinceMs, properties, snapshots] of cases)
    assert.deepEqual(expiredIn(tableOf([9, 8, 0], { properties }), NOW_MS + sinceMs).snapshots, snapshots)
})

test('the number of snapshots is bounded only if the table sets no age', () => {
  const ages = range(0, SNAPSHOTS_MAX + 2).map(() => 0)
  assert.deepEqual(expiredIn(tableOf(ages, {}), NOW_MS).snapshots, [1, 2])
  assert.deepEqual(expiredIn(tableOf(ages, { properties: { [AGE]: '1000' } }), NOW_MS).snapshots, [])
})

test('a table is cleaned four times within the age of its snapshots, or when it has too many', () => {
  const cases: [agoMs: number, Properties, snapshots: number, boolean][] = [
    [DAY_MS / 4 - 1, {}, 1, false],
    [DAY_MS / 4, {}, 1, true],
    [-DAY_MS, {}, 1, true],
    [DAY_MS, { 'gc.enabled': 'FALSE' }, 1, false],
    [DAY_MS / 4, { [AGE]: String(30 * DAY_MS) }, 1, true],
    [900_000, { [AGE]: '3600000' }, 1, true],
    [899_999, { [AGE]: '3600000' }, 1, false],
    [59_999, { [AGE]: '1' }, 1, false],
    [0, {}, SNAPSHOTS_MAX * 1.25 - 1, false],
    [0, {}, SNAPSHOTS_MAX * 1.25, true],
    [0, { [AGE]: String(DAY_MS) }, SNAPSHOTS_MAX * 2, false],
  ]
  for (const [agoMs, set, count, isDue] of cases) {
    const properties = { ...set, 'ottla.cleaned-ms': String(NOW_MS - agoMs) }
    assert.equal(
      isCleaningDue(
        tableOf(
          range(0, count).map(() => 0),
          { properties },
        ),
        NOW_MS,
      ),
      isDue,
      JSON.stringify([agoMs, set, count]),
    )
  }
})

test('a table without the branch main, or with a reference to a missing snapshot, loses only its old snapshots', () => {
  const table = { ...tableOf([9, 1], {}), refs: { gone: branch(7) } }
  assert.deepEqual(expiredIn(table, NOW_MS), { snapshots: [1], refs: [] })
  assert.equal(isCleaningDue(table, NOW_MS), true)
})

test('a table that must keep many snapshots is cleaned early only once a quarter of the bound has expired', () => {
  const isDueWith = (oldCount: number, count: number): boolean => {
    const ages = range(0, count).map((index) => (index < oldCount ? 9 : 0.5))
    return isCleaningDue(tableOf(ages, { properties: { [AGE]: `${DAY_MS}`, 'ottla.cleaned-ms': `${NOW_MS}` } }), NOW_MS)
  }
  assert.deepEqual([isDueWith(499, 2_500), isDueWith(500, 2_500), isDueWith(500, 2_499)], [false, true, false])
})

test('the age of the branch main decides how often a table is cleaned', () => {
  const refs = { main: branch(1, { 'max-snapshot-age-ms': 3_600_000 }) }
  assert.equal(
    isCleaningDue(tableOf([0], { refs, properties: { 'ottla.cleaned-ms': `${NOW_MS - 900_000}` } }), NOW_MS),
    true,
  )
})
