/**
 * Lets released clients and today's client take turns on one queue. The last release may overlap with today's, and take
 * over again. Release 0.3.0, whose schedules have another format, only leaves its queues behind.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { systemClock, systemTimers } from '@ottla/base/time'
import { type ClientEvent, formats } from '@ottla/client'
import { Kafka } from '@ottla/client/kafka'
import { TestCluster } from '@ottla/testing'
import { commandOf, type Release, releases } from '../../support/releases.ts'
import { waitUntil } from '../../support/wait-until.ts'

const DAY_MS = 24 * 3_600_000
const TICK = { name: 'ticks', everyMs: 200 }
const DEFINITION = { value: formats.text, result: formats.text }

async function clientOf({ commit }: Release): Promise<typeof Kafka> {
  const command = pathToFileURL(await commandOf(commit))
  return (await import(new URL('../../client/src/kafka.ts', command).href)).Kafka
}

const Old = await clientOf(releases().find(({ name }) => name === '0.3.0')!)
const Last = await clientOf(releases().at(-1)!)

async function startFixture() {
  const stack = new AsyncDisposableStack()
  const cluster = stack.use(await TestCluster.start())
  const events: ClientEvent[] = []
  /** Starts a process, whose clock begins at the given time. */
  const open = (Client: typeof Kafka, at?: string) => {
    const shiftMs = at === undefined ? 0 : Date.parse(at) - systemClock.wallMs()
    const clock = { wallMs: () => systemClock.wallMs() + shiftMs, monotonicMs: () => systemClock.monotonicMs() }
    const onEvent = (event: ClientEvent): void => void events.push(event)
    const kafka = stack.use(new Client({ brokers: cluster.bootstrap, ports: { clock, timers: systemTimers }, onEvent }))
    return { kafka, queue: kafka.queue('mails', DEFINITION) }
  }
  const slots = async (): Promise<number[]> =>
    (await cluster.records('mails')).map(({ headers }) =>
      Number(headers.find(({ key }) => key === 'ottla-slot')!.value),
    )
  const failures = (): string[] => events.filter(({ level }) => level === 'error').map(({ message }) => message)
  return { cluster, events, open, slots, failures, [Symbol.asyncDispose]: () => stack.disposeAsync() }
}

const until = (condition: () => boolean | Promise<boolean>) => waitUntil(String(condition), condition)

/** Each deployment is a client, a day of 2025, and the day of the month on which its schedule runs. */
for (const [rule, deployments, days] of [
  [
    'an upgrade adds no job, and a rollback adds none either',
    [
      [Old, '01-05', 10],
      [Old, '01-11', 10],
      [Kafka, '01-20', 10],
      [Last, '01-25', 10],
    ],
    ['01-10'],
  ],
  [
    'an upgrade and a rollback make up a missed slot',
    [
      [Old, '01-05', 10],
      [Old, '01-11', 10],
      [Kafka, '02-11', 10],
      [Last, '03-11', 10],
    ],
    ['01-10', '02-10', '03-10'],
  ],
  [
    'an upgrade that also moves the schedule adds no job for the past',
    [
      [Old, '01-05', 10],
      [Old, '01-11', 10],
      [Kafka, '01-20', 15],
      [Kafka, '02-16', 15],
    ],
    ['01-10', '02-15'],
  ],
] as const) {
  test(rule, async () => {
    await using fixture = await startFixture()
    for (const [Client, day, dayOfMonth] of deployments) {
      const { kafka, queue } = fixture.open(Client, `2025-${day}T12:00:00Z`)
      await queue.schedule('invoices', { name: 'monthly', cron: `0 9 ${dayOfMonth} * *` })
      await kafka.close()
    }
    assert.deepEqual(
      (await fixture.slots()).map((slot) => new Date(slot).toISOString().slice(5, 10)),
      days,
    )
  })
}

test('an upgrade that also adds a day to the schedule adds no job for the past', async (t) => {
  await using fixture = await startFixture()
  for (const [Client, day, days] of [
    [Old, '01-05', '10'],
    [Old, '01-11', '10'],
    [Kafka, '01-20', '10,15'],
  ] as const) {
    const { kafka, queue } = fixture.open(Client, `2025-${day}T12:00:00Z`)
    await queue.schedule('invoices', { name: 'monthly', cron: `0 9 ${days} * *` })
    await kafka.close()
  }
  const days = (await fixture.slots()).map((slot) => new Date(slot).getUTCDate())
  assert.equal(days[0], 10)
  t.todo('A schedule that changes together with the upgrade from 0.3.0 can get a job for the past')
  assert.deepEqual(days, [10])
})

