/**
 * OffsetFetch (9): returns the committed offsets of one group or, from version 8, of several groups, each with its own
 * error. If the group or a partition does not exist, the response has offset −1 and no error.
 */

import { type MetadataImage, ZERO_UUID } from '@ottla/metadata'
import {
  type ErrorName,
  errorCode,
  errorName,
  ProtocolError,
  type RequestOf,
  type ResponseInputOf,
} from '@ottla/protocol'
import { OffsetFetch } from '@ottla/protocol/apis/09-offset-fetch.ts'
import { isPattern } from '../coordinator/group/first-subscriptions.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import {
  type Failure,
  type Handler,
  neverLogged,
  type RequestContext,
  type ServedApi,
  serve,
} from './request/handler.ts'

type Request = RequestOf<typeof OffsetFetch>
type Response = ResponseInputOf<typeof OffsetFetch>
type Versioned = Pick<RequestContext, 'apiVersion'>
type RequestedGroup = Request['groups'][number]
type RequestedTopic = NonNullable<RequestedGroup['topics']>[number]
type GroupReply = NonNullable<Response['groups']>[number]
type TopicReply = GroupReply['topics'][number]

/** The first versions that support a group-level error, several groups per request, and topic ids, respectively. */
const GROUP_ERROR_FROM = 2
const BATCHES_FROM = 8
const IDS_FROM = 10

export function offsetFetch(parts: Pick<BrokerParts, 'groups' | 'image'>): ServedApi<typeof OffsetFetch> {
  const handle: Handler<typeof OffsetFetch> = (context, request) => {
    const fetches = requestedGroups(context, request).map((group) => fetchGroup(parts, context, { request, group }))
    return Promise.all(fetches).then((groups) => shaped(context, groups))
  }
  return serve(OffsetFetch, handle, failedReply, neverLogged)
}

function requestedGroups({ apiVersion }: Versioned, { groupId, topics, groups }: Request): readonly RequestedGroup[] {
  if (apiVersion >= BATCHES_FROM) return groups
  const requested = topics === null ? null : topics.map((topic) => ({ ...topic, topicId: ZERO_UUID }))
  return [{ groupId, memberId: null, memberEpoch: -1, topics: requested }]
}

function shaped({ apiVersion }: Versioned, groups: GroupReply[]): Response {
  if (apiVersion >= BATCHES_FROM) return { groups }
  const [{ topics, errorCode: code }] = groups as [GroupReply]
  return { topics: topics.map(({ name, partitions }) => ({ name: name ?? '', partitions })), errorCode: code ?? 0 }
}

/** Builds an error response that reports the same error for all requested groups and partitions. */
function failedReply(request: Request, { code, version }: Failure): Response {
  const context = { apiVersion: version }
  return shaped(
    context,
    requestedGroups(context, request).map((group) => groupError(context, group, errorName(code))),
  )
}

interface GroupFetch {
  readonly request: Request
  readonly group: RequestedGroup
}

async function fetchGroup(
  parts: Pick<BrokerParts, 'groups' | 'image'>,
  context: RequestContext,
  { request, group }: GroupFetch,
): Promise<GroupReply> {
  const { groupId } = group
  if (!context.authorize('describe', 'group', groupId)) return groupError(context, group, 'GROUP_AUTHORIZATION_FAILED')
  try {
    const fetch = group.topics === null ? fetchAll : fetchNamed
    const reply = await fetch(parts, context, { request, group })
    const isVisible = ({ name }: { name: string }) => isPattern(name) || context.authorize('describe', 'topic', name)
    return reply.subscriptions ? { ...reply, subscriptions: reply.subscriptions.filter(isVisible) } : reply
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error
    // As in Kafka, return NOT_COORDINATOR, because older Java consumers treat COORDINATOR_NOT_AVAILABLE as fatal here.
    const reported = error.error === 'COORDINATOR_NOT_AVAILABLE' ? 'NOT_COORDINATOR' : error.error
    return groupError(context, group, reported)
  }
}

/**
 * Returns all offsets of the group. Topics that the client may not describe are omitted, as if the group had no offsets
 * for them.
 */
async function fetchAll(
  { groups, image }: Pick<BrokerParts, 'groups' | 'image'>,
  context: RequestContext,
  { request: { requireStable, storedOnly }, group }: GroupFetch,
): Promise<GroupReply> {
  const fetched = await groups.readLatest(group.groupId, (machine) =>
    machine.fetchOffsets({ ...group, topics: null, requireStable, storedOnly }),
  )
  const visible = fetched.topics.filter(({ name }) => context.authorize('describe', 'topic', name ?? ''))
  if (context.apiVersion < IDS_FROM) return { ...fetched, topics: visible }
  const topics = visible.flatMap(({ name = '', partitions }) => {
    const topicId = image().topicsByName.get(name)?.id
    return topicId === undefined ? [] : [{ name, topicId, partitions }]
  })
  return { ...fetched, topics }
}

async function fetchNamed(
  { groups, image }: Pick<BrokerParts, 'groups' | 'image'>,
  context: RequestContext,
  { request: { requireStable, storedOnly }, group }: GroupFetch,
): Promise<GroupReply> {
  const checked = (group.topics ?? []).map((requested) => checkTopic(image(), context, requested))
  const topics = checked.filter(({ error }) => error === null).map(({ topic }) => topic)
  const fetched = await groups.readLatest(group.groupId, (machine) =>
    machine.fetchOffsets({ ...group, topics, requireStable, storedOnly }),
  )
  if (fetched.errorCode !== errorCode('NONE')) return fetched
  const replies = fetched.topics.values()
  return {
    ...fetched,
    topics: checked.map(({ topic, error }) => (error === null ? replies.next().value! : topicError(topic, error))),
  }
}

/**
 * Resolves the name of a topic that is given by id. Also resolves the id of a topic that is given by name, because a
 * deleted topic may have had the same name.
 */
function checkTopic(
  image: MetadataImage,
  context: RequestContext,
  requested: RequestedTopic,
): { topic: RequestedTopic; error: ErrorName | null } {
  const byId = context.apiVersion >= IDS_FROM
  const found = byId ? image.topicsById.get(requested.topicId) : image.topicsByName.get(requested.name)
  const name = byId ? found?.name : requested.name
  if (name === undefined) return { topic: requested, error: 'UNKNOWN_TOPIC_ID' }
  const isVisible = context.authorize('describe', 'topic', name)
  const topicId = found?.id ?? requested.topicId
  return { topic: { ...requested, name, topicId }, error: isVisible ? null : 'TOPIC_AUTHORIZATION_FAILED' }
}

/** Builds the result for a group-level error. Below version 2, the error can only be reported per partition. */
function groupError({ apiVersion }: Versioned, { groupId, topics }: RequestedGroup, error: ErrorName): GroupReply {
  if (apiVersion >= GROUP_ERROR_FROM) return { groupId, topics: [], errorCode: errorCode(error) }
  return { groupId, topics: (topics ?? []).map((topic) => topicError(topic, error)), errorCode: errorCode(error) }
}

function topicError({ name, topicId, partitionIndexes }: RequestedTopic, error: ErrorName): TopicReply {
  const partitions = partitionIndexes.map((partitionIndex) => ({
    partitionIndex,
    committedOffset: -1,
    committedLeaderEpoch: -1,
    metadata: '',
    errorCode: errorCode(error),
  }))
  return { name, topicId, partitions }
}
