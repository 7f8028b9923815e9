import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { differences } from './compare.ts'

const paths = (kafka: unknown, ottla: unknown) => differences([kafka], [ottla]).map(({ path }) => path)

describe('comparing responses', () => {
  test('reports no difference for equal responses', () => {
    const reply = { errorCode: 'NONE', topics: [{ name: '@a', partitions: [] }], clusterId: null }
    assert.deepEqual(paths(reply, structuredClone(reply)), [])
  })

  test('identifies a difference by its field path', () => {
    const reply = (errorCode: string) => ({ topics: [{ name: '@a', partitions: [{ index: 0, errorCode }] }] })
    assert.deepEqual(differences([reply('NONE')], [reply('INVALID_RECORD')]), [
      { path: 'step 1: topics[@a].partitions[0].errorCode', kafka: 'NONE', ottla: 'INVALID_RECORD' },
    ])
  })

  test('reports a field as absent if only one response contains it', () => {
    const [one, two] = [[{ name: 'a' }], [{ name: 'a' }, { name: 'b' }]]
    assert.deepEqual(differences([one], [two]), [{ path: 'step 1:[b]', kafka: '<absent>', ottla: { name: 'b' } }])
    assert.deepEqual(differences([two], [one]), [{ path: 'step 1:[b]', kafka: { name: 'b' }, ottla: '<absent>' }])
    assert.deepEqual(paths({ a: null }, {}), ['step 1: a'])
  })

  test('reports the same elements in a different order as a single difference', () => {
    assert.deepEqual(paths([{ name: 'a' }, { name: 'b' }], [{ name: 'b' }, { name: 'a' }]), ['step 1: order'])
  })

  test('compares lists by index and length if their elements have no name field', () => {
    assert.deepEqual(paths([1, 2], [1, 3]), ['step 1:[1]'])
    assert.deepEqual(paths([1, 2], [1]), ['step 1:'])
  })

  test('reports a difference if only one broker closed the connection, or if a step is missing', () => {
    assert.deepEqual(paths('<closed>', { errorCode: 'NONE' }), ['step 1:'])
    assert.deepEqual(
      differences(['<closed>', 'x'], ['<closed>']).map(({ path }) => path),
      ['step 2:'],
    )
  })
})
