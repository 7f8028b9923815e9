/**
 * Validates the partitions of OffsetCommit and OffsetDelete requests. Invalid partitions are rejected here, and the
 * others are passed to the group coordinator. The response contains all partitions, in request order.
 */

import type { MetadataImage, TopicImage, Uuid } from '@ottla/metadata'
import { type ErrorName, errorCode } from '@ottla/protocol'
import type { Failure, RequestContext } from '../request/handler.ts'

interface RequestedTopic {
  readonly name: string
  readonly topicId?: string
  readonly partitions: readonly { readonly partitionIndex: number }[]
}

export interface CheckedTopic<Topic extends RequestedTopic> {
  readonly requested: Topic
  /** The topic name, or an empty string if no topic has the requested id. */
  readonly name: string
  /** The topic id, or undefined if the topic does not exist. */
  readonly topicId: Uuid | undefined
  /** The error of each partition in the request, or null if the partition is valid and is passed to the coordinator. */
  readonly errors: readonly (ErrorName | null)[]
}

/**
 * If `byId` is set, the request identifies topics by id. As in Kafka, the topic id is checked first, then
 * authorization, then existence.
 */
export function checkTopics<Topic extends RequestedTopic>(
  { image, context, byId }: { image: MetadataImage; context: RequestContext; byId: boolean },
  topics: readonly Topic[],
): CheckedTopic<Topic>[] {
  return topics.map((requested) => {
    const topic = byId ? image.topicsById.get(requested.topicId ?? '') : image.topicsByName.get(requested.name)
    const name = topic?.name ?? (byId ? '' : requested.name)
    const error = topicError(context, { topic, name, byId })
    const errors = requested.partitions.map(({ partitionIndex }) => error ?? partitionError(topic, partitionIndex))
    return { requested, name, topicId: topic?.id, errors }
  })
}

function topicError(
  context: RequestContext,
  { topic, name, byId }: { topic: TopicImage | undefined; name: string; byId: boolean },
): ErrorName | null {
  if (topic === undefined && byId) return 'UNKNOWN_TOPIC_ID'
  return context.authorize('read', 'topic', name) ? null : 'TOPIC_AUTHORIZATION_FAILED'
}

function partitionError(topic: TopicImage | undefined, index: number): ErrorName | null {
  return topic?.partitions[index] === undefined ? 'UNKNOWN_TOPIC_OR_PARTITION' : null
}

/**
 * Returns the partitions to pass to the coordinator, with the names and ids of their topics. The id distinguishes the
 * offsets of a deleted topic from those of a recreated topic with the same name. Topics that have no permitted
 * partitions are omitted.
 */
export function permitted<Topic extends RequestedTopic>(
  checked: readonly CheckedTopic<Topic>[],
): (Topic & { readonly topicId: Uuid })[] {
  return checked.flatMap(({ requested, name, topicId, errors }) => {
    const partitions = requested.partitions.filter((_, i) => errors[i] === null)
    return topicId === undefined || partitions.length === 0 ? [] : [{ ...requested, name, topicId, partitions }]
  })
}

/**
 * Merges the coordinator's error codes into the response. `codes` has one entry for each partition that was passed to
 * the coordinator, in the same order. Topics without partitions in the request are omitted.
 */
export function merged<Topic extends RequestedTopic>(checked: readonly CheckedTopic<Topic>[], codes: Iterable<number>) {
  const rest = Iterator.from(codes)
  const nonEmpty = checked.filter(({ requested }) => requested.partitions.length > 0)
  return nonEmpty.map(({ requested, errors }) => ({
    name: requested.name,
    ...(requested.topicId === undefined ? {} : { topicId: requested.topicId }),
    partitions: requested.partitions.map(({ partitionIndex }, i) => {
      const error = errors[i]
      return { partitionIndex, errorCode: error ? errorCode(error) : (rest.next().value ?? MISSING_RESULT) }
    }),
  }))
}

/** The error codes of the coordinator's reply, for `merged`. */
export function codesOf({
  topics,
}: {
  readonly topics: readonly { readonly partitions: readonly { readonly errorCode: number }[] }[]
}): number[] {
  return topics.flatMap(({ partitions }) => partitions.map(({ errorCode }) => errorCode))
}

/** Like `codesOf`, if the coordinator has rejected all of these topics with one error. */
export function repeatedCode(topics: readonly RequestedTopic[], code: number): number[] {
  return topics.flatMap(({ partitions }) => partitions.map(() => code))
}

const MISSING_RESULT = errorCode('UNKNOWN_SERVER_ERROR')

/** The response to a commit that failed as a whole. */
export function failedCommit({ topics }: { readonly topics: readonly RequestedTopic[] }, { code }: Failure) {
  return {
    topics: topics.map(({ name, topicId, partitions }) => ({
      name,
      ...(topicId === undefined ? {} : { topicId }),
      partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode: code })),
    })),
  }
}
