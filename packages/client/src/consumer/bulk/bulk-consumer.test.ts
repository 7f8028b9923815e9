/** Tests the limits, retries and endings of a bulk consumer, against a real broker in simulated time. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { deferred, seededRandom } from '@ottla/base'
import { StallingProcess } from '@ottla/base/testing/stalling-process.ts'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { OffsetCommit } from '@ottla/protocol/apis/08-offset-commit.ts'
import { DisposedError, ProcessingTimeoutError, UnrecoverableError } from '../../errors.ts'
import { formats } from '../../formats.ts'
import { Intercepts, setError } from '../../testing/intercepts.ts'
import { type Application, runApplication } from '../../testing/queue-fixture.ts'
import { TypedTopic } from '../../typed-topic.ts'
import { type ConsumerRecord, FetchedBatch } from '../fetched-batch.ts'
import type { BulkConsumerOptions, BulkForEachOptions, BulkHandler } from './bulk-consumer-options.ts'

const PROTOCOLS = ['consumer', 'classic'] as const
const valuesOf = (records: readonly ConsumerRecord[]): string =>
  records
    .map(({ value }) => `${value}`)
    .sort()
    .join('')

async function openFixture(t: TestContext, application: Application) {
  const { time, open } = application
  const warnings: string[] = []
  t.mock.method(process, 'emitWarning', (...parts: unknown[]) => void warnings.push(JSON.stringify(parts)))
  const own = open()
  const admin = await own.admin()
  await admin.createTopics(['t', 'dead'].map((name) => ({ name, partitions: name === 't' ? 2 : 1 })))
  const producer = await own.producer()
  return {
    ...application,
    admin,
    producer,
    warnings,
    /** Sends a batch with one record for each character. */
    send: (partition: number, values: string | readonly string[]) =>
      producer.sendBatch(
        't',
        Array.from(values, (value) => ({ partition, value })),
      ),
    committed: async () =>
      (await admin.listGroupOffsets('g'))
        .sort((a, b) => a.partition - b.partition)
        .map(({ offset }) => offset)
        .join(' '),
    /** Starts a member on the host `process-1`, `process-2` and so on, and records its calls. */
    async start(
      options: Partial<BulkConsumerOptions>,
      handler: BulkHandler = () => {},
      ofForEach: BulkForEachOptions = {},
    ) {
      const events: string[] = []
      const kafka = open({
        onEvent: (event) =>
          void (event.type === 'warning' ? warnings.push(`${event.text} ${event.code}`) : events.push(event.type)),
      })
      const consumer = await kafka.bulkConsumer({ group: 'g', topics: ['t'], from: 'beginning', ...options })
      const calls: string[] = []
      const timesMs: number[] = []
      const consume = (): Promise<unknown> =>
        consumer
          .forEach(async (records, context) => {
            calls.push(valuesOf(records))
            timesMs.push(time.monotonicMs())
            await handler(records, context)
          }, ofForEach)
          .then(
            () => 'resolved',
            (error: unknown) => error,
          )
      const ended = consume()
      await consumer.ready()
      return { kafka, consumer, events, calls, timesMs, consume, ended }
    },
  }
}

function scenario(
  name: string,
  act: (fixture: Awaited<ReturnType<typeof openFixture>>, t: TestContext) => Promise<void>,
): void {
  test(name, (t) => runApplication(async (application) => await act(await openFixture(t, application), t)))
}

scenario('a call begins at recordsMax, at bytesMax, or waitMs after its oldest record', async (fixture) => {
  const { calls, timesMs } = await fixture.start({ recordsMax: 4, bytesMax: 10, waitMs: 5000 })
  await fixture.send(0, 'ab')
  const sentMs = fixture.time.monotonicMs()
  await fixture.time.sleep(3000)
  await fixture.send(1, 'c')
  await fixture.time.sleep(3000)
  assert.deepEqual(calls, ['abc'])
  assert.ok(Math.abs(timesMs[0]! - sentMs - 5000) < 100)
  await fixture.send(0, 'defghijkl')
  await fixture.send(0, ['m'.repeat(9), 'n'.repeat(4), 'o'.repeat(11), 'p'.repeat(5), 'q'.repeat(6)])
  await fixture.time.sleep(100)
  assert.deepEqual(calls.slice(1), ['defg', 'hijk', 'lmmmmmmmmm', 'nnnn', 'ooooooooooo', 'ppppp'])
  assert.equal(await fixture.committed(), '15 1')
})

