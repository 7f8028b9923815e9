/**
 * The operations that the scalability benchmarks measure on a broker that holds many partitions, topics, groups or
 * connections: one of each request type that clients and operators commonly send.
 */
import type { BrokerConnection } from '@ottla/client/connection'
import { errorName } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { OffsetCommit } from '@ottla/protocol/apis/08-offset-commit.ts'
import { DescribeGroups } from '@ottla/protocol/apis/15-describe-groups.ts'
import { ListGroups } from '@ottla/protocol/apis/16-list-groups.ts'
import { CreateTopics } from '@ottla/protocol/apis/19-create-topics.ts'
import { DeleteTopics } from '@ottla/protocol/apis/20-delete-topics.ts'
import { ConsumerGroupHeartbeat } from '@ottla/protocol/apis/68-consumer-group-heartbeat.ts'
import { BatchBuilder } from '@ottla/protocol/records'

/** The topic, group and member that the measured requests use. They exist at every scale that is benchmarked. */
export const TOPIC = 'growth-first'
export const GROUP = 'growth-group-first'
export const MEMBER = 'member'

export interface Surrounding {
  readonly connection: BrokerConnection
  /** The URL of the broker's HTTP endpoint. */
  readonly httpUrl: string
  readonly nowMs: number
  readonly memberEpoch: number
}

export interface Operation {
  /** The name of the metric: the broker's CPU time per operation. */
  readonly metric: string
  readonly run: (surrounding: Surrounding) => Promise<unknown>
}

const VALUE_BYTES = 100
const FETCH_BYTES_MAX = 1_000_000
/** The latest API versions that identify topics by name. */
const PRODUCE_VERSION_MAX = 12
const FETCH_VERSION_MAX = 12
const COMMIT_VERSION_MAX = 9
const DELETE_VERSION_MAX = 5
const TIMEOUT_MS = 30_000

export const OPERATIONS: readonly Operation[] = [
  { metric: 'produce µs', run: produce },
  { metric: 'fetch µs', run: fetchOne },
  { metric: 'metadata of a topic µs', run: async ({ connection }) => await metadata(connection, [{ name: TOPIC }]) },
  { metric: 'metadata of all topics µs', run: async ({ connection }) => await metadata(connection, null) },
  { metric: 'heartbeat µs', run: heartbeat },
  { metric: 'commit µs', run: commit },
  { metric: 'description of a group µs', run: describeGroup },
  {
    metric: 'list of all groups µs',
    run: async ({ connection }) => checked((await connection.request(ListGroups, {})).errorCode),
  },
  { metric: 'creation and deletion of a topic µs', run: createAndDelete },
  { metric: '/metrics µs', run: async ({ httpUrl }) => await page(`${httpUrl}/metrics`) },
  { metric: 'list of topics in the console µs', run: async ({ httpUrl }) => await page(`${httpUrl}/api/v1/topics`) },
]

function checked(errorCode: number): void {
  if (errorCode !== 0) throw new Error(`The broker returned ${errorName(errorCode)}`)
}

async function produce({ connection, nowMs }: Surrounding): Promise<void> {
  await append(connection, batchOf(1, VALUE_BYTES, nowMs))
}

/** Appends a batch to the partition of the first topic. */
export async function append(connection: BrokerConnection, records: Buffer): Promise<void> {
  const partitionData = [{ index: 0, records }]
  const request = { acks: 1, timeoutMs: TIMEOUT_MS, topicData: [{ name: TOPIC, partitionData }] }
  const { responses } = await connection.request(Produce, request, { versionMax: PRODUCE_VERSION_MAX })
  checked(responses[0]!.partitionResponses[0]!.errorCode)
}

/** Returns a batch of records with the same size and timestamp, encoded as a client sends it. */
export function batchOf(records: number, valueBytes: number, timestampMs: number): Buffer {
  const builder = new BatchBuilder({ bytesMax: Number.POSITIVE_INFINITY })
  const value = Buffer.alloc(valueBytes, 'ottla ')
  for (let i = 0; i < records; i++) builder.append({ timestampMs, key: null, value })
  return Buffer.from(builder.build())
}

async function fetchOne({ connection }: Surrounding): Promise<void> {
  const partitions = [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1 }]
  const request = { maxWaitMs: 0, minBytes: 0, maxBytes: FETCH_BYTES_MAX, topics: [{ topic: TOPIC, partitions }] }
  const { responses } = await connection.request(Fetch, request, { versionMax: FETCH_VERSION_MAX })
  checked(responses[0]!.partitions[0]!.errorCode)
}

async function metadata(connection: BrokerConnection, topics: readonly { name: string }[] | null): Promise<void> {
  const response = await connection.request(Metadata, { topics, allowAutoTopicCreation: false })
  checked(response.topics[0]!.errorCode)
}

async function heartbeat({ connection, memberEpoch }: Surrounding): Promise<void> {
  const request = { groupId: GROUP, memberId: MEMBER, memberEpoch, topicPartitions: null }
  checked((await connection.request(ConsumerGroupHeartbeat, request)).errorCode)
}

async function commit({ connection, memberEpoch }: Surrounding): Promise<void> {
  const partitions = [{ partitionIndex: 0, committedOffset: 1, committedMetadata: '' }]
  const request = {
    groupId: GROUP,
    memberId: MEMBER,
    generationIdOrMemberEpoch: memberEpoch,
    topics: [{ name: TOPIC, partitions }],
  }
  const { topics } = await connection.request(OffsetCommit, request, { versionMax: COMMIT_VERSION_MAX })
  checked(topics[0]!.partitions[0]!.errorCode)
}

async function describeGroup({ connection }: Surrounding): Promise<void> {
  await connection.request(DescribeGroups, { groups: [GROUP] })
}

async function createAndDelete({ connection }: Surrounding): Promise<void> {
  const name = 'growth-of-a-moment'
  const topics = [{ name, numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] }]
  const created = await connection.request(CreateTopics, { topics, timeoutMs: TIMEOUT_MS })
  checked(created.topics[0]!.errorCode)
  const deletion = { topicNames: [name], timeoutMs: TIMEOUT_MS }
  const deleted = await connection.request(DeleteTopics, deletion, { versionMax: DELETE_VERSION_MAX })
  checked(deleted.responses[0]!.errorCode)
}

async function page(url: string): Promise<void> {
  const response = await fetch(url)
  if (!response.ok) throw new Error(`${url} answered with ${response.status}`)
  await response.text()
}
