/**
 * CreateTopics (19): creates topics, and responds once each topic is usable on this broker. Kafka responds slightly
 * earlier. The controller validates names, settings and placement. This file contains the checks that depend on the
 * request or the client.
 */

import { errorCode, ProtocolError, type RequestOf, type ResponseInputOf } from '@ottla/protocol'
import { CreateTopics } from '@ottla/protocol/apis/19-create-topics.ts'
import type { CreatedTopic, CreateTopic } from '../cluster/commands/controller-client.ts'
import { pauseOf } from '../cluster/commands/mutation-quota.ts'
import { topicEntries } from './config/config-entries.ts'
import { logIgnoredSettings } from './config/ignored-settings.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type RequestContext, type ServedApi, serve } from './request/handler.ts'
import { mayCreateTopic } from './request/permissions.ts'
import { quotaEntityOf } from './request/quota-entity.ts'
import { duplicates, errorFields, invalidRequest } from './request/reply-errors.ts'

type Request = RequestOf<typeof CreateTopics>
type Response = ResponseInputOf<typeof CreateTopics>
type TopicReply = NonNullable<Response['topics']>[number]

/** The name of Kafka's own metadata log, which is reserved in Ottla too. */
const CLUSTER_METADATA_TOPIC = '__cluster_metadata'
/** The first version that rejects requests in excess of the controller mutation quota. */
const STRICT_SINCE = 6

export function createTopics(
  parts: Pick<BrokerParts, 'controllerAs' | 'config' | 'logger'>,
): ServedApi<typeof CreateTopics> {
  const handle: Handler<typeof CreateTopics> = async (context, request) => {
    const twice = duplicates(request.topics, ({ name }) => name)
    const topics = [...new Map(request.topics.map((topic) => [topic.name, topic])).values()]
    const rejections = new Map(topics.map((topic) => [topic.name, rejection(context, topic, twice)]))
    const accepted = topics.filter(({ name }) => rejections.get(name) === null)
    const options = {
      validateOnly: request.validateOnly,
      quotaEntity: quotaEntityOf(context, { strictSince: STRICT_SINCE }),
    }
    const outcomes = await parts.controllerAs(context, request).createTopics(accepted.map(commandOf), options)
    context.pauseFor(pauseOf(outcomes))
    const byName = new Map(accepted.map(({ name }, i) => [name, outcomes[i]!]))
    for (const { name, configs } of request.validateOnly ? [] : accepted) {
      if (byName.get(name) instanceof ProtocolError) continue
      logIgnoredSettings(parts.logger, { type: 'topic', name, settings: configs })
    }
    return {
      topics: topics.map(({ name }) =>
        reply(parts, context, { name, outcome: rejections.get(name) ?? byName.get(name)! }),
      ),
    }
  }
  return serve(CreateTopics, handle, ({ topics }, { code, message }) => ({
    topics: topics.map(({ name }) => ({ name, errorCode: code, errorMessage: message })),
  }))
}

function rejection(
  context: RequestContext,
  { name, configs }: Request['topics'][number],
  twice: ReadonlySet<string>,
): ProtocolError | null {
  if (twice.has(name)) return invalidRequest('Duplicate topic name.')
  if (name === CLUSTER_METADATA_TOPIC) {
    return invalidRequest(`Creation of internal topic ${CLUSTER_METADATA_TOPIC} is prohibited.`)
  }
  if (mayCreateTopic(context, { name, configs })) return null
  return new ProtocolError('TOPIC_AUTHORIZATION_FAILED', 'Authorization failed.')
}

function commandOf(topic: Request['topics'][number]): CreateTopic {
  return {
    name: topic.name,
    partitionCount: topic.numPartitions,
    replicationFactor: topic.replicationFactor,
    assignments: topic.assignments.map(({ partitionIndex, brokerIds }) => ({
      index: partitionIndex,
      replicas: brokerIds,
    })),
    configs: topic.configs.map(({ name, value }) => ({ name, value })),
  }
}

function reply(
  parts: Pick<BrokerParts, 'config'>,
  context: RequestContext,
  { name, outcome }: { name: string; outcome: CreatedTopic | ProtocolError },
): TopicReply {
  if (outcome instanceof ProtocolError) return { name, ...errorFields(outcome), configs: [] }
  const created = { name, topicId: outcome.id, ...errorFields(null) }
  if (!context.authorize('describeConfigs', 'topic', name)) {
    return { ...created, topicConfigErrorCode: errorCode('TOPIC_AUTHORIZATION_FAILED'), configs: [] }
  }
  const configs = topicEntries({ ...outcome, name }, parts.config()).map(({ key, value, source, readOnly }) => ({
    name: key.name,
    value,
    readOnly,
    configSource: source,
    isSensitive: key.sensitive,
  }))
  return { ...created, numPartitions: outcome.partitionCount, replicationFactor: outcome.replicationFactor, configs }
}