scenario('a record that arrives during a slow call does not wait again afterwards', async (fixture) => {
  const { timesMs } = await fixture.start({ waitMs: 2000 }, () => fixture.time.sleep(5000))
  await fixture.send(0, 'a')
  await fixture.time.sleep(3000)
  await fixture.send(1, 'b')
  await fixture.time.sleep(10_000)
  assert.ok(timesMs[1]! - timesMs[0]! < 5100)
})

scenario('a slow call stops the fetching, and its records stay valid', async (fixture, t) => {
  for (let count = 0; count < 200; count++) await fixture.send(count % 2, [`${count}`.padEnd(10_000)])
  const slow = deferred<void>()
  const values: Buffer[] = []
  const limits = { recordsMax: 5, bufferBytesMax: 50_000, fetchBytesMax: 50_000 }
  const decoded = t.mock.method(FetchedBatch.prototype, 'records').mock
  const { kafka, consumer } = await fixture.start(limits, async (records) => {
    await slow.promise
    values.push(...records.map(({ value }) => value!))
  })
  await fixture.time.sleep(20_000)
  assert.ok((await kafka.client()).metrics().bytesFetched < 400_000)
  assert.ok(decoded.callCount() <= 10)
  consumer.lag()
  await fixture.time.sleep(100)
  assert.deepEqual(
    consumer.lag().map(({ lag }) => lag),
    [100, 100],
  )
  slow.resolve()
  await fixture.time.sleep(5000)
  assert.equal(new Set(values.map((value) => Number(`${value}`))).size, 200)
  assert.deepEqual(
    consumer.lag().map(({ lag }) => lag),
    [0, 0],
  )
})

scenario(
  'after a call has thrown, nothing of it is committed, and the next forEach begins with it',
  async (fixture) => {
    await fixture.send(0, 'abcd')
    const failure = new Error('down')
    const member = await fixture.start({ recordsMax: 2 }, (records) => {
      if (member.calls.length !== 2) return
      Object.assign(records.pop()!, { value: null, offset: 9 })
      Object.assign(records[0]!, { value: null, offset: 9 })
      throw failure
    })
    assert.equal(await member.ended, failure)
    assert.equal(await fixture.committed(), '2 0')
    void member.consume()
    await fixture.time.sleep(100)
    assert.deepEqual(member.calls, ['ab', 'cd', 'cd'])
    assert.equal(await fixture.committed(), '4 0')
  },
)

scenario(
  'a new group that starts at the end commits that start, so its successor gets the failed records',
  async (fixture) => {
    await fixture.send(0, 'old')
    const first = await fixture.start({ from: 'end', waitMs: 0 }, () => assert.fail('down'))
    await fixture.send(0, 'a')
    await first.ended
    fixture.network.cut('broker', 'process-1')
    const { calls } = await fixture.start({ from: 'end' })
    await fixture.time.sleep(60_000)
    assert.deepEqual(calls, ['a'])
  },
)

scenario(
  'retries back off, then halve the records, and only those that fail alone become dead letters',
  async (fixture) => {
    await fixture.send(0, '12x4')
    await fixture.send(1, '567y')
    const topic = new TypedTopic('t', { value: formats.json() })
    const written: ConsumerRecord[] = []
    const attempts: number[] = []
    const options = {
      attempts: 2,
      backoff: { firstMs: 4000, maxMs: 4000 },
      deadLetters: { producer: fixture.producer, topic: 'dead' },
    }
    const handler: BulkHandler = (records, { attempt }) => {
      attempts.push(attempt)
      for (const { error } of records.map((record) => topic.decode(record))) if (error !== null) throw error
      written.push(...records)
    }
    const { kafka, timesMs } = await fixture.start({}, handler, options)
    await fixture.time.sleep(10_000)
    assert.equal(valuesOf(written), '124567')
    assert.equal(valuesOf(await fixture.records('dead')), 'xy')
    assert.deepEqual([attempts.slice(0, 3), attempts.filter((one) => one === 2).length], [[1, 2, 1], 3])
    assert.ok(timesMs[1]! - timesMs[0]! > 2000 && timesMs.at(-1)! - timesMs[1]! < 1000)
    assert.equal(await fixture.committed(), '4 4')
    const { handlerRetries, deadLetters } = (await kafka.client()).metrics()
    assert.deepEqual([handlerRetries, deadLetters], [1, 2])
  },
)

