/**
 * Tests that stable groups do not rebalance: `npm run interop -- groups-idle [SECONDS]` (default 600). Members of all
 * clients share groups, which are idle for half of that time, and then consume continuously. They use their client's
 * default intervals, but refresh metadata every second. Prints the generation or epoch of each group before and after,
 * and every rebalance in the coordinator's log. It fails if a group rebalanced, or if records do not arrive.
 */
import assert from 'node:assert/strict'
import { systemClock, systemTimers } from '@ottla/base/time'
import { BrokerProcess } from '../../support/broker-process.ts'
import { needs } from '../../support/debian.ts'
import { connect, createTopic } from '../../support/requests.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { type GroupClient, INSTALLED_CLIENTS, type Rebalance } from './clients.ts'
import { GroupObserver } from './group-view.ts'
import { fetchNewerClients } from './newer-clients.ts'
import { TestGroup } from './test-group.ts'
import { TopicFeed } from './topic-feed.ts'

const SECONDS_DEFAULT = 600
const PARTITIONS = 24
const RECORDS = 2
const TIMES = { sessionTimeoutMs: 45_000, heartbeatMs: 3000, metadataAgeMs: 1000 }
/** The startup timeout is long because many JVMs and interpreters start concurrently on few cores. */
const START_MS_MAX = 120_000

/** A group with members of several clients. Each client has its own name for the assignor. */
interface MixedGroup {
  readonly name: string
  readonly rebalance: Rebalance
  readonly assignor: string
  readonly clients: readonly string[]
  readonly rereads?: boolean
}

const LIBRDKAFKAS = ['python confluent-kafka', 'librdkafka 2.12+']
const KIP_848 = ['@platformatic/kafka (KIP-848)', 'ottla (KIP-848)', 'librdkafka 2.12+ (KIP-848)', 'java (KIP-848)']

const GROUPS: readonly MixedGroup[] = [
  {
    name: 'range',
    rebalance: 'eager',
    assignor: 'range',
    clients: ['kcat', ...LIBRDKAFKAS, 'ottla', 'java'],
  },
  {
    name: 'roundrobin',
    rebalance: 'eager',
    assignor: 'roundrobin',
    clients: ['kcat', ...LIBRDKAFKAS, '@platformatic/kafka', 'ottla', 'java'],
  },
  { name: 'sticky', rebalance: 'eager', assignor: 'sticky', clients: ['ottla', 'java'] },
  {
    name: 'cooperative-sticky',
    rebalance: 'cooperative',
    assignor: 'cooperative-sticky',
    rereads: true,
    clients: ['kcat', ...LIBRDKAFKAS, '@platformatic/kafka', 'ottla', 'java'],
  },
  { name: 'kafkajs', rebalance: 'eager', assignor: 'RoundRobinAssigner', clients: ['kafkajs', 'kafkajs'] },
  { name: 'uniform', rebalance: 'consumer', assignor: 'uniform', rereads: true, clients: KIP_848 },
  { name: 'server-range', rebalance: 'consumer', assignor: 'range', rereads: true, clients: KIP_848 },
]

interface Idle {
  readonly group: MixedGroup
  readonly testGroup: TestGroup
  readonly feed: TopicFeed
  readonly roundBefore: number
}

async function main(seconds: number): Promise<void> {
  const { skip } = await needs('kcat', 'python3-confluent-kafka')
  if (skip !== undefined) throw new Error(`Cannot run: ${skip}`)
  const clients = [...INSTALLED_CLIENTS, ...(await fetchNewerClients())]
  using directory = new TempDirectory('groups-idle')
  const args = ['--set', 'offsets.topic.num.partitions=1']
  await using broker = await BrokerProcess.start({ dataDir: directory.of('data'), args })
  await using observer = new GroupObserver(await connect(broker))
  await using parties = new AsyncDisposableStack()
  const idle: Idle[] = []
  for (const group of GROUPS) {
    const feed = new TopicFeed(group.name)
    await createTopic(observer.connection, { name: group.name, partitions: PARTITIONS })
    const testGroup = parties.use(
      new TestGroup({ ...group, observer, bootstrap: broker.bootstrap, group: group.name, times: TIMES }),
    )
    startMembers(testGroup, { group, clients, bootstrap: broker.bootstrap })
    await testGroup.settled({ partitions: feed.partitions(PARTITIONS), waitMs: START_MS_MAX })
    await getsRecords({ observer, party: testGroup, feed })
    idle.push({ group, testGroup, feed, roundBefore: testGroup.round })
    console.log(`${group.name}: ${group.clients.join(', ')} are stable in round ${testGroup.round}`)
  }
  console.log(`Idle from ${new Date().toISOString()} for ${seconds / 2} s, and then as long with records`)
  await systemTimers.sleep(seconds * 500)
  const endMs = systemClock.monotonicMs() + seconds * 500
  while (systemClock.monotonicMs() < endMs)
    for (const { testGroup, feed } of idle) await getsRecords({ observer, party: testGroup, feed })
  assert.deepEqual(await report(observer, idle), [])
}

function startMembers(
  testGroup: TestGroup,
  { group, clients, bootstrap }: { group: MixedGroup; clients: readonly GroupClient[]; bootstrap: string },
): void {
  group.clients.forEach((name, index) => {
    const client = clients.find((one) => one.name === name)
    assert(client !== undefined, `There is no client ${name}`)
    testGroup.join(testGroup.start(client.program(bootstrap)), [`member${index}`], [group.name])
  })
}

async function getsRecords({ observer, party, feed }: { observer: GroupObserver; party: TestGroup; feed: TopicFeed }) {
  await feed.add(observer.connection, { partitions: PARTITIONS, records: RECORDS })
  await party.hasAll([feed])
}

/** Resolves with the names of the groups that rebalanced. */
async function report(observer: GroupObserver, idle: readonly Idle[]): Promise<string[]> {
  await observer.catchUp()
  console.log(`Until ${new Date().toISOString()}\n`)
  console.log('| group | members | round before | round after | rebalances meanwhile |')
  console.log('| --- | --- | --- | --- | --- |')
  const rebalanced: string[] = []
  for (const { group, testGroup, feed, roundBefore } of idle) {
    const stable = await testGroup.assertStable().catch(() => null)
    const { round } = stable ?? testGroup.rounds.at(-1)!
    const written = testGroup.rounds.filter((one) => one.round > roundBefore)
    if (stable === null || written.length > 0) rebalanced.push(group.name)
    const times = written.map((one) => `${one.round} at ${new Date(one.timestampMs).toISOString()}`)
    const timesText = times.length === 0 ? 'none' : times.join(', ')
    console.log(`| ${group.name} | ${group.clients.join(', ')} | ${roundBefore} | ${round} | ${timesText} |`)
    await getsRecords({ observer, party: testGroup, feed })
  }
  for (const { group, testGroup } of idle) console.log(`${group.name}: all rounds ${JSON.stringify(testGroup.rounds)}`)
  return rebalanced
}

const [seconds = SECONDS_DEFAULT] = process.argv.slice(2)
await main(Number(seconds))
