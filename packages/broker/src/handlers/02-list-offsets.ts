/**
 * ListOffsets (2): looks up offsets by timestamp. The special timestamps, with the first version that supports each:
 *
 * | timestamp | version | returns                                                                        |
 * | --------- | ------- | ------------------------------------------------------------------------------ |
 * | −1        | 0       | the latest offset                                                              |
 * | −2        | 0       | the earliest offset                                                            |
 * | −3        | 7       | the record with the largest timestamp                                          |
 * | −4        | 8       | the earliest offset on local disks; without tiered storage the same as −2      |
 * | −5        | 9       | the latest offset in tiered storage; nothing without it                        |
 * | −6        | 11      | the earliest offset that is not in tiered storage; nothing without it          |
 *
 * A new leader does not initially know how much of its log is committed. Until its high watermark has reached the start
 * of its epoch, requests for the end of the log, or beyond the high watermark, fail with OFFSET_NOT_AVAILABLE
 * (KIP-207). Otherwise a consumer could see the end offset move backwards. The same applies until the leader has
 * finished its recovery (`LeaderRecovery`).
 *
 * A leader returns the end offset only after it has confirmed its leadership
 * (partition/leader/leadership-confirmations.ts). A deposed leader would return an offset below acknowledged records,
 * and a client that reads to the end would miss them.
 *
 * Version 0 returns a list. Kafka 3 fills it with the start offsets of segments, by the times of their files. Ottla
 * returns one exact offset.
 *
 * A lookup by timestamp reads the log. Several such lookups run concurrently, because each may need several requests to
 * the object store.
 */

import { deferred } from '@ottla/base'
import { type ErrorName, errorCode, type RequestOf, type ResponseInputOf } from '@ottla/protocol'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import type { ReplicaLog } from '../cluster/controller/replica-logs.ts'
import { CONFIRMATION_TIMEOUT_MS } from '../partition/leader/leadership-confirmations.ts'
import { electionDetails } from '../partition/own-replica-log.ts'
import type { Partition } from '../partition/partition.ts'
import { findNamedPartition, readError } from './partitions/lookup.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type RequestContext, type ServedApi, serve } from './request/handler.ts'
import { duplicates } from './request/reply-errors.ts'

type Request = RequestOf<typeof ListOffsets>
type Response = ResponseInputOf<typeof ListOffsets>
type Parts = Pick<BrokerParts, 'image' | 'partitions' | 'clock'>
type RequestedPartition = Request['topics'][number]['partitions'][number]
type PartitionResponse = Response['topics'][number]['partitions'][number]

const LATEST = -1
const EARLIEST = -2
const MAX_TIMESTAMP = -3
const EARLIEST_LOCAL = -4
const LATEST_TIERED = -5
const EARLIEST_PENDING_UPLOAD = -6
/** The first version that supports each special timestamp. */
const KNOWN_FROM: ReadonlyMap<number, number> = new Map([
  [LATEST, 0],
  [EARLIEST, 0],
  [MAX_TIMESTAMP, 7],
  [EARLIEST_LOCAL, 8],
  [LATEST_TIERED, 9],
  [EARLIEST_PENDING_UPLOAD, 11],
])
/** Timestamps that return no offset on a broker without tiered storage. */
const TIERED_ONLY_TIMESTAMPS: ReadonlySet<number> = new Set([LATEST_TIERED, EARLIEST_PENDING_UPLOAD])
const LEADER_EPOCH_FROM = 4
const NOT_AVAILABLE_FROM = 5
/** The replica id that debugging tools use to query any replica, not only the leader. */
const DEBUG_REPLICA = -2
const CONSUMER = -1
/**
 * The limit for one request. It is below the default of `remote.log.reader.threads`, so that fetches are not queued
 * behind the request.
 */
const CONCURRENT_SEARCHES_MAX = 8

interface Lookup {
  readonly name: string
  readonly requested: RequestedPartition
  readonly request: Request
  readonly isTwice: boolean
  /** The monotonic time at which the request began. */
  readonly startMs: number
}

/** The fields of `ReplicaLog` are only for the controller's comparison of the replicas. */
interface Found extends Pick<ReplicaLog, 'missingCount' | 'epochs'> {
  readonly offset: number
  readonly timestamp: number
  readonly leaderEpoch: number
}

