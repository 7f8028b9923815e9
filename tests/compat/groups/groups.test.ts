/**
 * Groups of third-party clients and of Ottla's client, each in its own process, against a broker process. Members share
 * partitions, groups do not affect each other, and a group rebalances only when members, subscriptions or partitions
 * change. groups/matrix.ts tests every client with each of its assignors, and groups/idle.ts tests a long idle period.
 */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import type { BrokerProcess } from '../../support/broker-process.ts'
import { needs } from '../../support/debian.ts'
import { reserveAddress } from '../../support/ports.ts'
import { connect, createTopic } from '../../support/requests.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { startBrokerOfGroups } from './broker-of-groups.ts'
import {
  CONFLUENT,
  type GroupClient,
  KAFKAJS,
  KCAT,
  OTTLA_848,
  OTTLA_CLASSIC,
  PLATFORMATIC,
  PLATFORMATIC_848,
} from './clients.ts'
import { GroupObserver } from './group-view.ts'
import { HeartbeatMember } from './heartbeat-member.ts'
import { GroupLifecycle } from './lifecycle.ts'
import { DELETION_EPOCHS_MAX, runPatternLifecycle } from './pattern-lifecycle.ts'
import { QUICK_TIMES, TestGroup } from './test-group.ts'
import { addPartitions, deleteTopic } from './topic-changes.ts'
import { TopicFeed } from './topic-feed.ts'

const CASES = [
  { client: CONFLUENT, assignor: 'range' },
  { client: KAFKAJS, assignor: 'RoundRobinAssigner' },
  { client: PLATFORMATIC_848, assignor: 'uniform' },
  { client: OTTLA_CLASSIC, assignor: 'cooperative-sticky' },
  { client: OTTLA_848, assignor: 'uniform' },
] as const

/** In classic groups, the members evaluate subscription patterns. In KIP-848 groups, the broker evaluates them. */
const PATTERN_CASES = [
  { client: CONFLUENT, assignor: 'range' },
  { client: OTTLA_848, assignor: 'uniform' },
] as const

const CROWD_CASES = [
  { client: CONFLUENT, assignor: 'cooperative-sticky' },
  { client: KAFKAJS, assignor: 'RoundRobinAssigner' },
  { client: PLATFORMATIC_848, assignor: 'uniform' },
  { client: OTTLA_CLASSIC, assignor: 'sticky' },
] as const

const CROWD = 20
const CROWD_PARTITIONS = 100
/**
 * Refresh metadata rarely: the topic does not change, and frequent refreshes by eighty members would use most of a CPU
 * core.
 */
const CROWD_TIMES = { ...QUICK_TIMES, metadataAgeMs: 60_000 }
const RECORDS = 2

const { skip } = await needs('kcat', 'python3-confluent-kafka')