scenario(
  'a dead letter that cannot be sent is not committed, and UnrecoverableError skips the attempts',
  async (fixture) => {
    await fixture.send(0, 'a')
    const deadLetters = { producer: { send: () => Promise.reject(new Error('no letter')) }, topic: 'dead' }
    const { calls, ended } = await fixture.start({}, () => Promise.reject(new UnrecoverableError('bad')), {
      attempts: 5,
      deadLetters,
    })
    assert.match(`${await ended}`, /no letter/)
    assert.deepEqual([calls, await fixture.committed()], [['a'], '0 0'])
  },
)

scenario(
  'a database that is down for long costs neither a record, nor the membership, nor a rebalance',
  async (fixture) => {
    await fixture.send(0, 'abcdef')
    await fixture.send(1, 'ghijkl')
    const written: ConsumerRecord[] = []
    let isDown = true
    const handler: BulkHandler = async (records) => {
      await fixture.time.sleep(8000)
      if (isDown) throw Object.assign(new Error('down'), { blame: 'transient' })
      written.push(...records)
    }
    const retries = {
      attempts: 2,
      backoff: { firstMs: 60_000, maxMs: 60_000 },
      deadLetters: { producer: fixture.producer, topic: 'dead' },
    }
    const options = { recordsMax: 2, processingTimeoutMs: 20_000 }
    const { consumer, events } = await fixture.start(options, handler, retries)
    await fixture.time.sleep(400_000)
    assert.deepEqual(consumer.health(), { isLive: true, isReady: true, error: null })
    assert.ok(events.includes('assigned') && !events.includes('lost'))
    assert.match(`${fixture.warnings}`, /failed 3 times with 2 records.*down.*OTTLA_RETRYING/)
    const second = await fixture.start(options, handler, retries)
    assert.equal(second.consumer.lag().length, 1)
    isDown = false
    await fixture.time.sleep(120_000)
    assert.deepEqual([valuesOf(written), await fixture.records('dead')], ['abcdefghijkl', []])
  },
)

for (const [blame, attempts, hasDeadLetters, callCount] of [
  ['record', 3, false, 3],
  ['environment', 2, true, 2],
  ['fatal', 3, true, 1],
  ['transient', 1, false, 1],
] as const) {
  scenario(
    `an error with the blame "${blame}" ends forEach after ${callCount} of ${attempts} attempts`,
    async (fixture) => {
      await fixture.send(0, 'ab')
      const failure = Object.assign(new Error('failed'), { blame })
      const options = {
        attempts,
        ...(hasDeadLetters && { deadLetters: { producer: fixture.producer, topic: 'dead' } }),
      }
      const { calls, ended } = await fixture.start({}, () => Promise.reject(failure), options)
      assert.equal(await ended, failure)
      assert.deepEqual(
        [calls, await fixture.committed(), await fixture.records('dead')],
        [Array(callCount).fill('ab'), '0 0', []],
      )
    },
  )
}

scenario('a call that fails without a session uses no attempt, and makes no dead letter', async (fixture) => {
  await fixture.send(0, 'a')
  const gate = deferred<void>()
  const deadLetters = { producer: fixture.producer, topic: 'dead' }
  const member = await fixture.start({}, () => member.calls.length === 1 && gate.promise, { deadLetters })
  await fixture.time.sleep(2000)
  fixture.network.cut('broker', 'process-1')
  await fixture.time.sleep(50_000)
  gate.reject(new Error('unreachable'))
  await fixture.time.sleep(1000)
  fixture.network.heal('broker', 'process-1')
  await fixture.time.sleep(60_000)
  assert.deepEqual([member.calls, await fixture.committed(), await fixture.records('dead')], [['a', 'a'], '1 0', []])
})

