/** Finds topics by the name or id in a request. Everything behind the handlers uses ids. */

import type { MetadataImage, TopicImage } from '@ottla/metadata'
import type { ErrorName } from '@ottla/protocol'
import type { RequestContext } from '../request/context.ts'

/** The topic, or an error if it does not exist. `byId`: the request names topics by id. */
export function resolveTopic(
  image: MetadataImage,
  topic: { readonly name: string; readonly topicId: string },
  byId: boolean,
): TopicImage | ErrorName {
  if (byId) return image.topicsById.get(topic.topicId) ?? 'UNKNOWN_TOPIC_ID'
  return image.topicsByName.get(topic.name) ?? 'UNKNOWN_TOPIC_OR_PARTITION'
}

/**
 * The error for a topic that does not exist. A client without access to the name gets TOPIC_AUTHORIZATION_FAILED, so that it
 * cannot find out which topics exist.
 */
export function missingTopic(
  context: RequestContext,
  asked: { readonly error: ErrorName; readonly name: string; readonly operation: 'read' | 'write' },
): ErrorName {
  const { error, name, operation } = asked
  const isNamed = error === 'UNKNOWN_TOPIC_OR_PARTITION'
  return isNamed && !context.authorize(operation, 'topic', name) ? 'TOPIC_AUTHORIZATION_FAILED' : error
}
