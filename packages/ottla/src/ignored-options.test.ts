/**
 * No entry point ignores an unknown option silently: it rejects it, or warns. The entry points are read from the API
 * reference, which is generated from the public types, so a new one with options fails this test until it has a case
 * here. Streams have their own test.
 */
import 'reflect-metadata'
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { after, test } from 'node:test'
import { systemTimers } from '@ottla/base/time'
import { OttlaClient, OttlaServer } from '@ottla/nestjs'
import { TestCluster } from '@ottla/testing'
import { Broker, LocalCluster } from './broker.ts'
import * as ottla from './index.ts'
import { SchemaRegistry } from './registry.ts'

const { AssignedConsumer, formats, GroupConsumer, Kafka, openClient, Producer, ShareConsumer, TypedTopic } = ottla
const REFERENCE = new URL('../../../docs/reference/api/', import.meta.url)
const signal = AbortSignal.abort()
const value = formats.text
const RECORD = { value: 'v' }
const MEMORY = { storage: 'memory', port: 0 } as const
const assignments = [{ topic: 't', partition: 0, from: 'beginning', until: 'end' }] as const
const handle = () => {}
/** Warnings are emitted after the call that causes them. */
const turn = () => systemTimers.sleep(1)

const reported: string[] = []
const onWarning = ({ message }: Error) => void reported.push(message)
/** A listener of events does not suppress the warnings. */
const onEvent = () => {}
const printers = process.listeners('warning')
process.removeAllListeners('warning').on('warning', onWarning)

const cluster = await TestCluster.start({ topics: [{ name: 't' }] })
const brokers = cluster.bootstrap
const kafka = new Kafka({ brokers, onEvent })
const [client, producer, registry] = [await kafka.client(), await kafka.producer(), await kafka.registry()]
const transactional = await kafka.producer({ transactionalId: 'x' })
const member = { group: 'g', topics: ['t'] }
const sharer = { group: 's', topics: ['t'] }
const [group, share] = [await kafka.consumer(member), await kafka.shareConsumer(sharer)]
const bulk = await kafka.bulkConsumer({ ...member, group: 'b' })
const reader = await kafka.reader({ assignments })
const queue = kafka.queue('q', { value, result: value })
after(async () => {
  await kafka.close()
  await cluster.close()
  process.off('warning', onWarning)
  for (const printer of printers) process.on('warning', printer)
})

/** Each case gets an object with one unknown option. */
type Cases = Record<string, (odd: object) => unknown>

const closed = async (opening: AsyncDisposable | Promise<AsyncDisposable>) =>
  await (await opening)[Symbol.asyncDispose]()
const opened = async (options: object) => {
  await using other = new Kafka({ brokers, ...options })
  await other.client()
}
const briefly = async (options: object) => {
  await using other = new Kafka({ brokers, onEvent })
  const working = other.queue('q', { value }).work(() => void other.close(), options)
  await queue.add('job')
  await working
}

