/**
 * Tests the errors that untyped JavaScript applications get for invalid arguments, and for option names of other
 * libraries.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NetworkError } from '@ottla/base/network'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { ListGroups } from '@ottla/protocol/apis/16-list-groups.ts'
import type { WaitOptions } from './abort.ts'
import type { OWN_OPTIONS } from './admin/option-names.ts'
import { alterGroupOffsets, createTopics, deleteTopics, listGroups, listOffsets } from './admin.ts'
import { type ClientOptions, openClient } from './client.ts'
import type { AssignedConsumerOptions } from './consumer/assigned-consumer.ts'
import { AssignedConsumer } from './consumer/assigned-consumer.ts'
import type { BulkConsumerOptions, BulkForEachOptions } from './consumer/bulk/bulk-consumer-options.ts'
import { GroupConsumer } from './consumer/group-consumer.ts'
import type { ForEachOptions, GroupConsumerOptions } from './consumer/group-consumer-options.ts'
import type { ShareConsumerOptions, ShareForEachOptions } from './consumer/share-consumer.ts'
import { DisposedError } from './errors.ts'
import type { Admin, KafkaOptions } from './kafka.ts'
import type { KerberosOptions } from './kerberos.ts'
import { checkOptions, OPTION_NAMES } from './option-names.ts'
import { Producer } from './producer/producer.ts'
import type { ProducerOptions } from './producer/producer-options.ts'
import type { ProducerRecord } from './producer/producer-record.ts'
import type { AddOptions, QueueOptions, ResultOptions } from './queue/queue.ts'
import type { RetryDeadOptions } from './queue/retry-dead-jobs.ts'
import type { ScheduleOptions } from './queue/schedule.ts'
import type { WorkOptions } from './queue/work-options.ts'
import type { SaslOptions, SaslTokenOptions } from './sasl.ts'
import type { SslOptions } from './ssl.ts'
import { fakeCluster, metadataResponse, settled } from './testing/fake-broker.ts'
import { KERBEROS, SASL, SSL } from './unknown-options.ts'

test('a misnamed brokers option does not fall back to localhost', async () => {
  for (const name of ['brokers', 'bootstrapServers', 'bootstrap.servers']) {
    const opening = openClient({ [name]: 'kafka:9092' } as ClientOptions)
    await assert.rejects(opening, new RegExp(`has no option "${name}": specify the bootstrap servers as bootstrap`))
  }
})

test('brokers and topics of the wrong type are rejected with an error that shows the expected format', async () => {
  const bootstrap = ['kafka:9092'] as unknown as string
  await assert.rejects(openClient({ bootstrap }), /a string: 'HOST:PORT,HOST:PORT'/)
  const { open } = await fakeCluster()
  const client = await open()
  for (const options of [{ topics: ['t'] }, { group: 'g', topics: 't' }]) {
    const joining = GroupConsumer.join(client, options as unknown as GroupConsumerOptions)
    await assert.rejects(joining, /group: 'NAME' and topics: \['NAME'/)
  }
})

test('an internal option is accepted, but never suggested', () => {
  checkOptions('Producer', { isRelay: true })
  assert.throws(() => checkOptions('Producer', { isRela: true }), /its options are acks, (?!.*isRelay)/)
})

test('rejects an unknown option and suggests the closest name', async () => {
  const { open } = await fakeCluster()
  const client = await open()
  const rows: [options: object, signed: RegExp][] = [
    [{ linger: 5 }, /Producer has no option "linger": did you mean "lingerMs"/],
    [{ compresion: 'gzip' }, /did you mean "compression"/],
    [{ 'linger.ms': 5 }, /did you mean "lingerMs"/],
    [{ compression: 'brotli' }, /Unknown compression codec "brotli": choose none, gzip/],
    [{ compression: 'gzip', compressionLevel: 99 }, /Cannot compress with gzip at compressionLevel 99: .*<= 9/],
    [{ idempotent: true }, /idempotence is always enabled with acks 'all'/],
  ]
  for (const [options, expected] of rows) assert.throws(() => new Producer(client, options), expected)
  assert.throws(
    () => new Producer(client, { partitioner: 'murmur2' as 'kafkajs-legacy' }),
    /partitioner option must be a function/,
  )
  const joining = (options: object) => GroupConsumer.join(client, options as GroupConsumerOptions)
  await assert.rejects(
    joining({ group: 'g', topics: ['t'], fromBeginning: true }),
    /"fromBeginning": write from: 'begin/,
  )
  await assert.rejects(joining({ groupId: 'g', topic: 't' }), /"groupId": use the "group" option/)
  await assert.rejects(
    openClient({ ssl: { rejectUnauthorized: false } as object }),
    /"ssl" of openClient has no option "rejectUnauthorized": set ca/,
  )
  await assert.rejects(
    openClient({ sasl: { user: 'a' } as never }),
    /"sasl" of openClient has no option "user": did you mean "username"/,
  )
  const reading = AssignedConsumer.open(client, { assignment: [] } as never)
  await assert.rejects(reading, /AssignedConsumer.open has no option "assignment": did you mean "assignments"/)
})

interface OptionTypes {
  Kafka: KafkaOptions
  openClient: ClientOptions
  Producer: ProducerOptions
  send: WaitOptions
  'AssignedConsumer.open': AssignedConsumerOptions
  'GroupConsumer.join': GroupConsumerOptions
  forEach: ForEachOptions
  'BulkConsumer.join': BulkConsumerOptions
  'BulkConsumer.forEach': BulkForEachOptions
  'ShareConsumer.join': ShareConsumerOptions
  'ShareConsumer.forEach': ShareForEachOptions
  Queue: QueueOptions<unknown, unknown>
  'Queue.add': AddOptions
  'Queue.schedule': ScheduleOptions
  'Queue.result': ResultOptions
  'Queue.work': WorkOptions
  'Queue.retryDead': RetryDeadOptions
}

type NamesOfTypes = { [Of in keyof OptionTypes]: Record<keyof OptionTypes[Of], boolean> }

// The first line fails to compile if an option is missing from `OPTION_NAMES`. The second fails if `OPTION_NAMES` lists
// an unknown option.
OPTION_NAMES satisfies NamesOfTypes
OPTION_NAMES as NamesOfTypes satisfies typeof OPTION_NAMES
SSL satisfies Record<keyof SslOptions, boolean>
SASL satisfies Record<keyof SaslOptions | keyof SaslTokenOptions, boolean>
KERBEROS satisfies Record<keyof KerberosOptions, boolean>

type Last<List> = List extends readonly [...unknown[], infer Item] ? Item : never
type Listed<Name> = Name extends keyof typeof OWN_OPTIONS ? (typeof OWN_OPTIONS)[Name][number] : never
type Unlisted = {
  [Name in keyof Admin]: Exclude<keyof Last<Required<Parameters<Admin[Name]>>>, Listed<Name> | keyof WaitOptions>
}[Exclude<keyof Admin, 'listOffsets'>]

// This fails to compile if an option of an admin operation is missing from `OWN_OPTIONS`.
void ([] as Unlisted[] satisfies never[])

test('malformed headers are rejected with an error that shows the expected format', async () => {
  const { time, open } = await fakeCluster()
  const producer = new Producer(await open())
  for (const headers of [{ trace: 1 }, new Map([['trace', '1']]), [{ key: 'n', value: 5 }], [['trace', '1']], [null]]) {
    const sending = producer.send('t', { value: 'x', headers: headers as never })
    await assert.rejects(
      settled(time, sending),
      /Invalid headers in a record for "t": headers must be an array of \{ key: 'NAME'/,
    )
  }
})

test('a key or value of an invalid type fails the whole batch with an actionable error', async () => {
  const { time, open } = await fakeCluster()
  const producer = new Producer(await open())
  const rows: [record: object, signed: RegExp][] = [
    [{ value: { a: 1 } }, /Cannot send objects to "t".*JSON\.stringify/],
    [{ value: 5 }, /numbers/],
    [{ value: [1, 2] }, /objects/],
    [{ key: 42, value: 'x' }, /numbers/],
    [{ key: '42' }, /without a value.*null/],
  ]
  for (const [record, expected] of rows) {
    const records = [{ value: 'fine' }, record as ProducerRecord]
    await assert.rejects(settled(time, producer.sendBatch('t', records)), expected)
    await assert.rejects(settled(time, producer.send('t', record as ProducerRecord)), expected)
  }
  assert.equal(producer.bufferedBytes, 0)
})

test('a send on a disposed client fails immediately', async () => {
  const { time, open, broker } = await fakeCluster()
  const client = await open()
  const producer = new Producer(client)
  broker.hang()
  const sending = producer.send('t', { value: 'x' })
  const failed = assert.rejects(sending, DisposedError)
  await client[Symbol.asyncDispose]()
  await settled(time, failed)
  await assert.rejects(producer.send('t', { value: 'x' }), DisposedError)
  await assert.rejects(new Producer(client).send('t', { value: 'x' }), DisposedError)
})

for (const [code, outcome, withinMs] of [
  ['ENOTFOUND', 'does not exist', 6000],
  ['EAI_AGAIN', 'cannot be resolved', 40_000],
] as const) {
  test(`fails within ${withinMs} ms with a descriptive error if an advertised host name ${outcome}`, async () => {
    const { time, open, broker, ports } = await fakeCluster()
    const response = metadataResponse({ names: ['t'], partitions: 1 })
    broker.on(Metadata, () => ({ ...response, brokers: [{ nodeId: 1, host: 'kafka.invalid', port: 9092 }] }))
    broker.on(ListGroups, () => ({ errorCode: 0, groups: [] }))
    const { connect } = ports.network
    ports.network.connect = async (options) => {
      if (options.host !== 'kafka.invalid') return await connect.call(ports.network, options)
      throw new NetworkError('Cannot connect to kafka.invalid:9092', code)
    }
    const client = await open()
    await assert.rejects(settled(time, listGroups(client), withinMs), /kafka\.invalid.*advertised\.listeners/)
  })
}

test('an admin function fails with a usage message if it is passed a kafkajs-style object or a single name', async () => {
  const { open } = await fakeCluster()
  const client = await open()
  const rows: [call: Promise<unknown>, signed: RegExp][] = [
    [
      createTopics(client, { topics: [{ topic: 't' }] } as never),
      /createTopics expects an array: createTopics\(\[\{ name: 'TOPIC'/,
    ],
    [deleteTopics(client, 't' as never), /deleteTopics\(\['TOPIC'\]\)/],
    [alterGroupOffsets(client, 'g', [] as never), /alterGroupOffsets\('GROUP', \{ offsets: \[/],
    [listOffsets(client, { topic: 't' } as never), /listOffsets\(\[\{/],
  ]
  for (const [call, expected] of rows) await assert.rejects(call, expected)
})

test('an invalid option value is rejected with an error that lists the valid values', () => {
  assert.throws(
    () => checkOptions('GroupConsumer.join', { from: 'newest' }),
    /from 'newest': choose 'beginning', 'end'/,
  )
  assert.throws(() => checkOptions('AssignedConsumer.open', { isolation: 'READ_COMMITTED' }), RangeError)
  assert.throws(() => checkOptions('AssignedConsumer.open', { onOutOfRange: 'latest' }), RangeError)
  assert.throws(() => checkOptions('Producer', { acks: '1' }), RangeError)
  checkOptions('GroupConsumer.join', { from: 'earliest', isolation: undefined })
})

test('rejects a missing or invalid start offset or offset spec', async () => {
  const { time, open } = await fakeCluster()
  const client = await open()
  const topicPartition = { topic: 't', partition: 0 }
  for (const from of [undefined, -2] as never[]) {
    const opening = AssignedConsumer.open(client, { assignments: [{ ...topicPartition, from }] })
    await settled(time, assert.rejects(opening, /from must be a non-negative offset/))
  }
  for (const at of [{ timestampMs: null }, { offset: 2 }, '2', null] as never[])
    await settled(time, assert.rejects(listOffsets(client, [{ ...topicPartition, at }]), /specify a named position/))
})
