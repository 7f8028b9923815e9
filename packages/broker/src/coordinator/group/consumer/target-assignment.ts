/** Computes the target assignment of a group with the assignor that most members prefer. */
import { assert } from '@ottla/base'
import type { MetadataImage, Uuid } from '@ottla/metadata'
import type { Assignor, AssignorInput, SubscribedMember } from '../assignors/assignors.ts'
import { assignRanges } from '../assignors/range.ts'
import { areSame } from '../assignors/topic-partitions.ts'
import { assignUniformly } from '../assignors/uniform.ts'
import type { GroupDraft } from './consumer-group-draft.ts'
import type { Subscription } from './consumer-member.ts'

/** The server-side assignors, keyed by the names used in `group.consumer.assignors`. */
const ASSIGNORS: ReadonlyMap<string, Assignor> = new Map([
  ['uniform', assignUniformly],
  ['range', assignRanges],
])

export function assignorNamed(name: string): Assignor | undefined {
  return ASSIGNORS.get(name)
}

/**
 * Returns the assignor that most members prefer if it is configured, and otherwise the first entry of `assignors`,
 * which is sorted by preference.
 */
export function preferredAssignor(votes: { most(): string | null }, assignors: readonly string[]): string {
  const voted = votes.most()
  if (voted !== null && assignors.includes(voted)) return voted
  assert(assignors.length > 0, 'At least one assignor must be configured')
  return assignors[0]!
}

/**
 * Computes a new target assignment, and writes the targets that have changed. The assignment epoch is written last, so
 * its presence in the log means that the target assignment is complete.
 */
export function updateTarget(draft: GroupDraft, image: MetadataImage, assignors: readonly string[]): void {
  const assign = assignorNamed(preferredAssignor(draft.assignorVotes(), assignors))
  assert(assign !== undefined, 'Every configured assignor must have an implementation')
  for (const [memberId, assigned] of assign(assignorInput(draft, image))) {
    if (!areSame(assigned, draft.targetOf(memberId))) draft.putTarget(memberId, assigned)
  }
  draft.finishTarget()
}

function assignorInput(draft: GroupDraft, image: MetadataImage): AssignorInput {
  const topicIds = new Map<Subscription, readonly Uuid[]>()
  const members = new Map<string, SubscribedMember>()
  for (const { memberId, instanceId, subscription } of draft.members()) {
    let ids = topicIds.get(subscription)
    if (ids === undefined) {
      // In the group state, members with equal subscriptions share one object. A member in the draft may have an equal
      // subscription in a different object, so look up the shared instance.
      const shared = draft.state.interned(subscription)
      ids = topicIds.get(shared) ?? subscribedTopicIds(draft, image, shared)
      topicIds.set(shared, ids).set(subscription, ids)
    }
    members.set(memberId, { instanceId, topicIds: ids, assigned: draft.targetOf(memberId) })
  }
  return { members, partitionCount: (topicId) => image.topicsById.get(topicId)!.partitions.length }
}

/** The ids of the subscribed topics that exist. An unresolved regular expression matches nothing. */
function subscribedTopicIds(draft: GroupDraft, image: MetadataImage, { names, regex }: Subscription): readonly Uuid[] {
  const matched = regex === '' ? undefined : draft.resolved(regex)?.topics
  const all = matched === undefined ? names : new Set([...names, ...matched])
  const ids: Uuid[] = []
  for (const name of all) {
    const topic = image.topicsByName.get(name)
    if (topic !== undefined) ids.push(topic.id)
  }
  return ids.sort()
}

export function isSubscribed(
  { draft, image }: { draft: GroupDraft; image: MetadataImage },
  { names, regex }: Subscription,
  topicId: Uuid,
): boolean {
  const name = image.topicsById.get(topicId)?.name
  if (name === undefined) return false
  return names.includes(name) || (regex !== '' && draft.resolved(regex)?.topics.has(name) === true)
}