const ENTRIES: Cases = {
  'Broker.start': (odd) => closed(Broker.start({ ...MEMORY, ...odd })),
  'LocalCluster.start': (odd) => closed(LocalCluster.start({ ...MEMORY, brokers: 1, ...odd })),
  openClient: (odd) => closed(openClient({ bootstrap: brokers, ...odd })),
  gatewayToken: (odd) => ottla.gatewayToken({ secret: 's'.repeat(32), expiresInMs: 1, read: ['t'], ...odd }),
  clientCredentials: (odd) =>
    ottla.clientCredentials({ url: 'https://provider/token', clientId: 'a', clientSecret: 'b', ...odd }),
  'new Kafka': opened,
  'kafka.send': (odd) => kafka.send('t', RECORD, odd),
  'kafka.producer': (odd) => kafka.producer(odd),
  'kafka.consumer': (odd) => kafka.consumer({ ...member, ...odd }, { signal }),
  'kafka.bulkConsumer': (odd) => kafka.bulkConsumer({ ...member, ...odd }, { signal }),
  'kafka.shareConsumer': (odd) => closed(kafka.shareConsumer({ ...sharer, ...odd })),
  'kafka.queue': (odd) => kafka.queue('q', { value, ...odd }),
  'kafka.registry': (odd) => kafka.registry(odd),
  'kafka.reader': (odd) => closed(kafka.reader({ assignments, ...odd })),
  'kafka.close': (odd) => new Kafka({ brokers }).close(odd),
  'AssignedConsumer.open': (odd) => closed(AssignedConsumer.open(client, { assignments }, odd)),
  'assignedConsumer.forEach': (odd) => reader.forEach(handle, { signal, ...odd }),
  'assignedConsumer.forEachBatch': (odd) => reader.forEachBatch(handle, { signal, ...odd }),
  'assignedConsumer.batches': (odd) => reader.batches(odd),
  'assignedConsumer.records': (odd) => reader.records(odd),
  'BulkConsumer.join': (odd) => ottla.BulkConsumer.join(client, member, { signal, ...odd }),
  'bulkConsumer.ready': (odd) => bulk.ready({ signal, ...odd }),
  'bulkConsumer.forEach': (odd) => bulk.forEach(handle, { signal, ...odd }),
  'GroupConsumer.join': (odd) => GroupConsumer.join(client, member, { signal, ...odd }),
  'groupConsumer.ready': (odd) => group.ready({ signal, ...odd }),
  'groupConsumer.forEach': (odd) => group.forEach(handle, { signal, ...odd }),
  'groupConsumer.forEachBatch': (odd) => group.forEachBatch(handle, { signal, ...odd }),
  'groupConsumer.batches': (odd) => group.batches(odd),
  'groupConsumer.records': (odd) => group.records(odd),
  'ShareConsumer.join': (odd) => closed(ShareConsumer.join(client, { ...sharer, ...odd })),
  'shareConsumer.forEach': (odd) => share.forEach(handle, { signal, ...odd }),
  'shareConsumer.records': (odd) => share.records(odd),
  'new OttlaServer': (odd) => new OttlaServer(odd),
  'new OttlaClient': (odd) => new OttlaClient(odd),
  'new Producer': (odd) => new Producer(client, odd),
  'producer.send': (odd) => producer.send('t', RECORD, odd),
  'producer.sendBatch': (odd) => producer.sendBatch('t', [RECORD], odd),
  'producer.writable': (odd) => producer.writable(odd),
  'producer.flush': (odd) => producer.flush(odd),
  'producer.close': (odd) => new Producer(client).close(odd),
  'queue.add': (odd) => queue.add('job', odd),
  'queue.schedule': (odd) => queue.schedule('job', { name: 'n', everyMs: 60_000, ...odd }),
  'queue.work': (odd) => queue.work(() => '', odd),
  'queue.result': (odd) => queue.result('key', odd),
  'queue.retryDead': (odd) => queue.retryDead(odd),
  'new SchemaRegistry': (odd) => new SchemaRegistry({ url: cluster.registryUrl, ...odd }),
  'schemaRegistry.avro': (odd) => registry.avro('latest', odd),
  'schemaRegistry.json': (odd) => registry.json('latest', odd),
  'schemaRegistry.protobuf': (odd) => registry.protobuf('latest', odd),
  'TestCluster.start': (odd) => closed(TestCluster.start(odd)),
  'testCluster.records': (odd) => cluster.records('t', odd),
  'testCluster.caughtUp': (odd) => cluster.caughtUp('g', odd),
  'testCluster.failRequests': (odd) => cluster.failRequests('Produce', { error: 'NOT_ENOUGH_REPLICAS', ...odd }),
  'testCluster.delayResponses': (odd) => cluster.delayResponses('Produce', { delayMs: 1, ...odd }),
  'testCluster.dropResponses': (odd) => cluster.dropResponses('Produce', odd),
  'testCluster.cutConnections': (odd) => cluster.cutConnections(odd),
  'new TypedTopic': (odd) => new TypedTopic('t', { value, ...odd }),
  'typedTopic.send': (odd) => new TypedTopic('t', { value }).send(producer, RECORD, odd),
}

/** Calls a method with more arguments than it declares. */
const call = (target: object, method: string, ...given: unknown[]) => Reflect.get(target, method).apply(target, given)

/** Nested options, records and other arguments with optional fields, and methods that have no options. */
const OTHERS: Cases = {
  record: (odd) => producer.send('t', { ...RECORD, headers: { a: 'b' }, ...odd }),
  'typed record': (odd) => new TypedTopic('t', { value }).send(kafka, { ...RECORD, ...odd }),
  'first send': async (odd) => {
    await using other = new Kafka({ brokers })
    await other.send('t', RECORD, odd)
  },
  'shared producer': (odd) => opened({ producer: odd }),
  'backoff of a client': (odd) => opened({ backoff: { firstMs: 1, maxMs: 1, ...odd } }),
  autoCommit: (odd) => kafka.consumer({ ...member, autoCommit: { everyMs: 1, ...odd } }, { signal }),
  concurrency: (odd) => group.forEach(handle, { signal, concurrency: { keys: 1, ...odd } }),
  deadLetters: (odd) => group.forEach(handle, { signal, deadLetters: { producer, topic: 'd', ...odd } }),
  auth: (odd) => kafka.registry({ auth: { token: 't', ...odd } }),
  'backoff of a worker': (odd) => briefly({ backoff: { firstMs: 1, maxMs: 1, ...odd } }),
  rateLimit: (odd) => briefly({ rateLimit: { max: 100, perMs: 1000, ...odd } }),
  ottla: (odd) => new OttlaServer({ ottla: odd }),
  run: (odd) => new OttlaServer({ run: odd }),
  'new topic': (odd) => ottla.createTopics(client, [{ name: 'n', ...odd }], { signal }),
  'ACL query': (odd) => ottla.deleteAcls(client, [odd], { signal }),
  'groupConsumer.subscribe': (odd) => call(group, 'subscribe', ['t'], odd),
  'transaction.send': (odd) => transactional.transaction((one) => call(one, 'send', 't', RECORD, odd)),
  'producer.transaction': (odd) => call(transactional, 'transaction', handle, odd),
  'queue.counts': (odd) => call(queue, 'counts', odd),
  'queue.isPaused': (odd) => call(queue, 'isPaused', odd),
}

