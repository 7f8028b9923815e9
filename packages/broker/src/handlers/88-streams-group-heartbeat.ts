/**
 * StreamsGroupHeartbeat (88): joins a streams group, renews a Kafka Streams member's session, or leaves the group
 * (KIP-1071).
 */

import { BoundedMap, listed } from '@ottla/base'
import type { Clock } from '@ottla/base/time'
import { isInternalTopic, topicNameProblem } from '@ottla/metadata'
import { type ErrorName, ProtocolError } from '@ottla/protocol'
import { StreamsGroupHeartbeat } from '@ottla/protocol/apis/88-streams-group-heartbeat.ts'
import type { CreateTopic } from '../cluster/commands/controller-client.ts'
import { STATUS } from '../coordinator/group/streams/configured-topology.ts'
import { handleHeartbeat } from '../coordinator/group/streams/streams-heartbeat.ts'
import {
  heartbeatProblem,
  type StreamsHeartbeatOutcome,
  type StreamsHeartbeatReply,
  type StreamsRequest,
} from '../coordinator/group/streams/streams-heartbeat-request.ts'
import { namedTopics } from '../coordinator/group/streams/topology.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { callerOf, rejectWith } from './request/group-requests.ts'
import { type Handler, neverLogged, type RequestContext, type ServedApi, serve } from './request/handler.ts'
import { mayCreateTopic } from './request/permissions.ts'
import { quotaEntityOf } from './request/quota-entity.ts'

/**
 * The maximum number of topics created in one batch. Creation is slow, so brokers serve other requests between batches.
 */
const CREATED_AT_ONCE_MAX = 100
/** The maximum number of cached topic creation failures. */
const FAILURES_MAX = 1000
const LISTED_FAILURES = { max: 3 }

type Parts = Pick<BrokerParts, 'groups' | 'creatorAs' | 'clock' | 'logger'>

export function streamsGroupHeartbeat(parts: Parts): ServedApi<typeof StreamsGroupHeartbeat> {
  const internalTopics = new InternalTopics(parts)
  const handle: Handler<typeof StreamsGroupHeartbeat> = (context, request) => {
    const error = rejection(parts, context, request)
    return error === null ? processHeartbeat(parts, internalTopics, { context, request }) : rejectWith(error)
  }
  return serve(
    StreamsGroupHeartbeat,
    handle,
    (_, { code, message }) => ({
      errorCode: code,
      errorMessage: message,
      memberId: '',
      memberEpoch: 0,
      heartbeatIntervalMs: 0,
      taskOffsetIntervalMs: 0,
      status: [],
      endpointInformationEpoch: 0,
    }),
    neverLogged,
  )
}

async function processHeartbeat(
  { groups }: Parts,
  internalTopics: InternalTopics,
  { context, request }: { readonly context: RequestContext; readonly request: StreamsRequest },
): Promise<StreamsHeartbeatReply> {
  const { groupId } = request
  const caller = callerOf(context)
  const { reply, missingTopics } = await groups.submit<StreamsHeartbeatOutcome>(groupId, (machine, ticket, nowMs) =>
    machine.streamsHeartbeat({ request, caller, ticket }, handleHeartbeat, nowMs),
  )
  if (missingTopics.length === 0) return reply
  const retryMs = 2 * groups.settings(groupId).streams.heartbeatIntervalMs
  const problem = internalTopics.create(missingTopics, context, retryMs)
  if (problem === null) return reply
  const status = (reply.status ?? []).map(({ statusCode, statusDetail }) => ({
    statusCode,
    statusDetail: statusCode === STATUS.missingInternalTopics ? `${statusDetail}; ${problem}` : statusDetail,
  }))
  return { ...reply, status }
}

