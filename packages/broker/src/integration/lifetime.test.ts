/**
 * Startup and shutdown: the resources that a broker releases, its responses while it shuts down, and its isolation from
 * other brokers.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { DiskError, MemoryDisk } from '@ottla/base/disk'
import { MemoryNetwork } from '@ottla/base/network'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { CONTROLLER_KEY } from '@ottla/metadata'
import { MemoryStore, memoryContent } from '@ottla/metadata/memory'
import { errorName } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { CreateTopics } from '@ottla/protocol/apis/19-create-topics.ts'
import { DeleteTopics } from '@ottla/protocol/apis/20-delete-topics.ts'
import { Broker } from '../broker.ts'
import {
  batchOf,
  fetchOne,
  fetchRequest,
  produceError,
  produceOne,
  produceRequest,
  type Settings,
} from '../testing/broker-fixture.ts'
import { RawClient } from '../testing/raw-client.ts'

const MARKER = '/data/.kafka_cleanshutdown'
const TWO_LISTENERS: Settings = {
  listeners: 'IN://127.0.0.1:9092,OUT://127.0.0.1:9093',
  'advertised.listeners': 'IN://inside:19092,OUT://outside.example:29093',
  'listener.security.protocol.map': 'IN:PLAINTEXT,OUT:PLAINTEXT',
  'inter.broker.listener.name': 'IN',
}

/** A simulated machine on which brokers are started, and whose clock the test controls. */
class Machine {
  readonly time = new FakeTime()
  readonly disk = new MemoryDisk({ random: seededRandom(1), clock: this.time })
  readonly network = new MemoryNetwork({ timers: this.time })
  readonly logger = new MemoryLogger()
  readonly metadata = memoryContent()

  start(settings: Settings = {}): Promise<Broker> {
    const { time, disk, network, logger } = this
    const ports = {
      clock: time,
      timers: time,
      disk,
      logger,
      random: seededRandom(2),
      network: network.join('broker'),
      openStore: async () => new MemoryStore({ content: this.metadata }),
    }
    const all = { listeners: 'PLAINTEXT://127.0.0.1:9092', 'log.dirs': '/data', ...settings }
    return this.time.until(Broker.start({ storage: 'memory', settings: all, ports }))
  }

  async stop(broker: Broker): Promise<void> {
    await this.time.until(broker[Symbol.asyncDispose]())
  }

  async connect(port = 9092): Promise<RawClient> {
    const connecting = this.network.join('client').connect({ host: 'broker', port, timeoutMs: 1000 })
    return new RawClient(await this.time.until(connecting), { pump: () => this.time.settle() })
  }

  async createTopics(client: RawClient, names: readonly string[], numPartitions = 1): Promise<string[]> {
    const topics = names.map((name) => ({ name, numPartitions, replicationFactor: 1, assignments: [], configs: [] }))
    const reply = await client.request(CreateTopics, 7, { topics, timeoutMs: 1000 })
    return reply.topics.map(({ errorCode }) => errorName(errorCode))
  }

  /** Binds a listener that occupies the port until the caller stops it. */
  occupy(port: number) {
    return this.network.join('broker').listen({ host: '127.0.0.1', port, accept: () => {} })
  }

  /** Asserts that the broker has released all resources, so that a new broker could start. */
  assertFree(): void {
    assert.deepEqual([this.time.pendingTimers, this.network.openEnds], [0, 0])
    this.disk.lockDirectory('/data').release()
  }
}

test('startup fails and releases all resources if the listener address is in use', async () => {
  const machine = new Machine()
  const other = await machine.occupy(9092)
  await assert.rejects(machine.start(), { name: 'NetworkError', code: 'EADDRINUSE' })
  await other.stop()
  machine.assertFree()
  await machine.stop(await machine.start())
  machine.assertFree()
})

test('the first listener is closed if the second listener’s address is in use', async () => {
  const machine = new Machine()
  const other = await machine.occupy(9093)
  await assert.rejects(machine.start(TWO_LISTENERS), { code: 'EADDRINUSE' })
  await other.stop()
  machine.assertFree()
  await machine.stop(await machine.start(TWO_LISTENERS))
})

test('startup fails with an actionable error if the log directory is locked', async () => {
  const machine = new Machine()
  const first = await machine.start()
  const second = machine.start({ listeners: 'PLAINTEXT://127.0.0.1:9094' })
  await assert.rejects(second, { name: 'LogDirectoryError', message: /it is in use by another broker/ })
  using client = await machine.connect()
  assert.equal((await client.request(Metadata, 12, { topics: [] })).brokers.length, 1, 'the first broker keeps running')
  await machine.stop(first)
  await machine.time.settle()
  machine.assertFree()
})

