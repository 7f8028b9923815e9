/**
 * DeleteTopics (20): deletes topics by name or, from version 6, by id. Internal topics can be deleted. The handler
 * responds once the topics are removed from this broker's metadata, and their files are removed later. Unlike in Kafka,
 * the response lists the topics in request order.
 */

import { type MetadataImage, type TopicImage, type Uuid, ZERO_UUID } from '@ottla/metadata'
import { errorWithoutStack, ProtocolError, type RequestOf, type ResponseInputOf } from '@ottla/protocol'
import { DeleteTopics } from '@ottla/protocol/apis/20-delete-topics.ts'
import { pauseOf } from '../cluster/commands/mutation-quota.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Failure, type Handler, type RequestContext, type ServedApi, serve } from './request/handler.ts'
import { mayDeleteTopic, mayOnCluster } from './request/permissions.ts'
import { quotaEntityOf } from './request/quota-entity.ts'
import { errorFields, invalidRequest } from './request/reply-errors.ts'

type Request = RequestOf<typeof DeleteTopics>
type Response = ResponseInputOf<typeof DeleteTopics>
type Parts = Pick<BrokerParts, 'controllerAs' | 'config' | 'image' | 'newestImage'>

/** The first version that rejects requests in excess of the controller mutation quota. */
const STRICT_SINCE = 5

/**
 * A single error instance is reused, because a request may list thousands of topics, and capturing a stack trace would
 * dominate the cost per topic.
 */
const DENIED = errorWithoutStack('TOPIC_AUTHORIZATION_FAILED')
const MISSING = errorWithoutStack('UNKNOWN_TOPIC_OR_PARTITION')

interface Target {
  readonly name: string | null
  readonly topicId: Uuid
}

interface Decision {
  /** The topic name and id to return in the response. */
  readonly shown: Target
  readonly outcome: TopicImage | ProtocolError
}

export function deleteTopics(parts: Parts): ServedApi<typeof DeleteTopics> {
  const handle: Handler<typeof DeleteTopics> = async (context, request) => {
    const targets =
      context.apiVersion >= 6 ? request.topics : request.topicNames.map((name) => ({ name, topicId: ZERO_UUID }))
    const decisions = parts.config().deleteTopics
      ? await validateOnLatestImage(parts, context, targets)
      : targets.map((shown) => ({ shown, outcome: deletionDisabled(context) }))
    const doomed = decisions
      .map(({ outcome }) => outcome)
      .filter((outcome): outcome is TopicImage => !(outcome instanceof ProtocolError))
    const outcomes = await parts.controllerAs(context, request).deleteTopics(
      doomed.map(({ id }) => id),
      { quotaEntity: quotaEntityOf(context, { strictSince: STRICT_SINCE }) },
    )
    context.pauseFor(pauseOf(outcomes))
    const byId = new Map(doomed.map(({ id }, i) => [id, outcomes[i]!]))
    return {
      responses: decisions.map(({ shown, outcome }) => ({
        name: shown.name,
        topicId: shown.topicId,
        ...errorFields(outcome instanceof ProtocolError ? outcome : byId.get(outcome.id)),
      })),
    }
  }
  return serve(DeleteTopics, handle, failedReply)
}

function deletionDisabled({ apiVersion }: RequestContext): ProtocolError {
  return apiVersion >= 3 ? new ProtocolError('TOPIC_DELETION_DISABLED') : invalidRequest('Topic deletion is disabled.')
}

/**
 * Looks up unknown topics again in the latest image, because they may just have been created through another broker.
 */
async function validateOnLatestImage(
  parts: Parts,
  context: RequestContext,
  targets: readonly Target[],
): Promise<Decision[]> {
  const decisions = validateTopics(parts.image(), context, targets)
  return decisions.some(isUnknown) ? validateTopics(await parts.newestImage(), context, targets) : decisions
}