function rejection(
  { groups }: Parts,
  context: RequestContext,
  request: StreamsRequest,
): ErrorName | ProtocolError | null {
  if (!groups.hasStreamsGroups) return 'UNSUPPORTED_VERSION'
  if (!context.authorize('read', 'group', request.groupId)) return 'GROUP_AUTHORIZATION_FAILED'
  const topics = request.topology === null ? [] : [...namedTopics(request.topology)]
  const internal = topics.filter(isInternalTopic)
  if (internal.length > 0) {
    const message = `Use of Kafka internal topics ${internal.join(',')} in a Kafka Streams topology is prohibited.`
    return new ProtocolError('STREAMS_INVALID_TOPOLOGY', message)
  }
  const invalid = topics.find((name) => topicNameProblem(name) !== null)
  if (invalid !== undefined) {
    return new ProtocolError('STREAMS_INVALID_TOPOLOGY', `Topic name ${invalid} is not a valid topic name.`)
  }
  const mayDescribeAll = topics.every((name) => context.authorize('describe', 'topic', name))
  return mayDescribeAll ? heartbeatProblem(request) : 'TOPIC_AUTHORIZATION_FAILED'
}

interface Failure {
  readonly message: string
  /** The monotonic time before which the creation is not retried. */
  readonly untilMs: number
}

/**
 * Creates the internal topics of Kafka Streams applications, on behalf of the requesting client and with its
 * permissions. A heartbeat does not wait for the topics: the next heartbeat either detects them or reports why they are
 * missing.
 */
class InternalTopics {
  readonly #parts: TopicParts
  readonly #inFlight = new Set<string>()
  readonly #failures = new BoundedMap<string, Failure>(FAILURES_MAX)

  constructor(parts: TopicParts) {
    this.#parts = parts
  }

  /**
   * Starts creating the topics, unless the client is not authorized to create one of them. Returns a description of any
   * failure, or null.
   */
  create(topics: readonly CreateTopic[], context: RequestContext, retryMs: number): string | null {
    const denied = topics.filter((topic) => !mayCreateTopic(context, topic)).map(({ name }) => name)
    if (denied.length > 0) return `Unauthorized to CREATE on topics ${listed(denied, LISTED_FAILURES)}.`
    const nowMs = this.#parts.clock.monotonicMs()
    const failed = topics.filter(({ name }) => (this.#failures.get(name)?.untilMs ?? 0) > nowMs)
    const due = topics.filter((topic) => !this.#inFlight.has(topic.name) && !failed.includes(topic))
    if (due.length > 0) void this.#make(due, context, retryMs)
    if (failed.length === 0) return null
    const reasons = failed.map(({ name }) => `${name} (${this.#failures.get(name)!.message})`)
    return `Creation failed: ${listed(reasons, LISTED_FAILURES)}.`
  }

  async #make(topics: readonly CreateTopic[], context: RequestContext, retryMs: number): Promise<void> {
    for (const { name } of topics) this.#inFlight.add(name)
    try {
      const controller = this.#parts.creatorAs(context)
      const quotaEntity = quotaEntityOf(context, { strictSince: 0 })
      for (let from = 0; from < topics.length; from += CREATED_AT_ONCE_MAX) {
        const some = topics.slice(from, from + CREATED_AT_ONCE_MAX)
        const outcomes = await controller.createTopics(some, { validateOnly: false, quotaEntity: quotaEntity })
        for (const [at, outcome] of outcomes.entries()) this.#note(some[at]!.name, outcome, retryMs)
      }
    } finally {
      for (const { name } of topics) this.#inFlight.delete(name)
    }
  }

  #note(name: string, outcome: unknown, retryMs: number): void {
    this.#failures.delete(name)
    // An existing topic is not a failure, because another broker may have created the topic for another member.
    if (!(outcome instanceof ProtocolError) || outcome.error === 'TOPIC_ALREADY_EXISTS') return
    this.#failures.set(name, { message: outcome.message, untilMs: this.#parts.clock.monotonicMs() + retryMs })
    this.#parts.logger.warn(
      `Failed to create internal topic "${name}" for a Kafka Streams application: ${outcome.error}: ${outcome.message}`,
      { event: 'streams-group.topic-creation-failed' },
    )
  }
}

type TopicParts = Pick<BrokerParts, 'creatorAs' | 'logger'> & { readonly clock: Pick<Clock, 'monotonicMs'> }
