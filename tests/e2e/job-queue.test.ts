/** Tests `kafka.queue` and `ottla queue` with Ottla's broker. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { MemoryDisk } from '@ottla/base/disk'
import { systemClock } from '@ottla/base/time'
import { Broker } from '@ottla/broker'
import { fakeStreams } from '@ottla/cli/testing/cli-fixture.ts'
import { runCommand } from '@ottla/cli/testing/internals.ts'
import { type ClientEvent, formats, openClient } from '@ottla/client'
import { ProducerFencedError, SchemaRegistryError } from '@ottla/client/errors'
import { Kafka } from '@ottla/client/kafka'
import type { Job, WorkOptions } from '@ottla/client/queue'
import { SchemaRegistry } from '@ottla/client/registry'
import { waitUntil } from '../support/wait-until.ts'

const NO_BACKOFF = { firstMs: 1, maxMs: 1 }
const DAY_MS = 24 * 3_600_000
const SETTINGS = {
  'offsets.topic.num.partitions': '1',
  'share.coordinator.state.topic.num.partitions': '1',
  'transaction.state.log.num.partitions': '1',
}

async function startFixture(settings: Record<string, string> = {}) {
  const stack = new AsyncDisposableStack()
  const broker = stack.use(await Broker.start({ storage: 'memory', port: 0, settings: { ...SETTINGS, ...settings } }))
  const events: ClientEvent[] = []
  const connect = () => stack.use(new Kafka({ brokers: broker.bootstrap, onEvent: (event) => events.push(event) }))
  const kafka = connect()
  const queue = kafka.queue('mails', { value: formats.json<string>() })
  /** Runs a worker until the handler calls `stop`. */
  const work = async (handler: (job: Job<string>, stop: () => void) => unknown, options: WorkOptions = {}) => {
    const stopping = new AbortController()
    const working = queue.work((job) => handler(job, () => stopping.abort()), { ...options, signal: stopping.signal })
    await assert.rejects(working, { name: 'AbortError' })
  }
  const take = async (count: number): Promise<string[]> => {
    const values: string[] = []
    await work(({ value }, stop) => values.push(value) === count && stop())
    return values
  }
  /** Fails the next jobs, so that they are dead-lettered. */
  const fail = async (count: number): Promise<void> => {
    let left = count
    const handler = (_: unknown, stop: () => void): never => {
      // A failure during a stop would not count.
      if (--left === 0) setImmediate(stop)
      throw new RangeError('No such mailbox')
    }
    await work(handler, { attempts: 1 })
  }
  const letters = async () => {
    const assignments = [{ topic: 'dlq.mails', partition: 0, from: 'beginning', until: 'end' }] as const
    await using reader = await kafka.reader({ assignments })
    return await Array.fromAsync(reader.records(), ({ value, headers }): Record<string, string> => {
      const named = headers.map((header) => [header.key.replace('__dlq.errors.', ''), String(header.value)])
      return { value: String(value), ...Object.fromEntries(named) }
    })
  }
  const ottla = async (...args: string[]): Promise<string> => {
    let text = ''
    const write = (bytes: unknown): null => {
      text += Buffer.from(bytes as string).toString()
      return null
    }
    const code = await runCommand([...args, '--bootstrap', broker.bootstrap], {
      streams: fakeStreams({ write, writeError: write }),
      clock: systemClock,
      disk: new MemoryDisk(),
      signal: new AbortController().signal,
      openClient: async (bootstrap) => await openClient({ bootstrap }),
    })
    return code === 0 ? text : `exit code ${code}: ${text}`
  }
  const dispose = () => stack[Symbol.asyncDispose]()
  return { broker, kafka, connect, queue, events, work, take, fail, letters, ottla, [Symbol.asyncDispose]: dispose }
}

test('jobs added before the first worker starts are run, and delayed jobs are run when they are due', async () => {
  await using fixture = await startFixture()
  await fixture.queue.add('tomorrow', { at: new Date(Date.now() + DAY_MS) })
  await fixture.queue.add('now')
  assert.deepEqual(await fixture.queue.counts(), { waiting: 2, active: 0, delayed: null, dead: 0 })
  await fixture.work(async ({ value }, stop) => {
    if (value !== 'now') return stop()
    const counts = await fixture.queue.counts()
    await fixture.queue.add(JSON.stringify(counts), { delayMs: 50.5 })
    stop()
  })
  assert.deepEqual(await fixture.take(1), [JSON.stringify({ waiting: 0, active: 1, delayed: 1, dead: 0 })])
})

