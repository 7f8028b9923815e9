/** Runs the schedules of several processes against one broker, in simulated time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred, seededRandom } from '@ottla/base'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { BrokerFixture } from '@ottla/broker/testing/broker-fixture.ts'
import { createTopics } from '../admin/index.ts'
import { openClient } from '../client.ts'
import type { ClientEvent } from '../client-events.ts'
import { AssignedConsumer } from '../consumer/assigned-consumer.ts'
import { RequestTimeoutError } from '../errors.ts'
import { QueueConnection } from './queue-host.ts'
import { type Schedule, type ScheduleParts, startSchedule } from './schedule.ts'

/** The time of slot 0. The test begins half an interval later. */
const FIRST_MS = 1_800_000_000_000
const EVERY_MS = 4_000
const SETTINGS = { 'advertised.listeners': 'PLAINTEXT://broker:9092', 'transaction.state.log.num.partitions': '1' }

interface Processes {
  readonly time: FakeTime
  readonly connection: QueueConnection
  /** The failures that the processes have reported. */
  readonly failures: string[]
  /** Starts the schedule in a new process. */
  start(parts?: Partial<ScheduleParts>): Promise<Schedule>
  /** Waits until shortly after the slot with this number. */
  pass(slot: number): Promise<void>
}

/** Returns the committed jobs as the numbers of their slots, after it has checked their content. */
async function slotsAdded(scenario: (processes: Processes) => Promise<unknown>): Promise<number[]> {
  const time = new FakeTime({ wallMs: FIRST_MS + EVERY_MS / 2, isAlone: true })
  await using broker = await BrokerFixture.start({ settings: SETTINGS, time })
  const run = async (): Promise<number[]> => {
    const ports = { network: broker.network.join('client'), clock: time, timers: time, random: seededRandom(1) }
    const failures: string[] = []
    const onEvent = (event: ClientEvent): void => {
      if (event.type === 'queue-failed') failures.push(`${event.queue}: ${event.error.message}`)
    }
    await using client = await openClient({ bootstrap: 'broker:9092', ports, onEvent })
    await createTopics(client, [{ name: 'jobs', partitions: 1 }])
    await using cleanup = new AsyncDisposableStack()
    const connect = () =>
      cleanup.adopt(new QueueConnection(client, { deliveryTimeoutMs: 30_000 }), (one) => one.close())
    const closing = new AbortController()
    const next = (afterMs: number) => (Math.floor(afterMs / EVERY_MS) + 1) * EVERY_MS
    const record = { value: 'report', headers: [{ key: 'tenant', value: 'acme' }] }
    const same = {
      queue: 'q',
      name: 'daily',
      topic: 'jobs',
      order: 0,
      timing: String(EVERY_MS),
      next,
      catchUpMs: Infinity,
      record,
      prepare: async () => {},
    }
    const connection = connect()
    await scenario({
      time,
      connection,
      failures,
      start: (parts) => startSchedule(connect(), { ...same, closing: closing.signal, ...parts }),
      pass: (slot) => time.sleep(FIRST_MS + slot * EVERY_MS + 1_000 - time.wallMs()),
    }).finally(() => closing.abort())
    await time.sleep(100)
    const assignments = [{ topic: 'jobs', partition: 0, from: 'beginning', until: 'end' } as const]
    await using reader = await AssignedConsumer.open(client, { assignments, isolation: 'read_committed' })
    return await Array.fromAsync(reader.records(), ({ value, headers }) => {
      const fields = Object.fromEntries(headers.map((header) => [header.key, `${header.value}`]))
      const slot = fields['ottla-slot']
      assert.deepEqual(
        [`${value}`, fields],
        ['report', { tenant: 'acme', 'ottla-slot': slot, 'ottla-deliver-at': slot }],
      )
      return (Number(slot) - FIRST_MS) / EVERY_MS
    })
  }
  return await time.until(run(), { withinMs: 120_000 })
}

/** Runs the schedule until slot 1, and starts it again after slot 4. */
function restarting(parts: Partial<ScheduleParts>, meanwhile?: (processes: Processes) => Promise<unknown>) {
  return async (processes: Processes): Promise<void> => {
    const schedule = await processes.start()
    await processes.pass(1)
    await schedule.stop()
    await processes.pass(4)
    await meanwhile?.(processes)
    await processes.start(parts)
  }
}

function writingClaim(value: string | null) {
  return ({ connection }: Processes) => connection.producer.send('q.schedules', { key: 'daily', value })
}

/** Returns a `prepare` that fails from its second call on, while `isFailing` holds. */
function failing(error: Error, isFailing: () => boolean): () => Promise<void> {
  let calls = 0
  return async () => {
    if (calls++ > 0 && isFailing()) throw error
  }
}