test('an invalid configuration is rejected before startup has any side effects', async () => {
  const machine = new Machine()
  await assert.rejects(machine.start({ 'num.partitions': 'many' }), { name: 'ConfigError' })
  assert.deepEqual([machine.disk.operations, machine.time.pendingTimers], [0, 0])
})

test('the clean shutdown marker is not written after a failed startup or if a log failed to open, so all logs are recovered', async () => {
  const machine = new Machine()
  const first = await machine.start()
  using client = await machine.connect()
  await machine.createTopics(client, ['t'])
  await produceOne(client, batchOf())
  await machine.stop(first)
  assert.ok(machine.disk.exists(MARKER))
  const list = machine.disk.list.bind(machine.disk)
  let lists = 0
  machine.disk.list = (path) => {
    // Fail the second directory listing. The first listing only checks for a journal, before anything on disk is
    // modified.
    if (path === '/data' && ++lists === 2) throw new DiskError(`Cannot list "${path}"`, 'EIO')
    return list(path)
  }
  await assert.rejects(machine.start(), { name: 'DiskError', code: 'EIO' })
  machine.disk.list = list
  assert.equal(machine.disk.exists(MARKER), false)
  machine.assertFree()
  const open = machine.disk.open.bind(machine.disk)
  machine.disk.open = (path, options) => {
    if (path.endsWith('t-0/00000000000000000000.log')) throw new DiskError(`Cannot open "${path}"`, 'EIO')
    return open(path, options)
  }
  const second = await machine.start()
  using metadataClient = await machine.connect()
  assert.equal(errorName((await fetchOne(metadataClient)).errorCode), 'KAFKA_STORAGE_ERROR')
  await machine.stop(second)
  machine.disk.open = open
  assert.equal(machine.disk.exists(MARKER), false)
  machine.assertFree()
  const again = await machine.start()
  using reader = await machine.connect()
  assert.equal((await fetchOne(reader)).highWatermark, 1)
  await machine.stop(again)
})

test('a broker does not become controller until its logs are open', async () => {
  const machine = new Machine()
  const first = await machine.start()
  using client = await machine.connect()
  await machine.createTopics(client, ['t'])
  await produceOne(client, batchOf())
  await machine.stop(first)
  // Simulate an unclean shutdown, so that the next startup checks every log.
  machine.disk.remove(MARKER)
  const seen = new Set<boolean>()
  const open = machine.disk.open.bind(machine.disk)
  machine.disk.open = (path, options) => {
    if (path.endsWith('.log')) seen.add(machine.metadata.entries.has(CONTROLLER_KEY))
    return open(path, options)
  }
  const second = await machine.start()
  assert.deepEqual([...seen], [false])
  assert.ok(machine.metadata.entries.has(CONTROLLER_KEY))
  await machine.stop(second)
})

test('the clean shutdown marker is written last, and removed before the next startup serves requests', async () => {
  const machine = new Machine()
  const first = await machine.start()
  assert.equal(machine.disk.exists(MARKER), false)
  await machine.stop(first)
  assert.match(machine.disk.readFile(MARKER).toString(), /^\{"version":0,"brokerEpoch":[1-9]\d*\}$/)
  const operations = machine.disk.operations
  const second = await machine.start()
  assert.equal(machine.disk.exists(MARKER), false)
  assert.ok(machine.disk.operations > operations)
  await machine.stop(second)
})

test('shutdown completes even if the clean shutdown marker cannot be written', async () => {
  const machine = new Machine()
  const broker = await machine.start()
  machine.disk.failNext({ operation: 'create', path: `${MARKER}.tmp`, code: 'ENOSPC' })
  await machine.stop(broker)
  machine.assertFree()
  assert.ok(
    machine.logger.lines.some(({ level, message }) => level === 'warn' && /clean shutdown marker/.test(message)),
  )
})

test('disposing a broker is idempotent, and each call resolves once the broker has stopped', async () => {
  const machine = new Machine()
  const broker = await machine.start()
  using client = await machine.connect()
  await machine.createTopics(client, ['t'])
  machine.disk.holdSyncs()
  client.send(Produce, 12, produceRequest(batchOf()))
  await machine.time.settle()
  const stops = [broker[Symbol.asyncDispose](), broker[Symbol.asyncDispose]()]
  let stopped = 0
  for (const stop of stops) void stop.then(() => stopped++)
  await machine.time.settle()
  assert.equal(stopped, 0)
  machine.disk.releaseSyncs()
  await machine.time.until(Promise.all(stops))
  await machine.stop(broker)
  await machine.time.settle()
  machine.assertFree()
})

