import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ByteBudget } from '@ottla/base'
import { type ListenOptions, MemoryNetwork, type Network, NetworkError } from '@ottla/base/network'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryFileSender } from '@ottla/base/testing/memory-file-sender.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { ApiVersions } from '@ottla/protocol/apis/18-api-versions.ts'
import { IncrementalAlterConfigs } from '@ottla/protocol/apis/44-incremental-alter-configs.ts'
import { Broker } from '../broker.ts'
import {
  BrokerFixture,
  batchOf,
  brokerConfig,
  fetchRequest,
  produceOne,
  produceRequest,
} from '../testing/broker-fixture.ts'
import { RawClient, requestBytes } from '../testing/raw-client.ts'
import { ConnectionLimits } from './connection-limits.ts'
import { BrokerListener, ClientLog, type ListenerOptions, WARNINGS_MAX, WARNINGS_PER_SECOND } from './listener.ts'
import { RequestMemory } from './request-memory.ts'
import { UnsentResponses } from './unsent-responses.ts'

const HELLO = { clientSoftwareName: 'test', clientSoftwareVersion: '1' }

async function isServed(client: RawClient): Promise<boolean> {
  return (await client.call(ApiVersions, 3, HELLO)) !== null
}

test('refuses new connections at the connection limit until an existing connection closes', async () => {
  await using fixture = await BrokerFixture.start({ settings: { 'max.connections': '3' } })
  const clients: RawClient[] = []
  for (let i = 0; i < 3; i++) clients.push(await fixture.connect({ host: `client-${i}` }))
  for (const client of clients) assert.equal(await isServed(client), true)
  const refused = await fixture.connect({ host: 'late' })
  await fixture.time.settle()
  assert.equal(refused.ended, true)
  assert.match(fixture.logger.lines.at(-1)!.message, /Refused a connection from late: max\.connections=3 reached/)
  clients[0]![Symbol.dispose]()
  await fixture.time.settle()
  assert.equal(await isServed(await fixture.connect({ host: 'late' })), true)
})

test('lowering the connection limit closes the least recently used connections', async () => {
  await using fixture = await BrokerFixture.start()
  const clients = await Promise.all(Array.from({ length: 4 }, () => fixture.connect()))
  for (const client of [...clients].reverse()) {
    await fixture.time.run(1000)
    assert.equal(await isServed(client), true)
  }
  const configs = [{ name: 'max.connections', configOperation: 0, value: '2' }]
  const resources = [{ resourceType: 4, resourceName: '', configs }]
  const { responses } = await clients[0]!.request(IncrementalAlterConfigs, 1, { resources, validateOnly: false })
  assert.equal(responses[0]!.errorCode, 0)
  await fixture.time.settle()
  assert.deepEqual(
    clients.map(({ ended }) => ended),
    [false, false, true, true],
  )
  assert.ok(
    fixture.logger.lines.some(({ message }) =>
      /Closed the least recently used connections in excess of max\.connections/.test(message),
    ),
  )
})

test('at the connection limit, an inter-broker connection evicts a client connection', async () => {
  const settings = {
    listeners: 'PLAINTEXT://broker:9092,BROKERS://broker:9093',
    'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,BROKERS:PLAINTEXT',
    'inter.broker.listener.name': 'BROKERS',
    'max.connections': '2',
  }
  await using fixture = await BrokerFixture.start({ settings })
  const clients = [await fixture.connect(), await fixture.connect()]
  await fixture.time.run(1000)
  assert.equal(await isServed(clients[0]!), true)
  const connecting = fixture.network.join('other').connect({ host: 'broker', port: 9093, timeoutMs: 1000 })
  const other = new RawClient(await fixture.time.until(connecting), { pump: () => fixture.time.settle() })
  assert.equal(await isServed(other), true)
  assert.deepEqual(
    clients.map(({ ended }) => ended),
    [false, true],
  )
})

