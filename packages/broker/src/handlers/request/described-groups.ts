/** Code shared by ConsumerGroupDescribe and ShareGroupDescribe. */

import { errorCode, ProtocolError } from '@ottla/protocol'
import { undescribedGroup } from '../../coordinator/group/group-admin.ts'
import { forPermittedGroups, rejectWith } from './group-requests.ts'
import type { RequestContext } from './handler.ts'
import { authorizedOperations } from './permissions.ts'

const HIDDEN_TOPIC = 'The group has described topic(s) that the client is not authorized to describe.'

interface DescribedGroup {
  readonly groupId: string
  readonly errorCode: number
  readonly authorizedOperations?: number | undefined
}

interface Kind<Group> {
  readonly describe: (groupId: string) => Promise<Group>
  /** The names of the topics that the description reveals. */
  readonly topicsOf: (group: Group) => Iterable<string>
}

/** Describes the groups. A group is denied entirely if the client may not describe one of its topics. */
export async function describedGroups<Group extends DescribedGroup>(
  context: RequestContext,
  request: { readonly groupIds: readonly string[]; readonly includeAuthorizedOperations: boolean },
  { describe, topicsOf }: Kind<Group>,
): Promise<{ groups: (Group | ReturnType<typeof undescribedGroup>)[] }> {
  const outcomes = await forPermittedGroups({ context, operation: 'describe' }, request.groupIds, (groupId) =>
    groupId === '' ? rejectWith('INVALID_GROUP_ID') : describe(groupId),
  )
  const groups = outcomes.map(({ groupId, outcome }) => {
    if (outcome instanceof ProtocolError) return undescribedGroup(groupId, outcome)
    for (const topic of new Set(topicsOf(outcome))) {
      if (context.authorize('describe', 'topic', topic)) continue
      return undescribedGroup(groupId, new ProtocolError('TOPIC_AUTHORIZATION_FAILED', HIDDEN_TOPIC))
    }
    if (!request.includeAuthorizedOperations || outcome.errorCode !== errorCode('NONE')) return outcome
    return { ...outcome, authorizedOperations: authorizedOperations(context, 'group', groupId) }
  })
  return { groups }
}
