/**
 * Tests every client with every protocol and assignor: `npm run interop -- groups [NAME…]`. Runs only the rows whose
 * names contain a NAME. In each row, twenty members share a hundred partitions, a group runs its lifecycle under load
 * (lifecycle.ts), and a group with a pattern subscription tracks topics that are created and deleted
 * (pattern-lifecycle.ts). Prints the rounds of each change as a Markdown table.
 * Needs `java` with Kafka's jars, and the Python of `.python-version`. If they are missing, the clients that need
 * them are skipped, except in CI.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { systemTimers } from '@ottla/base/time'
import { needs } from '../../support/debian.ts'
import { maySkip } from '../../support/least-work.ts'
import { connect, createTopic } from '../../support/requests.ts'
import { chosenParts } from '../../support/run-parts.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { startBrokerOfGroups } from './broker-of-groups.ts'
import { type GroupClient, INSTALLED_CLIENTS } from './clients.ts'
import { GroupObserver } from './group-view.ts'
import { GroupLifecycle, type LifecycleOptions, type MeasuredChange } from './lifecycle.ts'
import { fetchNewerClients } from './newer-clients.ts'
import { runPatternLifecycle } from './pattern-lifecycle.ts'
import { TestGroup } from './test-group.ts'
import { TopicFeed } from './topic-feed.ts'

const CROWD = 20
const CROWD_PARTITIONS = 100
const PROCESSES = 2
const RECORDS = 2
/** The startup timeout is long because many JVMs start concurrently. */
const START_MS_MAX = 90_000
const ROWS_AT_ONCE = 2
const CHANGES = ['join', 'subscribe', 'unsubscribe', 'leave', 'partitions', 'die', 'create', 'delete'] as const

interface Kind {
  readonly name: string
  readonly client: GroupClient
  readonly assignor: string
}

interface Row {
  readonly kind: Kind
  /** The smallest and largest number of partitions per member, in a group of twenty members. */
  readonly shares: string
  readonly changes: readonly MeasuredChange[]
  readonly redelivered: number
  readonly failures: readonly string[]
}

async function main(wanted: readonly string[]): Promise<void> {
  const { skip } = await needs('kcat', 'python3-confluent-kafka')
  if (skip !== undefined) throw new Error(`Cannot run: ${skip}`)
  const kinds = chosenParts(kindsOf([...INSTALLED_CLIENTS, ...(await newerIfAny())]), wanted)
  using directory = new TempDirectory('groups-matrix')
  await using broker = await startBrokerOfGroups({ dataDir: directory.of('data') })
  await using observer = new GroupObserver(await connect(broker))
  const rows = new Map<Kind, Row>()
  const check = async (kind: Kind): Promise<void> => {
    const row = await runKind(kind, { observer, bootstrap: broker.bootstrap })
    rows.set(kind, row)
    assert.ok(row.failures.length === 0, row.failures.join('\n'))
  }
  await test('groups', { concurrency: ROWS_AT_ONCE }, async (t) => {
    await Promise.all(kinds.map((kind) => t.test(kind.name, () => check(kind))))
  })
  console.log(tableOf(kinds.flatMap((kind) => rows.get(kind) ?? [])))
}

async function newerIfAny(): Promise<GroupClient[]> {
  try {
    return await fetchNewerClients()
  } catch (error) {
    if (!maySkip()) throw error
    await test('the Java client and librdkafka 2.12', { skip: String(error) })
    return []
  }
}

function kindsOf(clients: readonly GroupClient[]): Kind[] {
  return clients.flatMap((client) =>
    Object.keys(client.assignors).map((assignor) => ({ name: `${client.name} ${assignor}`, client, assignor })),
  )
}

type Context = Pick<LifecycleOptions, 'observer' | 'bootstrap'>

async function runKind(kind: Kind, context: Context): Promise<Row> {
  const { client, assignor } = kind
  const failures: string[] = []
  const attempt = async <T>(what: string, act: (options: LifecycleOptions) => Promise<T>): Promise<T | null> => {
    const group = `${what}.${kind.name}`.replace(/[^A-Za-z0-9.-]+/g, '-')
    try {
      return await act({ ...context, group, client, assignor })
    } catch (error) {
      failures.push(`${what}: ${error instanceof Error ? error.message : String(error)}`)
      return null
    }
  }
  const shares = (await attempt('crowd', crowdOf)) ?? 'failed'
  const lifecycle = await attempt('life', runLifecycle)
  const pattern = client.followsPatterns ? await attempt('pattern', runPatternLifecycle) : []
  const changes = [...(lifecycle?.changes ?? []), ...(pattern ?? [])]
  return { kind, shares, changes, redelivered: lifecycle?.redelivered ?? Number.NaN, failures }
}

async function crowdOf(options: LifecycleOptions): Promise<string> {
  const { observer, bootstrap, group, client } = options
  const feed = new TopicFeed(group)
  await createTopic(observer.connection, { name: group, partitions: CROWD_PARTITIONS })
  await using testGroup = TestGroup.of(client, options)
  for (let process = 0; process < PROCESSES; process++) {
    const members = Array.from({ length: CROWD / PROCESSES }, (_, index) => `member-${process}-${index}`)
    testGroup.join(testGroup.start(client.program(bootstrap)), members, [group])
  }
  const partitions = feed.partitions(CROWD_PARTITIONS)
  const { members } = await testGroup.settled({ partitions, waitMs: START_MS_MAX })
  await feed.add(observer.connection, { partitions: CROWD_PARTITIONS, records: RECORDS })
  await testGroup.hasAll([feed])
  await testGroup.assertStable()
  const counts = members.map((member) => member.partitions.length)
  assert.deepEqual([members.length, Math.min(...counts), Math.max(...counts)], [CROWD, 5, 5])
  return `${members.length} × ${Math.min(...counts)}`
}

async function runLifecycle(options: LifecycleOptions): Promise<GroupLifecycle> {
  await using lifecycle = new GroupLifecycle(options)
  await lifecycle.run()
  await lifecycle.getsRecords()
  await systemTimers.sleep(1000)
  await lifecycle.assertStable()
  return lifecycle
}

function tableOf(rows: readonly Row[]): string {
  const heads = ['client', 'assignor', 'rebalances', 'members', ...CHANGES, 'again']
  const lines = rows.map(({ kind, shares, changes, redelivered }) => {
    const rounds = CHANGES.map((what) => changes.find((change) => change.what === what)?.rounds ?? '–')
    const { client, assignor } = kind
    return [client.name, assignor, client.assignors[assignor], shares, ...rounds, redelivered]
  })
  return [heads, heads.map(() => '---'), ...lines].map((cells) => `| ${cells.join(' | ')} |`).join('\n')
}

await main(process.argv.slice(2))
