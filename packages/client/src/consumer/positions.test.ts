import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { eachSeed, IS_NIGHTLY } from '@ottla/base/testing/seeds.ts'
import type { ClientEvent } from '../client-events.ts'
import type { Kafka } from '../kafka.ts'
import { type Application, runApplication } from '../testing/queue-fixture.ts'
import type { Assignment } from './assigned-consumer.ts'
import type { GroupConsumerOptions } from './group-consumer-options.ts'

async function setUp({ open, time }: Application, names = ['t']) {
  const kafka = open()
  const [admin, producer] = [await kafka.admin(), await kafka.producer()]
  await admin.createTopics(names.map((name) => ({ name, partitions: 2 })))
  const send = async (topic: string, partition: number, value: string): Promise<void> =>
    void (await producer.send(topic, { partition, value }))
  for (const name of names) for (const partition of [0, 1]) await send(name, partition, 'history')
  const resets: string[] = []
  const warnings: string[] = []
  const onEvent = (event: ClientEvent): void => {
    if (event.type === 'warning') warnings.push(event.message)
    if (event.type === 'offset-reset')
      resets.push(`${event.topic}-${event.partition} from ${event.offset} to ${event.newOffset}`)
  }
  /** Runs a process for a while, and returns the values that it has received. */
  const read = async (options: Partial<GroupConsumerOptions> = {}): Promise<string[]> => {
    await using process = open({ onEvent })
    const values: string[] = []
    const consumer = await process.consumer({ group: 'g', ...(!options.pattern && { topics: ['t'] }), ...options })
    void consumer.forEach(({ value }) => void values.push(`${value}`))
    await time.sleep(10_000)
    return values.sort()
  }
  return { admin, send, read, resets, warnings }
}

for (const from of [undefined, 'beginning'] as const)
  test(`from: ${from}: a group whose next records were deleted continues at the oldest stored one, and says so`, async () => {
    await runApplication(async (application) => {
      const { admin, send, read, resets, warnings } = await setUp(application)
      await read(from && { from })
      for (const value of 'abcde') await send('t', 1, value)
      for (const value of 'xy') await send('t', 0, value)
      await admin.deleteRecords([2, 4].map((beforeOffset, partition) => ({ topic: 't', partition, beforeOffset })))
      assert.deepEqual(await read(from && { from }), ['d', 'e', 'y'])
      assert.deepEqual(resets.sort(), ['t-0 from 1 to 2', 't-1 from 1 to 4'])
      assert.equal(warnings.length, 2)
      assert.match(
        warnings.sort()[1]!,
        /^\[OTTLA_RECORDS_DELETED\] Up to 3 records of "t-1" were deleted .* offsets 1 to 3\./,
      )
    })
  })

test('a group whose offsets are all 0 has started, and reads an added partition from its beginning', () =>
  runApplication(async (application) => {
    const { admin, send, read } = await setUp(application, ['other'])
    await admin.createTopics([{ name: 't' }])
    await read()
    await admin.createPartitions([{ name: 't', total: 2 }])
    await send('t', 1, 'a')
    assert.deepEqual(await read(), ['a'])
  }))

test('an open transaction does not move the position of a timestamp, for a reader or a seek', () =>
  runApplication(async ({ open, time }) => {
    const kafka = open()
    await (await kafka.admin()).createTopics([{ name: 't' }])
    const send = (value: string, timestampMs: number) => kafka.send('t', { value, timestampMs })
    await send('a', 1000)
    const committing = (await kafka.producer({ transactionalId: 'open' })).transaction(async (transaction) => {
      await transaction.send('t', { value: 'b', timestampMs: 2000 })
      await send('c', 3000)
      await send('d', 4000)
      await time.sleep(20_000)
    })
    await time.sleep(1000)
    const read = async (range: Pick<Assignment, 'from' | 'until'>): Promise<string> => {
      const reader = await kafka.reader({ assignments: [{ topic: 't', partition: 0, ...range }] })
      return (await Array.fromAsync(reader.records(), ({ value }) => value)).join()
    }
    const seek = async (): Promise<string> => {
      const consumer = await kafka.consumer({ group: 'g', topics: ['t'], from: 'beginning' })
      await consumer.seek({ timestampMs: 4000 })
      return `${(await consumer.records().next()).value?.value}`
    }
    const results = await Promise.all([
      read({ from: 'beginning', until: { timestampMs: 4000 } }),
      read({ from: { timestampMs: 4000 }, until: { timestampMs: 9000 } }),
      read({ from: 'beginning', until: 'end' }),
      seek(),
    ])
    await committing
    assert.deepEqual(results, ['a,b,c', 'd', 'a', 'd'])
  }))

test('a consumer that never commits gets its start back, but the group shows no offset that could look stuck', async () => {
  await runApplication(async (application) => {
    const { admin, send, read } = await setUp(application)
    assert.deepEqual(await read({ autoCommit: false }), [])
    await send('t', 0, 'a')
    assert.deepEqual(await read({ autoCommit: false }), ['a'])
    assert.deepEqual(await read({ autoCommit: false }), ['a'])
    assert.deepEqual(await admin.listGroupOffsets('g'), [])
  })
})