scenario('a call that fails after its partitions have come back makes no dead letter', async (fixture) => {
  await fixture.send(0, 'a')
  const gate = deferred<void>()
  const deadLetters = { producer: fixture.producer, topic: 'dead' }
  const member = await fixture.start({}, () => member.calls.length === 1 && gate.promise, { deadLetters })
  await fixture.time.sleep(2000)
  fixture.network.cut('broker', 'process-1')
  await fixture.time.sleep(20_000)
  assert.deepEqual(
    member.consumer.lag().map(({ lag }) => lag),
    [null, null],
  )
  await fixture.time.sleep(40_000)
  fixture.network.heal('broker', 'process-1')
  await fixture.time.sleep(60_000)
  gate.reject(new Error('unreachable'))
  await fixture.time.sleep(5000)
  assert.deepEqual([member.calls, await fixture.committed(), await fixture.records('dead')], [['a', 'a'], '1 0', []])
})

scenario('disposal waits for the running call, and commits it', async (fixture) => {
  await fixture.send(0, 'a')
  const { consumer } = await fixture.start({ waitMs: 0 }, () => fixture.time.sleep(3000))
  await fixture.time.sleep(1000)
  await consumer[Symbol.asyncDispose]()
  assert.equal(await fixture.committed(), '1 0')
})

scenario('a rebalance in a backlog repeats nothing', async (fixture) => {
  for (const value of 'abcdefgh') await fixture.send(value.charCodeAt(0) % 2, value)
  const options = { protocol: 'classic', assignors: ['range'], recordsMax: 1 } as const
  const first = await fixture.start(options, () => fixture.time.sleep(7000))
  const second = await fixture.start(options)
  await fixture.time.sleep(60_000)
  assert.equal([...first.calls, ...second.calls].sort().join(''), 'abcdefgh')
  assert.deepEqual([second.calls.length > 0, await fixture.committed()], [true, '4 4'])
})

scenario('a last commit that keeps failing is reported, and does not hold up a rebalance', async (fixture, t) => {
  await fixture.send(0, 'a')
  await fixture.send(1, 'b')
  new Intercepts(t).on(OffsetCommit, async (_request, send) => {
    const response = await send()
    for (const { partitions } of response.topics) for (const row of partitions) setError(row, 'ILLEGAL_GENERATION')
    return response
  })
  const first = await fixture.start({})
  await fixture.time.sleep(3000)
  const second = await fixture.start({})
  assert.equal(second.consumer.lag().length, 1)
  assert.ok(first.events.includes('commit-failed'))
})

scenario('slow calls from one large batch each get the whole processing timeout', async (fixture) => {
  await fixture.send(0, 'abcdefghijkl')
  const { calls } = await fixture.start({ recordsMax: 1, processingTimeoutMs: 10_000 }, () => fixture.time.sleep(9000))
  await fixture.time.sleep(120_000)
  assert.equal(calls.join(''), 'abcdefghijkl')
})

