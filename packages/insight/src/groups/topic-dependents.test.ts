import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formats, TypedTopic } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { onTwoBrokers, SECOND } from '@ottla/client/testing/two-brokers.ts'
import { ListGroups } from '@ottla/protocol/apis/16-list-groups.ts'
import { StreamsGroupDescribe } from '@ottla/protocol/apis/89-streams-group-describe.ts'
import { StreamsApp } from '@ottla/streams'
import { COUNTS, RuntimeFixture, WORDS } from '@ottla/streams/testing/runtime-fixture.ts'
import { ClusterMemory } from '../cluster-memory.ts'
import type { GroupAccess } from './group-lag.ts'
import { groupsOfTopic } from './groups-of-topic.ts'
import { dependentsOf } from './topic-dependents.ts'

async function groupsOf(access: GroupAccess, topic: string): Promise<string> {
  const { groups, unchecked } = await dependentsOf(access, topic)
  const texts = groups.map(({ name, kind, isRunning, keepsState }) => `${name} ${kind} ${isRunning} ${keepsState}`)
  return [...texts, ...unchecked.map(({ group, reason }) => `${group} ${reason}`)].join(', ')
}

test('a running application shows which inputs feed its state, and a stopped one that they may', () =>
  RuntimeFixture.run(async (fixture) => {
    const { client, broker } = fixture
    const inputs = ['moved', 'plain'].map((name) => new TypedTopic(name, { value: formats.text }))
    await createTopics(
      client,
      inputs.map(({ name }) => ({ name, partitions: 2 })),
    )
    const app = new StreamsApp({ id: 'app' })
    app.stream(WORDS).groupByKey().count('direct')
    app.stream(inputs[0]!).groupBy(String).count('regrouped')
    app.stream(inputs[1]!).to(COUNTS)
    const access = { client, memory: new ClusterMemory(broker.time) }
    const all = () => Promise.all(['words', 'moved', 'plain', 'counts'].map((topic) => groupsOf(access, topic)))
    {
      await using _running = await app.start(fixture.options())
      await broker.time.sleep(4_000)
      assert.deepEqual(await all(), ['app streams true true', 'app streams true false', 'app streams true false', ''])
      await using producer = new Producer(client)
      for (const topic of ['words', 'moved', 'plain']) await producer.send(topic, { key: 'k', value: 'v' })
      await broker.time.sleep(1_000)
    }
    assert.deepEqual(await all(), ['app consumer false null', 'app consumer false null', 'app consumer false null', ''])
  }))

const NO_TOPICS = { sourceTopics: [], repartitionSinkTopics: [], stateChangelogTopics: [], repartitionSourceTopics: [] }
const CHANGELOG = { stateChangelogTopics: [{ name: 'g-x-changelog' }] }

/** The subtopologies of a streams group, and whether `a` feeds its state. */
const TOPOLOGIES = [
  [[{ sourceTopics: ['a'] }, { sourceTopics: ['b'], ...CHANGELOG }], false],
  [[{ sourceTopics: ['a'] }, { sourceTopics: ['b', 'a'], ...CHANGELOG }], true],
  [[{ repartitionSourceTopics: [{ name: 'b' }, { name: 'a' }], ...CHANGELOG }], true],
  [[{ repartitionSourceTopics: [{ name: 'b' }], ...CHANGELOG }], false],
  [[{ sourceTopics: ['a'] }, { sourceTopics: ['a'], repartitionSinkTopics: ['r'] }], null],
  [null, null],
] as const

test(
  'the topology of a streams group shows which inputs feed its state',
  onTwoBrokers(async ({ client, time, faults, fill, commit }) => {
    await fill('a', 'b')
    await commit('g', 'a0=1')
    faults.on(ListGroups, async (_, send) => {
      const { groups } = await send()
      return { errorCode: 0, groups: groups.map((one) => ({ ...one, protocolType: 'streams', groupType: 'streams' })) }
    })
    const access = { client, memory: new ClusterMemory(time) }
    for (const [parts, expected] of TOPOLOGIES) {
      const topology = parts && { subtopologies: parts.map((part) => ({ ...NO_TOPICS, ...part })) }
      faults.on(StreamsGroupDescribe, async () => ({ groups: [{ errorCode: 0, topology }] }))
      assert.equal(await groupsOf(access, 'a'), `g streams false ${expected}`, JSON.stringify(parts))
    }
    faults.reject(StreamsGroupDescribe)
    assert.equal(await groupsOf(access, 'a'), 'g streams false null')
  }),
)

test(
  'a streams group that waits for its own input is not taken for a reader of other topics',
  onTwoBrokers(async ({ client, time, faults, fill }) => {
    await fill('a')
    const group = { groupId: 'g', protocolType: 'streams', groupState: 'NotReady', groupType: 'streams' }
    const members = [{ assignment: { activeTasks: [] } }]
    faults.on(ListGroups, async (_, __, at) => ({ errorCode: 0, groups: at === SECOND ? [group] : [] }))
    faults.on(StreamsGroupDescribe, async () => ({ groups: [{ ...group, errorCode: 0, topology: null, members }] }))
    assert.equal(await groupsOf({ client, memory: new ClusterMemory(time) }, 'a'), '')
  }),
)

test(
  'a group that hides one of its topics is a dependent if it has offsets, and unchecked if it has none',
  onTwoBrokers(async ({ client, time, fill, commit, join, deny }) => {
    await fill('a', 'b')
    await commit('old', 'a0=1')
    for (const group of ['new', 'old']) await join(group, 'b')
    await deny('describe topic b')
    await deny('read topic b')
    const access = { client, memory: new ClusterMemory(time) }
    assert.equal(await groupsOf(access, 'a'), 'old consumer true false, new not-authorized')
    assert.deepEqual(await groupsOfTopic(access, 'a'), [{ name: 'old', lag: null }])
  }),
)

test(
  'the groups of an offline coordinator are reported as missing',
  onTwoBrokers(async ({ client, time, fill, commit, stopSecond }) => {
    await createTopics(client, [{ name: '__consumer_offsets', assignments: [[2]] }])
    await fill('a')
    await commit('g', 'a0=1')
    await stopSecond()
    assert.equal(await groupsOf({ client, memory: new ClusterMemory(time) }, 'a'), 'null unavailable')
  }),
)