describe('consumer groups of real clients', skip === undefined ? {} : { skip }, () => {
  const directory = new TempDirectory('groups')
  const parties = new AsyncDisposableStack()
  const lifecycles: GroupLifecycle[] = []
  let broker: BrokerProcess
  let observer: GroupObserver

  before(async () => {
    broker = await startBrokerOfGroups({ dataDir: directory.of('data'), listen: await reserveAddress() })
    observer = new GroupObserver(await connect(broker))
  })

  after(async () => {
    await parties.disposeAsync()
    await observer[Symbol.asyncDispose]()
    await broker[Symbol.asyncDispose]()
    directory[Symbol.dispose]()
  })

  function testGroupOf(client: GroupClient, assignor: string, group: string, times = QUICK_TIMES): TestGroup {
    return TestGroup.of(client, { observer, bootstrap: broker.bootstrap, group, assignor, times })
  }

  describe('stabilize in the minimum number of rebalances', { concurrency: true }, () => {
    for (const { client, assignor } of CASES) {
      test(`${client.name}, ${assignor}: stabilizes after members join, leave or crash, and after topic or partition changes`, async () => {
        const group = nameOf('life', client, assignor)
        const lifecycle = parties.use(
          new GroupLifecycle({ observer, bootstrap: broker.bootstrap, group, client, assignor }),
        )
        await lifecycle.run()
        lifecycles.push(lifecycle)
      })
    }

    for (const { client, assignor } of PATTERN_CASES) {
      test(`${client.name}, ${assignor}: a pattern subscription adds created topics and drops deleted ones`, async () => {
        const group = nameOf('pattern', client, assignor)
        await runPatternLifecycle({ observer, bootstrap: broker.bootstrap, group, client, assignor })
      })
    }

    test('KIP-848: the broker detects new partitions, and matching topics that are created or deleted', async () => {
      const { connection } = observer
      const group = 'broker-side-pattern'
      const feeds = ['regex.1', 'regex.2'].map((topic) => new TopicFeed(topic))
      await createTopic(connection, { name: 'regex.1', partitions: 2 })
      await using members = new AsyncDisposableStack()
      for (const pattern of ['regex[.].*', 'regex[.].*']) {
        members.use(await HeartbeatMember.join({ connection, group, pattern }))
      }
      const client = { ...PLATFORMATIC_848, assignors: { none: 'consumer' as const } }
      const testGroup = testGroupOf(client, 'none', group)
      const settled = async (partitions: readonly string[], rounds?: number, roundsMax = rounds) =>
        await testGroup.settled({
          partitions,
          clients: ['interop', 'interop'],
          ...(rounds === undefined ? {} : { rounds }),
          ...(roundsMax === undefined ? {} : { roundsMax }),
        })
      await settled(feeds[0]!.partitions(2))
      await addPartitions(connection, { name: 'regex.1', count: 4 })
      await settled(feeds[0]!.partitions(4), 1)
      await createTopic(connection, { name: 'regex.2', partitions: 2 })
      await settled([...feeds[0]!.partitions(4), ...feeds[1]!.partitions(2)], 1)
      await deleteTopic(connection, 'regex.1')
      await settled(feeds[1]!.partitions(2), 1, DELETION_EPOCHS_MAX)
    })

    test('members stay idle if the group has more members than partitions, for every client', async () => {
      const feed = new TopicFeed('three')
      await createTopic(observer.connection, { name: 'three', partitions: 3 })
      await using testGroup = testGroupOf(CONFLUENT, 'roundrobin', 'five-at-three')
      testGroup.join(testGroup.start(KCAT.program(broker.bootstrap)), ['kcat1', 'kcat2'], ['three'])
      testGroup.join(testGroup.start(CONFLUENT.program(broker.bootstrap)), ['python1', 'python2'], ['three'])
      testGroup.join(testGroup.start(PLATFORMATIC.program(broker.bootstrap)), ['javascript'], ['three'])
      const { members } = await testGroup.settled({ partitions: feed.partitions(3) })
      assert.equal(members.filter(({ partitions }) => partitions.length === 0).length, 2)
      await feed.add(observer.connection, { partitions: 3, records: RECORDS })
      await testGroup.hasAll([feed])
      await testGroup.assertStable()
    })
  })

  test('a kafkajs group receives every record while its members are replaced one by one with Ottla members', async () => {
    const feed = new TopicFeed('moving')
    await createTopic(observer.connection, { name: 'moving', partitions: 6 })
    await using testGroup = testGroupOf(KAFKAJS, 'RoundRobinAssigner', 'moving')
    const wanted = { partitions: feed.partitions(6) }
    const [old, next] = [KAFKAJS, OTTLA_CLASSIC].map((client) => testGroup.start(client.program(broker.bootstrap)))
    testGroup.join(old!, ['kafkajs1', 'kafkajs2'], ['moving'])
    await testGroup.settled(wanted)
    for (const index of [1, 2]) {
      testGroup.join(next!, [`ottla${index}`], ['moving'])
      await testGroup.settled(wanted)
      await feed.add(observer.connection, { partitions: 6, records: RECORDS })
      await testGroup.hasAll([feed])
      testGroup.leave(`kafkajs${index}`)
      await testGroup.settled(wanted)
    }
    await feed.add(observer.connection, { partitions: 6, records: RECORDS })
    await testGroup.hasAll([feed])
  })

  test('twenty members each own five of 100 partitions, and every group receives all records', async () => {
    const feed = new TopicFeed('hundred')
    await createTopic(observer.connection, { name: 'hundred', partitions: CROWD_PARTITIONS })
    await using crowds = new AsyncDisposableStack()
    const members = Array.from({ length: CROWD }, (_, index) => `member-${index}`)
    const settling = CROWD_CASES.map(async ({ client, assignor }) => {
      const testGroup = crowds.use(testGroupOf(client, assignor, nameOf('crowd', client, assignor), CROWD_TIMES))
      testGroup.join(testGroup.start(client.program(broker.bootstrap)), members, ['hundred'])
      const view = await testGroup.settled({ partitions: feed.partitions(CROWD_PARTITIONS) })
      for (const { partitions } of view.members) assert.equal(partitions.length, CROWD_PARTITIONS / CROWD)
      return testGroup
    })
    const settled = await Promise.all(settling)
    await feed.add(observer.connection, { partitions: CROWD_PARTITIONS, records: RECORDS })
    for (const testGroup of settled) await testGroup.hasAll([feed])
    for (const testGroup of settled) await testGroup.assertStable()
  })

  test('groups keep their members and resume from their committed offsets after the broker is killed', async () => {
    assert.equal(lifecycles.length, CASES.length)
    await broker.kill()
    broker = await startBrokerOfGroups({ dataDir: directory.of('data'), listen: broker.bootstrap })
    await observer.reconnect(await connect(broker))
    for (const lifecycle of lifecycles) await lifecycle.checkResumed()
  })
})

/** A name that is valid for a group and for its topics. */
function nameOf(what: string, client: GroupClient, assignor: string): string {
  return `${what}.${client.name}.${assignor}`.replace(/[^A-Za-z0-9.-]+/g, '-')
}
