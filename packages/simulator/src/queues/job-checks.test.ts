import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Attempt, type Job, JobHistory, RECOVERY_MS } from './job-history.ts'
import { checkLateJobs, LATE_MS, type Shortage } from './late-jobs.ts'
import { checkOutcomes, type DeadLetter } from './outcome-checks.ts'
import { checkAttempts, checkLag } from './queue-run.ts'

const TOPIC_PARTITION = { topic: 'jobs', partition: 0 }
const USED_UP: DeadLetter = { atMs: 20_000, deliveryCount: 2, cause: 'exhausted' }

function attempt(outcome: Attempt['outcome'], [startMs, endMs]: [number, number]): Attempt {
  return { worker: 'client-1', heldSinceMs: startMs, startMs, endMs, outcome }
}

function job(attempts: Attempt[], fields: Partial<Job> = {}): Job {
  const behavior = { failures: 0, isInvalid: false, workMs: 0, isAborted: false, isFar: false }
  return {
    ...TOPIC_PARTITION,
    ...behavior,
    id: 0,
    topicId: 'id',
    dueMs: 10_000,
    stored: { offset: 0, atMs: 10_000 },
    attempts,
    ...fields,
  }
}

function historyOf(one: Job, outageEndMs?: number): JobHistory {
  const history = new JobHistory()
  history.jobs.push(one)
  if (outageEndMs !== undefined) history.beginOutage(0).toMs = outageEndMs
  return history
}

function kinds(anomalies: readonly (string | null)[]): string[] {
  return anomalies.flatMap((anomaly) => anomaly?.split(':')[0] ?? [])
}

function outcomeOf(
  history: JobHistory,
  { letter, logStart = 0 }: { letter?: DeadLetter | null; logStart?: number } = {},
): string[] {
  const letters = letter === null ? null : new Map(letter === undefined ? [] : [[0, letter]])
  return kinds(
    checkOutcomes(history, {
      jobs: history.jobs,
      deliveriesMax: 2,
      letters,
      logStartOffset: () => logStart,
      isDeletionReported: false,
    }),
  )
}

test('reports a job that starts before it is due, or that starts although its transaction was aborted', () => {
  assert.deepEqual(kinds(checkAttempts(historyOf(job([attempt('accepted', [10_000, 10_001])])))), [])
  assert.deepEqual(kinds(checkAttempts(historyOf(job([attempt('accepted', [9_990, 10_001])])))), ['early'])
  const aborted = job([attempt('accepted', [10_000, 10_001])], { isAborted: true })
  assert.deepEqual(kinds(checkAttempts(historyOf(aborted))), ['aborted job'])
})

test('reports concurrent processing of the same job, unless an outage occurred after its first delivery', () => {
  const twice = job([attempt('accepted', [10_000, 19_000]), attempt('accepted', [15_000, 16_000])])
  assert.deepEqual(kinds(checkAttempts(historyOf(twice, 9_999 - RECOVERY_MS))), ['twice at once'])
  assert.deepEqual(kinds(checkAttempts(historyOf(twice, 10_000))), [])
})

test('reports the redelivery of an accepted job, unless its worker was killed before sending the acknowledgement', () => {
  const again = job([attempt('accepted', [10_000, 10_100]), attempt('accepted', [15_000, 16_000])])
  const [soon, later] = [10_200, 14_000].map((fromMs) => {
    const history = historyOf(again)
    history.addKill('client-1', { fromMs, toMs: fromMs })
    return kinds(checkAttempts(history))
  })
  assert.deepEqual([soon, later], [[], ['redelivered']])
})

test('reports a job that is archived with fewer deliveries than the delivery limit, unless an outage occurred', () => {
  const failed = attempt('released', [10_000, 10_001])
  assert.deepEqual(outcomeOf(historyOf(job([failed, failed])), { letter: USED_UP }), [])
  assert.deepEqual(outcomeOf(historyOf(job([failed])), { letter: USED_UP }), ['unseen deliveries'])
  assert.deepEqual(outcomeOf(historyOf(job([failed]), 10_000), { letter: USED_UP }), [])
  assert.deepEqual(outcomeOf(historyOf(job([failed])), { letter: null }), ['lost'])
  assert.deepEqual(outcomeOf(historyOf(job([failed, failed]), 10_000), { letter: null }), ['lost'])
})

test('reports a job that is neither accepted nor dead-lettered, even after an outage', () => {
  assert.deepEqual(outcomeOf(historyOf(job([]), 10_000)), ['lost'])
  assert.deepEqual(outcomeOf(historyOf(job([attempt('rejected', [10_000, 10_001])]), 10_000)), ['no dead letter'])
  assert.deepEqual(outcomeOf(historyOf(job([]), 10_000), { logStart: 1 }), ['expired'])
})

test('reports due jobs that remain undelivered while a worker is idle', () => {
  const jobs = [job([attempt('accepted', [20_000, 20_001])]), job([attempt('accepted', [20_000, 20_001])])]
  const shortage = { ...TOPIC_PARTITION, worker: 'client-2', atMs: 10_000 + LATE_MS }
  const check = (fields: Partial<Shortage>, outageEndMs?: number): string[] =>
    kinds(
      checkLateJobs(historyOf(jobs[0]!, outageEndMs), { jobs, shortages: [{ ...shortage, ...fields }], lockMs: 3_000 }),
    )
  assert.deepEqual(check({}), ['late'])
  assert.deepEqual(check({ atMs: shortage.atMs - 1 }), [])
  assert.deepEqual(check({}, 9_000), [])
})

test('expects the lag of a drained partition to equal the number of delayed jobs that are not yet due', () => {
  const jobs = [job([], { isFar: true }), job([attempt('accepted', [10_000, 10_001])])]
  const outcomes = [0, 1, 2, undefined].map((lag) => kinds([checkLag(jobs, { ...TOPIC_PARTITION, lag })]))
  assert.deepEqual(outcomes, [['wrong lag'], [], ['stalled'], ['stalled']])
})