test('a job added in a transaction runs only if the transaction commits', async () => {
  await using fixture = await startFixture()
  const producer = await fixture.kafka.producer({ transactionalId: 'shop' })
  const aborted = producer.transaction(async (transaction) => {
    await fixture.queue.add('aborted', { transaction })
    throw new Error('Out of stock')
  })
  await assert.rejects(aborted, /Out of stock/)
  await producer.transaction((transaction) => void fixture.queue.add('committed', { transaction }))
  assert.deepEqual(await fixture.take(1), ['committed'])
})

test('a job that fails its last attempt is dead-lettered with its headers and the error', async () => {
  await using fixture = await startFixture()
  await fixture.queue.add('bad', { headers: [{ key: 'trace', value: '7' }] })
  const attempts: number[] = []
  const handler = ({ attempt }: Job<string>, stop: () => void): never => {
    if (attempts.push(attempt) === 7) setImmediate(stop)
    throw new RangeError('No such mailbox')
  }
  await fixture.work(handler, { attempts: 7, backoff: NO_BACKOFF })
  assert.deepEqual(attempts, [1, 2, 3, 4, 5, 6, 7])
  const [{ stacktrace, ...letter } = {}, ...others] = await fixture.letters()
  const place = { topic: 'mails', partition: '0', offset: '0', group: 'mails', 'delivery.count': '7' }
  assert.deepEqual(letter, {
    value: '"bad"',
    trace: '7',
    ...place,
    message: 'No such mailbox',
    exception: 'RangeError',
  })
  assert.match(stacktrace!, /job-queue\.test\.ts/)
  assert.deepEqual(others, [])
  assert.equal(fixture.events.filter(({ type }) => type === 'job-dead').length, 1)
  assert.deepEqual(await fixture.queue.counts(), { waiting: 0, active: 0, delayed: null, dead: 1 })
})

test('a schema registry outage does not count against a job’s delivery attempts', async () => {
  await using fixture = await startFixture()
  await fixture.queue.add('good')
  let failuresLeft = 12
  const decode = async (bytes: Buffer): Promise<string> => {
    if (failuresLeft-- > 0) throw new SchemaRegistryError('The registry is unavailable', 'away')
    return String(bytes)
  }
  const queue = fixture.kafka.queue('mails', { value: { isAsync: true, encode: (text: string) => text, decode } })
  const handled = deferred<number>()
  const working = queue.work(({ attempt }) => handled.resolve(attempt), { attempts: 1, backoff: NO_BACKOFF })
  assert.equal(await handled.promise, 1)
  await Promise.all([working, fixture.kafka.close()])
})

