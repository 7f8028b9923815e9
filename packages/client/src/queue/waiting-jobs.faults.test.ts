/** Tests what becomes of a waiting job's record if brokers do not delay copies, or are slow to store them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { DAY_MS } from '@ottla/base/time'
import type { ShareRecord } from '../consumer/share/share-record.ts'
import { HoldBudget } from './hold-budget.ts'
import { jobHeader } from './job-headers.ts'
import type { QueueConnection } from './queue-host.ts'
import { type Waiting, WaitingJobs } from './waiting-jobs.ts'

function fixtureOf({
  canDelay = true,
  outlastsRecords = false,
  retentionMs = Infinity,
  sendMs = 10,
  backoffMs = 60_000,
}) {
  const time = new FakeTime()
  const log: string[] = []
  const faults = { isRejecting: false }
  const send = async (_: string, { value, headers }: ShareRecord): Promise<void> => {
    const delayMs = Number(jobHeader(headers, 'deliverAt')) - time.wallMs()
    await time.sleep(sendMs)
    if (faults.isRejecting) throw new Error('Rejected')
    const waited = jobHeader(headers, 'waited') === null ? '' : ', waited'
    log.push(`${value} copied with ${jobHeader(headers, 'attempts')} attempts${waited}${delayMs > 0 ? '' : ', due'}`)
  }
  const events = { emit: ({ error }: { error: Error }) => log.push(error.message) }
  const client = { ports: { clock: time, timers: time, random: seededRandom(1) }, activeTime: time, events }
  const jobs = new WaitingJobs({
    connection: { client, producer: { send }, wallMs: () => time.wallMs() } as unknown as QueueConnection,
    queue: 'q',
    prepare: async () => ({ retentionMs }),
    backoff: { firstMs: backoffMs, maxMs: backoffMs },
    budget: new HoldBudget(1),
    canDelay,
    outlastsRecords,
  })
  const add = (value: string, wait: (record: ShareRecord) => Waiting): AbortController => {
    const lock = new AbortController()
    const settle = (how: string) => (): void => {
      if (!record.isSettled) log.push(`${value} ${how}`)
      record.isSettled = true
    }
    const acknowledgements = {
      accept: settle('accepted'),
      release: settle('released'),
      handBack: settle('handed back'),
    }
    const record = {
      ...acknowledgements,
      value,
      headers: [],
      timestampMs: time.wallMs(),
      deliveryCount: 1,
      signal: lock.signal,
      isSettled: false,
    }
    void wait(record as unknown as ShareRecord).keptUntil.then(() => {
      if (!record.isSettled) log.push(`${value} ${lock.signal.aborted ? 'dropped' : 'runs again'}`)
    })
    return lock
  }
  const postpone = (value: string, delayMs: number) =>
    add(value, (one) => jobs.postpone(one, time.monotonicMs() + delayMs))
  const addEachKind = (): void => {
    add('failed', (one) => jobs.afterAttempt(one))
    add('blocked', (one) => jobs.afterTransient(one, time.monotonicMs()))
    postpone('postponed', backoffMs)
  }
  /** Returns what happens within this time. */
  const within = async (ms: number): Promise<string[]> => {
    await time.run(ms)
    return log.splice(0).sort()
  }
  return { jobs, faults, add, postpone, addEachKind, within }
}

test('without delayed records, jobs are held for any time, and get no copy', async () => {
  const { jobs, addEachKind, postpone, within } = fixtureOf({ canDelay: false, backoffMs: DAY_MS })
  addEachKind()
  postpone('far', 30 * DAY_MS)
  assert.deepEqual(await within(0.79 * DAY_MS), [])
  assert.deepEqual(await within(0.42 * DAY_MS), ['blocked runs again', 'failed released', 'postponed runs again'])
  assert.deepEqual(await within(28 * DAY_MS), [])
  assert.deepEqual(await within(DAY_MS), ['far runs again'])
  addEachKind()
  void jobs.close()
  assert.deepEqual(await within(1), ['blocked handed back', 'failed released', 'postponed handed back'])
  assert.deepEqual([await within(2 * DAY_MS), jobs.heldCount], [[], 0])
})

test('a job with more attempts than deliveries gets a record for each, even without delayed records', async () => {
  const { jobs, add, within } = fixtureOf({ canDelay: false, outlastsRecords: true })
  add('failed', (one) => jobs.afterAttempt(one))
  assert.deepEqual(await within(DAY_MS), ['failed accepted', 'failed copied with 1 attempts'])
})

test('held jobs become copies on request, each once', async () => {
  const { jobs, addEachKind, within } = fixtureOf({})
  addEachKind()
  assert.deepEqual(await within(1_000), ['postponed accepted', 'postponed copied with 0 attempts'])
  void jobs.storeHeld()
  assert.deepEqual(await within(DAY_MS), [
    'blocked accepted',
    'blocked copied with 0 attempts, waited',
    'failed accepted',
    'failed copied with 1 attempts',
  ])
  assert.equal(jobs.heldCount, 0)
})

test('a stop waits a second for copies, and then gives their jobs back', async () => {
  const { jobs, addEachKind, within } = fixtureOf({ sendMs: 5_000 })
  addEachKind()
  void jobs.close()
  assert.deepEqual(await within(999), ['blocked handed back'])
  assert.deepEqual(await within(2), ['failed released', 'postponed handed back'])
})

test('a job whose lock is lost gets no copy', async () => {
  const { postpone, within } = fixtureOf({})
  postpone('lost', 60_000).abort()
  assert.deepEqual(await within(100), ['lost dropped'])
})

test('a job is held if its copy is rejected or would expire, and each run of such failures is reported once', async () => {
  const { faults, postpone, within } = fixtureOf({ retentionMs: 5_000 })
  faults.isRejecting = true
  for (const name of 'ab') postpone(name, 1_000)
  assert.deepEqual(await within(999), ['Rejected'])
  assert.deepEqual(await within(2), ['a runs again', 'b runs again'])
  faults.isRejecting = false
  postpone('c', 0)
  assert.deepEqual(await within(100), ['c accepted', 'c copied with 0 attempts, due'])
  postpone('d', 5_000)
  assert.deepEqual(await within(5_001), ['d runs again', 'retention.ms is shorter than the delay of 5000 ms'])
})
