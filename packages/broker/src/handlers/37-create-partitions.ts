/**
 * CreatePartitions (37): adds partitions to topics. The controller validates counts and assignments. Responds when the
 * partitions are usable on this broker.
 */

import { ProtocolError } from '@ottla/protocol'
import { CreatePartitions } from '@ottla/protocol/apis/37-create-partitions.ts'
import { pauseOf } from '../cluster/commands/mutation-quota.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type RequestContext, type ServedApi, serve } from './request/handler.ts'
import { quotaEntityOf } from './request/quota-entity.ts'
import { duplicates, errorFields, invalidRequest } from './request/reply-errors.ts'

/** The first version that rejects requests in excess of the controller mutation quota. */
const STRICT_SINCE = 3

export function createPartitions(parts: Pick<BrokerParts, 'controllerAs'>): ServedApi<typeof CreatePartitions> {
  const handle: Handler<typeof CreatePartitions> = async (context, request) => {
    const twice = duplicates(request.topics, ({ name }) => name)
    const topics = [...new Map(request.topics.map((topic) => [topic.name, topic])).values()]
    const rejections = new Map(topics.map(({ name }) => [name, rejection(context, name, twice)]))
    const accepted = topics.filter(({ name }) => rejections.get(name) === null)
    const commands = accepted.map(({ name, count, assignments }) => ({
      name,
      count,
      assignments: assignments?.map(({ brokerIds }) => brokerIds) ?? null,
    }))
    const options = {
      validateOnly: request.validateOnly,
      quotaEntity: quotaEntityOf(context, { strictSince: STRICT_SINCE }),
    }
    const outcomes = await parts.controllerAs(context, request).createPartitions(commands, options)
    context.pauseFor(pauseOf(outcomes))
    const byName = new Map(accepted.map(({ name }, i) => [name, outcomes[i]!]))
    return { results: topics.map(({ name }) => ({ name, ...errorFields(rejections.get(name) ?? byName.get(name)) })) }
  }
  return serve(CreatePartitions, handle, ({ topics }, { code, message }) => ({
    results: topics.map(({ name }) => ({ name, errorCode: code, errorMessage: message })),
  }))
}

function rejection(context: RequestContext, name: string, twice: ReadonlySet<string>): ProtocolError | null {
  if (twice.has(name)) return invalidRequest('Duplicate topic name.')
  return context.authorize('alter', 'topic', name) ? null : new ProtocolError('TOPIC_AUTHORIZATION_FAILED')
}