/** Returns the documented functions that have options, with their parameters. */
function documented(): { name: string; parameters: string }[] {
  const pages = readdirSync(REFERENCE).filter((page) => page !== 'streams.md')
  const text = pages.map((page) => readFileSync(new URL(page, REFERENCE), 'utf8')).join('\n')
  const signatures = Array.from(text.matchAll(/^```ts\n((?:new )?[\w.]+)(?:<[^(\n]*>)?\((.*)/gm))
  const all = signatures.map(([, name, parameters]) => ({ name: name!, parameters: parameters! }))
  return all.filter(({ parameters }) => /\b(?:options|abort|filter)\??: |Options\b/.test(parameters))
}

/** The admin functions all have the same form: the client, up to one other argument, and the options. */
function adminCase({ name, parameters }: { name: string; parameters: string }): Cases[string] | undefined {
  if (!name.includes('.') && parameters.startsWith('client: Client, '))
    return (odd) =>
      call(ottla, name, client, ...(/^client: Client, options/.test(parameters) ? [] : [[]]), { signal, ...odd })
  return undefined
}

async function messagesOf(act: () => unknown): Promise<string[]> {
  await turn()
  reported.length = 0
  try {
    await act()
  } catch (error) {
    reported.push((error as Error).message)
  }
  await turn()
  return [...reported]
}

test('each entry point rejects an unknown option or warns about it', async () => {
  const entries = documented()
  assert.deepEqual(
    Object.keys(ENTRIES).filter((name) => !entries.some((entry) => entry.name === name)),
    [],
  )
  const cases = entries.map((entry) => [entry.name, ENTRIES[entry.name] ?? adminCase(entry)] as const)
  const silent: string[] = []
  for (const [index, [name, run]] of [...cases, ...Object.entries(OTHERS)].entries()) {
    assert.ok(run !== undefined, `${name} has options: check them with warnOfUnknown, and add a case to this test`)
    const option = `zzzzzz${index}`
    const messages = await messagesOf(() => run({ [option]: 1 }))
    if (!messages.some((message) => message.includes(`"${option}"`))) silent.push(name)
  }
  assert.deepEqual(silent, [])
})

test('the leftovers of kafkajs are sent as before, with one warning each that names the right option', async () => {
  const messages = await messagesOf(async () => {
    for (const _ of [1, 2]) await call(producer, 'send', 'old', { value: 'v', timestamp: '5' }, { acks: 0 })
    await call(ottla, 'createTopics', client, [{ name: 'sized', numPartitions: 3 }])
  })
  assert.deepEqual(messages, [
    'send ignores the option "acks": it is an option of the producer, as in kafka.producer({ acks, compression })',
    'A record ignores the option "timestamp": did you mean "timestampMs"?',
    'An item of createTopics ignores the option "numPartitions": did you mean "partitions"?',
  ])
  assert.equal((await cluster.records('old')).length, 2)
})

test('an entry point without a client warns once, however often it is called', async () => {
  const messages = await messagesOf(() => [1, 2].map(() => new TypedTopic('t', { value, keys: value } as never)))
  assert.deepEqual(messages, ['TypedTopic ignores the option "keys": did you mean "key"?'])
})

test('consumed records are sent on without a warning, and so are the options that admin functions pass on', async () => {
  const typed = new TypedTopic('t', { value })
  const messages = await messagesOf(async () => {
    await producer.send('t', RECORD)
    const record = (await cluster.records('t'))[0]!
    await producer.sendBatch('t', [record, { ...record, key: 'other' }])
    await typed.send(producer, typed.decode(record) as never)
    for await (const shared of share.records()) {
      await producer.send('t', shared)
      break
    }
    await ottla.createTopics(client, [{ name: 't' }], { validateOnly: false })
    await ottla.resetGroupOffsets(client, 'idle', { topics: ['t'], to: 'end' })
    await call(kafka, 'consumer', { ...member, autoCreateTopic: undefined })
  })
  assert.deepEqual(messages, [])
})