for (const protocol of PROTOCOLS) {
  scenario(`${protocol}: a stop waits for the running call, commits it, and begins no other`, async (fixture) => {
    await fixture.send(0, 'abcde')
    const { kafka, consumer, calls, ended } = await fixture.start({ protocol, recordsMax: 2 }, () =>
      fixture.time.sleep(15_000),
    )
    await fixture.time.sleep(500)
    await kafka.close()
    assert.deepEqual([await ended, calls, await fixture.committed()], ['resolved', ['ab'], '2 0'])
    assert.equal(consumer.health().isLive, false)
    await assert.rejects(
      consumer.forEach(() => {}),
      DisposedError,
    )
  })

  for (const timeoutMs of [undefined, 3000]) {
    scenario(
      `${protocol}: a call that outlasts the wait of close is not committed (timeoutMs: ${timeoutMs})`,
      async (fixture) => {
        await fixture.send(0, 'abcd')
        const options = { protocol, recordsMax: 2, drainTimeoutMs: timeoutMs === undefined ? 3000 : 60_000 }
        const handler: BulkHandler = ([first]) => first!.offset > 0 && fixture.time.sleep(3600)
        const { kafka, ended } = await fixture.start(options, handler)
        await fixture.time.sleep(500)
        const beganMs = fixture.time.monotonicMs()
        await kafka.close(timeoutMs === undefined ? {} : { timeoutMs })
        assert.ok(Math.abs(fixture.time.monotonicMs() - beganMs - 3000) < 50)
        assert.deepEqual([await ended, await fixture.committed()], ['resolved', '2 0'])
        assert.deepEqual((await fixture.admin.describeGroups(['g']))[0]!.members, [])
        assert.equal(fixture.warnings.filter((one) => one.includes('OTTLA_UNFINISHED_CALL')).length, 1)
      },
    )
  }

  scenario(`${protocol}: a hung call makes the member leave, and commits nothing when it returns`, async (fixture) => {
    await fixture.send(0, 'ab')
    const hung = deferred<void>()
    const member = await fixture.start({ protocol, processingTimeoutMs: 20_000 }, () => hung.promise)
    await fixture.time.sleep(20_000)
    assert.equal(member.consumer.health().isLive, true)
    await fixture.time.sleep(7000)
    assert.equal(member.consumer.health().isLive, false)
    hung.resolve()
    assert.ok((await member.ended) instanceof ProcessingTimeoutError)
    assert.equal(await fixture.committed(), '0 0')
    void member.consume()
    await fixture.time.sleep(10_000)
    assert.deepEqual(
      [member.calls, await fixture.committed(), member.consumer.health().isLive],
      [['ab', 'ab'], '2 0', true],
    )
  })

  scenario(
    `${protocol}: a call that outlasts a rebalance commits nothing, also of the partition that stays`,
    async (fixture) => {
      await fixture.send(0, 'a')
      await fixture.send(1, 'b')
      const hung = deferred<void>()
      const options = { protocol, rebalanceTimeoutMs: 10_000 }
      const first = await fixture.start(options, () => (first.calls.length === 1 ? hung.promise : deferred().promise))
      await fixture.time.sleep(2000)
      await fixture.start(options, () => deferred().promise)
      await fixture.time.sleep(30_000)
      hung.resolve()
      await fixture.time.sleep(20_000)
      assert.deepEqual([first.calls.length, await fixture.committed()], [2, '0 0'])
    },
  )

  scenario(`${protocol}: a rebalance waits for a call that is longer than the session`, async (fixture) => {
    await fixture.send(0, 'a')
    await fixture.send(1, 'b')
    const first = await fixture.start({ protocol }, () => fixture.time.sleep(100_000))
    await fixture.time.sleep(2000)
    const second = await fixture.start({ protocol })
    await fixture.time.sleep(120_000)
    assert.deepEqual([first.calls, second.calls, await fixture.committed()], [['ab'], [], '1 1'])
    assert.deepEqual([first.consumer.lag().length, second.consumer.lag().length], [1, 1])
    assert.doesNotMatch(`${fixture.warnings}`, /OTTLA_UNFINISHED_CALL/)
  })

  scenario(`${protocol}: calls that block the event loop one after another keep the session`, async (fixture) => {
    await fixture.send(0, 'abcdef')
    fixture.network.delay('app', 'broker', () => 1)
    const app = new StallingProcess(fixture.time, fixture.network.join('app'))
    const kafka = fixture.open({ ports: { network: app.network, clock: app, timers: app, random: seededRandom(7) } })
    const consumer = await kafka.bulkConsumer({ group: 'g', topics: ['t'], from: 'beginning', protocol, recordsMax: 1 })
    const calls: string[] = []
    void consumer.forEach((records) => {
      calls.push(valuesOf(records))
      app.stall(35_000)
    })
    await fixture.time.sleep(230_000)
    assert.deepEqual([calls.join(''), await fixture.committed(), fixture.warnings], ['abcdef', '6 0', []])
  })

  scenario(`${protocol}: a partition that is added later is read from its beginning`, async (fixture) => {
    const { calls } = await fixture.start({ protocol, from: 'end' })
    await fixture.admin.createPartitions([{ name: 't', total: 3 }])
    await fixture.open().send('t', { partition: 2, value: 'a' })
    await fixture.time.sleep(320_000)
    assert.deepEqual([calls, await fixture.committed()], [['a'], '0 0 1'])
  })

  scenario(`${protocol}: a call that returns after its partitions have come back commits nothing`, async (fixture) => {
    await fixture.send(0, 'ab')
    const gates = [deferred<void>(), deferred<void>()]
    const member = await fixture.start({ protocol }, () => gates[member.calls.length - 1]!.promise)
    await fixture.time.sleep(2000)
    fixture.network.cut('broker', 'process-1')
    await fixture.time.sleep(60_000)
    fixture.network.heal('broker', 'process-1')
    await fixture.time.sleep(60_000)
    assert.deepEqual([member.calls, member.consumer.health().isReady], [['ab'], true])
    gates[0]!.resolve()
    await fixture.time.sleep(5000)
    assert.deepEqual([member.calls, await fixture.committed()], [['ab', 'ab'], '0 0'])
    gates[1]!.resolve()
    await fixture.time.sleep(100)
    assert.equal(await fixture.committed(), '2 0')
  })

  scenario(
    `${protocol}: no call begins without a session, and a long outage leaves the member live`,
    async (fixture) => {
      await fixture.send(0, 'abcdefgh')
      const options = { protocol, recordsMax: 1, processingTimeoutMs: 60_000 }
      const { consumer, calls } = await fixture.start(options, () => fixture.time.sleep(25_000))
      await fixture.time.sleep(1000)
      fixture.network.cut('broker', 'process-1')
      await fixture.time.sleep(300_000)
      assert.deepEqual([calls, consumer.health()], [['a', 'b'], { isLive: true, isReady: false, error: null }])
      const beganMs = fixture.time.monotonicMs()
      await consumer.close()
      assert.ok(fixture.time.monotonicMs() - beganMs < 11_000)
    },
  )

  scenario(`${protocol}: a call with records of a deleted topic commits nothing in its successor`, async (fixture) => {
    await fixture.send(0, 'abc')
    const gates = [deferred<void>(), deferred<void>()]
    const member = await fixture.start({ protocol }, () => gates[member.calls.length - 1]?.promise)
    await fixture.time.sleep(2000)
    await fixture.admin.deleteTopics(['t'])
    await fixture.admin.createTopics([{ name: 't', partitions: 2 }])
    await fixture.open().send('t', { partition: 0, value: 'd' })
    gates[0]!.resolve()
    await fixture.time.sleep(20_000)
    assert.deepEqual([member.calls, await fixture.committed()], [['abc', 'd'], '0 0'])
    gates[1]!.resolve()
    await fixture.time.sleep(100)
    assert.equal(await fixture.committed(), '1 0')
  })
}

