/**
 * FindCoordinator (10): finds the coordinators of groups, transactional ids and share-partitions. Any broker can
 * respond, because the coordinator is the leader of the partition that the key maps to. While the internal topic is
 * being created, Kafka returns COORDINATOR_NOT_AVAILABLE, whereas Ottla waits for the topic. Only brokers look up share
 * coordinators.
 */

import { endpointOf, type MetadataImage, type PartitionImage } from '@ottla/metadata'
import { type ErrorName, errorCode, errorMessage, type RequestOf, type ResponseInputOf } from '@ottla/protocol'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { leaderState } from './partitions/topic-partitions.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Failure, type Handler, type RequestContext, type ServedApi, serve } from './request/handler.ts'
import { mayOnCluster } from './request/permissions.ts'

type Parts = Pick<BrokerParts, 'groups' | 'transactions' | 'shares' | 'image'>
type Request = RequestOf<typeof FindCoordinator>
type Response = ResponseInputOf<typeof FindCoordinator>

const GROUP = 0
const TRANSACTION = 1
const SHARE = 2
/** The first versions that support several keys per request, and share groups, respectively. */
const BATCHES_FROM = 4
const SHARE_FROM = 6
/** Matches a share-partition key, which has the form `group:topicUuid:partition`. */
const SHARE_KEY = /^.+:[A-Za-z0-9_-]{22}:\d+$/

interface Found {
  readonly nodeId: number
  readonly host: string
  readonly port: number
  readonly error: ErrorName
}

export function findCoordinator(parts: Parts): ServedApi<typeof FindCoordinator> {
  const handle: Handler<typeof FindCoordinator> = (context, request) => {
    const keys = context.apiVersion < BATCHES_FROM ? [request.key] : request.coordinatorKeys
    const found = keys.map((key) => find(parts, context, { keyType: request.keyType, key }))
    return Promise.all(found).then((results) => shaped(context, keys, results))
  }
  return serve(FindCoordinator, handle, failedReply, hasPermanentError)
}

/**
 * Builds the response for the request version. As in Kafka, the error message on success is "NONE" for a single key,
 * and empty in a batched response.
 */
function shaped({ apiVersion }: RequestContext, keys: readonly string[], results: readonly Found[]): Response {
  if (apiVersion < BATCHES_FROM) {
    const [{ error, ...coordinator }] = results as [Found]
    const text = error === 'NONE' ? 'NONE' : errorMessage(error)
    return { ...coordinator, errorCode: errorCode(error), errorMessage: text }
  }
  const coordinators = results.map(({ error, ...coordinator }, i) => ({
    key: keys[i]!,
    ...coordinator,
    errorCode: errorCode(error),
    errorMessage: error === 'NONE' ? '' : errorMessage(error),
  }))
  return { coordinators }
}

async function find(
  parts: Parts,
  context: RequestContext,
  { keyType, key }: { keyType: number; key: string },
): Promise<Found> {
  const error = rejection(context, keyType, key)
  if (error !== null) return noCoordinator(error)
  const coordinator = { [GROUP]: parts.groups, [TRANSACTION]: parts.transactions, [SHARE]: parts.shares }[keyType]!
  const partition = await coordinator.topic.coordinatingPartitionOf(key)
  return leaderEndpointOf(parts.image(), partition, context.listener)
}

function rejection(context: RequestContext, keyType: number, key: string): ErrorName | null {
  switch (keyType) {
    case GROUP:
      return context.authorize('describe', 'group', key) ? null : 'GROUP_AUTHORIZATION_FAILED'
    case TRANSACTION:
      return context.authorize('describe', 'transactionalId', key) ? null : 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED'
    case SHARE:
      if (context.apiVersion < SHARE_FROM || !SHARE_KEY.test(key)) return 'INVALID_REQUEST'
      return mayOnCluster(context, 'clusterAction') ? null : 'CLUSTER_AUTHORIZATION_FAILED'
    default:
      return 'INVALID_REQUEST'
  }
}

function failedReply({ coordinatorKeys }: Request, { code, message, version }: Failure): Response {
  const unknown = { nodeId: -1, host: '', port: -1, errorCode: code, errorMessage: message }
  return version >= BATCHES_FROM ? { coordinators: coordinatorKeys.map((key) => ({ key, ...unknown })) } : unknown
}

/**
 * Whether the response contains an error that should be logged. A coordinator that is not available yet is normal, and
 * is not logged.
 */
function hasPermanentError(reply: Response): boolean {
  const errors = [reply.errorCode ?? 0, ...(reply.coordinators ?? []).map(({ errorCode }) => errorCode)]
  return errors.some((code) => code !== 0 && code !== errorCode('COORDINATOR_NOT_AVAILABLE'))
}

/** Returns the partition leader's address on the client's listener. */
function leaderEndpointOf(image: MetadataImage, partition: PartitionImage | undefined, listener: string): Found {
  if (partition === undefined || leaderState(image, partition, listener) !== 'reachable') {
    return noCoordinator('COORDINATOR_NOT_AVAILABLE')
  }
  const { host, port } = endpointOf(image.brokers.get(partition.leader)!, listener)!
  return { nodeId: partition.leader, host, port, error: 'NONE' }
}

function noCoordinator(error: ErrorName): Found {
  return { nodeId: -1, host: '', port: -1, error }
}
