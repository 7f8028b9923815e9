/**
 * Tests that a member delivers records only while its session is known to be alive, against a broker in simulated time.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { aborted } from '@ottla/base'
import { DescribeConfigs } from '@ottla/protocol/apis/32-describe-configs.ts'
import { Coordinator } from '../coordinator.ts'
import type { Kafka } from '../kafka.ts'
import { nextFixture } from '../testing/group-fixture.ts'
import { type Application, runApplication } from '../testing/queue-fixture.ts'
import { ClassicMember } from './group/classic-member.ts'
import type { GroupConsumer } from './group-consumer.ts'
import type { GroupConsumerOptions } from './group-consumer-options.ts'

/** It differs from the default, which a member of the consumer protocol would otherwise assume. */
const SESSION_MS = 50_000
const WORK_MS = 2000
const RECORD_COUNT = 50

type Work = (signal?: AbortSignal) => Promise<void>

const WAYS: Record<string, (consumer: GroupConsumer, work: Work) => Promise<void>> = {
  forEach: (consumer, work) => consumer.forEach(async (_, { signal }) => await work(signal)),
  keys: (consumer, work) =>
    consumer.forEach(async (_, { signal }) => await work(signal), { concurrency: { keys: 50 } }),
  forEachBatch: (consumer, work) => consumer.forEachBatch((_, { signal }) => work(signal)),
  records: async (consumer, work) => {
    for await (const _ of consumer.records()) await work()
  },
  batches: async (consumer, work) => {
    for await (const _ of consumer.batches()) await work()
  },
}

/** Starts a member that has a backlog in each of its partitions, with one record per batch. */
async function firstMember({ open }: Application, protocol: 'classic' | 'consumer', partitions = 1) {
  const events: string[] = []
  const kafka = open({
    onEvent: ({ type }) => void (['assigned', 'revoked', 'lost'].includes(type) && events.push(type)),
  })
  const admin = await kafka.admin()
  await admin.createTopics([{ name: 't', partitions }])
  const changes = [{ name: 'consumer.session.timeout.ms', operation: 'set', value: `${SESSION_MS}` } as const]
  await admin.incrementalAlterConfigs([{ resource: { type: 'group', name: 'g' }, changes }])
  for (let count = 0; count < RECORD_COUNT; count++) await kafka.send('t', { key: 'k', value: 'v' })
  const options: GroupConsumerOptions = {
    group: 'g',
    topics: ['t'],
    from: 'beginning',
    protocol,
    processingTimeoutMs: 150_000,
    ...(protocol === 'classic' && { sessionTimeoutMs: SESSION_MS }),
  }
  const join = async (process: Kafka): Promise<GroupConsumer> => {
    const consumer = await process.consumer(options)
    while (consumer.assignment.length === 0) await consumer.ready()
    return consumer
  }
  return { consumer: await join(kafka), join, events, options }
}

for (const protocol of ['classic', 'consumer'] as const) {
  for (const [way, consume] of Object.entries(WAYS)) {
    test(`${protocol}, ${way}: a member that is cut off begins no record after a takeover, and later rejoins`, () =>
      runApplication(async (application) => {
        const { time, network, open } = application
        const { consumer, join, events } = await firstMember(application, protocol)
        let count = 0
        const reading = consume(consumer, async () => {
          count++
          await time.sleep(WORK_MS)
        })
        await time.sleep(1000)
        network.cut('broker', 'process-0')
        const second = await join(open())
        const countAtTakeover = count
        assert.equal(consumer.isAssignmentCurrent, false)
        await time.sleep(10_000)
        assert.ok(count === countAtTakeover && count > 20 && count < RECORD_COUNT, `${countAtTakeover}, ${count}`)
        await second.leave()
        network.heal('broker', 'process-0')
        while (count === countAtTakeover) await time.sleep(1000)
        assert.deepEqual(events, ['assigned', 'lost', 'assigned'])
        await consumer.leave()
        await reading
      }))
  }

  test(`${protocol}: the signal of a running handler aborts when the member learns of the takeover`, () =>
    runApplication(async (application) => {
      const { consumer, join } = await firstMember(application, protocol)
      let reason: unknown
      void consumer.forEach(async (_, { signal }) => {
        await aborted(signal)
        reason = signal.reason
      })
      await application.time.sleep(1000)
      application.network.cut('broker', 'process-0')
      await join(application.open())
      assert.equal(reason, undefined)
      application.network.heal('broker', 'process-0')
      await application.time.sleep(40_000)
      assert.match(String(reason), /has lost the partition/)
    }))

  test(`${protocol}: an outage within the session timeout causes no pause, abort, rebalance or redelivery`, () =>
    runApplication(async (application) => {
      const { time, network } = application
      const { consumer, events } = await firstMember(application, protocol)
      const begunMs: number[] = []
      void consumer.forEach(async ({ offset }, { signal }) => {
        assert.equal(offset, begunMs.push(time.monotonicMs()) - 1)
        await time.sleep(WORK_MS, { signal })
      })
      await time.sleep(100)
      network.cut('broker', 'process-0')
      await time.sleep(SESSION_MS - 4000)
      network.reset('broker', 'process-0')
      network.heal('broker', 'process-0')
      await time.sleep(RECORD_COUNT * WORK_MS)
      assert.deepEqual([begunMs.length, events], [RECORD_COUNT, ['assigned']])
      assert.ok(begunMs.at(-1)! - begunMs[0]! < RECORD_COUNT * WORK_MS - WORK_MS / 2)
    }))

  test(`${protocol}: a member whose session has survived an outage repeats nothing that it has finished`, () =>
    runApplication(async (application) => {
      const { time, network } = application
      const { consumer, events } = await firstMember(application, protocol)
      const offsets: number[] = []
      void consumer.forEach(async ({ offset }) => {
        offsets.push(offset)
        await time.sleep(WORK_MS)
      })
      await time.sleep(100)
      // Requests still arrive, so the session lasts until one timeout after the first unanswered heartbeat.
      network.cutOneWay('broker', 'process-0')
      await time.sleep(45_000)
      network.heal('broker', 'process-0')
      await time.sleep(RECORD_COUNT * WORK_MS)
      const expected = [...Array(RECORD_COUNT).keys()]
      assert.deepEqual([offsets, events], [expected, ['assigned']])
    }))
}

