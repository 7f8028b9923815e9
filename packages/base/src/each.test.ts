import assert from 'node:assert/strict'
import { test } from 'node:test'
import { forEachAtOnce, inParallel } from './each.ts'

const { signal } = new AbortController()

test('processes each item once with bounded concurrency, and returns the successful results even if some items fail', async () => {
  let [running, most] = [0, 0]
  const halve = async (number: number): Promise<number> => {
    most = Math.max(most, ++running)
    await Promise.resolve()
    running--
    if (number % 2 === 1) throw new Error(`${number} is odd`)
    return number / 2
  }
  const { results, errors } = await forEachAtOnce(Array(201).keys(), halve, { signal })
  assert.deepEqual(results, Array.from(Array(101).keys()))
  assert.deepEqual([errors.length, errors[0]?.message, most], [100, '1 is odd', 32])
})

test('stops processing items when the signal aborts', async () => {
  const aborted = new AbortController()
  const done: number[] = []
  const act = async (number: number): Promise<void> => {
    done.push(number)
    aborted.abort(new Error('Interrupted'))
  }
  await assert.rejects(forEachAtOnce(Array(100).keys(), act, { signal: aborted.signal }), /Interrupted/)
  assert.deepEqual(done, [0])
})

test('after a failure, no further item is started', async () => {
  const started: number[] = []
  const act = async (item: number): Promise<void> => {
    started.push(item)
    if (item === 2) throw new Error('planted')
  }
  await assert.rejects(inParallel(Array(50).keys(), act, { atOnceMax: 2 }), /planted/)
  await inParallel(Array(100).keys(), async () => {}, { atOnceMax: 1 })
  assert.deepEqual(started, [0, 1, 2, 3])
})
