/** Cluster-wide admin operations: describes and unregisters brokers, and describes their log directories. */

import type { ProtocolError } from '@ottla/protocol'
import { DescribeLogDirs } from '@ottla/protocol/apis/35-describe-log-dirs.ts'
import { DescribeCluster } from '@ottla/protocol/apis/60-describe-cluster.ts'
import { UnregisterBroker } from '@ottla/protocol/apis/64-unregister-broker.ts'
import type { Client } from '../client.ts'
import { UnsupportedVersionError } from '../errors.ts'
import { inBatches } from './batches.ts'
import { type AdminOptions, adminRequest, errorOf, errorUnlessDone, RetryState } from './call.ts'
import { checkCall } from './option-names.ts'

export interface ClusterDescription {
  readonly clusterId: string | null
  /**
   * The controller's node id, or −1 if unknown. With KRaft, this is an arbitrary live broker, which forwards requests
   * to the controller.
   */
  readonly controllerId: number
  /** Sorted by node id. */
  readonly brokers: readonly {
    readonly nodeId: number
    readonly host: string
    readonly port: number
    readonly rack: string | null
    /** Set if the broker is registered but fenced. Fenced brokers are returned only with `includeFenced`. */
    readonly isFenced?: true
  }[]
}

/** The first API version that can return fenced brokers (KIP-1073). */
const FENCED_VERSION_MIN = 2

export interface LogDirectory {
  readonly nodeId: number
  readonly path: string
  readonly error: ProtocolError | null
  /** −1 if the broker does not report it. */
  readonly totalBytes: number
  readonly usableBytes: number
  /** Whether the directory is cordoned, and so accepts no new partitions (`cordoned.log.dirs`). */
  readonly isCordoned: boolean
  readonly replicas: readonly {
    readonly topic: string
    readonly partition: number
    readonly sizeBytes: number
    /** The replica's lag in records, relative to the high watermark or to the replica that it will replace. */
    readonly offsetLag: number
    readonly isFuture: boolean
  }[]
}

/**
 * Returns the id, the controller and the brokers of the cluster. Uses a Metadata request for brokers before 2.8. With
 * `includeFenced`, also returns fenced brokers, and rejects with UnsupportedVersionError if the cluster does not
 * support that.
 */
export async function describeCluster(
  client: Client,
  options: AdminOptions & { readonly includeFenced?: boolean } = {},
): Promise<ClusterDescription> {
  checkCall('describeCluster', options)
  const { includeFenced: includeFencedBrokers = false } = options
  try {
    const request = { includeClusterAuthorizedOperations: false, includeFencedBrokers }
    const versionMin = includeFencedBrokers ? FENCED_VERSION_MIN : 0
    const response = await adminRequest(client, { api: DescribeCluster, request, reads: true, versionMin }, options)
    const error = errorOf('describe the cluster', response.errorCode, response.errorMessage)
    if (error !== null) throw error
    const brokers = response.brokers.map(({ brokerId: nodeId, host, port, rack, isFenced }) => {
      return { nodeId, host, port, rack, ...(isFenced && { isFenced }) }
    })
    return {
      clusterId: response.clusterId,
      controllerId: response.controllerId,
      brokers: brokers.sort((a, b) => a.nodeId - b.nodeId),
    }
  } catch (error) {
    if (includeFencedBrokers || !(error instanceof UnsupportedVersionError)) throw error
  }
  await client.metadata.refresh(options.signal === undefined ? {} : { signal: options.signal })
  const { clusterId, controllerId } = client.metadata
  return {
    clusterId,
    controllerId,
    brokers: [...client.connections.brokers.values()].sort((a, b) => a.nodeId - b.nodeId),
  }
}

/**
 * Unregisters a permanently removed broker. Ottla also removes its settings. Rejects if the broker is not registered,
 * or is still running.
 */
export async function unregisterBroker(client: Client, nodeId: number, options: AdminOptions = {}): Promise<void> {
  checkCall('unregisterBroker', options)
  const retryState = new RetryState()
  const call = { api: UnregisterBroker, request: { brokerId: nodeId }, reads: false, retryState }
  const { errorCode: code, errorMessage: message } = await adminRequest(client, call, options)
  const what = `unregister broker ${nodeId}`
  const error = errorUnlessDone(retryState, 'BROKER_ID_NOT_REGISTERED', { what, code, message })
  if (error !== null) throw error
}

/**
 * Returns the log directories of brokers, with the size of each replica. `nodeIds` defaults to all brokers, and
 * `topics` to all topics.
 */
export async function describeLogDirs(
  client: Client,
  options: AdminOptions & {
    nodeIds?: readonly number[]
    topics?: readonly { topic: string; partitions: readonly number[] }[]
  } = {},
): Promise<LogDirectory[]> {
  checkCall('describeLogDirs', options)
  const nodeIds = options.nodeIds ?? [...client.connections.brokers.keys()].sort((a, b) => a - b)
  const { topics = [] } = options
  const directoriesOf = async (nodeId: number): Promise<LogDirectory[]> => {
    if (topics.length === 0) return await logDirsOf(client, nodeId, options)
    const parts = await inBatches(topics, {
      weightOf: ({ partitions }) => 1 + partitions.length,
      send: (some) => logDirsOf(client, nodeId, { ...options, topics: some }),
    })
    return Array.from(Map.groupBy(parts, ({ path }) => path).values(), (same) => ({
      ...same.at(-1)!,
      replicas: same.flatMap(({ replicas }) => replicas),
    }))
  }
  return (await Promise.all(nodeIds.map(directoriesOf))).flat()
}

async function logDirsOf(
  client: Client,
  nodeId: number,
  options: AdminOptions & { topics?: readonly { topic: string; partitions: readonly number[] }[] },
): Promise<LogDirectory[]> {
  const request = { topics: options.topics ?? null }
  const response = await adminRequest(client, { api: DescribeLogDirs, request, reads: true, nodeId }, options)
  const failure = errorOf(`describe log directories of broker ${nodeId}`, response.errorCode)
  if (failure !== null) throw failure
  return response.results.map((result) => ({
    nodeId,
    path: result.logDir,
    error: errorOf(`describe log directory ${result.logDir} of broker ${nodeId}`, result.errorCode),
    totalBytes: result.totalBytes,
    usableBytes: result.usableBytes,
    isCordoned: result.isCordoned,
    replicas: result.topics.flatMap(({ name: topic, partitions }) =>
      partitions.map((row) => ({
        topic,
        partition: row.partitionIndex,
        sizeBytes: row.partitionSize,
        offsetLag: row.offsetLag,
        isFuture: row.isFutureKey,
      })),
    ),
  }))
}

/** Returns the registered brokers, sorted by id. Older broker versions report only the running brokers. */
export async function listBrokers(client: Client, signal: AbortSignal): Promise<ClusterDescription['brokers']> {
  const { brokers } = await describeCluster(client, { includeFenced: true, signal }).catch(async (error: unknown) => {
    if (!(error instanceof UnsupportedVersionError)) throw error
    return await describeCluster(client, { signal })
  })
  return brokers
}
