import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { loadConfig } from '@ottla/config'
import { ProtocolError } from '@ottla/protocol'
import { ElectionScheduler } from './election-scheduler.ts'
import type { DueElection } from './leader-election-plans.ts'

const CONFIG = loadConfig({ overrides: { 'unclean.recovery.timeout.ms': '7000' } }).config
const CALLS_MAX = 100

const due = (fields: Partial<DueElection> = {}): DueElection => ({
  topicId: 'id',
  topic: 't',
  index: 0,
  leaderEpoch: 4,
  isUnclean: false,
  awaited: [],
  ...fields,
})
const WAITING = due({ awaited: [2] })
const eleven = (fields: Partial<DueElection>) => Array.from({ length: 11 }, (_, index) => due({ ...fields, index }))
const TEN_NAMES = Array.from({ length: 10 }, (_, index) => `t-${index}`)

/** What the image requires from each time on, in ms. */
type Timeline = { readonly [atMs: number]: readonly DueElection[] | 'the term ends' }
/** How an election ends. `unreported` succeeds for the topic `t` only after the timeout. */
type Result = 'elected' | 'slow' | 'unreported' | 'rejected' | 'broken'

/** Returns what happens in ten seconds. */
async function run(timeline: Timeline, result: Result = 'elected') {
  const [timers, logger, term] = [new FakeTime(), new MemoryLogger(), new AbortController()]
  timers.advance(60_000)
  const startMs = timers.monotonicMs()
  const started: string[] = []
  let pending: readonly DueElection[] = []
  let calls = 0
  const dueNow = () => (++calls <= CALLS_MAX ? pending : assert.fail('The scheduler does not rest'))
  const scheduler = new ElectionScheduler(dueNow, {
    config: () => CONFIG,
    clock: timers,
    timers,
    logger,
    ended: term.signal,
    onFailure: (error) => started.push(String(error)),
    electUncleanly: async (partitions, recovery) => {
      started.push(`${timers.monotonicMs() - startMs}: ${recovery} ${partitions.map(({ index }) => index)}`)
      if (result === 'broken') throw new Error('broken')
      if (result === 'rejected') return new ProtocolError('REQUEST_TIMED_OUT')
      if (result === 'slow') await timers.sleep(3000)
      const failed =
        result === 'unreported' && recovery !== 'timeout' ? partitions.filter(({ topic }) => topic === 't') : []
      pending = pending.filter((one) => !partitions.includes(one) || failed.includes(one))
      const failure = { error: 'ELIGIBLE_LEADERS_NOT_AVAILABLE', replicas: 'silent' } as const
      return partitions.map((one) => ({
        topic: one.topic,
        index: one.index,
        ...(failed.includes(one) ? failure : { error: null }),
      }))
    },
  })
  for (const [atMs, next] of Object.entries(timeline)) {
    timers.after(Number(atMs), () => {
      if (next === 'the term ends') term.abort()
      else pending = next
      scheduler.schedule()
    })
  }
  await timers.run(10_000)
  return { started, lines: logger.lines, timers, scheduler, term }
}

const everySecond = (recovery: string, count: number) =>
  Array.from({ length: count }, (_, i) => `${i * 1000}: ${recovery} 0`)

const SCHEDULES: readonly [rule: string, Timeline, Result, started: readonly string[]][] = [
  ['logs are compared at once if all candidates are live', { 0: [due()] }, 'elected', ['0: complete 0']],
  ['an unclean election waits for no candidate', { 0: [{ ...WAITING, isUnclean: true }] }, 'elected', ['0: unclean 0']],
  [
    'an offline candidate is awaited until the timeout',
    { 0: [WAITING], 6999: [WAITING] },
    'elected',
    ['7000: timeout 0'],
  ],
  ['the wait ends when the candidate returns', { 0: [WAITING], 2000: [due()] }, 'elected', ['2000: complete 0']],
  [
    'each partition has its own timeout',
    { 0: [WAITING], 2000: [WAITING, { ...WAITING, index: 1 }] },
    'elected',
    ['7000: timeout 0', '9000: timeout 1'],
  ],
  [
    'a new leader epoch restarts the timeout',
    { 0: [WAITING], 2000: [{ ...WAITING, leaderEpoch: 6 }] },
    'elected',
    ['9000: timeout 0'],
  ],
  [
    'another topic of the same name restarts the timeout',
    { 0: [WAITING], 2000: [{ ...WAITING, topicId: 'new' }] },
    'elected',
    ['9000: timeout 0'],
  ],
  [
    'the timeout restarts if no replica could lead in between',
    { 0: [WAITING], 1000: [], 2000: [WAITING] },
    'elected',
    ['9000: timeout 0'],
  ],
  [
    'the wait for an operator does not count toward the timeout',
    { 0: [due({ needsOperator: true })], 2000: [WAITING] },
    'elected',
    ['9000: timeout 0'],
  ],
  ['an election that needs an operator never starts', { 0: [due({ needsOperator: true })] }, 'elected', []],
  [
    'no election starts after the end of the term',
    { 0: [WAITING], 2000: 'the term ends', 3000: [due()] },
    'elected',
    [],
  ],
  [
    'a running election is not started twice',
    { 0: [WAITING, due({ index: 1 })], 1000: [due({ index: 1 })], 2000: [] },
    'slow',
    ['0: complete 1'],
  ],
  [
    'an election can start as soon as the previous one has succeeded',
    { 0: [due()], 1: [due()] },
    'elected',
    ['0: complete 0', '1: complete 0'],
  ],
  [
    'a comparison is repeated each second until the timeout',
    { 0: [due()] },
    'unreported',
    [...everySecond('complete', 7), '7000: timeout 0'],
  ],
  [
    'one failed partition is enough for the backoff',
    { 0: [due(), due({ topic: 'u', index: 1 })], 1500: [] },
    'unreported',
    ['0: complete 0,1', '1000: complete 0'],
  ],
  ['a rejected election is repeated each second', { 0: [due()], 2500: [] }, 'rejected', everySecond('complete', 3)],
  [
    'an exception is reported, and the election is not repeated',
    { 0: [due()], 1000: [due()] },
    'broken',
    ['0: complete 0', 'Error: broken'],
  ],
]
for (const [rule, timeline, result, expected] of SCHEDULES) {
  test(rule, async () => {
    const { started, timers } = await run(timeline, result)
    assert.deepEqual([started, timers.pendingTimers], [expected, 0])
  })
}