test('a topic that is added to the subscription starts at its end, and one that a pattern finds later at its beginning', async () => {
  await runApplication(async (application) => {
    const { admin, send, read } = await setUp(application, ['t', 'u'])
    await read()
    await read({ group: 'p', pattern: '[tv]' })
    await admin.createTopics([{ name: 'v' }])
    await send('v', 0, 'a')
    assert.deepEqual(await read({ topics: ['t', 'u'] }), [])
    assert.deepEqual(await read({ group: 'p', pattern: '[tv]' }), ['a'])
  })
})

test('a topic that is created under a running consumer is read from its beginning after a restart too', async () => {
  await runApplication(async (application) => {
    const { admin, send, read } = await setUp(application, ['other'])
    const reading = read({ autoCommit: false })
    await application.time.sleep(1000)
    await admin.createTopics([{ name: 't' }])
    await send('t', 0, 'a')
    assert.deepEqual([await reading, await read({ autoCommit: false })], [['a'], ['a']])
  })
})

const AWAITING: Partial<GroupConsumerOptions>[] = [
  { topics: ['t', 'u'] },
  { topics: ['u'] },
  { topics: ['u'], autoCommit: false },
  { topics: ['u'], protocol: 'classic' },
  { pattern: 'u.*' },
  { pattern: 'u.*', autoCommit: false, protocol: 'classic' },
]

for (const options of AWAITING)
  test(`${JSON.stringify(options)} reads all of a topic that is created or recreated during a stop of the group`, () =>
    runApplication(async (application) => {
      const { admin, send, read } = await setUp(application)
      // The consumer is closed before it has joined, and its group then outlasts a cleanup.
      await using first = application.open()
      await (await first.consumer({ group: 'g', ...options })).close()
      for (const value of ['created', 'recreated']) {
        await application.time.sleep(620_000)
        await admin.createTopics([{ name: 'u', partitions: 2 }])
        await send('u', 1, value)
        assert.deepEqual(await read(options), [value])
        await admin.deleteTopics(['u'])
      }
    }))

test('a changed subscription reads none of the history that it adds, and all of a topic that it has been waiting for', () =>
  runApplication(async (application) => {
    const { admin, send, read } = await setUp(application, ['t', 'u', 'v'])
    assert.deepEqual([await read(), await read({ pattern: '[tuw]' })], [[], []])
    await admin.createTopics([{ name: 'w' }, { name: 'x' }])
    for (const topic of ['w', 'x']) await send(topic, 0, topic)
    assert.deepEqual(await read({ pattern: '[t-x]' }), ['w'])
  }))

for (const protocol of ['classic', 'consumer'] as const)
  test(`${protocol}: a pattern starts at the end of a topic whose offsets were deleted`, () =>
    runApplication(async (application) => {
      const { admin, send, read } = await setUp(application)
      const options = { pattern: '[tu]', protocol }
      await read(options)
      await admin.createTopics([{ name: 'u' }])
      await send('u', 0, 'a')
      assert.deepEqual(await read(options), ['a'])
      await admin.deleteGroupOffsets('g', { partitions: [{ topic: 'u', partition: 0 }] })
      for (const topic of ['t', 'u']) await send(topic, 0, topic)
      assert.deepEqual(await read(options), ['t'])
    }))

test('a group skips nothing that has arrived after its first start, and reads nothing from before it', async () => {
  await eachSeed({ file: import.meta.url, count: IS_NIGHTLY ? 200 : 8 }, (seed) =>
    runApplication(async (application) => {
      const { time, network, open } = application
      const random = seededRandom(seed)
      const { admin, send } = await setUp(application, ['t', 'u'])
      const isManual = random.below(2) === 0
      const protocol = random.below(2) === 0 ? 'classic' : 'consumer'
      const counts = { t: 2, u: 2 }
      const [sent, received, steps] = [new Set<string>(), new Set<string>(), [] as string[]]
      const running: { kafka: Kafka; host: string }[] = []
      const start = async (): Promise<void> => {
        const host = `member-${steps.length}`
        const ports = { network: network.join(host), clock: time, timers: time, random: seededRandom(host) }
        const kafka = open({ ports })
        const options = { group: 'g', topics: ['t', 'u'], protocol, fetchWaitMs: 5_000 } as const
        const consumer = await kafka.consumer({ ...options, ...(isManual && { autoCommit: false }) })
        running.push({ kafka, host })
        consumer
          .forEach(async ({ value }, { commit }) => {
            received.add(`${value}`)
            if (isManual) await commit().catch(() => {})
          })
          .catch(() => {})
      }
      const acts = {
        start,
        stop: () => running.shift()?.kafka.close(),
        crash: () => network.cut('broker', running.pop()?.host ?? 'nobody'),
        wait: () => time.sleep(random.below(8_000)),
        grow: (name: 't' | 'u') => admin.createPartitions([{ name, total: ++counts[name] }]),
      }
      await start()
      while (steps.length < 8) {
        const topic = random.below(2) === 0 ? 't' : 'u'
        const [name, act] = Object.entries(acts)[random.below(5)]!
        steps.push(name)
        await act(topic)
        for (let partition = 0; partition < counts[topic]; partition++) {
          const value = `${topic}-${partition} after step ${steps.length}`
          await send(topic, partition, value)
          sent.add(value)
        }
      }
      for (const { kafka } of running.splice(0)) await kafka.close()
      steps.push('last start')
      await start()
      for (let waits = 0; waits < 20 && !sent.isSubsetOf(received); waits++) await time.sleep(5_000)
      assert.deepEqual([...received].sort(), [...sent].sort(), `${protocol}, manual: ${isManual}: ${steps}`)
    }),
  )
})
