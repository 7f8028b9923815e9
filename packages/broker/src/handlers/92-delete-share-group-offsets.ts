/** DeleteShareGroupOffsets (92): deletes an empty share group's state for topics, as if it had never consumed them. */

import { ZERO_UUID } from '@ottla/metadata'
import { type ErrorName, ProtocolError } from '@ottla/protocol'
import { DeleteShareGroupOffsets } from '@ottla/protocol/apis/92-delete-share-group-offsets.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'
import { namedErrorFields } from './request/reply-errors.ts'

type Parts = Pick<BrokerParts, 'groups' | 'shareOffsets' | 'image'>

const NO_OFFSETS = 'There is no offset information to delete.'

export function deleteShareGroupOffsets(parts: Parts): ServedApi<typeof DeleteShareGroupOffsets> {
  const handle: Handler<typeof DeleteShareGroupOffsets> = async (context, { groupId, topics }) => {
    if (!parts.groups.hasShareGroups) throw new ProtocolError('UNSUPPORTED_VERSION')
    if (!context.authorize('delete', 'group', groupId)) throw new ProtocolError('GROUP_AUTHORIZATION_FAILED')
    if (groupId === '') throw new ProtocolError('INVALID_GROUP_ID')
    const { topicsByName } = parts.image()
    const requested = topics.map(({ topicName }) => {
      const mayRead = context.authorize('read', 'topic', topicName)
      return { topicName, mayRead, topicId: mayRead ? topicsByName.get(topicName)?.id : undefined }
    })
    const topicIds = new Set(requested.flatMap(({ topicId }) => topicId ?? []))
    const outcomes = await parts.shareOffsets.delete(groupId, topicIds)
    const responses = requested.map(({ topicName, mayRead, topicId = ZERO_UUID }) => {
      if (!mayRead) return row({ topicName, topicId }, 'TOPIC_AUTHORIZATION_FAILED')
      if (topicId === ZERO_UUID) return row({ topicName, topicId }, 'UNKNOWN_TOPIC_OR_PARTITION')
      const outcome = outcomes.get(topicId)
      return outcome === undefined
        ? { ...row({ topicName, topicId: ZERO_UUID }, 'UNKNOWN_TOPIC_OR_PARTITION'), errorMessage: NO_OFFSETS }
        : row({ topicName, topicId }, outcome)
    })
    return { errorCode: 0, responses }
  }
  return serve(DeleteShareGroupOffsets, handle, (_, { code, message }) => ({
    errorCode: code,
    errorMessage: message,
    responses: [],
  }))
}

function row(topic: { readonly topicName: string; readonly topicId: string }, error: ErrorName) {
  return { ...topic, ...namedErrorFields(error) }
}