scenario(
  'a call that fails because its pool closes with the client is neither retried nor a dead letter',
  async (fixture) => {
    await fixture.send(0, 'a')
    const pool = deferred<void>()
    const deadLetters = { producer: fixture.producer, topic: 'dead' }
    const { kafka, ended } = await fixture.start({}, () => pool.promise, { deadLetters })
    await fixture.time.sleep(2000)
    await Promise.all([pool.reject(new Error('The pool has ended')), kafka.close()])
    assert.deepEqual([await ended, await fixture.committed(), await fixture.records('dead')], ['resolved', '0 0', []])
    assert.match(`${fixture.warnings}`, /The pool has ended.*OTTLA_FAILED_AT_STOP/)
  },
)

scenario(
  'a signal ends forEach after the running call is committed, and the waiting records are kept',
  async (fixture) => {
    await fixture.send(0, 'abc')
    const stop = new AbortController()
    const handler = async (): Promise<void> => {
      stop.abort('enough')
      await fixture.time.sleep(30_000)
    }
    const { consumer, ended } = await fixture.start({ recordsMax: 2 }, handler, { signal: stop.signal })
    assert.deepEqual([await ended, await fixture.committed()], ['enough', '2 0'])
    const calls: string[] = []
    await consumer.forEach(async (records) => {
      calls.push(valuesOf(records))
      await consumer.close()
      await fixture.time.sleep(1000)
    })
    assert.deepEqual([calls, await fixture.committed()], [['c'], '3 0'])
  },
)

scenario('a failed commit is repeated, also at a stop, and a refused one ends forEach', async (fixture, t) => {
  const intercepts = new Intercepts(t)
  const failCommits = (count: number, error: 'ILLEGAL_GENERATION' | 'GROUP_AUTHORIZATION_FAILED'): void => {
    let left = count
    intercepts.on(OffsetCommit, async (_request, send) => {
      if (left-- <= 0) return await send()
      const response = {
        topics: [{ name: 't', partitions: [0, 1].map((partitionIndex) => ({ partitionIndex, errorCode: 0 })) }],
      }
      for (const row of response.topics[0]!.partitions) setError(row, error)
      return response
    })
  }
  const { consumer, ended, consume } = await fixture.start({ waitMs: 0 }, () => fixture.time.sleep(100))
  await fixture.time.sleep(2000)
  failCommits(2, 'ILLEGAL_GENERATION')
  await fixture.send(0, 'a')
  await fixture.time.sleep(4000)
  assert.equal(await fixture.committed(), '1 0')
  failCommits(2, 'GROUP_AUTHORIZATION_FAILED')
  await fixture.send(0, 'b')
  assert.match(`${await ended}`, /GROUP_AUTHORIZATION_FAILED/)
  void consume()
  await fixture.time.sleep(2000)
  await fixture.send(0, 'c')
  await fixture.time.sleep(50)
  failCommits(3, 'ILLEGAL_GENERATION')
  await consumer.close()
  assert.equal(await fixture.committed(), '3 0')
})

