/**
 * Tests a broker whose disk is a clone of a production broker's, and which starts at another address on an empty etcd.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred, seededRandom } from '@ottla/base'
import { MemoryDisk } from '@ottla/base/disk'
import { MemoryNetwork } from '@ottla/base/network'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { encodeController } from '@ottla/metadata'
import { MemoryStore, StoreView } from '@ottla/metadata/memory'
import { errorName } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { DeleteTopics } from '@ottla/protocol/apis/20-delete-topics.ts'
import { DescribeCluster } from '@ottla/protocol/apis/60-describe-cluster.ts'
import { Broker } from '../broker.ts'
import { MetadataCopy } from '../cluster/history/metadata-copy.ts'
import { batchOf, produceRequest } from '../testing/broker-fixture.ts'
import { loadedApis } from '../testing/loaded-apis.ts'
import { copyAfter, documentsAfter } from '../testing/metadata-copies.ts'
import { RawClient } from '../testing/raw-client.ts'
import type { Documents } from '../testing/scripted-store.ts'

interface Given {
  /** The brokers in the copy, whose hosts are `host-ID`. The clone is broker 2. */
  readonly brokers?: readonly number[]
  readonly stored?: Documents
  readonly settings?: { readonly [name: string]: string }
}

async function clone({ brokers = [1, 2, 3], stored = {}, settings }: Given = {}) {
  await loadedApis()
  const [time, disk, logger, store] = [new FakeTime(), new MemoryDisk(), new MemoryLogger(), new MemoryStore()]
  const network = new MemoryNetwork({ timers: time })
  const puts = Object.entries(stored).map(([key, value]) => ({ key, value: value! }))
  await store.commit({ ifRevision: [], puts, deletes: [] })
  disk.makeDirectory('/data')
  disk.replaceFile('/data/meta.properties', Buffer.from('version=1\ncluster.id=ours\nnode.id=2\n'))
  const partitions = [{ replicas: [1], isr: [1] }]
  const { history, snapshot } = copyAfter('a a', { brokers, partitions, others: { controller: encodeController(1) } })
  {
    await using copy = new MetadataCopy({ disk, timers: time, logger, directories: ['/data'], found: null, history })
    await time.until(copy.replace(snapshot))
  }
  const [own, dialed, held] = [network.join('staging'), [] as string[], deferred<{ port: number }>()]
  const connect: typeof own.connect = (options) => {
    dialed.push(options.host)
    return own.connect(options)
  }
  const stop = new AbortController()
  const starting = Broker.start({
    storage: 'memory',
    dataDirectory: '/data',
    signal: stop.signal,
    onHold: held.resolve,
    settings: { listeners: 'PLAINTEXT://staging:0', 'metadata.store': 'etcd://me:secret@etcd/otla', ...settings },
    ports: {
      clock: time,
      timers: time,
      random: seededRandom(1),
      disk,
      logger,
      network: { ...own, connect },
      openStore: async () => Object.assign(new StoreView(store), { isExternal: true }),
    },
  })
  const { port } = await time.until(Promise.race([held.promise, starting]))
  return {
    time,
    port,
    dialed,
    message: logger.lines.find(({ fields }) => fields['event'] === 'cluster.on-hold')!.message,
    async connect() {
      const connection = await time.until(network.join('client').connect({ host: 'staging', port, timeoutMs: 1000 }))
      return new RawClient(connection, { pump: () => time.settle() })
    },
    async [Symbol.asyncDispose]() {
      stop.abort()
      await assert.rejects(time.until(starting), { name: 'AbortError' })
    },
  }
}

const ADVERTISED = { 'advertised.listeners': 'PLAINTEXT://outside:19092' }

for (const [rule, given, advertised] of [
  ['with its bound port', {}, null],
  ['at its advertised address', { settings: ADVERTISED }, 'outside:19092'],
  ['even if its copy is older than its registration', { brokers: [1] }, null],
] as const) {
  test(`a broker on hold names only itself, ${rule}`, async () => {
    await using broker = await clone(given)
    using client = await broker.connect()
    const expected = [2, [`2 ${advertised ?? `staging:${broker.port}`}`]]
    const metadata = await client.request(Metadata, 12, { topics: null })
    assert.deepEqual(
      [metadata.controllerId, metadata.brokers.map(({ nodeId, host, port }) => `${nodeId} ${host}:${port}`)],
      expected,
    )
    assert.equal(metadata.topics[0]!.partitions[0]!.leaderId, -1)
    const request = { includeClusterAuthorizedOperations: false, includeFencedBrokers: true }
    const cluster = await client.request(DescribeCluster, 2, request)
    assert.deepEqual(
      [cluster.controllerId, cluster.brokers.map(({ brokerId, host, port }) => `${brokerId} ${host}:${port}`)],
      expected,
    )
  })
}

test('a broker on hold names no coordinator or leader, and forwards nothing', async () => {
  await using broker = await clone()
  using client = await broker.connect()
  const { coordinators } = await client.request(FindCoordinator, 4, { keyType: 0, coordinatorKeys: ['group'] })
  assert.deepEqual(
    coordinators.map(({ errorCode, host }) => [errorName(errorCode), host]),
    [['COORDINATOR_NOT_AVAILABLE', '']],
  )
  await client.request(Metadata, 9, { topics: [{ name: 'new' }], allowAutoTopicCreation: true })
  assert.equal(await client.call(DeleteTopics, 5, { topicNames: ['orders'], timeoutMs: 1000 }), null)
  using producer = await broker.connect()
  assert.equal(await producer.call(Produce, 11, produceRequest(batchOf(), { topic: 'orders' })), null)
  await broker.time.run(30_000)
  assert.deepEqual(broker.dialed, [])
})

test('a broker on hold suspects its metadata.store before it recommends a recovery', async () => {
  await using mistyped = await clone()
  assert.match(mistyped.message, /check metadata\.store for a typo: the etcd prefix "\/otla" .*ottla cluster recover/)
  assert.doesNotMatch(mistyped.message, /secret/)
  await using restored = await clone({ stored: documentsAfter('a') })
  assert.match(
    restored.message,
    /check metadata\.store for an outdated URL: .* "\/otla"\. If the URL is right, .*cluster recover"$/,
  )
})
