/** Tests consumer groups while brokers fail or cannot reach the metadata store. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTopics } from '@ottla/client/admin'
import { errorName } from '@ottla/protocol'
import { OffsetCommit } from '@ottla/protocol/apis/08-offset-commit.ts'
import { OffsetFetch } from '@ottla/protocol/apis/09-offset-fetch.ts'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { ConsumerGroupHeartbeat } from '@ottla/protocol/apis/68-consumer-group-heartbeat.ts'
import { SimulatedCluster } from './cluster.ts'

const SETTINGS = {
  'offsets.topic.num.partitions': '1',
  'offsets.topic.replication.factor': '3',
  'min.insync.replicas': '2',
  'broker.session.timeout.ms': '3000',
}

const MEMBER_ID = 'AAAAAAAAAAAAAAAAAAAAAA'

type Client = Awaited<ReturnType<SimulatedCluster['client']>>

class Fixture implements AsyncDisposable {
  readonly cluster: SimulatedCluster
  readonly #client: Client

  private constructor(cluster: SimulatedCluster, client: Client) {
    this.cluster = cluster
    this.#client = client
  }

  static async start(): Promise<Fixture> {
    const cluster = await SimulatedCluster.start({ seed: 'groups in an outage', brokers: 3, settings: SETTINGS })
    const client = await cluster.client()
    const fixture = new Fixture(cluster, client)
    await cluster.time.until(createTopics(client, [{ name: 't', assignments: [[1, 2, 3]] }]))
    const connection = await cluster.time.until(client.connections.to(1, 'main'))
    await cluster.time.until(connection.request(FindCoordinator, { coordinatorKeys: ['g'] }, { versionMax: 4 }))
    await cluster.time.untilTrue(() => fixture.partition?.isr.length === 3)
    await cluster.time.run(1000)
    return fixture
  }

  get partition() {
    return this.cluster.image.topicsByName.get('__consumer_offsets')?.partitions[0]
  }

  get coordinator(): number {
    return this.partition!.leader
  }

  async commit(groupId: string, committedOffset: number): Promise<string> {
    const connection = await this.cluster.time.until(this.#client.connections.to(this.coordinator, 'main'))
    const topics = [{ name: 't', partitions: [{ partitionIndex: 0, committedOffset }] }]
    const sent = connection.request(OffsetCommit, { groupId, memberId: '', topics }, { versionMax: 8 })
    return errorName((await this.cluster.time.until(sent)).topics[0]!.partitions[0]!.errorCode)
  }

  /** Sends a heartbeat for a member of a consumer group. */
  async heartbeat(brokerId: number, member: { readonly memberEpoch: number }) {
    const connection = await this.cluster.time.until(this.#client.connections.to(brokerId, 'main'))
    const joins = { memberId: MEMBER_ID, rebalanceTimeoutMs: 60_000, subscribedTopicNames: ['t'], topicPartitions: [] }
    const { memberEpoch } = member
    const request = { groupId: 'members', ...(memberEpoch === 0 ? joins : { memberId: MEMBER_ID }), memberEpoch }
    const response = await this.cluster.time.until(connection.request(ConsumerGroupHeartbeat, request))
    return { error: errorName(response.errorCode), memberEpoch: response.memberEpoch }
  }

  async fetched(groupId: string): Promise<number | string> {
    const connection = await this.cluster.time.until(this.#client.connections.to(this.coordinator, 'main'))
    const groups = [{ groupId, topics: [{ name: 't', partitionIndexes: [0] }] }]
    const sent = connection.request(OffsetFetch, { groups }, { versionMax: 8 })
    const [group] = (await this.cluster.time.until(sent)).groups
    return group!.errorCode === 0 ? group!.topics[0]!.partitions[0]!.committedOffset : errorName(group!.errorCode)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.cluster[Symbol.asyncDispose]()
  }
}

test('committed offsets stay readable while the offsets partition is below min ISR, and a failed commit is applied after recovery', async () => {
  await using fixture = await Fixture.start()
  const { cluster } = fixture
  assert.deepEqual([await fixture.commit('old', 1), await fixture.commit('g', 1)], ['NONE', 'NONE'])
  const first = fixture.coordinator
  cluster.crashBroker(first, { power: false })
  await cluster.time.untilTrue(() => fixture.coordinator !== first && fixture.coordinator > 0)
  const second = fixture.coordinator
  const third = [1, 2, 3].find((id) => id !== first && id !== second)!
  cluster.crashBroker(third, { power: false })
  await cluster.time.untilTrue(() => fixture.partition!.isr.length === 1)
  await cluster.time.run(2000)
  assert.equal(await fixture.fetched('old'), 1, 'The follower knew that this offset was committed')
  assert.notEqual(await fixture.fetched('g'), -1)
  assert.equal(await fixture.commit('g', 2), 'COORDINATOR_NOT_AVAILABLE')
  await cluster.startBroker(third)
  await cluster.time.untilTrue(() => fixture.partition!.isr.length >= 2)
  await cluster.time.run(1000)
  assert.deepEqual([await fixture.fetched('old'), await fixture.fetched('g')], [1, 2])
})

test('a coordinator partitioned from the metadata store does not reject members that joined the new coordinator', async () => {
  await using fixture = await Fixture.start()
  const { cluster } = fixture
  const first = fixture.coordinator
  cluster.partitionFromStore(first)
  await cluster.time.untilTrue(() => fixture.coordinator !== first && fixture.coordinator > 0)
  await cluster.time.run(50)
  const member = await fixture.heartbeat(fixture.coordinator, { memberEpoch: 0 })
  assert.equal(member.error, 'NONE')
  const pending = fixture.heartbeat(first, member)
  assert.equal((await pending).error, 'NOT_COORDINATOR')
})

test('a deposed coordinator does not treat delayed follower fetches as proof of leadership', async () => {
  const distanceMs = (from: string, to: string) => (to === 'broker-1' && from.startsWith('broker') ? 300 : 0)
  const pace = { distanceMs, syncMs: () => 0, turnMs: () => 0 }
  await using cluster = await SimulatedCluster.start({ seed: 'stale', settings: SETTINGS, pace })
  const { time } = cluster
  const client = await cluster.client({ isSteady: true })
  await time.until(createTopics(client, [{ name: 't', assignments: [[2]] }]))
  await time.until(createTopics(client, [{ name: '__consumer_offsets', assignments: [[1, 2, 3]] }]))
  const connect = (id: number) => time.until(client.connections.to(id, 'main'))
  const commit = async (id: number, committedOffset: number): Promise<void> => {
    const topics = [{ name: 't', partitions: [{ partitionIndex: 0, committedOffset }] }]
    const sent = (await connect(id)).request(OffsetCommit, { groupId: 'g', memberId: '', topics }, { versionMax: 8 })
    if ((await time.until(sent)).topics[0]!.partitions[0]!.errorCode === 0) return
    await time.run(10)
    await commit(id, committedOffset)
  }
  await commit(1, 1)
  // At this point the followers' next fetches are in flight.
  await time.run(520)
  cluster.partitionFromStore(1)
  cluster.loseLease(1)
  await commit(2, 2)
  const request = { groupId: 'g', topics: [{ name: 't', partitionIndexes: [0] }] }
  const response = await time.until((await connect(1)).request(OffsetFetch, request, { versionMax: 7 }))
  assert.equal(errorName(response.errorCode), 'NOT_COORDINATOR')
})

test('groups keep working while no broker can reach the metadata store', async () => {
  await using fixture = await Fixture.start()
  const { cluster } = fixture
  const member = await fixture.heartbeat(fixture.coordinator, { memberEpoch: 0 })
  cluster.storeIsDown(true)
  for (let round = 0; round < 20; round++) {
    await cluster.time.run(1000)
    const response = await fixture.heartbeat(fixture.coordinator, member)
    assert.deepEqual([response.error, response.memberEpoch], ['NONE', member.memberEpoch], `after ${round + 1} s`)
    assert.deepEqual([await fixture.commit('g', round), await fixture.fetched('g')], ['NONE', round])
  }
})