test('a starting broker closes new connections if other brokers are available, and otherwise queues the connections', async () => {
  const time = new FakeTime()
  const network = new MemoryNetwork({ timers: time })
  let othersServe = true
  const listener = await BrokerListener.open({
    ...({} as ListenerOptions),
    name: 'PLAINTEXT',
    host: 'broker',
    port: 9092,
    network: network.join('broker'),
    config: () => brokerConfig(),
    limits: new ConnectionLimits(),
    logger: new MemoryLogger(),
    frames: new RequestMemory(new ByteBudget('frames', 1000)),
    replyBytes: new ByteBudget('replies', 1000),
    unsent: new UnsentResponses(1000),
    clock: time,
    timers: time,
    othersServe: () => othersServe,
  })
  const closed: string[] = []
  const client = network.join('client')
  const connect = async (name: string) => {
    void client.connect({ host: 'broker', port: 9092, timeoutMs: 1000 }).then((socket) => {
      socket.handlers = { onData: () => {}, onClose: () => closed.push(name) }
    })
    await time.settle()
  }
  await connect('sent away')
  othersServe = false
  await connect('waits')
  assert.deepEqual([closed, listener.connectionCount], [['sent away'], 1])
})

test('errors when accepting connections are logged at most once per second', async () => {
  const time = new FakeTime()
  const logger = new MemoryLogger()
  let fail: ((error: NetworkError) => void) | undefined
  const network = {
    listen: async ({ failed }: ListenOptions) => {
      fail = failed
      return { port: 9092, stop: async () => {} }
    },
  }
  await using _ = await BrokerListener.open({
    ...({} as ListenerOptions),
    name: 'PLAINTEXT',
    host: 'broker',
    port: 9092,
    network: network as unknown as Network,
    logger,
    config: () => brokerConfig(),
    limits: new ConnectionLimits(),
    clock: time,
    timers: time,
    frames: new RequestMemory(new ByteBudget('frames', 1000)),
    replyBytes: new ByteBudget('replies', 1000),
    unsent: new UnsentResponses(1000),
  })
  for (let i = 0; i < 3; i++) fail?.(new NetworkError('Cannot accept: too many open files', 'EMFILE'))
  await time.run(1000)
  const logged = {
    level: 'warn',
    message: 'Cannot accept: too many open files',
    fields: { event: 'connection.accept-failed', connections: 3 },
  }
  assert.deepEqual(logger.lines, [logged])
})

test('closes a connection with a stalled partial request if other connections are waiting for memory', async () => {
  await using fixture = await BrokerFixture.start({ settings: { 'connections.max.idle.ms': '-1' } })
  const [holder, other] = [await fixture.connect(), await fixture.connect()]
  const announced = Buffer.alloc(6)
  announced.writeInt32BE(100 * 1024 * 1024)
  holder.write(announced)
  await fixture.time.run(60_000)
  assert.equal(holder.ended, false, 'nobody waits')
  other.write(announced)
  await fixture.time.run(21_000)
  assert.deepEqual([holder.ended, other.ended], [true, false])
  assert.equal(await isServed(await fixture.connect()), true)
})

test('disconnects a client that has stopped reading if its responses hold memory that other clients need for fetches', async () => {
  const [memoryBytes, settings] = [32 * 1_048_576, { 'connections.max.idle.ms': '-1' }]
  await using fixture = await BrokerFixture.start({ memoryBytes, settings })
  const producer = await fixture.connect()
  await fixture.createTopic(producer, 't', { partitions: 2 })
  const records = batchOf({ records: [{ value: Buffer.alloc(900_000) }] })
  for (let i = 0; i < 10; i++) await produceOne(producer, records)
  const stopped = await Promise.all(Array.from({ length: 4 }, () => fixture.connect()))
  for (const client of stopped) {
    client.pause()
    client.send(Fetch, 12, fetchRequest())
  }
  await fixture.time.run(60_000)
  const closed = () => fixture.logger.lines.filter(({ message }) => /with unread responses/.test(message)).length
  assert.equal(closed(), 0, 'nobody waits')
  const reader = await fixture.connect()
  reader.send(Fetch, 12, fetchRequest())
  const leaving = await fixture.connect()
  const [empty, full] = [1, 0].map((partition) => fetchRequest({ partition }).topics![0]!.partitions![0]!)
  leaving.send(Fetch, 12, { ...fetchRequest(), topics: [{ topic: 't', partitions: [empty!, full!] }] })
  await fixture.time.settle()
  leaving[Symbol.dispose]()
  await fixture.time.run(21_000)
  assert.deepEqual(
    fixture.logger.lines.filter(({ level }) => level === 'error'),
    [],
  )
  assert.ok(closed() > 0)
  const reply = await reader.receive(Fetch, 12)
  assert.ok((reply!.responses[0]!.partitions[0]!.records as Buffer).length > 900_000)
})

