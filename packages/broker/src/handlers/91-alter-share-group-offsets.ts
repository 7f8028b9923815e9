/**
 * AlterShareGroupOffsets (91): sets the start offsets of an empty share group. The group is created if it does not
 * exist.
 */

import { ZERO_UUID } from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import { AlterShareGroupOffsets } from '@ottla/protocol/apis/91-alter-share-group-offsets.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { callerOf } from './request/group-requests.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'
import { namedErrorFields } from './request/reply-errors.ts'

type Parts = Pick<BrokerParts, 'groups' | 'shareOffsets' | 'image' | 'events'>

export function alterShareGroupOffsets(parts: Parts): ServedApi<typeof AlterShareGroupOffsets> {
  const handle: Handler<typeof AlterShareGroupOffsets> = async (context, { groupId, topics }) => {
    if (!parts.groups.hasShareGroups) throw new ProtocolError('UNSUPPORTED_VERSION')
    if (!context.authorize('read', 'group', groupId)) throw new ProtocolError('GROUP_AUTHORIZATION_FAILED')
    if (groupId === '') throw new ProtocolError('INVALID_GROUP_ID')
    const { topicsByName } = parts.image()
    const offsets = new Map<string, Map<number, number>>()
    const requested = topics.map(({ topicName, partitions }) => {
      const mayRead = context.authorize('read', 'topic', topicName)
      // Hide an unauthorized topic, because its id in the response would reveal that it exists.
      const topic = mayRead ? topicsByName.get(topicName) : undefined
      const exists = (index: number): boolean => topic?.partitions[index] !== undefined
      const known = partitions.filter(({ partitionIndex }) => exists(partitionIndex))
      if (known.length > 0) {
        const byIndex = offsets.get(topic!.id) ?? new Map<number, number>()
        for (const { partitionIndex, startOffset } of known) byIndex.set(partitionIndex, startOffset)
        offsets.set(topic!.id, byIndex)
      }
      return { topicName, partitions, mayRead, exists, topicId: topic?.id ?? ZERO_UUID }
    })
    const { outcomeOf, offsetBefore } = await parts.shareOffsets.alter(groupId, offsets)
    const moved = requested.flatMap(({ topicName: topic, topicId }) =>
      [...(offsets.get(topicId) ?? [])]
        .filter(([partition]) => outcomeOf(topicId, partition) === 'NONE')
        .map(([partition, toOffset]) => ({
          topic,
          partition,
          fromOffset: offsetBefore(topicId, partition),
          toOffset,
        })),
    )
    const client = callerOf(context)
    if (moved.length > 0)
      parts.events.record({
        cause: 'offsets-reset',
        name: groupId,
        client,
        principal: client.principal,
        partitions: moved,
      })
    const responses = requested.map(({ topicName, topicId, partitions, mayRead, exists }) => ({
      topicName,
      topicId,
      partitions: partitions.map(({ partitionIndex }) => {
        if (!mayRead) return { partitionIndex, ...namedErrorFields('TOPIC_AUTHORIZATION_FAILED') }
        const error = exists(partitionIndex) ? outcomeOf(topicId, partitionIndex) : 'UNKNOWN_TOPIC_OR_PARTITION'
        return { partitionIndex, ...namedErrorFields(error) }
      }),
    }))
    return { errorCode: 0, responses }
  }
  return serve(AlterShareGroupOffsets, handle, (_, { code, message }) => ({
    errorCode: code,
    errorMessage: message,
    responses: [],
  }))
}
