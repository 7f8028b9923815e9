import assert from 'node:assert/strict'
import { test } from 'node:test'
import { JOINED_PARTITIONS_BYTES_MAX, pack, SET_BYTES_MAX, SET_OPERATIONS_MAX, splitChangeSet } from './plan.ts'

const putsOf = (kind: string) =>
  Array.from({ length: 10 }, (_, at) => ({ key: `${kind}/${at}`, value: 'x'.repeat(JOINED_PARTITIONS_BYTES_MAX / 4) }))
const commitSizes = (kind: string) =>
  pack([putsOf(kind).map((put) => ({ ifRevision: [], puts: [put], deletes: [] }))]).map(({ set }) => set.puts.length)

test('changes to many partitions are spread over several commits, and other changes are not', () => {
  assert.deepEqual([commitSizes('partitions'), commitSizes('configs')], [[4, 4, 2], [10]])
})

test('the documents of a new topic are split only by the limits of the store', () => {
  assert.equal(splitChangeSet({ ifRevision: [], puts: putsOf('partitions'), deletes: [] }).length, 1)
})

test('a commit is filled up to the limits of the store, and writes no key twice', () => {
  const putOf = (key: string, bytes = 1) => ({
    ifRevision: [],
    puts: [{ key, value: 'x'.repeat(bytes - 1) }],
    deletes: [],
  })
  const finishesOf = (...plans: Parameters<typeof pack>[0]) => pack(plans).map(({ finishes }) => finishes.join(''))
  assert.deepEqual(finishesOf([putOf('a')], [], [putOf('b')], [putOf('b')], [putOf('a')]), ['02', '34'])
  assert.deepEqual(finishesOf([putOf('a', SET_BYTES_MAX - 2)], [putOf('b')], [putOf('c')], [putOf('d')]), ['012', '3'])
  const deletes = Array.from({ length: SET_OPERATIONS_MAX }, (_, i) => `k${i}`)
  const ifRevision = [{ key: 'k0', revision: 7 }]
  assert.deepEqual(splitChangeSet({ ifRevision, puts: putOf('a').puts, deletes }), [
    { ifRevision, puts: putOf('a').puts, deletes: deletes.slice(0, -1) },
    { ifRevision: [], puts: [], deletes: deletes.slice(-1) },
  ])
})