test('a response queued behind a long-running request does not block other clients’ fetches', async () => {
  await using fixture = await BrokerFixture.start({ memoryBytes: 32 * 1_048_576 })
  const producer = await fixture.connect()
  for (const topic of ['t', 'quiet']) await fixture.createTopic(producer, topic)
  const records = batchOf({ records: [{ value: Buffer.alloc(900_000) }] })
  for (let i = 0; i < 10; i++) await produceOne(producer, records)
  const holders = await Promise.all(Array.from({ length: 4 }, () => fixture.connect()))
  for (const client of holders) {
    client.send(Fetch, 12, fetchRequest({ topic: 'quiet', maxWaitMs: 36_000_000 }))
    client.send(Fetch, 12, fetchRequest())
  }
  await fixture.time.run(60_000)
  assert.ok(
    holders.every(({ ended }) => !ended),
    'nobody waits',
  )
  const reader = await fixture.connect()
  reader.send(Fetch, 12, fetchRequest())
  await fixture.time.run(21_000)
  const reply = await reader.receive(Fetch, 12)
  assert.ok((reply!.responses[0]!.partitions[0]!.records as Buffer).length > 900_000)
})

test('stalled TLS consumers stay connected until their slices would slow the other readers', async () => {
  const fileSender = new MemoryFileSender()
  fileSender.isEncrypting = true
  await using fixture = await BrokerFixture.start({ memoryBytes: 64 * 1_048_576, fileSender })
  const producer = await fixture.connect()
  await fixture.createTopic(producer, 't')
  await produceOne(producer, batchOf({ records: Array(100).fill({ value: Buffer.alloc(9_000) }) }))
  // These records evict that batch from the broker's memory, so it is sent from its file.
  for (let i = 0; i < 10; i++) await produceOne(producer, batchOf({ records: [{ value: Buffer.alloc(900_000) }] }))
  const closedAfterStalling = async (count: number): Promise<number> => {
    for (let i = 0; i < count; i++) {
      const client = await fixture.connect()
      client.pause()
      client.send(Fetch, 12, fetchRequest())
      await fixture.time.settle()
    }
    await fixture.time.run(21_000)
    return fixture.logger.lines.filter(({ fields }) => fields['event'] === 'connection.responses-unread').length
  }
  assert.equal(await closedAfterStalling(2), 0)
  assert.ok((await closedAfterStalling(20)) > 0)
})

test('a client has ten seconds to start reading its response, even if the idle timeout is shorter', async () => {
  const settings = { 'connections.max.idle.ms': '5000' }
  await using fixture = await BrokerFixture.start({ memoryBytes: 32 * 1_048_576, settings })
  const producer = await fixture.connect()
  await fixture.createTopic(producer, 't')
  const records = batchOf({ records: [{ value: Buffer.alloc(900_000) }] })
  for (let i = 0; i < 10; i++) await produceOne(producer, records)
  const clients = await Promise.all(Array.from({ length: 5 }, () => fixture.connect()))
  for (const client of clients) {
    client.pause()
    client.send(Fetch, 12, fetchRequest())
  }
  await fixture.time.run(4_000)
  assert.equal(fixture.logger.lines.filter(({ message }) => /with unread responses/.test(message)).length, 0)
})

test('enforces the per-IP connection limit and its overrides', async () => {
  const settings = { 'max.connections.per.ip': '2', 'max.connections.per.ip.overrides': '10.0.0.9:1' }
  await using fixture = await BrokerFixture.start({ settings })
  for (const [host, allowed] of [
    ['10.0.0.1', 2],
    ['10.0.0.2', 2],
    ['10.0.0.9', 1],
  ] as const) {
    for (let i = 0; i < allowed; i++) assert.equal(await isServed(await fixture.connect({ host })), true, host)
    const refused = await fixture.connect({ host })
    await fixture.time.settle()
    assert.equal(refused.ended, true, host)
  }
})

test('closes an idle connection, but not a connection with a pending response', async () => {
  await using fixture = await BrokerFixture.start({ settings: { 'connections.max.idle.ms': '10000' } })
  const [idle, used, waiting] = [await fixture.connect(), await fixture.connect(), await fixture.connect()]
  await fixture.createTopic(used, 't')
  for (const client of [idle, used, waiting]) assert.equal(await isServed(client), true)
  waiting.send(Fetch, 12, { ...fetchRequest(), maxWaitMs: 60_000 })
  for (let second = 0; second < 9; second++) {
    await fixture.time.run(1000)
    assert.equal(await isServed(used), true)
  }
  assert.equal(idle.ended, false)
  await fixture.time.run(2001)
  assert.deepEqual([idle.ended, used.ended, waiting.ended], [true, false, false])
})

