import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import type { AuditRun } from '@ottla/metadata'
import { Runs, type RunsOptions } from './runs.ts'

const runOf = (brokerId: number): AuditRun => ({ id: `run-${brokerId}`, brokerId, incarnation: 'a', startedMs: 0 })
const members = (...ids: number[]) => new Map(ids.map((id) => [id, { incarnation: 'a' }])) as never
const documents = (...ids: number[]) => new Map(ids.map((id) => [runOf(id).id, runOf(id)]))

function runsOf(brokerId: number, outcomes: string[] = []) {
  const time = new FakeTime()
  const reports: string[] = []
  const storings: (() => void)[] = []
  const deleted: string[] = []
  const commit: RunsOptions['store']['commit'] = async ({ deletes }) => {
    deleted.push(...deletes)
    return { type: outcomes.shift() ?? 'committed' } as never
  }
  const runs = new Runs({
    own: runOf(brokerId),
    store: { commit },
    clock: time,
    timers: time,
    report: ({ run, state }, onStored) => {
      reports.push(`${run.brokerId} ${state} at ${time.monotonicMs()}`)
      storings.push(onStored)
    },
  })
  return { time, runs, reports, deleted, storeReports: () => storings.splice(0).forEach((onStored) => void onStored()) }
}

test('a run begins only once its document is known to be committed', async () => {
  const outcomes = ['unknown', 'conflict', 'committed']
  const { time, runs } = runsOf(1, outcomes)
  await time.until(runs.begin())
  assert.deepEqual([outcomes, time.monotonicMs()], [[], 1_000])
})

test('the run with the lowest broker id reports, once it has a document itself', () => {
  const live = { brokers: members(2, 3), sessions: members(2, 3) }
  const [lower, higher] = [runsOf(2), runsOf(3)]
  lower.runs.publish({ ...live, auditRuns: documents(1) })
  assert.deepEqual(lower.reports, [])
  for (const { runs } of [lower, higher]) runs.publish({ ...live, auditRuns: documents(3, 2, 1) })
  assert.deepEqual([lower.reports, higher.reports], [['1 ended at 0'], []])
})

test('a disposed run reports nothing, and leaves no timer or retry', async () => {
  const { time, runs, reports } = runsOf(1, ['unknown'])
  const image = { auditRuns: documents(1, 2), brokers: members(1, 2), sessions: members(1) }
  runs.publish(image)
  runs.publish({ ...image, sessions: members(1) })
  const ending = assert.rejects(runs.end(), { name: 'AbortError' })
  await time.settle()
  runs[Symbol.dispose]()
  runs.publish({ ...image, brokers: members(1) })
  await ending
  assert.deepEqual([reports, time.pendingTimers], [[], 0])
})