scenario('a batch that cannot be decoded ends forEach, and is never committed', async (fixture, t) => {
  const { records } = FetchedBatch.prototype
  t.mock.method(FetchedBatch.prototype, 'records', function (this: FetchedBatch) {
    return this.partition === 0 && this.nextOffset > 1 ? assert.fail('undecodable') : records.call(this)
  })
  const { consumer, calls, ended, consume } = await fixture.start({})
  for (const [partition, value] of [
    [0, 'a'],
    [1, 'b'],
    [0, 'x'],
  ] as const) {
    await fixture.send(partition, value)
    await fixture.time.sleep(100)
  }
  assert.match(`${await ended}`, /undecodable/)
  await fixture.time.sleep(2000)
  assert.match(`${await consume()}`, /undecodable/)
  await consumer.close()
  assert.deepEqual([calls, await fixture.committed()], [['ab'], '1 1'])
})

scenario('an idle group sends no commits', async (fixture, t) => {
  await fixture.send(0, 'abc')
  await fixture.start({ recordsMax: 2, waitMs: 60_000 })
  await fixture.time.sleep(3000)
  const counts = { commits: 0, fetches: 0 }
  const intercepts = new Intercepts(t)
  intercepts.on(OffsetCommit, (_, send) => send().finally(() => counts.commits++))
  intercepts.on(Fetch, (_, send) => send().finally(() => counts.fetches++))
  await fixture.time.sleep(20_000)
  assert.deepEqual([counts.commits, counts.fetches > 0, await fixture.committed()], [0, true, '2 0'])
})

scenario('wrong options and a second forEach are rejected', async (fixture) => {
  const join = (options: object) => fixture.open().bulkConsumer({ group: 'g', topics: ['t'], ...options })
  for (const name of ['autoCommit', 'onRevoked', 'batchRecordsMax', 'wait'])
    await assert.rejects(join({ [name]: false }), new RegExp(`BulkConsumer.join has no option "${name}"`))
  for (const wrong of [
    { recordsMax: 0 },
    { recordsMax: 1.5 },
    { bytesMax: '1' },
    { waitMs: -1 },
    { waitMs: Infinity },
    { drainTimeoutMs: NaN },
  ])
    await assert.rejects(join(wrong), new RegExp(`RangeError: Invalid ${Object.keys(wrong)[0]}`))
  const idle = await join({ waitMs: undefined })
  await assert.rejects(
    idle.forEach(() => {}, { concurrency: 2 } as object),
    /no option "concurrency"/,
  )
  await assert.rejects(
    idle.forEach(() => {}, { attempts: 0 }),
    /Invalid attempts/,
  )
  await assert.rejects(idle.forEach(null as never), /must be a function/)
  void idle.forEach(() => {})
  await assert.rejects(
    idle.forEach(() => {}),
    /while another call/,
  )
  await idle.close()
})

scenario(
  "2,000 keyed records a second on 50 partitions need under a fiftieth of forEachBatch's calls",
  async (fixture, t) => {
    await fixture.admin.createTopics([{ name: 'wide', partitions: 50 }])
    const plain = await fixture.open().consumer({ group: 'plain', topics: ['wide'], from: 'beginning' })
    let batchCount = 0
    void plain.forEachBatch(() => batchCount++)
    await plain.ready()
    const { calls } = await fixture.start({ topics: ['wide'] })
    for (let index = 0; index < 2000; index++) {
      void fixture.producer.send('wide', { key: `${index}`, value: 'v' })
      if (index % 20 === 19) await fixture.time.sleep(10)
    }
    await fixture.time.sleep(2000)
    t.diagnostic(`${calls.length} calls instead of ${batchCount}`)
    assert.equal(calls.join('').length, 2000)
    assert.ok(calls.length * 50 <= batchCount)
  },
)