test('the idle timeout does not close a connection whose slow transfer is making progress', async () => {
  await using fixture = await BrokerFixture.start({ settings: { 'connections.max.idle.ms': '10000' } })
  const [sending, reading, stopped] = [await fixture.connect(), await fixture.connect(), await fixture.connect()]
  await fixture.createTopic(sending, 't')
  const records = batchOf({ records: [{ value: Buffer.alloc(900_000) }] })
  for (let i = 0; i < 8; i++) await produceOne(sending, records)
  for (const client of [reading, stopped]) {
    client.pause()
    client.send(Fetch, 12, fetchRequest({ partitionMaxBytes: 8_000_000 }))
  }
  const request = requestBytes(Produce, 12, produceRequest(records), { correlationId: 7, clientId: null })
  const pieceBytes = Math.ceil(request.length / 25)
  for (let second = 0; second < 25; second++) {
    sending.write(request.subarray(second * pieceBytes, (second + 1) * pieceBytes))
    await fixture.time.run(1000)
    reading.resume()
    fixture.time.turn()
    reading.pause()
  }
  assert.deepEqual([sending.ended, reading.ended], [false, false])
  assert.equal((await sending.receive(Produce, 12))!.responses[0]!.partitionResponses[0]!.errorCode, 0)
  reading.resume()
  assert.ok(((await reading.receive(Fetch, 12))!.responses[0]!.partitions[0]!.records as Buffer).length > 7_000_000)
  stopped.resume()
  assert.equal(await stopped.receive(Fetch, 12), null)
})

test('shutdown completes requests in flight, ends long polls and closes every connection', async () => {
  const fixture = await BrokerFixture.start()
  const [polling, idle] = [await fixture.connect(), await fixture.connect()]
  await fixture.createTopic(polling, 't')
  polling.send(Fetch, 12, { ...fetchRequest(), maxWaitMs: 60_000 })
  await fixture.time.settle()
  const before = fixture.time.monotonicMs()
  await fixture[Symbol.asyncDispose]()
  assert.deepEqual([polling.ended, idle.ended], [true, true])
  assert.ok(fixture.time.monotonicMs() - before < 3000, 'no grace period was needed')
  assert.equal(fixture.network.openEnds, 0)
})

test('shutdown waits only a limited time for a client that does not read its responses', async () => {
  const fixture = await BrokerFixture.start()
  const client = await fixture.connect()
  client.pause()
  client.write(Buffer.alloc(1))
  await fixture.time.settle()
  const before = fixture.time.monotonicMs()
  for (let i = 0; i < 2000; i++) client.send(ApiVersions, 4, HELLO)
  await fixture.time.settle()
  await fixture[Symbol.asyncDispose]()
  assert.ok(fixture.time.monotonicMs() - before <= 3100)
})

test('with real sockets, connections are served, refused above the limit, and closed at shutdown', async () => {
  const broker = await Broker.start({ storage: 'memory', port: 0, settings: { 'max.connections.per.ip': '2' } })
  const clients = [await RawClient.connect(broker.port), await RawClient.connect(broker.port)]
  for (const client of clients) assert.equal(await isServed(client), true)
  const refused = await RawClient.connect(broker.port)
  assert.equal(await refused.frame(), null)
  await broker[Symbol.asyncDispose]()
  for (const client of clients) assert.equal(await client.frame(), null)
})

test('rate-limits warnings about rejected clients, and counts the suppressed warnings', async () => {
  const [logger, timers] = [new MemoryLogger(), new FakeTime()]
  using log = new ClientLog({ name: 'SSL', logger, timers })
  const warn = (count: number) => {
    for (let i = 0; i < count; i++) log.warn('refused')
  }
  warn(WARNINGS_MAX + 5)
  await timers.run(1000)
  assert.equal(logger.lines.length, WARNINGS_MAX + 1)
  assert.equal(logger.lines.at(-1)!.message, 'Suppressed 5 more warnings about client connections')
  warn(WARNINGS_PER_SECOND + 7)
  await timers.run(1000)
  assert.equal(logger.lines.length, WARNINGS_MAX + 1 + WARNINGS_PER_SECOND + 1)
  await timers.run(100_000)
  logger.lines.length = 0
  warn(WARNINGS_MAX)
  assert.equal(logger.lines.length, WARNINGS_MAX)
})