test('shutdown completes pending writes and ends long polls, without waiting for their timeouts', async () => {
  const machine = new Machine()
  const broker = await machine.start()
  using producer = await machine.connect()
  using consumer = await machine.connect()
  await machine.createTopics(producer, ['t'])
  machine.disk.holdSyncs()
  consumer.send(Fetch, 12, fetchRequest({ maxWaitMs: 30_000 }))
  producer.send(Produce, 12, produceRequest(batchOf(), { timeoutMs: 30_000 }))
  await machine.time.settle()
  const stopping = broker[Symbol.asyncDispose]()
  await machine.time.settle()
  assert.equal(consumer.ended, true)
  assert.equal(producer.ended, false)
  machine.disk.releaseSyncs()
  await machine.time.settle()
  const reply = await producer.receive(Produce, 12)
  assert.equal(errorName(reply!.responses[0]!.partitionResponses[0]!.errorCode), 'NONE')
  await stopping
  assert.equal(machine.time.monotonicMs() < 1000, true, 'the shutdown did not wait for the grace period')
  machine.assertFree()
})

test('each client receives the advertised addresses of the listener that it connected to', async () => {
  const machine = new Machine()
  const broker = await machine.start(TWO_LISTENERS)
  assert.equal(broker.bootstrap, 'inside:19092')
  for (const [port, address] of [
    [9092, ['inside', 19092]],
    [9093, ['outside.example', 29093]],
  ] as const) {
    using client = await machine.connect(port)
    const { brokers } = await client.request(Metadata, 12, { topics: [] })
    assert.deepEqual(
      brokers.map(({ host, port: advertisedPort }) => [host, advertisedPort]),
      [address],
    )
  }
  await machine.stop(broker)
})

test('a disk failure in one partition does not affect the others', async () => {
  const machine = new Machine()
  const broker = await machine.start()
  using client = await machine.connect()
  await machine.createTopics(client, ['t'], 2)
  machine.disk.failNext({ operation: 'sync', path: '/data/t-0/00000000000000000000.log', code: 'EIO' })
  assert.equal(await produceError(client, batchOf(), { partition: 0 }), 'KAFKA_STORAGE_ERROR')
  assert.equal(await produceError(client, batchOf(), { partition: 1 }), 'NONE')
  assert.equal(await produceError(client, batchOf(), { partition: 0, acks: 1 }), 'KAFKA_STORAGE_ERROR')
  assert.equal(errorName((await fetchOne(client, { partition: 0 })).errorCode), 'KAFKA_STORAGE_ERROR')
  assert.equal((await fetchOne(client, { partition: 1 })).highWatermark, 1)
  await machine.stop(broker)
  assert.equal(machine.disk.exists(MARKER), false, 'not all logs were closed cleanly')
  const again = await machine.start()
  using reader = await machine.connect()
  assert.equal(await produceError(reader, batchOf(), { partition: 0 }), 'NONE', 'a restart recovers the partition')
  await machine.stop(again)
})

test('a broker can shut down regardless of which disk operation fails', async () => {
  for (let operation = 1; operation <= 40; operation += 8) {
    const machine = new Machine()
    const broker = await machine.start()
    broker.failed.catch(() => undefined)
    using client = await machine.connect()
    machine.disk.crashAtOperation(machine.disk.operations + operation)
    await machine.createTopics(client, ['t'], 2)
    await produceError(client, batchOf(), { acks: 1 })
    await machine.time.run(100)
    await machine.stop(broker)
    machine.disk.crash()
    await machine.stop(await machine.start())
  }
})

test('a partition whose only replica is in a missing log directory stays offline across restarts', async () => {
  const machine = new Machine()
  const start = (dirs: string) => machine.start({ 'log.dirs': dirs })
  const broker = await start('/data,/two')
  const client = await machine.connect()
  await machine.createTopics(client, ['t'], 2)
  const there = machine.disk.exists('/two/t-0') ? 0 : 1
  for (const partition of [0, 1]) assert.equal(await produceError(client, batchOf(), { partition }), 'NONE')
  client[Symbol.dispose]()
  await machine.stop(broker)
  for (let starts = 0; starts < 2; starts++) {
    const without = await start('/data')
    using other = await machine.connect()
    assert.equal(await produceError(other, batchOf(), { partition: there }), 'KAFKA_STORAGE_ERROR')
    assert.equal(await produceError(other, batchOf(), { partition: 1 - there }), 'NONE')
    assert.deepEqual(await machine.createTopics(other, [`new-${starts}`], 4), ['NONE'])
    await machine.stop(without)
  }
  const [logged] = machine.logger.lines.filter(({ message }) => message.startsWith('Partitions are offline'))
  assert.deepEqual(logged?.fields, {
    event: 'partition.awaiting-log-directory',
    missing: ['/two'],
    count: 1,
    partitions: [`t-${there}`],
  })
  const again = await start('/data,/two')
  using reader = await machine.connect()
  assert.equal((await fetchOne(reader, { partition: there })).highWatermark, 1)
  await machine.stop(again)
})