for (const timeout of ['processingTimeoutMs', 'rebalanceTimeoutMs']) {
  test(`a member that is cut off is not replaced during its lease, even with a short ${timeout}`, () =>
    runApplication(async ({ open, network }) => {
      const kafka = open()
      await (await kafka.admin()).createTopics([{ name: 't' }])
      const options = { group: 'g', topics: ['t'], protocol: 'classic', [timeout]: 8000 } as const
      const first = await kafka.consumer(options)
      void first.forEach(() => {})
      await first.ready()
      network.cut('broker', 'process-0')
      const second = await open().consumer(options)
      void second.forEach(() => {})
      while (second.assignment.length === 0) await second.ready()
      assert.equal(first.isAssignmentCurrent, false)
    }))
}

test('a cooperative member keeps its lease through a rebalance that outlasts the session timeout', () =>
  runApplication(async (application) => {
    const { time, open } = application
    const { consumer, options } = await firstMember(application, 'classic', 2)
    const slow = open()
    const onAssigned = () => time.sleep(2 * SESSION_MS)
    const second = await slow.consumer({ ...options, onAssigned })
    while (second.assignment.length === 0) await time.sleep(500)
    await open().consumer(options)
    for (let waitedMs = 0; waitedMs < 2 * SESSION_MS; waitedMs += 1000) {
      assert.equal(consumer.isAssignmentCurrent, true)
      await time.sleep(1000)
    }
  }))

test("with a broker that does not report the session timeout, the member uses the group's configuration", async () => {
  const { broker, time, join } = await nextFixture()
  const configs = [
    {
      name: 'consumer.session.timeout.ms',
      value: '7000',
      readOnly: false,
      isSensitive: false,
      synonyms: [],
      documentation: null,
    },
  ]
  broker.on(DescribeConfigs, ({ resources }) => ({
    results: resources.map((one) => ({ ...one, errorCode: 0, errorMessage: null, configs })),
  }))
  broker.hangUp()
  await time.run(1000)
  const consumer = await join()
  broker.hang()
  await time.run(5500)
  assert.equal(consumer.isAssignmentCurrent, true)
  await time.run(1500)
  assert.equal(consumer.isAssignmentCurrent, false)
})

test('if the session timeout is unknown, the lease outlasts a long heartbeat interval', async () => {
  const { time, script, join } = await nextFixture()
  script.next = () => ({ heartbeatIntervalMs: 60_000 })
  const consumer = await join()
  for (let waitedMs = 0; waitedMs < 130_000; waitedMs += 10_000) {
    assert.equal(consumer.isAssignmentCurrent, true)
    await time.run(10_000)
  }
})

test('the time that a leader takes to assign does not shorten its lease', () =>
  runApplication(async ({ time, open }) => {
    const client = await open().client()
    const stopping = new AbortController()
    const held: boolean[] = []
    const member: ClassicMember = new ClassicMember(
      {
        type: 'slow',
        beforeJoin: () => null,
        protocols: async () => [{ name: 'slow', metadata: Buffer.alloc(0) }],
        assign: ({ memberId }) => time.sleep(9500).then(() => [{ memberId, assignment: Buffer.alloc(0) }]),
        adopt: async () => {},
        watch: async () => void (held.push(member.isAssignmentCurrent) === 4 && stopping.abort()),
        lose: async () => {},
        fail: assert.ifError,
      },
      {
        client,
        coordinator: new Coordinator(client, 'g'),
        lane: 'member slow',
        groupInstanceId: null,
        sessionTimeoutMs: 10_000,
        rebalanceTimeoutMs: 60_000,
        heartbeatIntervalMs: 3000,
      },
    )
    await member.run(stopping.signal)
    assert.deepEqual(held, [true, true, true, true])
  }))

test('a share consumer does not deliver a record whose lock has run out while the response was under way', () =>
  runApplication(async ({ time, network, open }) => {
    const kafka = open({ requestTimeoutMs: 60_000 })
    await (await kafka.admin()).createTopics([{ name: 't' }])
    const consumer = await kafka.shareConsumer({ group: 'g', topics: ['t'] })
    const deliveries: number[] = []
    void consumer.forEach(({ deliveryCount }) => void deliveries.push(deliveryCount))
    const other = open()
    await other.client()
    await time.sleep(1100)
    network.cutOneWay('broker', 'process-0')
    await other.send('t', { value: 'v' })
    await time.sleep(35_000)
    network.heal('broker', 'process-0')
    await time.sleep(10_000)
    assert.deepEqual(deliveries, [2])
  }))
