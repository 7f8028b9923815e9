/**
 * DescribeQuorum (55): describes the metadata store in the terms of Kafka's metadata log. An offset is a revision of
 * the store. The controller is the leader. Every registered broker is listed as a voter, like Kafka's combined nodes,
 * because each can become the controller; tools also compute `MaxFollowerLag` from the voters alone. Their revisions
 * are requested for each call, so no broker keeps state for this API.
 */

import { withTimeout } from '@ottla/base/time'
import { endpointOf, type MetadataImage } from '@ottla/metadata'
import { ProtocolError, type RequestOf, type ResponseInputOf } from '@ottla/protocol'
import { DescribeQuorum } from '@ottla/protocol/apis/55-describe-quorum.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type RequestContext, type ServedApi, serve } from './request/handler.ts'
import { requireOnCluster } from './request/permissions.ts'
import { errorFields } from './request/reply-errors.ts'

type Request = RequestOf<typeof DescribeQuorum>
type Response = ResponseInputOf<typeof DescribeQuorum>
type Parts = Pick<BrokerParts, 'brokerId' | 'confirmedImage' | 'revisionOf' | 'clock' | 'timers'>

const METADATA_TOPIC = '__cluster_metadata'
const NODES_FROM = 2
const UNKNOWN = -1
/** On success, Kafka sends an empty error message in this response. */
const SUCCESS = { errorCode: 0, errorMessage: '' }
const LEADER_EPOCH_MAX = 2 ** 31 - 1
/** The revision of a broker that has not responded within this time is reported as unknown. */
export const REVISION_WAIT_MS_MAX = 2_000

export function describeQuorum(parts: Parts): ServedApi<typeof DescribeQuorum> {
  const handle: Handler<typeof DescribeQuorum> = async (context, request) => {
    requireOnCluster(context, 'describe')
    if (!isForMetadata(request)) return failedPartitions(request, new ProtocolError('UNKNOWN_TOPIC_OR_PARTITION'))
    // A health check must not pass on the last known state while the metadata store is down.
    const image = await parts.confirmedImage()
    if (image === null) throw new ProtocolError('REQUEST_TIMED_OUT', 'This broker cannot read the current metadata')
    if (!image.brokers.has(image.controllerId))
      return failedPartitions(request, new ProtocolError('NOT_LEADER_OR_FOLLOWER', 'No controller is elected'))
    const revisions = await revisionsOf(parts, image)
    return described(image, context, { revisions, nowMs: parts.clock.wallMs() })
  }
  return serve(DescribeQuorum, handle, (_, { code, message }) => ({
    errorCode: code,
    errorMessage: message,
    topics: [],
  }))
}

function isForMetadata({ topics: [topic, ...others] }: Request): boolean {
  if (topic?.topicName !== METADATA_TOPIC || others.length > 0) return false
  return topic.partitions.length === 1 && topic.partitions[0]!.partitionIndex === 0
}

/** Returns the revision of each broker that responds in time. */
async function revisionsOf(parts: Parts, image: MetadataImage): Promise<Map<number, number>> {
  const revisions = new Map([[parts.brokerId, image.revision]])
  const others = [...image.sessions.keys()].filter((id) => id !== parts.brokerId)
  const asking = others.map(async (id) => {
    const revision = await parts.revisionOf(id)
    if (revision !== null) revisions.set(id, revision)
  })
  await withTimeout(() => Promise.all(asking), { timers: parts.timers, timeoutMs: REVISION_WAIT_MS_MAX })
  return revisions
}

function described(
  { brokers, controllerId, controllerEpoch, revision: end }: MetadataImage,
  { listener, apiVersion }: RequestContext,
  { revisions, nowMs }: { revisions: ReadonlyMap<number, number>; nowMs: number },
): Response {
  const stateOf = (replicaId: number) => {
    // A broker may have applied revisions that were committed during this call.
    const logEndOffset = Math.min(revisions.get(replicaId) ?? UNKNOWN, end)
    return {
      replicaId,
      // The leader's log is the store. Tools compute each lag from its end.
      logEndOffset: replicaId === controllerId ? end : logEndOffset,
      lastFetchTimestamp: logEndOffset === UNKNOWN ? UNKNOWN : nowMs,
      lastCaughtUpTimestamp: logEndOffset === end ? nowMs : UNKNOWN,
    }
  }
  const voters = [...brokers.values()].sort((a, b) => a.id - b.id)
  const partition = {
    partitionIndex: 0,
    ...SUCCESS,
    leaderId: controllerId,
    leaderEpoch: Math.min(controllerEpoch, LEADER_EPOCH_MAX),
    highWatermark: end,
    currentVoters: voters.map(({ id }) => stateOf(id)),
    observers: [],
  }
  const nodes = voters.map((broker) => {
    const endpoint = endpointOf(broker, listener)
    const listeners = endpoint === undefined ? [] : [{ name: listener, host: endpoint.host, port: endpoint.port }]
    return { nodeId: broker.id, listeners }
  })
  return {
    ...SUCCESS,
    topics: [{ topicName: METADATA_TOPIC, partitions: [partition] }],
    ...(apiVersion >= NODES_FROM && { nodes }),
  }
}

function failedPartitions({ topics }: Request, error: ProtocolError): Response {
  const state = {
    ...errorFields(error),
    leaderId: 0,
    leaderEpoch: 0,
    highWatermark: 0,
    currentVoters: [],
    observers: [],
  }
  return {
    ...SUCCESS,
    topics: topics.map(({ topicName, partitions }) => ({
      topicName,
      partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, ...state })),
    })),
  }
}