const AWAITING = { event: 'election.awaiting-candidates', brokers: [2], timeoutMs: 7000 }
const UNREPORTED = {
  event: 'election.awaiting-log-reports',
  timeoutMs: 7000,
  count: 11,
  replicas: TEN_NAMES.map((name) => `${name}: silent`).join('; '),
}
const WARNINGS: readonly [rule: string, Timeline, Result, message: RegExp, fields: readonly object[]][] = [
  [
    'offline candidates are logged once',
    { 0: eleven({ awaited: [2] }), 1000: eleven({ awaited: [2] }) },
    'elected',
    /had an unclean shutdown/,
    [{ ...AWAITING, count: 11, partitions: TEN_NAMES }],
  ],
  [
    'the wait of a damaged partition has its own advice',
    { 0: [{ ...WAITING, isDamaged: true }] },
    'elected',
    /no replica is known to have all/,
    [{ ...AWAITING, count: 1, partitions: ['t-0'] }],
  ],
  [
    'partitions without candidates are logged once',
    {
      0: eleven({ needsOperator: true }),
      1000: eleven({ needsOperator: true }),
      2000: eleven({ needsOperator: true }),
    },
    'elected',
    /^(?!.*--unclean).*no candidates.* clone .*metadata\.store.*restart the broker on it/,
    [{ event: 'election.no-candidates', count: 11, partitions: TEN_NAMES }],
  ],
  ['missing reports are not logged for five seconds', { 0: eleven({}), 4500: [] }, 'unreported', /^$/, []],
  [
    'missing reports are logged after five seconds',
    { 0: eleven({}), 5500: [] },
    'unreported',
    /have not reported/,
    [UNREPORTED],
  ],
  ['missing reports are logged once', { 0: eleven({}) }, 'unreported', /have not reported/, [UNREPORTED]],
  [
    'a failed unclean election is not logged as a missing report',
    { 0: [due({ isUnclean: true })], 6500: [] },
    'unreported',
    /^$/,
    [],
  ],
  [
    'a late report is not logged as missing',
    { 0: [WAITING], 6000: [due()] },
    'elected',
    /had an unclean shutdown/,
    [{ ...AWAITING, count: 1, partitions: ['t-0'] }],
  ],
]
for (const [rule, timeline, result, message, expected] of WARNINGS) {
  test(rule, async () => {
    const { lines } = await run(timeline, result)
    assert.deepEqual(
      lines.map(({ fields }) => fields),
      expected,
    )
    assert.match(lines[0]?.message ?? '', message)
  })
}

test('disposal cancels the timeout, and waits for the running elections', async () => {
  const { scheduler, term, timers } = await run({ 9000: [WAITING, due({ index: 1 })] }, 'slow')
  const beforeMs = timers.monotonicMs()
  term.abort()
  const disposed = scheduler[Symbol.asyncDispose]().then(() => timers.monotonicMs() - beforeMs)
  assert.equal(timers.pendingTimers, 1)
  await timers.run(3000)
  assert.equal(await disposed, 2000)
  await (await run({})).scheduler[Symbol.asyncDispose]()
})

test('the time that an election still waits counts from when it became due, and is never negative', async () => {
  const { scheduler, timers } = await run({ 8000: [WAITING] }, 'rejected')
  assert.deepEqual([scheduler.leftMs(WAITING), scheduler.leftMs({ ...WAITING, index: 1 })], [5000, 7000])
  await timers.run(6000)
  assert.equal(scheduler.leftMs(WAITING), 0)
})
