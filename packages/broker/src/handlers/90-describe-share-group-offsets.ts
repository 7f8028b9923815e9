/** DescribeShareGroupOffsets (90): returns the start offset and lag of share groups in each of their partitions. */

import { ZERO_UUID } from '@ottla/metadata'
import { ProtocolError, type RequestOf, type ResponseInputOf } from '@ottla/protocol'
import { DescribeShareGroupOffsets } from '@ottla/protocol/apis/90-describe-share-group-offsets.ts'
import { type TopicPartitions, toList } from '../coordinator/group/assignors/topic-partitions.ts'
import type { DescribedShare } from '../coordinator/group/share/share-offsets.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type RequestContext, type ServedApi, serve } from './request/handler.ts'
import { errorFields, namedErrorFields, protocolErrorOf } from './request/reply-errors.ts'

type RequestedGroup = RequestOf<typeof DescribeShareGroupOffsets>['groups'][number] & { readonly withFinished: boolean }
type DescribedGroup = ResponseInputOf<typeof DescribeShareGroupOffsets>['groups'][number]
type DescribedTopic = DescribedGroup['topics'][number]
type Parts = Pick<BrokerParts, 'groups' | 'shareOffsets' | 'image'>

const UNKNOWN: DescribedShare = { startOffset: -1, leaderEpoch: 0, lag: -1, error: 'NONE' }

export function describeShareGroupOffsets(parts: Parts): ServedApi<typeof DescribeShareGroupOffsets> {
  const handle: Handler<typeof DescribeShareGroupOffsets> = (context, { groups, withFinished }) =>
    Promise.all(groups.map((group) => describe(parts, context, { ...group, withFinished }))).then((all) => ({
      groups: all,
    }))
  return serve(DescribeShareGroupOffsets, handle, ({ groups }, { code, message }) => ({
    groups: groups.map(({ groupId }) => ({ groupId, topics: [], errorCode: code, errorMessage: message })),
  }))
}

async function describe(parts: Parts, context: RequestContext, group: RequestedGroup): Promise<DescribedGroup> {
  const { groupId, topics } = group
  try {
    if (!parts.groups.hasShareGroups) throw new ProtocolError('UNSUPPORTED_VERSION')
    if (!context.authorize('describe', 'group', groupId)) throw new ProtocolError('GROUP_AUTHORIZATION_FAILED')
    const described =
      topics === null ? describeAll(parts, context, group) : describeNamed(parts, context, { ...group, topics })
    return { groupId, topics: await described, errorCode: 0 }
  } catch (error) {
    return { groupId, topics: [], ...errorFields(protocolErrorOf(error)) }
  }
}

/** Describes the group's initialized partitions, in the topics that the client may describe. */
async function describeAll(
  parts: Parts,
  context: RequestContext,
  { groupId, withFinished }: RequestedGroup,
): Promise<DescribedTopic[]> {
  const { topicsById } = parts.image()
  const maySee = (topicId: string): boolean => {
    const topic = topicsById.get(topicId)
    return topic !== undefined && context.authorize('describe', 'topic', topic.name)
  }
  const initialized = await parts.shareOffsets.initialized(groupId)
  const places: TopicPartitions = new Map([...initialized].filter(([topicId]) => maySee(topicId)))
  const shareOf = await parts.shareOffsets.describe(groupId, places, { withFinished })
  return toList(places).map(({ topicId, partitions }) => ({
    topicName: topicsById.get(topicId)!.name,
    topicId,
    partitions: partitions.map((index) => row(index, shareOf(topicId, index))),
  }))
}

/**
 * Describes the requested topics. A topic that does not exist, or that the group has not consumed, is returned without
 * offsets and without an error.
 */
async function describeNamed(
  parts: Parts,
  context: RequestContext,
  { groupId, topics, withFinished }: RequestedGroup & { readonly topics: NonNullable<RequestedGroup['topics']> },
): Promise<DescribedTopic[]> {
  const { topicsByName } = parts.image()
  const requested = topics.map(({ topicName, partitions }) => {
    const isHidden = !context.authorize('describe', 'topic', topicName)
    return { topicName, partitions, isHidden, topicId: isHidden ? undefined : topicsByName.get(topicName)?.id }
  })
  const places = requested.flatMap(({ topicId, partitions }) =>
    topicId === undefined ? [] : [[topicId, new Set(partitions)] as const],
  )
  const shareOf = await parts.shareOffsets.describe(groupId, new Map(places), { withFinished })
  return requested.map(({ topicName, partitions, isHidden, topicId }) => {
    const share = (index: number): DescribedShare => {
      if (isHidden) return { ...UNKNOWN, error: 'TOPIC_AUTHORIZATION_FAILED' }
      return topicId === undefined ? UNKNOWN : shareOf(topicId, index)
    }
    return { topicName, topicId: topicId ?? ZERO_UUID, partitions: partitions.map((index) => row(index, share(index))) }
  })
}

function row(partitionIndex: number, { startOffset, leaderEpoch, lag, finished = null, error }: DescribedShare) {
  return { partitionIndex, startOffset, leaderEpoch, lag, finished, ...namedErrorFields(error) }
}