const NOT_FOUND: Found = { offset: -1, timestamp: -1, leaderEpoch: -1 }

export function listOffsets(parts: Parts): ServedApi<typeof ListOffsets> {
  const served = serve(
    ListOffsets,
    (context, request) => listAll(parts, context, request),
    ({ topics }, { code }) => ({
      topics: topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode: code })),
      })),
    }),
  )
  return { ...served, bytesQuota: ({ replicaId }: Request) => (replicaId >= 0 ? null : undefined) }
}

async function listAll(parts: Parts, context: RequestContext, request: Request): Promise<Response> {
  const twice = duplicates([...requestedPartitions(request)], ({ name, requested }) => keyOf(name, requested))
  const startMs = parts.clock.monotonicMs()
  const topics = request.topics.map(({ name }) => ({ name, partitions: [] as PartitionResponse[] }))
  const remaining = requestedPartitions(request)
  const listRemaining = async (): Promise<void> => {
    for (const { name, requested, topicAt, at } of remaining) {
      const isTwice = twice.has(keyOf(name, requested))
      const found = await listOne(parts, context, { name, requested, request, isTwice, startMs })
      topics[topicAt]!.partitions[at] = responseOf(requested, found, context.apiVersion)
    }
  }
  const hasSearch = request.topics.some(({ partitions }) => partitions.some(isSearch))
  await (hasSearch ? Promise.all(Array.from({ length: CONCURRENT_SEARCHES_MAX }, listRemaining)) : listRemaining())
  return { topics }
}

/** Yields each partition with its position in the request. */
function* requestedPartitions({ topics }: Request) {
  for (const [topicAt, { name, partitions }] of topics.entries()) {
    for (const [at, requested] of partitions.entries()) yield { name, requested, topicAt, at }
  }
}

/** Whether the lookup reads records. */
function isSearch({ timestamp }: RequestedPartition): boolean {
  return timestamp >= 0 || timestamp === MAX_TIMESTAMP
}

function keyOf(name: string, { partitionIndex }: RequestedPartition): string {
  return `${partitionIndex} ${name}`
}

function responseOf(
  { partitionIndex, maxNumOffsets }: RequestedPartition,
  found: Found | ErrorName,
  apiVersion: number,
): PartitionResponse {
  if (typeof found === 'string') return { partitionIndex, errorCode: errorCode(found) }
  const { offset, timestamp } = found
  if (apiVersion === 0)
    return { partitionIndex, errorCode: 0, oldStyleOffsets: offset >= 0 && maxNumOffsets > 0 ? [offset] : [] }
  if (apiVersion < LEADER_EPOCH_FROM) return { partitionIndex, errorCode: 0, offset, timestamp }
  return { partitionIndex, errorCode: 0, ...found }
}

/**
 * Leadership is confirmed for one partition at a time, so stop waiting once the request as a whole has exceeded the
 * timeout.
 */
function isConfirmed({ clock }: Parts, { leaderRole }: Partition, startMs: number): boolean | Promise<boolean> {
  // A follower rejects the request later, with the error that matches the client's leader epoch.
  if (leaderRole === null) return true
  if (leaderRole.wasLeaderAt(startMs)) return true
  if (clock.monotonicMs() - startMs >= CONFIRMATION_TIMEOUT_MS) return false
  const { promise, resolve } = deferred<boolean>()
  leaderRole.confirmLeadership(startMs, resolve)
  return promise
}