test('a job with an unknown schema id is retried until its attempts are exhausted', async () => {
  await using fixture = await startFixture()
  await using server = createServer((_, response) => response.writeHead(404).end('{"error_code":40403}'))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const registry = new SchemaRegistry({ url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` })
  await fixture.kafka.queue('mails', { value: formats.bytes }).add(Buffer.from('000000000700', 'hex'))
  const seen: string[] = []
  const dead = deferred<void>()
  const onEvent = ({ type }: ClientEvent): void => {
    if (type === 'record-released' || type === 'job-dead') seen.push(type)
    if (type === 'job-dead') dead.resolve()
  }
  await using kafka = new Kafka({ brokers: fixture.broker.bootstrap, onEvent })
  const queue = kafka.queue('mails', { value: registry.avro<string>('"string"') })
  const working = queue.work(() => {}, { attempts: 3, backoff: NO_BACKOFF })
  await dead.promise
  assert.deepEqual(seen, ['record-released', 'record-released', 'job-dead'])
  await Promise.all([working, kafka.close()])
})

test('a fatal error stops the worker without counting against the job’s delivery attempts', async () => {
  await using fixture = await startFixture()
  await fixture.queue.add('good')
  const error = new ProducerFencedError('Fenced')
  const working = fixture.queue.work(() => Promise.reject(error), { attempts: 1 })
  await assert.rejects(working, error)
  const attempts: number[] = []
  await fixture.work(({ attempt }, stop) => attempts.push(attempt) && stop())
  assert.deepEqual(attempts, [1])
})

test('add reports the ACLs needed to create the queue, and succeeds once they are granted', async () => {
  await using fixture = await startFixture({
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'allow.everyone.if.no.acl.found': 'true',
  })
  const admin = await fixture.kafka.admin()
  const group = { resourceType: 'group', resourceName: 'mails', patternType: 'literal' } as const
  const acl = { ...group, principal: 'User:ANONYMOUS', host: '*', permission: 'deny', operation: 'all' } as const
  await admin.createAcls([acl])
  await assert.rejects(fixture.queue.add('a'), {
    error: 'GROUP_AUTHORIZATION_FAILED',
    message: /required ACLs: Create/,
  })
  await admin.deleteAcls([acl])
  await fixture.queue.add('b')
})

test('the broker writes a failed job to the dead-letter topic if the worker fails to dead-letter it', async () => {
  await using fixture = await startFixture()
  await fixture.queue.add('bad')
  await fixture.ottla('topic', 'alter', 'dlq.mails', '--set', 'max.message.bytes=1000')
  const handler = (_: unknown, stop: () => void): never => {
    setImmediate(stop)
    throw new Error('long '.repeat(1000))
  }
  await fixture.work(handler, { attempts: 1 })
  await using reader = await fixture.kafka.reader({ assignments: [{ topic: 'dlq.mails', partition: 0, from: 0 }] })
  await reader.records().next()
  const [{ value, message } = {}] = await fixture.letters()
  assert.deepEqual([value, message], ['"bad"', 'Offset rejected by client.'])
})

test('a job that hangs or cannot be decoded is dead-lettered, and the next job runs', async () => {
  await using fixture = await startFixture()
  await fixture.queue.add('hangs')
  await (await fixture.kafka.producer()).send('mails', { value: 'no JSON' })
  await fixture.queue.add('good')
  const signals: AbortSignal[] = []
  const handler = ({ value, signal }: Job<string>, stop: () => void) => {
    signals.push(signal)
    return value === 'good' ? stop() : deferred().promise
  }
  await fixture.work(handler, { attempts: 1, timeoutMs: 20 })
  assert.equal(signals[0]!.reason.name, 'TimeoutError')
  assert.deepEqual(
    (await fixture.letters()).map(({ exception }) => exception),
    ['TimeoutError', 'DecodingError'],
  )
})

test('close waits for a running handler, and stores the jobs that were added before the call', async () => {
  await using fixture = await startFixture()
  await fixture.queue.add('first')
  const kafka = fixture.connect()
  const queue = kafka.queue('mails', { value: formats.json<string>() })
  await queue.work(async () => {
    void kafka.close()
    await queue.add('second')
  })
  const adding = fixture.connect()
  const other = adding.queue('mails', { value: formats.json<string>() })
  await other.add('third')
  await Promise.all([other.add('fourth'), adding.close()])
  assert.deepEqual(await fixture.take(3), ['second', 'third', 'fourth'])
})

test('a handler can add jobs to another queue while close waits for it, and queues share one producer', async () => {
  await using fixture = await startFixture()
  await fixture.queue.add('first')
  const kafka = fixture.connect()
  const client = await kafka.client()
  const open = () => kafka.queue('mails', { value: formats.json<string>() })
  await open().work(async () => {
    const partCount = client.parts.size
    await open().counts()
    void kafka.close()
    await open().add(`${client.parts.size - partCount} more parts`)
  })
  assert.deepEqual(await fixture.take(1), ['0 more parts'])
})

test('retryDead deletes dead-letter records after each transaction, and retains its committed offsets for later calls', async () => {
  await using fixture = await startFixture()
  await fixture.queue.counts()
  const letterOf = (group: string) => {
    const headers = Object.entries({ topic: 'mails', group })
    return { value: '"job"', headers: headers.map(([name, value]) => ({ key: `__dlq.errors.${name}`, value })) }
  }
  const producer = await fixture.kafka.producer()
  await producer.sendBatch('dlq.mails', [...Array<string>(1_001).fill('mails'), 'other'].map(letterOf))
  await assert.rejects(fixture.queue.retryDead(), /also has dead letters of group "other"/)
  assert.equal((await fixture.letters()).length, 2)
  await fixture.queue.retryDead({ countMax: 1 })
  const [committed] = await (await fixture.kafka.admin()).listGroupOffsets('mails.retry-dead')
  assert.equal(committed?.offset, 1_001)
})

test('retryDead ignores stale committed offsets after the dead-letter topic is recreated', async () => {
  await using fixture = await startFixture()
  for (const value of ['a', 'b']) await fixture.queue.add(value)
  await fixture.fail(2)
  await fixture.queue.retryDead()
  await (await fixture.kafka.admin()).deleteTopics(['dlq.mails'])
  await fixture.fail(1)
  assert.equal((await fixture.queue.retryDead()).retried, 1)
})

test('concurrent retryDead calls requeue each dead-lettered job once, and retain records that contain no job', async () => {
  await using fixture = await startFixture()
  for (const value of ['a', 'b', 'c']) await fixture.queue.add(value)
  await fixture.fail(3)
  await (await fixture.kafka.producer()).send('dlq.mails', { value: null })
  assert.match(await fixture.ottla('queue', 'describe', 'mails'), /^mails +0 +0 +- +4$/m)
  assert.match(await fixture.ottla('queue', 'dead', 'mails'), /1 +No such mailbox +"a"$/m)
  assert.equal(await fixture.ottla('queue', 'retry', 'mails', '--count', '1'), 'Sent 1 dead job back to mails\n')
  await Promise.allSettled([fixture.queue.retryDead(), fixture.queue.retryDead()])
  assert.equal((await fixture.queue.retryDead()).retried, 0)
  await fixture.queue.add('end')
  assert.deepEqual(await fixture.take(4), ['a', 'b', 'c', 'end'])
  assert.deepEqual(new Set((await fixture.letters()).map(({ value }) => value)), new Set(['null']))
  await fixture.queue.add('again')
  await fixture.fail(1)
  assert.equal((await fixture.queue.retryDead()).retried, 1)
})

test('a queue does not overwrite group configs set by an operator, and rejects invalid options', async () => {
  await using fixture = await startFixture()
  const settings = ['--set', 'errors.deadletterqueue.topic.name=dlq.own', '--config', 'share.delivery.count.limit=3']
  assert.match(await fixture.ottla('group', 'alter', 'mails', ...settings), /^Altered group mails/)
  await fixture.ottla('topic', 'create', 'mails', '--config', `retention.ms=${7 * DAY_MS}`)
  await assert.rejects(fixture.queue.add('late', { delayMs: 8 * DAY_MS }), /retention\.ms/)
  assert.match(await fixture.ottla('group', 'settings', 'mails'), /name +dlq\.own +group[\s\S]*limit +3 +group/)
  await assert.rejects(fixture.queue.add('x', { delay: 5 } as object), /did you mean "delayMs"/)
  await assert.rejects(fixture.queue.add('x', { priority: 1 } as object), /Invalid priority 1: choose 'high'/)
  await assert.rejects(fixture.queue.add('x', { at: new Date('soon') }), RangeError)
  await assert.rejects(
    fixture.queue.work(() => {}, { backoff: 5 } as object),
    RangeError,
  )
  assert.throws(() => fixture.kafka.queue('a:b', { value: formats.text }), RangeError)
  assert.match(await fixture.ottla('queue', 'describe', 'missing'), /^exit code/)
})

test('the command line pauses and resumes a queue', async () => {
  await using fixture = await startFixture()
  await fixture.queue.counts()
  assert.equal(await fixture.ottla('queue', 'resume', 'mails'), 'Resumed mails\n')
  assert.equal(await fixture.ottla('queue', 'pause', 'mails'), 'Paused mails\n')
  assert.match(await fixture.ottla('queue', 'describe', 'mails'), /^mails is paused$/m)
  assert.match(await fixture.ottla('queue', 'pause', 'missing'), /is not a queue/)
})

test('reset-offsets --share creates a share group', async () => {
  await using fixture = await startFixture()
  await fixture.queue.add('a')
  await fixture.ottla('group', 'reset-offsets', 'audit', '--share', '--topic', 'mails', '--to', 'earliest', '--execute')
  assert.match(await fixture.ottla('group', 'list', '--type', 'share'), /^audit /m)
  assert.match(await fixture.ottla('queue', 'describe', 'audit'), /^audit +1 +0 +- +-$/m)
})

test('a worker that may neither write to its queue nor see a pause retries jobs, also across a rollout', async () => {
  await using fixture = await startFixture({
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'allow.everyone.if.no.acl.found': 'true',
  })
  await fixture.queue.add('bad')
  const anyone = { principal: 'User:ANONYMOUS', host: '*', patternType: 'literal' } as const
  const allow = (resourceType: 'topic' | 'group', resourceName: string, operation: 'read' | 'write') =>
    ([operation, 'describeConfigs'] as const).map(
      (one) => ({ ...anyone, resourceType, resourceName, operation: one, permission: 'allow' }) as const,
    )
  await (await fixture.kafka.admin()).createAcls([
    ...allow('topic', 'mails', 'read'),
    ...allow('group', 'mails', 'read'),
    ...allow('topic', 'dlq.mails', 'write'),
    { ...anyone, resourceType: 'topic', resourceName: 'mails.control', operation: 'all', permission: 'deny' },
  ])
  const attempts: number[] = []
  for (const last of [1, 2]) {
    const kafka = fixture.connect()
    const handler = ({ attempt }: Job<string>): never => {
      attempts.push(attempt)
      throw new Error('No')
    }
    const options = { attempts: 2, backoff: { firstMs: DAY_MS, maxMs: DAY_MS } }
    const working = kafka.queue('mails', { value: formats.json<string>() }).work(handler, options)
    const awaited = last === 1 ? 'record-released' : 'job-dead'
    await waitUntil(awaited, () => fixture.events.some(({ type }) => type === awaited))
    await Promise.all([kafka.close(), working])
  }
  assert.deepEqual(attempts, [1, 2])
  assert.deepEqual(await fixture.queue.counts(), { waiting: 0, active: 0, delayed: null, dead: 1 })
})
