/**
 * Runs third-party clients against an Ottla broker: `npm run interop -- foreign [NAME…] [--transcript FILE]`. A NAME
 * selects the clients whose names contain it. See tests/README.md for their requirements.
 */
import assert from 'node:assert/strict'
import { parseArgs } from 'node:util'
import type { BrokerConnection } from '@ottla/client/connection'
import { ListGroups } from '@ottla/protocol/apis/16-list-groups.ts'
import {
  batchAttributes,
  batchesIn,
  batchProducerId,
  batchRecordCount,
  codecOf,
  compressionOf,
  type LogRecord,
  readRecords,
} from '@ottla/protocol/records'
import { allBatches } from '../../support/all-batches.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { run } from '../../support/processes.ts'
import { connect } from '../../support/requests.ts'
import { CODECS } from '../../support/round-trip-clients.ts'
import { runParts } from '../../support/run-parts.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import type { Step } from '../../support/transcript.ts'
import { committedOffsets } from '../groups/group-view.ts'
import { FOREIGN_CLIENTS, type ForeignClient, type GroupProtocol } from './clients.ts'
import { expectedRecord, PARTITIONS, type ShownRecord } from './records.ts'
import { type ClientResult, parseResult } from './result-line.ts'

/** The number of records per codec. */
const RECORDS = 1_000
const ALL = RECORDS * CODECS.length

/** The first ListGroups version that returns the group type. */
const TYPES_MIN = 5

/** librdkafka sends a batch uncompressed if compression would not shrink it, which happens only for tiny batches. */
const PLAIN_RECORDS_MAX = 10

const { values, positionals } = parseArgs({ allowPositionals: true, options: { transcript: { type: 'string' } } })

using directory = new TempDirectory('foreign')
await using broker = await BrokerProcess.start({
  dataDir: directory.of('data'),
  // The records have timestamps from 2023, and must not be deleted by retention.
  args: ['--set', 'group.initial.rebalance.delay.ms=0', '--set', 'log.retention.ms=-1'],
})
const all = FOREIGN_CLIENTS.map((client) => ({
  name: client.name,
  run: (steps: Step[]) => roundTrip(client, steps),
}))
const facts = [`${RECORDS} records with each of ${CODECS.join(', ')}`, 'one Ottla, its data on a real disk']
await runParts(all, {
  wanted: positionals,
  transcript: {
    path: values.transcript,
    title: 'Third-party clients against Ottla',
    facts,
  },
})

async function roundTrip(client: ForeignClient, steps: Step[]): Promise<string> {
  const [program, ...args] = await client.ready(steps)
  const prefix = client.name.replace(/[^a-z]+/g, '-')
  const { output, errors, exitCode } = await run(program, [...args, broker.bootstrap, prefix, String(RECORDS)])
  steps.push({ command: `${client.name} BOOTSTRAP ${prefix} ${RECORDS}`, code: exitCode, output: output + errors })
  assert.equal(exitCode, 0, `The program failed:\n${output}${errors}`)
  const result = parseResult(output.toString())
  assert(result.ok, result.error)
  assert.equal(result.produced, ALL, 'All records were produced')
  assert.equal(result.consumed, client.readsAssigned ? ALL : 0, 'All records were consumed')
  await using connection = await connect(broker)
  assert.deepEqual(result.groups, Object.fromEntries(client.groups.map((protocol) => [protocol, ALL])))
  for (const codec of CODECS) {
    const topic = `${prefix}-${codec}`
    await checkStored(connection, { topic, codec, records: RECORDS })
    for (const protocol of client.groups) await checkGroup(connection, { topic, protocol, records: RECORDS })
  }
  return noteOf(client, result)
}

function noteOf({ readsAssigned }: ForeignClient, { version, produced, consumed, groups }: ClientResult): string {
  const read = readsAssigned ? `${consumed} consumed` : 'consumes only as a group member'
  const grouped = Object.entries(groups).map(([protocol, count]) => `${count} in ${protocol} groups`)
  return [version, `${produced} produced`, read, ...grouped].join(', ')
}

interface StoredGroup {
  readonly topic: string
  readonly protocol: GroupProtocol
  readonly records: number
}

/**
 * Checks the groups of a third-party client after it has exited: each group must have the expected type and offsets,
 * and no remaining members. Throws on a mismatch.
 */
async function checkGroup(connection: BrokerConnection, stored: StoredGroup): Promise<void> {
  const { topic, protocol, records } = stored
  const name = `${topic}-${protocol}`
  const request = { statesFilter: [], typesFilter: [] }
  const { groups } = await connection.request(ListGroups, request, { versionMin: TYPES_MIN })
  const { groupState, groupType } = groups.find(({ groupId }) => groupId === name)!
  assert.equal(groupType, protocol, `Group "${name}" uses the expected group protocol`)
  assert.equal(groupState, 'Empty', `All members of group "${name}" have left`)
  const offsets = await committedOffsets(connection, name)
  const sum = [...offsets.values()].reduce((total, offset) => total + offset, 0)
  assert.equal(sum, records, `Group "${name}" has committed all its offsets`)
}

interface StoredTopic {
  readonly topic: string
  readonly codec: string
  readonly records: number
}

/**
 * Independently verifies what a third-party client stored: each record is unchanged and at the expected position, in
 * batches with the expected codec and an idempotent producer id. Throws on a mismatch.
 */
async function checkStored(connection: BrokerConnection, stored: StoredTopic): Promise<void> {
  const partitions = await allBatches(connection, stored.topic, PARTITIONS)
  for (const [partition, bytes] of partitions.entries()) checkPartition(stored, partition, [...batchesIn(bytes)])
}

function checkPartition({ topic, codec, records }: StoredTopic, partition: number, batches: readonly Buffer[]): void {
  let number = partition
  for (const batch of batches) {
    const found = codecOf(compressionOf(batchAttributes(batch, 0)))
    const isExcused = found === 'none' && batchRecordCount(batch, 0) <= PLAIN_RECORDS_MAX
    if (!isExcused) assert.equal(found, codec, `The batches of "${topic}-${partition}" use the expected codec`)
    assert(batchProducerId(batch, 0) >= 0, `The batches of "${topic}-${partition}" are an idempotent producer's`)
    for (const record of readRecords(batch)) {
      assert.deepEqual(shown(record), expectedRecord(number, codec), `Record ${number} is stored as it was sent`)
      number += PARTITIONS
    }
  }
  assert(number >= records && number < records + PARTITIONS, `"${topic}-${partition}" contains all its records`)
}

function shown({ offset, timestamp, key, value, headers }: LogRecord): ShownRecord {
  const texts = headers.map((header) => [header.key, String(header.value)] as const)
  return { offset, timestamp, key: String(key), value: value === null ? null : String(value), headers: texts }
}