test('each slot gets one job while processes of both releases start, overlap and stop', async () => {
  await using fixture = await startFixture()
  const passSlots = async (): Promise<void> => {
    const untilMs = Date.now() + 4 * TICK.everyMs
    await until(async () => (await fixture.slots()).at(-1)! > untilMs)
  }
  let running: Kafka | null = null
  for (const Client of [Last, Kafka, Last, Kafka]) {
    const { kafka, queue } = fixture.open(Client)
    await queue.schedule('tick', TICK)
    await passSlots()
    await running?.close()
    running = kafka
    await passSlots()
  }
  const slots = await fixture.slots()
  assert.deepEqual(
    slots,
    slots.map((_, index) => slots[0]! + index * TICK.everyMs),
  )
  assert.deepEqual(fixture.failures(), [])
})

for (const [direction, First, Second] of [
  ['an upgrade from 0.3.0', Old, Kafka],
  ['a rollback', Kafka, Last],
] as const) {
  test(`ids, results, delayed jobs and retries continue after ${direction}`, async () => {
    await using fixture = await startFixture()
    const runs: string[] = []
    const handler = ({ value, attempt }: { value: string; attempt: number }): string => {
      runs.push(`${value} ${attempt}`)
      if (value === 'retried' && attempt === 1) throw new Error('Not yet')
      return `sent ${value}`
    }
    const first = fixture.open(First)
    const added = [
      await first.queue.add('done', { id: 'a' }),
      await first.queue.add('retried'),
      await first.queue.add('delayed', { delayMs: 600_000 }),
    ]
    void first.queue.work(handler, { backoff: { firstMs: 60_000, maxMs: 60_000 } })
    await until(() => fixture.events.some(({ type }) => type === 'record-released'))
    await first.kafka.close()
    const { queue } = fixture.open(Second)
    assert.equal((await queue.add('again', { id: 'a' })).isDuplicate, true)
    await fixture.cluster.advanceClock(601_000)
    void queue.work(handler)
    assert.deepEqual(await Promise.all(added.map((job) => queue.result(job))), [
      'sent done',
      'sent retried',
      'sent delayed',
    ])
    assert.deepEqual([runs.toSorted(), fixture.failures()], [['delayed 1', 'done 1', 'retried 1', 'retried 2'], []])
  })

  test(`a rate limit counts the attempts from before ${direction}`, async () => {
    await using fixture = await startFixture()
    // The brokers' clock moves to the start of a window, so that the test stays within it.
    await fixture.cluster.advanceClock(DAY_MS - (Date.now() % DAY_MS) + 1_000)
    let runs = 0
    for (const [Client, total] of [
      [First, 2],
      [Second, 3],
    ] as const) {
      const queue = fixture.open(Client).kafka.queue('mails', { value: formats.text, priorities: true })
      await Promise.all([queue.add('a'), queue.add('b')])
      const draining = new AbortController()
      const working = queue.work(() => void runs++, { rateLimit: { max: 3, perMs: DAY_MS }, signal: draining.signal })
      await until(
        async () => runs >= total && (await fixture.cluster.records('mails.tickets')).length >= 2 * (total - 1),
      )
      draining.abort()
      await assert.rejects(working, { name: 'AbortError' })
    }
    const { waiting, active, dead } = await fixture.open(Kafka).queue.counts()
    assert.deepEqual({ runs, left: waiting + active, dead }, { runs: 3, left: 1, dead: 0 })
  })
}

test('a worker of the last release continues the copies of postponed and blocked jobs, with their attempts and results', async () => {
  await using fixture = await startFixture()
  const { kafka, queue } = fixture.open(Kafka)
  const added = [await queue.add('postponed', { id: 'a' }), await queue.add('blocked')]
  const down = Object.assign(new Error('Down'), { blame: 'transient' })
  void queue.work(({ value, postpone }) => (value === 'postponed' ? postpone('5m') : Promise.reject(down)), {
    backoff: { firstMs: 300_000, maxMs: 300_000 },
  })
  await fixture.cluster.caughtUp('mails')
  await kafka.close()
  await fixture.cluster.advanceClock(300_000)
  const released = fixture.open(Last).queue
  void released.work(({ value, attempt, id, offset }) => `${value} ${attempt} ${id} ${offset}`)
  assert.deepEqual(await Promise.all(added.map((job) => released.result(job))), [
    `postponed 1 a ${added[0]!.offset}`,
    `blocked 1 null ${added[1]!.offset}`,
  ])
})

test('a caller of the last release learns that a result was rejected', async () => {
  await using fixture = await startFixture()
  void fixture.open(Kafka).queue.work(() => 'x'.repeat(2_000_000))
  const { queue } = fixture.open(Last)
  await assert.rejects(queue.result(await queue.add('mail')), { name: 'JobFailedError', message: /has finished/ })
})