function isUnknown({ outcome }: Decision): boolean {
  if (!(outcome instanceof ProtocolError)) return false
  return outcome.error === 'UNKNOWN_TOPIC_OR_PARTITION' || outcome.error === 'UNKNOWN_TOPIC_ID'
}

/** Returns one result per topic, even if the request lists the topic more than once. */
function validateTopics(image: MetadataImage, context: RequestContext, targets: readonly Target[]): Decision[] {
  const groups = Map.groupBy(targets, (target) => identity(image, target))
  return [...groups.values()].flatMap((same): Decision[] => {
    const malformed = same.filter(isMalformed)
    if (malformed.length > 0) return malformed.map((shown) => ({ shown, outcome: malformedError(shown) }))
    if (same.length === 1 || mustHideName(image, context, same))
      return same.map((target) => validateTopic(image, context, target))
    const shown = {
      name: same.find(({ name }) => name !== null)?.name ?? null,
      topicId: same.find(({ topicId }) => topicId !== ZERO_UUID)?.topicId ?? ZERO_UUID,
    }
    return [{ shown, outcome: invalidRequest('The request lists the topic more than once.') }]
  })
}

/**
 * Whether to hide the topic's name. If a request lists a topic both by name and by id, the duplicate error would
 * otherwise reveal the name that belongs to the id.
 */
function mustHideName(image: MetadataImage, context: RequestContext, same: readonly Target[]): boolean {
  const names = new Set(same.map(({ name }) => name))
  const topic = image.topicsById.get(same.find(({ name }) => name === null)?.topicId ?? ZERO_UUID)
  return names.size > 1 && topic !== undefined && !mayDeleteTopic(context, topic.name)
}

function identity(image: MetadataImage, target: Target): string {
  if (isMalformed(target)) return `malformed ${target.name} ${target.topicId}`
  const id = target.name === null ? target.topicId : image.topicsByName.get(target.name)?.id
  return id === undefined ? `name ${target.name}` : `id ${id}`
}

const isMalformed = ({ name, topicId }: Target): boolean => (name === null) === (topicId === ZERO_UUID)

function malformedError({ name }: Target): ProtocolError {
  const message =
    name === null ? 'Neither topic name nor id were specified.' : 'You may not specify both topic name and topic id.'
  return invalidRequest(message)
}

function validateTopic(image: MetadataImage, context: RequestContext, target: Target): Decision {
  return target.name === null
    ? validateById(image, context, target)
    : validateByName(image, context, { ...target, name: target.name })
}

function validateById(image: MetadataImage, context: RequestContext, shown: Target): Decision {
  const topic = image.topicsById.get(shown.topicId)
  if (topic === undefined) return { shown, outcome: new ProtocolError('UNKNOWN_TOPIC_ID') }
  // A client that specified the topic by id receives its name only if it may describe the topic.
  const named = mayDescribe(context, topic.name) ? { ...shown, name: topic.name } : shown
  if (mayDeleteTopic(context, topic.name)) return { shown: named, outcome: topic }
  return { shown: named, outcome: DENIED }
}

function validateByName(image: MetadataImage, context: RequestContext, shown: Target & { name: string }): Decision {
  if (!mayDescribe(context, shown.name)) return { shown, outcome: DENIED }
  const topic = image.topicsByName.get(shown.name)
  if (topic === undefined) return { shown, outcome: MISSING }
  if (!mayDeleteTopic(context, shown.name)) return { shown, outcome: DENIED }
  return { shown: { name: topic.name, topicId: topic.id }, outcome: topic }
}

/** Delete permission on the cluster allows a client to delete, and therefore to describe, every topic. */
function mayDescribe(context: RequestContext, name: string): boolean {
  return mayOnCluster(context, 'delete') || context.authorize('describe', 'topic', name)
}

function failedReply({ topics, topicNames }: Request, { code, message, version }: Failure): Response {
  const responses =
    version >= 6
      ? topics.map(({ name, topicId }) => ({ name, topicId, errorCode: code, errorMessage: message }))
      : topicNames.map((name) => ({ name, errorCode: code }))
  return { responses }
}