async function listOne(
  parts: Parts,
  context: RequestContext,
  { name, requested, request, isTwice, startMs }: Lookup,
): Promise<Found | ErrorName> {
  if (!context.authorize('describe', 'topic', name)) return 'TOPIC_AUTHORIZATION_FAILED'
  if (isTwice && context.apiVersion > 0) return 'INVALID_REQUEST'
  const { timestamp } = requested
  if (timestamp < 0 && context.apiVersion < (KNOWN_FROM.get(timestamp) ?? Infinity)) return 'UNSUPPORTED_VERSION'
  const partition = findNamedPartition(parts, name, requested.partitionIndex)
  if (typeof partition === 'string') return partition
  const isEndForConsumer = timestamp === LATEST && request.replicaId === CONSUMER
  if (isEndForConsumer && !(await isConfirmed(parts, partition, startMs))) return 'NOT_LEADER_OR_FOLLOWER'
  const epochError = partition.checkLeaderEpoch(requested.currentLeaderEpoch)
  if (epochError) return epochError
  if (!partition.isLeader && request.replicaId !== DEBUG_REPLICA) return 'NOT_LEADER_OR_FOLLOWER'
  if (partition.isOffline) return 'KAFKA_STORAGE_ERROR'
  // This replica was elected while it was truncating its log. Its offsets will be available shortly.
  if (!partition.log.isUsable) return 'NOT_LEADER_OR_FOLLOWER'
  // This check applies only to leaders. A follower gets its tiered start offset from the leader, and the controller
  // needs the follower's response before it can elect a leader.
  if (partition.isLeader && partition.storage.isStartUnknown) return 'NOT_LEADER_OR_FOLLOWER'
  if (request.replicaId !== DEBUG_REPLICA && partition.recovery.blocksRequest()) return 'NOT_LEADER_OR_FOLLOWER'
  // The searches of a client that has timed out would compete with those of its retry.
  if (isSearch(requested) && context.closed.aborted) return 'NOT_LEADER_OR_FOLLOWER'
  const bound = boundOf(partition, request)
  const isLagging = request.replicaId === CONSUMER && partition.leaderRole?.lagsBehindElection === true
  try {
    const found = isLagging && timestamp === LATEST ? NOT_FOUND : await find(partition, timestamp, bound)
    // If the deletion of a segment has failed meanwhile, the search may have missed that segment in both tiers.
    if (partition.isOffline) return 'KAFKA_STORAGE_ERROR'
    // Version 0 asks where to start reading so that nothing after the time is missed.
    if (found === NOT_FOUND && !isLagging && context.apiVersion === 0) return { ...NOT_FOUND, offset: bound }
    if (found !== NOT_FOUND || !isLagging || TIERED_ONLY_TIMESTAMPS.has(timestamp)) return found
    return context.apiVersion >= NOT_AVAILABLE_FROM ? 'OFFSET_NOT_AVAILABLE' : 'LEADER_NOT_AVAILABLE'
  } catch (error) {
    return readError(partition, error)
  }
}

/**
 * Returns the end offset that the client may see. Consumers see only committed records, and replicas see all records.
 */
function boundOf(partition: Partition, { replicaId, isolationLevel }: Request): number {
  if (replicaId !== CONSUMER) return partition.logEndOffset
  return isolationLevel === 1 ? partition.lastStableOffset : partition.highWatermark
}

async function find(partition: Partition, timestamp: number, bound: number): Promise<Found> {
  const { log } = partition
  switch (timestamp) {
    case LATEST: {
      // A follower returns the epoch of its last record, so that the controller can find the replica with the newest
      // records (replica-log-queries.ts).
      const leaderEpoch = partition.isLeader ? partition.leaderEpoch : partition.log.lastRecordEpoch
      return { offset: bound, timestamp: -1, leaderEpoch, ...(!partition.isLeader && electionDetails(log)) }
    }
    case EARLIEST:
      return resultAtOffset(partition, partition.logStartOffset)
    case EARLIEST_LOCAL:
      return resultAtOffset(partition, log.logStartOffset)
    case LATEST_TIERED:
    case EARLIEST_PENDING_UPLOAD: {
      const { isEnabled, remote } = partition.tiering
      if (!isEnabled || remote === null) return NOT_FOUND
      const copiedEnd = await remote.copiedEndOffset()
      if (timestamp === EARLIEST_PENDING_UPLOAD) return resultAtOffset(partition, copiedEnd)
      return copiedEnd > partition.logStartOffset ? resultAtOffset(partition, copiedEnd - 1) : NOT_FOUND
    }
    default: {
      const isLargest = timestamp === MAX_TIMESTAMP
      const found = await (isLargest
        ? partition.storage.timestamps.maxTimestampOffset()
        : partition.storage.timestamps.offsetForTimestamp(timestamp))
      if (found === null || found.offset >= bound) return NOT_FOUND
      return { ...found, leaderEpoch: log.leaderEpochs.epochAt(found.offset) }
    }
  }
}

function resultAtOffset({ log }: Partition, offset: number): Found {
  return { offset, timestamp: -1, leaderEpoch: log.leaderEpochs.epochAt(offset) }
}
