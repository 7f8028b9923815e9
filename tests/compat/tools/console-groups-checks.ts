/**
 * Kafka's consumers that join a group: kafka-console-consumer, kafka-consumer-perf-test and kafka-verifiable-consumer.
 */
import assert from 'node:assert/strict'
import { batchOf, connect, createTopic, produce } from '../../support/requests.ts'
import { committedOffsets } from '../groups/group-view.ts'
import { GROUP_PROTOCOLS, type GroupProtocol, IDLE_MS_MAX, joining } from './group-arguments.ts'
import type { ToolCheck } from './tool-check.ts'
import { jsonLines, linesOf } from './tool-output.ts'
import type { ToolSession } from './tool-session.ts'

const PARTITIONS = 3
/** The number of records in each partition. */
const RECORDS = 40
const ALL = PARTITIONS * RECORDS
/**
 * The first of two members stops after this many records. It never stops exactly at the end of a partition, regardless of the fetch order.
 */
const FIRST_RECORDS = 50
const PERF_RECORDS = 9_000

export const CONSOLE_GROUP_CHECKS: readonly ToolCheck[] = [
  ...forBoth('kafka-console-consumer: in a group', halves),
  ...forBoth('kafka-consumer-perf-test', perf),
  ...forBoth('kafka-verifiable-consumer', verifiable),
]

function forBoth(name: string, check: (session: ToolSession, protocol: GroupProtocol) => Promise<void>): ToolCheck[] {
  return GROUP_PROTOCOLS.map((protocol) => ({
    name: `${name} (${protocol})`,
    run: async (session: ToolSession) => await check(session, protocol),
  }))
}

/** Runs three members in sequence: the first consumes some records, the second consumes the rest, and the third must receive none. */
async function halves(session: ToolSession, protocol: GroupProtocol): Promise<void> {
  const topic = `group-console-${protocol}`
  const values = await filled(session, topic, RECORDS)
  const args = ['--topic', topic, '--from-beginning', ...joining({ group: topic, protocol })]
  const member = async (count: number, idleTimeoutMs = IDLE_MS_MAX): Promise<string[]> => {
    const bounds = ['--max-messages', String(count), '--timeout-ms', String(idleTimeoutMs)]
    return linesOf(await session.succeed('kafka-console-consumer', [...args, ...bounds]))
  }
  const first = await member(FIRST_RECORDS)
  assert.equal(first.length, FIRST_RECORDS, 'The first member reads the requested number of records')
  assert.equal(
    await committed(session, topic),
    FIRST_RECORDS,
    'The first member commits exactly the records that it read',
  )
  const second = await member(ALL - FIRST_RECORDS)
  assert.deepEqual([...first, ...second].toSorted(), values, 'The two members together read each record once')
  assert.deepEqual(await member(1, 3_000), [], 'The group has read everything')
}

async function perf(session: ToolSession, protocol: GroupProtocol): Promise<void> {
  const topic = `group-perf-${protocol}`
  await filled(session, topic, PERF_RECORDS / PARTITIONS)
  const bounds = ['--num-records', String(PERF_RECORDS), '--timeout', String(IDLE_MS_MAX)]
  const args = ['--topic', topic, ...bounds, ...joining({ group: topic, protocol })]
  const lines = linesOf(await session.succeed('kafka-consumer-perf-test', args))
  const [names, stats] = [lines.at(-2)!, lines.at(-1)!].map((line) => line.split(', '))
  assert.equal(stats![names!.indexOf('data.consumed.in.nMsg')], String(PERF_RECORDS))
}

interface VerifiableLine {
  readonly name: string
  readonly count?: number
  readonly success?: boolean
  readonly partitions?: readonly { topic: string; partition: number }[]
  readonly offsets?: readonly { topic: string; partition: number; offset: number }[]
}

async function verifiable(session: ToolSession, protocol: GroupProtocol): Promise<void> {
  const topic = `group-verifiable-${protocol}`
  await filled(session, topic, RECORDS)
  const args = ['--topic', topic, '--group-id', topic, '--max-messages', String(ALL), '--reset-policy', 'earliest']
  const output = await session.succeed('kafka-verifiable-consumer', [...args, '--group-protocol', protocol])
  const lines = jsonLines(output) as VerifiableLine[]
  const assigned = lines.find(({ name }) => name === 'partitions_assigned')?.partitions
  assert.deepEqual(assigned?.map(({ partition }) => partition).toSorted(), [0, 1, 2])
  const counts = lines.filter(({ name }) => name === 'records_consumed').map(({ count = 0 }) => count)
  assert.equal(
    counts.reduce((sum, count) => sum + count, 0),
    ALL,
  )
  const commits = lines.filter(({ name }) => name === 'offsets_committed')
  assert(commits.length > 0 && commits.every(({ success }) => success), 'Every commit succeeds')
  assert(lines.some(({ name }) => name === 'shutdown_complete'))
  assert.equal(await committed(session, topic), ALL)
}

/** Creates a topic with records. Returns their values, sorted. */
async function filled(session: ToolSession, topic: string, count: number): Promise<string[]> {
  await using connection = await connect(session.address)
  await createTopic(connection, { name: topic, partitions: PARTITIONS })
  const values: string[] = []
  for (let partition = 0; partition < PARTITIONS; partition++) {
    const own = Array.from({ length: count }, (_, index) => `${partition} ${index}`)
    const { error } = await produce(connection, { topic, partition }, batchOf(own))
    assert.equal(error, 'NONE')
    values.push(...own)
  }
  return values.toSorted()
}

/** The sum of the committed offsets of all partitions. */
async function committed(session: ToolSession, group: string): Promise<number> {
  await using connection = await connect(session.address)
  return [...(await committedOffsets(connection, group)).values()].reduce((sum, offset) => sum + offset, 0)
}
