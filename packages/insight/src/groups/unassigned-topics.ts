/** Finds the topics to which members subscribe, but which none reads. */
import { describeTopics, type GroupDescription } from '@ottla/client/admin'
import { onTopic } from '../access/known-permissions.ts'
import { GROUP_MS_MAX, type GroupAccess } from './group-lag.ts'

export interface UnreadTopics {
  /** They exist, but no subscriber has any of their partitions, or a member has a partition without subscribing. */
  readonly unassigned: readonly string[]
  /** They do not exist. */
  readonly missing: readonly string[]
}

/**
 * Only the leader of a classic group can leave a topic out, as kafkajs does with those that it does not read itself. A
 * partition that a member owned when it joined is on its way to another member (KIP-429).
 */
export async function unreadTopics(
  { client, memory }: Pick<GroupAccess, 'client'> & { readonly memory: Pick<GroupAccess['memory'], 'permissions'> },
  { state, type, members }: Pick<GroupDescription, 'state' | 'type' | 'members'>,
): Promise<UnreadTopics> {
  const isKnown = members.every(({ subscription, assignmentError }) => subscription && assignmentError === null)
  if (state !== 'Stable' || !isKnown) return { unassigned: [], missing: [] }
  const subscribed = new Set(members.flatMap(({ subscription }) => subscription!.topics))
  const held = new Set(
    members.flatMap(({ assignment, subscription }) =>
      [...assignment, ...subscription!.owned].map(({ topic }) => topic),
    ),
  )
  const misplaced = members.flatMap(({ assignment, subscription }) => {
    const own = new Set(subscription!.topics)
    return type === 'classic' ? assignment.map(({ topic }) => topic).filter((topic) => !own.has(topic)) : []
  })
  const names = [...subscribed.difference(held.difference(new Set(misplaced)))].sort()
  if (names.length === 0) return { unassigned: [], missing: [] }
  const allowed = await memory.permissions.filter(client, names, (name) => onTopic('describe', name))
  const topics = await describeTopics(client, allowed, { timeoutMs: GROUP_MS_MAX })
  const named = (error: string | undefined) =>
    topics.filter((one) => one.error?.error === error).map(({ name }) => name)
  return { unassigned: type === 'classic' ? named(undefined) : [], missing: named('UNKNOWN_TOPIC_OR_PARTITION') }
}