test('a broker with a full disk acknowledges no new writes and loses no acknowledged records', async () => {
  const machine = new Machine()
  const broker = await machine.start()
  using client = await machine.connect()
  await machine.createTopics(client, ['t'], 2)
  const large = batchOf({ records: [{ value: 'x'.repeat(5000) }] })
  const acknowledged = [0, 0]
  machine.disk.capacityBytes = 30_000
  for (const partition of [0, 1]) {
    for (let error = 'NONE'; error === 'NONE';) {
      error = await produceError(client, large, { partition })
      if (error === 'NONE') acknowledged[partition]!++
      else assert.equal(error, 'KAFKA_STORAGE_ERROR')
    }
  }
  assert.ok(acknowledged[0]! > 1)
  assert.equal(
    await produceError(client, batchOf(), { partition: 0 }),
    'KAFKA_STORAGE_ERROR',
    'small batches are rejected too',
  )
  await machine.stop(broker)
  machine.disk.capacityBytes = 1_000_000
  const again = await machine.start()
  using reader = await machine.connect()
  for (const partition of [0, 1]) {
    assert.equal((await fetchOne(reader, { partition })).highWatermark, acknowledged[partition])
    assert.equal(await produceError(reader, batchOf(), { partition }), 'NONE')
  }
  await machine.stop(again)
})

test('a broker starts on a full disk, serves reads, and deletes topics', async () => {
  const machine = new Machine()
  const broker = await machine.start()
  using client = await machine.connect()
  await machine.createTopics(client, ['t', 'u'])
  for (const topic of ['t', 'u']) assert.equal(await produceError(client, batchOf(), { topic }), 'NONE')
  await machine.stop(broker)
  machine.disk.capacityBytes = 0
  const again = await machine.start()
  using reader = await machine.connect()
  assert.equal((await fetchOne(reader, { topic: 't' })).highWatermark, 1)
  const deleted = await reader.request(DeleteTopics, 5, { topicNames: ['u'], timeoutMs: 1000 })
  assert.equal(errorName(deleted.responses[0]!.errorCode), 'NONE')
  await machine.stop(again)
})

test('creating a topic on a full disk does not affect other topics', async () => {
  const machine = new Machine()
  const broker = await machine.start()
  using client = await machine.connect()
  await machine.createTopics(client, ['t'])
  machine.disk.failNext({ operation: 'write', path: '/data/u-0/partition.metadata', code: 'ENOSPC' })
  assert.deepEqual(await machine.createTopics(client, ['u']), ['NONE'])
  assert.equal(await produceError(client, batchOf(), { topic: 't' }), 'NONE')
  assert.notEqual(await produceError(client, batchOf(), { topic: 'u' }), 'NONE')
  await machine.time.run(60_000)
  using later = await machine.connect()
  assert.equal(
    await produceError(later, batchOf(), { topic: 'u' }),
    'NONE',
    'the topic is writable once there is space',
  )
  await machine.stop(broker)
})

test('two brokers in one process are isolated', async () => {
  await using one = await Broker.start({ storage: 'memory', port: 0 })
  await using other = await Broker.start({ storage: 'memory', port: 0 })
  assert.notEqual(one.port, other.port)
  using here = await RawClient.connect(one.port)
  using there = await RawClient.connect(other.port)
  const topics = [{ name: 't', numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] }]
  await here.request(CreateTopics, 7, { topics, timeoutMs: 1000 })
  const [mine, theirs] = [await namesOf(here), await namesOf(there)]
  assert.deepEqual([mine.names, theirs.names], [['t'], []])
  assert.notEqual(mine.clusterId, theirs.clusterId)
  await other[Symbol.asyncDispose]()
  assert.equal(await produceError(here, batchOf({ records: [{ timestampMs: 1 }] })), 'NONE')
})

async function namesOf(client: RawClient) {
  const { topics, clusterId } = await client.request(Metadata, 12, { topics: null })
  return { names: topics.map(({ name }) => name), clusterId }
}

test('an embedded broker leaks no sockets, timers or files after shutdown', async () => {
  const held = () => process.getActiveResourcesInfo().filter((name) => !/Pipe|TTY|Immediate|TickObject/.test(name))
  const before = held()
  for (let run = 0; run < 2; run++) {
    const broker = await Broker.start({ storage: 'memory', port: 0, http: { host: '127.0.0.1', port: 0 } })
    const client = await RawClient.connect(broker.port)
    await namesOf(client)
    assert.ok(held().length > before.length, 'a running broker holds resources')
    await broker[Symbol.asyncDispose]()
    assert.equal(await client.frame(), null, 'client connections are closed')
    client[Symbol.dispose]()
  }
  assert.deepEqual(held().sort(), before.sort())
})