const CASES: readonly (readonly [string, (processes: Processes) => Promise<unknown>, readonly number[]])[] = [
  [
    'a new schedule has no missed slots, and each later slot gets a job that is not delivered before the slot',
    async ({ start, pass }) => {
      const schedule = await start()
      assert.equal(schedule.nextMs, FIRST_MS + EVERY_MS)
      await pass(2)
      assert.equal(schedule.nextMs, FIRST_MS + 3 * EVERY_MS)
    },
    [1, 2],
  ],
  [
    'a start retries a temporary failure, and a second process writes no claim while no slot is due',
    async ({ start, pass }) => {
      const errors = [new RequestTimeoutError('slow')]
      await start({
        prepare: async () => {
          if (errors.length > 0) throw errors.pop()
        },
      })
      await pass(1)
      await start({ prepare: () => Promise.reject(new TypeError('no claim is needed')) })
    },
    [1],
  ],
  ['a restart makes up the missed slots', restarting({}), [1, 2, 3, 4]],
  ['a restart makes up only the slots within catchUpMs', restarting({ catchUpMs: 1.5 * EVERY_MS }), [1, 3, 4]],
  ['a schedule with another name has no missed slots', restarting({ name: 'weekly' }), [1]],
  ['a tombstone makes it a new schedule', restarting({}, writingClaim(null)), [1]],
  ['a claim covers the slots up to its time', restarting({}, writingClaim(`${FIRST_MS + 3 * EVERY_MS}`)), [1, 4]],
  [
    'a process that has lost its claim for several slots adds those that the winner has not',
    async ({ start, pass, time }) => {
      await (await start()).stop()
      await pass(2)
      const resumed = deferred<void>()
      const slower = start({ prepare: () => resumed.promise })
      await time.sleep(500)
      await start({ next: (afterMs) => (afterMs < FIRST_MS + EVERY_MS ? FIRST_MS + EVERY_MS : Infinity) })
      resumed.resolve()
      await slower
    },
    [1, 2],
  ],
  [
    'a stop waits for the claim in flight',
    async ({ start, pass, time }) => {
      const schedule = await start({ prepare: () => time.sleep(1_500) })
      await pass(1)
      await schedule.stop()
      assert.equal(schedule.nextMs, FIRST_MS + 2 * EVERY_MS)
    },
    [1],
  ],
  [
    'a start fails if the topic of the claims cannot be set up',
    ({ start }) =>
      assert.rejects(start({ queue: 'no topic' }), { error: 'INVALID_TOPIC_EXCEPTION', message: /configuration/ }),
    [],
  ],
  [
    'a wall clock that is set forward is noticed within 10 s',
    async ({ start, time }) => {
      const slotMs = FIRST_MS + 100 * EVERY_MS
      await start({ next: (afterMs) => (afterMs < slotMs ? slotMs : Infinity) })
      time.jumpWall(100 * EVERY_MS)
      await time.sleep(10_500)
    },
    [100],
  ],
  [
    'a start resolves after its first claim, and the other missed slots follow',
    async ({ start, time }) => {
      await (await start()).stop()
      time.jumpWall(21 * EVERY_MS)
      assert.equal((await start()).nextMs, FIRST_MS + 21 * EVERY_MS)
      await time.sleep(500)
    },
    Array.from({ length: 21 }, (_, i) => i + 1),
  ],
  [
    'a process wakes up less than 50 ms after a slot, and does not wait if it is awake at the slot',
    async ({ start, pass, time }) => {
      const [slots, lateMs] = [[4, 5].map((slot) => FIRST_MS + slot * EVERY_MS), [] as number[]]
      const next = (afterMs: number) => {
        // The first slot is one longest sleep away.
        if (time.wallMs() < slots[0]!) time.jumpWall(slots[0]! - 10_000 - time.wallMs())
        return slots.find((ms) => ms > afterMs) ?? Infinity
      }
      await start({ next, prepare: async () => lateMs.push(time.wallMs() % EVERY_MS) })
      await pass(5)
      assert.ok(lateMs[1] === 0 && lateMs[2]! > 0 && lateMs[2]! < 50, `${lateMs}`)
    },
    [4, 5],
  ],
  [
    'a temporary failure is reported when it has lasted exactly for the delivery timeout',
    async ({ start, pass, time, failures }) => {
      let [calls, failedMs] = [0, 0]
      const prepare = async () => {
        if (++calls === 2) failedMs = time.monotonicMs()
        else if (calls === 3) await time.sleep(failedMs + 30_000 - time.monotonicMs())
        else return
        throw new RequestTimeoutError('slow')
      }
      await start({ next: (afterMs) => (afterMs < FIRST_MS + EVERY_MS ? FIRST_MS + EVERY_MS : Infinity), prepare })
      await pass(9)
      assert.deepEqual(failures, ['q: slow'])
    },
    [1],
  ],
  [
    'a permanent failure is reported at once, and the slot gets its job afterwards',
    async ({ start, pass, failures }) => {
      await start({ prepare: failing(new TypeError('broken'), () => failures.length === 0) })
      await pass(1)
      assert.deepEqual(failures, ['q: broken'])
    },
    [1],
  ],
  [
    'a temporary failure is reported only when it has lasted for the delivery timeout without a success',
    async ({ start, pass, failures }) => {
      let isFailing = true
      const next = (afterMs: number) =>
        [1, 11].map((slot) => FIRST_MS + slot * EVERY_MS).find((ms) => ms > afterMs) ?? Infinity
      await start({ next, prepare: failing(new RequestTimeoutError('slow'), () => isFailing) })
      await pass(2)
      isFailing = false
      await pass(10)
      isFailing = true
      await pass(18)
      assert.equal(failures.length, 0)
      await pass(20)
      assert.equal(failures[0], 'q: slow')
    },
    [1],
  ],
]

for (const [rule, scenario, slots] of CASES) test(rule, async () => assert.deepEqual(await slotsAdded(scenario), slots))
