import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { HealthMonitor } from './health-monitor.ts'

const FINE = { verdict: 'fine', lagSeconds: 0, lags: {}, problems: [], lacksLeader: false, isUnread: false }
const PROBLEM = { kind: 'group-stuck', severity: 'error', subject: 'a', sinceMs: 5_000 }
const STUCK = { ...FINE, verdict: 'stuck', lagSeconds: 999, problems: [PROBLEM], stuck: [{ topic: 't', partition: 1 }] }
const OF_STUCK = [
  'ottla_problem{kind="group-stuck",severity="error",subject="a"} 1',
  'ottla_problem_start_time_seconds{kind="group-stuck",severity="error",subject="a"} 5',
  'ottla_group_verdict{consumergroup="a",verdict="stuck"} 1',
]
const STUCK_PARTITION = 'ottla_group_stuck{consumergroup="a",topic="t",partition="1"} 1'

function monitored() {
  const [time, logger, urls] = [new FakeTime(), new MemoryLogger(), [] as string[]]
  let respond = async (): Promise<unknown> => []
  const query = (url: string) => {
    urls.push(url)
    return respond()
  }
  const monitor = new HealthMonitor({ query, clock: time, timers: time, logger, signal: new AbortController().signal })
  /** Returns the samples that are not 0, and the lag in seconds of each group that needs no estimate. */
  const scrape = async (groups: string[], response: object | Error | 'hangs', hasCluster = false) => {
    respond = async () =>
      response === 'hangs'
        ? await Promise.withResolvers().promise
        : response instanceof Error
          ? Promise.reject(response)
          : response
    await time.run(40_000)
    const judged = await time.until(monitor.judge({ brokerId: 1, groups, hasCluster }))
    return [
      ...(judged.metrics.match(/^o.* [1-9]\d*$/gm) ?? []),
      ...Array.from(judged.groups, ([name, { lagSeconds }]) => `${name} ${lagSeconds}`),
    ]
  }
  return { scrape, logger, urls }
}

test('a failed judgement keeps the problems, withdraws good verdicts, is counted, and is logged once', async () => {
  const { scrape, logger } = monitored()
  const judged = await scrape(
    ['a', 'b'],
    [
      { name: 'a', ...STUCK },
      { name: 'b', ...FINE },
    ],
  )
  assert.deepEqual(judged, [
    ...OF_STUCK,
    'ottla_group_verdict{consumergroup="b",verdict="fine"} 1',
    STUCK_PARTITION,
    'a 999',
    'b 0',
  ])
  const unknown = [
    'ottla_group_verdict{consumergroup="b",verdict="unknown"} 1',
    STUCK_PARTITION,
    'ottla_health_unknown{part="groups"} 2',
  ]
  for (const failure of [new Error('planted'), [], new Error('planted'), []])
    assert.deepEqual(await scrape(['a', 'b'], failure), [...OF_STUCK, ...unknown, 'a 999'])
  assert.deepEqual(await scrape([], []), [])
  assert.deepEqual(
    logger.lines.map(({ fields }) => fields.event),
    ['health.unknown', 'health.known'],
  )
})

test('a missing leader does not end a problem, but a complete judgement does', async () => {
  const { scrape } = monitored()
  await scrape(['a'], [{ name: 'a', ...STUCK }])
  assert.ok((await scrape(['a'], [{ name: 'a', ...FINE, lacksLeader: true }])).includes(STUCK_PARTITION))
  assert.deepEqual(await scrape(['a'], [{ name: 'a', ...FINE }]), [
    'ottla_group_verdict{consumergroup="a",verdict="fine"} 1',
    'a 0',
  ])
})

test('a group whose waiting record cannot be read is unknown, and gets an estimate', async () => {
  const { scrape } = monitored()
  assert.deepEqual(await scrape(['a'], [{ name: 'a', ...FINE, verdict: null, lagSeconds: null, isUnread: true }]), [
    'ottla_group_verdict{consumergroup="a",verdict="unknown"} 1',
    'ottla_health_unknown{part="groups"} 1',
  ])
})

test('the group with the empty id is left to the estimate, and is no failure', async () => {
  const { scrape, urls } = monitored()
  assert.deepEqual([await scrape([''], []), urls], [[], []])
})

test('a judge that hangs delays no scrape, and soon counts as failed', async () => {
  const { scrape, urls } = monitored()
  const unknown = 'ottla_group_verdict{consumergroup="a",verdict="unknown"} 1'
  for (let i = 0; i < 2; i++) assert.deepEqual(await scrape(['a'], 'hangs', true), [unknown, 'a null'])
  assert.equal(urls.length, 2)
  assert.deepEqual(await scrape(['a'], 'hangs', true), [
    unknown,
    'ottla_health_unknown{part="groups"} 1',
    'ottla_health_unknown{part="cluster"} 1',
  ])
})

test('a broker that is no longer the controller stops reporting the cluster', async () => {
  const { scrape } = monitored()
  assert.deepEqual(await scrape([], [{ ...PROBLEM, sinceMs: null }], true), [OF_STUCK[0]])
  assert.deepEqual(await scrape([], []), [])
})

test('many groups are judged in batches, with their names intact', async () => {
  const { scrape, urls } = monitored()
  const names = Array.from({ length: 150 }, (_, i) => `a&b "${i}"`)
  await scrape(names, [])
  assert.deepEqual(
    urls.map((url) => new URL(url, 'http://host').searchParams.getAll('name')),
    [names.slice(0, 100), names.slice(100)],
  )
})
