/** Topics with tiered storage (KIP-405): where their records are stored, and which settings are valid for them. */
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { CreateTopics } from '@ottla/protocol/apis/19-create-topics.ts'
import { DeleteRecords } from '@ottla/protocol/apis/21-delete-records.ts'
import { IncrementalAlterConfigs } from '@ottla/protocol/apis/44-incremental-alter-configs.ts'
import { batch, TIME_MS } from '../batches.ts'
import { offsetAt, read, TOPIC, write } from '../requests-of-clients.ts'
import { call, type RequestStep, type Scenario, scenario } from '../scenario.ts'

const SET = 0
const SPECIAL = [-1, -2, -3, -4, -5, -6]
/** A segment holds two single-record batches. */
const CONFIGS = {
  'retention.ms': '-1',
  'remote.storage.enable': 'true',
  'internal.segment.bytes': '160',
  'local.retention.bytes': '1',
}

const at = (milliseconds: number) => ({ value: `t${milliseconds}`, timestampMs: TIME_MS + milliseconds })
const SIX = [0, 10, 20, 30, 40, 50].map((ms) => write(batch({ records: [at(ms)] })))

type Offsets = { readonly topics: readonly { readonly partitions: readonly { readonly offset: number }[] }[] }

/** Polls until this special timestamp resolves to the offset, because uploads and deletions take seconds. */
function until(timestamp: number, offset: number): RequestStep[] {
  const topics = [{ name: '@a', partitions: [{ partitionIndex: 0, timestamp }] }]
  const isThere = (reply: Offsets): boolean => reply.topics[0]!.partitions[0]!.offset === offset
  const step = call(ListOffsets, { replicaId: -1, topics }, { version: 11, until: isThere as never })
  return Array.from({ length: 10 }, () => step)
}

function alter(configs: Readonly<Record<string, string>>): RequestStep {
  const changes = Object.entries(configs).map(([name, value]) => ({ name, configOperation: SET, value }))
  const resources = [{ resourceType: TOPIC, resourceName: '@a', configs: changes }]
  return call(IncrementalAlterConfigs, { resources, validateOnly: false }, { version: 1 })
}

function create(configs: Readonly<Record<string, string>>, index: number): RequestStep {
  const pairs = Object.entries({ 'remote.storage.enable': 'true', ...configs }).map(([name, value]) => ({
    name,
    value,
  }))
  const topic = { name: `@new${index}`, numPartitions: 1, replicationFactor: 1, assignments: [], configs: pairs }
  return call(CreateTopics, { topics: [topic], timeoutMs: 5000 })
}

export const TIERED: readonly Scenario[] = [
  scenario(ListOffsets, 'a tiered topic', {
    covers: [],
    versions: [11, 11],
    profile: 'tiered',
    topics: { a: { configs: CONFIGS } },
    steps: [
      ...SPECIAL.map((timestamp) => offsetAt(timestamp)),
      ...SIX,
      ...until(-4, 4),
      ...SPECIAL.map((timestamp) => offsetAt(timestamp)),
      ...[0, 5, 10, 30, 35, 41, 51].map((ms) => offsetAt(TIME_MS + ms)),
      ...[0, 1, 2, 3, 4, 5, 6, 7].map((offset) => read({ offset })),
      read({ offset: 1, isolationLevel: 1 }),
      call(DeleteRecords, {
        topics: [{ name: '@a', partitions: [{ partitionIndex: 0, offset: 3 }] }],
        timeoutMs: 5000,
      }),
      ...SPECIAL.map((timestamp) => offsetAt(timestamp)),
      ...[2, 3].map((offset) => read({ offset })),
      alter({ 'remote.storage.enable': 'false' }),
      alter({ 'remote.storage.enable': 'false', 'remote.log.delete.on.disable': 'true' }),
      ...until(-2, 4),
      ...SPECIAL.map((timestamp) => offsetAt(timestamp)),
      ...[3, 4].map((offset) => read({ offset })),
    ],
  }),
  scenario(CreateTopics, 'settings of tiered topics', {
    covers: [],
    versions: [7, 7],
    profile: 'tiered',
    steps: [
      { 'cleanup.policy': 'compact' },
      { 'cleanup.policy': 'compact,delete' },
      { 'cleanup.policy': '' },
      { 'retention.ms': '1000', 'local.retention.ms': '2000' },
      { 'retention.bytes': '1000', 'local.retention.bytes': '-1' },
      { 'retention.ms': '1000', 'local.retention.ms': '1000' },
      { 'remote.log.copy.disable': 'true', 'retention.ms': '2000', 'local.retention.ms': '1000' },
      { 'remote.log.copy.disable': 'true' },
      { 'remote.storage.enable': 'false', 'retention.ms': '1000', 'local.retention.ms': '2000' },
    ].map(create),
  }),
]
