/** Brokers of one cluster with different authorization settings, on real sockets. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Logger } from '@ottla/base/logging'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { MetadataWatcher } from '@ottla/metadata'
import { MemoryStore, StoreView } from '@ottla/metadata/memory'
import { type AnyApi, errorName } from '@ottla/protocol'
import { CreateTopics } from '@ottla/protocol/apis/19-create-topics.ts'
import { AlterConfigs } from '@ottla/protocol/apis/33-alter-configs.ts'
import { CreatePartitions } from '@ottla/protocol/apis/37-create-partitions.ts'
import { ElectLeaders } from '@ottla/protocol/apis/43-elect-leaders.ts'
import { IncrementalAlterConfigs } from '@ottla/protocol/apis/44-incremental-alter-configs.ts'
import { AlterPartitionReassignments } from '@ottla/protocol/apis/45-alter-partition-reassignments.ts'
import { ListPartitionReassignments } from '@ottla/protocol/apis/46-list-partition-reassignments.ts'
import { AlterClientQuotas } from '@ottla/protocol/apis/49-alter-client-quotas.ts'
import { AlterUserScramCredentials } from '@ottla/protocol/apis/51-alter-user-scram-credentials.ts'
import { DescribeQuorum } from '@ottla/protocol/apis/55-describe-quorum.ts'
import { UpdateFeatures } from '@ottla/protocol/apis/57-update-features.ts'
import { UnregisterBroker } from '@ottla/protocol/apis/64-unregister-broker.ts'
import { waitUntil } from '../../../../tests/support/wait-until.ts'
import { Broker } from '../broker.ts'
import { rejectionsIn } from '../handlers/dispatch/rejection-log.ts'
import { minimalRequest } from '../testing/minimal-requests.ts'
import { RawClient } from '../testing/raw-client.ts'

const GUARDED = {
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users': 'User:root',
}

interface Settings {
  readonly [name: string]: string
}

function startIn(
  store: MemoryStore,
  id: number,
  settings: Settings,
  logger: Logger = new MemoryLogger(),
): Promise<Broker> {
  return Broker.start({
    storage: 'memory',
    port: 0,
    settings: { ...settings, 'node.id': String(id) },
    ports: { openStore: async () => new StoreView(store), logger },
  })
}

const COMMANDS: readonly AnyApi[] = [
  CreateTopics,
  AlterConfigs,
  CreatePartitions,
  ElectLeaders,
  IncrementalAlterConfigs,
  AlterPartitionReassignments,
  ListPartitionReassignments,
  AlterClientQuotas,
  AlterUserScramCredentials,
  UpdateFeatures,
  UnregisterBroker,
]

test('a broker without an authorizer does not let clients bypass authorization of admin requests', async () => {
  const store = new MemoryStore()
  await using _guarded = await startIn(store, 1, GUARDED)
  await using open = await startIn(store, 2, {})
  using client = await RawClient.connect(open.port)
  for (const api of COMMANDS) {
    const version = api.versions[1]
    const reply = await client.request(api, version, minimalRequest(api.key, version, { topics: true }))
    const errors = rejectionsIn(reply).map(({ code }) => errorName(code))
    assert.match(errors.join(), /^(TOPIC|CLUSTER)_AUTHORIZATION_FAILED/, api.name)
  }
})

test('a broker without an authorizer becomes the controller only if no broker with an authorizer is available', async () => {
  const store = new MemoryStore()
  await using open = await startIn(store, 1, {})
  using client = await RawClient.connect(open.port)
  const create = async (name: string): Promise<string> => {
    const topic = { name, numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] }
    const { topics } = await client.request(CreateTopics, 7, { topics: [topic], timeoutMs: 30_000 })
    return errorName(topics[0]!.errorCode)
  }
  assert.equal(await create('a'), 'NONE')
  await using guarded = await startIn(store, 2, GUARDED)
  await controllerIs(store, 2)
  assert.equal(await create('b'), 'TOPIC_AUTHORIZATION_FAILED')
  await guarded[Symbol.asyncDispose]()
  assert.equal(await create('b'), 'NONE')
})

test('DescribeQuorum obtains the revision of a broker with an authorizer', async () => {
  const store = new MemoryStore()
  await using _guarded = await startIn(store, 1, GUARDED)
  await using _follower = await startIn(store, 2, GUARDED)
  await using open = await startIn(store, 3, {})
  using client = await RawClient.connect(open.port)
  await waitUntil('no broker lags', async () => {
    const { topics } = await client.request(DescribeQuorum, 2, {
      topics: [{ topicName: '__cluster_metadata', partitions: [{ partitionIndex: 0 }] }],
    })
    const { leaderId, highWatermark, currentVoters = [] } = topics[0]?.partitions[0] ?? {}
    const caughtUp = currentVoters.filter(({ logEndOffset }) => logEndOffset === highWatermark)
    return leaderId === 1 && caughtUp.map(({ replicaId }) => replicaId).join() === '1,2,3'
  })
})

test('brokers with different authorization settings each log one warning', async () => {
  const store = new MemoryStore()
  const loggers = [new MemoryLogger(), new MemoryLogger(), new MemoryLogger()] as const
  await using _first = await startIn(store, 1, GUARDED, loggers[0])
  await using _equal = await startIn(store, 2, GUARDED, loggers[1])
  const logged = () =>
    loggers.map(({ lines }) =>
      lines
        .filter(({ message }) => message.startsWith('Other brokers have different security settings'))
        .map(({ fields }) => fields),
    )
  assert.deepEqual(logged(), [[], [], []])
  await using _third = await startIn(store, 3, {}, loggers[2])
  await waitUntil('each broker to see the others', () => logged().every((lines) => lines.length > 0))
  const here = `authorizer.class.name: ${GUARDED['authorizer.class.name']} on this broker, nothing on the other broker; super.users: User:root on this broker, nothing on the other broker`
  const there = `authorizer.class.name: nothing on this broker, ${GUARDED['authorizer.class.name']} on the other broker; super.users: nothing on this broker, User:root on the other broker`
  const allowed = (one: string, other: string) =>
    `; allow.everyone.if.no.acl.found: ${one} on this broker, ${other} on the other broker`
  const event = 'security.settings-differ'
  const expected = { event, brokers: '3', settings: here + allowed('false', 'nothing') }
  assert.deepEqual(logged(), [
    [expected],
    [expected],
    [{ event, brokers: '1, 2', settings: there + allowed('nothing', 'false') }],
  ])
})

async function controllerIs(store: MemoryStore, brokerId: number): Promise<void> {
  await using watcher = await MetadataWatcher.open({
    store: new StoreView(store),
    onImage: () => undefined,
    onFailure: (error) => assert.fail(String(error)),
  })
  await watcher.until(({ controllerId }) => controllerId === brokerId, { signal: new AbortController().signal })
}
