/** Sends the readers' requests to the brokers. Each function is stateless, and uses the client of one caller. */
import type { Client, Lane, TopicMetadata } from '@ottla/client'
import { describeTopics } from '@ottla/client/admin'
import { type ConsumerRecord, PartitionPosition } from '@ottla/client/consumer'
import { errorName, ProtocolError, type ResponseOf, ZERO_UUID } from '@ottla/protocol'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { HttpError, orThrow } from '@ottla/service'
import { type Chunk, RECORD_OVERHEAD } from './record-cache.ts'

export const REQUEST_TIMEOUT_MS = 5_000
/** The fetch timeout, including any quota throttle time. */
const FETCH_TIMEOUT_MS = 30_000
const FETCH_BYTES_MAX = 1024 * 1024
const PARTITION_BYTES_MAX = 256 * 1024
const READ_COMMITTED = 1
/** The last version of Fetch that identifies topics by name. */
const BY_NAME = { versionMax: 12 }
const NO_SUCH_PARTITION = 0x7fff_ffff

export interface PartitionOffset {
  readonly partition: number
  readonly offset: number
}

export type FetchedPartition = ResponseOf<typeof Fetch>['responses'][number]['partitions'][number]

/**
 * Returns up-to-date topic metadata. Metadata refreshes are rate-limited, so the cache is refreshed only if it is
 * stale.
 */
export async function currentTopic(client: Client, name: string): Promise<TopicMetadata> {
  const find = () => client.metadata.find(name, { timeoutMs: 0, autoCreate: false })
  const described = (await describeTopics(client, [name], { timeoutMs: REQUEST_TIMEOUT_MS }))[0]!
  orThrow(described)
  const known = await find()
  if (known.topicId === described.topicId && known.partitions.length >= described.partitions.length) return known
  await client.metadata.refresh()
  return await find()
}

/**
 * Rejects unless the caller may read the topic. Brokers authorize a fetch before they look up its partition, so a fetch
 * of a partition that cannot exist transfers no records, and any broker can respond.
 */
export async function authorizeRead(client: Client, topic: string): Promise<void> {
  const partitions = [{ partition: NO_SUCH_PARTITION, fetchOffset: 0, partitionMaxBytes: 0 }]
  const request = { maxWaitMs: 0, minBytes: 0, topics: [{ topic, partitions }], forgottenTopicsData: [] }
  const connection = await client.connections.any()
  const { errorCode, responses } = await connection.request(Fetch, request, { ...BY_NAME, timeoutMs: FETCH_TIMEOUT_MS })
  const error = errorName(responses[0]?.partitions[0]?.errorCode ?? errorCode)
  // Apache Kafka omits all partitions from a throttled response.
  if (error === 'NONE') throw new HttpError(429, 'The caller has exceeded its quota: try again')
  if (error !== 'UNKNOWN_TOPIC_OR_PARTITION')
    throw new ProtocolError(error, `Cannot read the topic "${topic}": ${error}`)
}

export interface FetchCall {
  readonly topic: TopicMetadata
  readonly leaderId: number
  readonly positions: readonly PartitionOffset[]
  readonly lane: Lane
  readonly waitMs: number
}

/** Fetches committed records, without a fetch session. */
export async function fetchFrom(
  client: Client,
  { topic, leaderId, positions, lane, waitMs }: FetchCall,
): Promise<readonly FetchedPartition[]> {
  const partitions = positions.map(({ partition, offset }) => ({
    partition,
    fetchOffset: offset,
    currentLeaderEpoch: topic.partitions[partition]!.leaderEpoch,
    partitionMaxBytes: PARTITION_BYTES_MAX,
  }))
  const request = {
    maxWaitMs: waitMs,
    minBytes: 1,
    maxBytes: FETCH_BYTES_MAX,
    isolationLevel: READ_COMMITTED,
    topics: [{ topic: topic.name, topicId: topic.topicId, partitions }],
    forgottenTopicsData: [],
  }
  const connection = await client.connections.to(leaderId, lane)
  const options = { timeoutMs: FETCH_TIMEOUT_MS, waitMs, ...(topic.topicId === ZERO_UUID && BY_NAME) }
  const { errorCode, responses } = await connection.request(Fetch, request, options)
  if (errorCode !== 0) throw new ProtocolError(errorName(errorCode))
  return responses[0]?.partitions ?? []
}

export interface ChunkOptions extends PartitionOffset {
  readonly topic: string
  readonly jsonOf: (record: ConsumerRecord) => string | Promise<string>
  /**
   * The remaining output budget, in characters. The chunk ends when the budget is exhausted, because a compressed batch
   * can expand a thousandfold.
   */
  readonly budget: { length: number }
}

/**
 * Converts fetched records to a chunk, stopping at a corrupt or undecodable record. Rejects only if that is the first
 * record.
 */
export async function chunkOf(
  fetched: FetchedPartition,
  { topic, partition, offset: from, jsonOf, budget }: ChunkOptions,
): Promise<Chunk> {
  const position = new PartitionPosition({ topic, partition, offset: from, untilOffset: Number.POSITIVE_INFINITY })
  const records: { offset: number; json: string }[] = []
  const partial = (): Chunk => ({ from, until: records.at(-1)!.offset + 1, records })
  try {
    for (const batch of [...position.take(fetched)].flat()) {
      const single = batch.singly()
      for (let record = single.next(); record !== null; record = single.next()) {
        const pending = jsonOf(record)
        const json = typeof pending === 'string' ? pending : await pending
        records.push({ offset: record.offset, json })
        budget.length -= json.length + RECORD_OVERHEAD
        if (budget.length <= 0) return partial()
      }
    }
  } catch (error) {
    if (records.length === 0) throw error
    return partial()
  }
  return { from, until: position.offset, records }
}
