import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '../testing/fake-time.ts'
import { SlicedJobs } from './sliced-jobs.ts'

/** Creates a fixture in which each job slice takes one simulated millisecond. */
function fixture() {
  const time = new FakeTime()
  const jobs = new SlicedJobs({ clock: time, timers: time })
  const ran: string[] = []
  function* work(name: string, count: number): Generator<void, string> {
    for (let piece = 1; piece <= count; piece++) {
      time.stall(1)
      ran.push(`${name}${piece}`)
      yield
    }
    return `${name} done`
  }
  const end = { done: (result: string) => void ran.push(result), failed: (error: unknown) => void ran.push(`${error}`) }
  return { time, jobs, ran, work, end }
}

test('runs jobs round-robin for a few milliseconds in each event loop iteration', () => {
  const { time, jobs, ran, work, end } = fixture()
  jobs.run(work('a', 4), end)
  jobs.run(work('b', 2), end)
  assert.deepEqual(ran, [], 'nothing runs synchronously')
  time.turn()
  assert.deepEqual(ran, ['a1', 'b1', 'a2', 'b2'])
  time.turn()
  assert.deepEqual(ran.slice(4), ['a3', 'b done', 'a4', 'a done'])
  assert.equal(time.pendingTurn, false)
})

test('a cancelled job stops without calling its completion or error callback', () => {
  const { time, jobs, ran, work, end } = fixture()
  const job = jobs.run(work('a', 10), end)
  jobs.run(work('b', 1), end)
  time.turn()
  job.cancel()
  job.cancel()
  while (time.pendingTurn) time.turn()
  assert.deepEqual(ran, ['a1', 'b1', 'a2', 'b done', 'a3'])
})

test('an error in a job is reported to the job’s owner, and does not stop other jobs', () => {
  const { time, jobs, ran, work, end } = fixture()
  jobs.run(
    (function* (): Generator<void, string> {
      yield
      throw new Error('broken')
    })(),
    end,
  )
  jobs.run(work('a', 1), end)
  time.turn()
  assert.deepEqual(ran, ['a1', 'Error: broken', 'a done'])
})

test('a job’s completion callback can start another job', () => {
  const { time, jobs, ran, work, end } = fixture()
  jobs.run(work('a', 1), { ...end, done: () => void jobs.run(work('b', 1), end) })
  while (time.pendingTurn) time.turn()
  assert.deepEqual(ran, ['a1', 'b1', 'b done'])
})
