/**
 * Applies the member metadata in a heartbeat or a classic JoinGroup. Writes the member's metadata, bumps the group
 * epoch if the subscription or the topics have changed, computes a new target assignment for a new epoch, and then
 * moves the member one step towards its target. All changes go into one draft, so one heartbeat is enough.
 */

import type { CoordinatorEvent } from '../../runtime/events.ts'
import type { BackgroundWork, TimerStart } from '../../runtime/state-machine.ts'
import type { TopicPartitions } from '../assignors/topic-partitions.ts'
import type { Caller } from '../group.ts'
import { rebalanceTimer, timerKey } from '../heartbeat-group.ts'
import { updateEvents } from '../member-events.ts'
import type { GroupContext } from './consumer-group-context.ts'
import type { GroupDraft } from './consumer-group-draft.ts'
import { areSameNames, isSameAssignment, isSameMetadata, type Member } from './consumer-member.ts'
import { metadataHashOf } from './metadata-hash.ts'
import { reconcile } from './reconcile-member.ts'
import { isSubscribed, preferredAssignor, updateTarget } from './target-assignment.ts'
import { checkRegex, refreshRegexes } from './topic-patterns.ts'

export interface MemberUpdate {
  readonly before: Member
  /** The member with the metadata from the request, but still with its previous assignment. */
  readonly updated: Member
  /** The partitions that the member reports as owned, or null if the request omits them. */
  readonly owned: TopicPartitions | null
  /**
   * Whether the member has received its current epoch. False if the member sends its previous epoch, or if the request
   * is a stale duplicate. The member's assignment then does not change until it sends its current epoch. As a result,
   * the partitions that it reports are not treated as proof of a revocation, and a second lost response cannot leave it
   * two epochs behind.
   */
  readonly isUpToDate: boolean
  readonly caller: Caller
  readonly reason: string | null
}

export interface UpdatedMember {
  readonly member: Member
  readonly timers: readonly TimerStart[]
  readonly cancelled: readonly string[]
  readonly work: readonly BackgroundWork[]
  readonly events: readonly CoordinatorEvent[]
}

export function updateMember(
  context: GroupContext,
  draft: GroupDraft,
  update: MemberUpdate,
  nowMs: number,
): UpdatedMember {
  const haveNamesChanged = writeMetadata(draft, update)
  const regex = updateRegex(context, draft, update)
  // For an unresolved regular expression, the epoch is bumped when the expression is resolved.
  const hasChanged = haveNamesChanged || regex === 'resolved' || hasAssignorChanged(context, draft, update)
  bumpIfChanged(context, draft, hasChanged)
  if (draft.groupEpoch > draft.assignmentEpoch) {
    updateTarget(draft, context.environment.image(), context.settings().consumerAssignors)
  }
  const hasSubscriptionChanged = haveNamesChanged || regex !== 'same'
  const member = reconcileMember(context, draft, update, hasSubscriptionChanged)
  const work = refreshRegexes(context, draft, update.caller, nowMs)
  const events =
    draft.records.length === 0 && update.reason === null
      ? []
      : eventsOf(context, draft, { update, hasSubscriptionChanged, hasChanged })
  return { member, work, events, ...rebalanceDeadline(context, update.updated, member) }
}

function eventsOf(
  { groupId, state, soft }: GroupContext,
  draft: GroupDraft,
  {
    update,
    hasSubscriptionChanged,
    hasChanged,
  }: { update: MemberUpdate; hasSubscriptionChanged: boolean; hasChanged: boolean },
): CoordinatorEvent[] {
  const { before, updated, caller, reason } = update
  const { instanceId, memberId, rebalanceTimeoutMs: timeoutMs } = updated
  const known = (instanceId === null ? undefined : state.staticMember(instanceId)) ?? state.members.get(memberId)
  return updateEvents(updated, {
    groupId,
    caller,
    reason,
    instanceId,
    timeoutMs,
    before: known,
    isReplaced: known !== undefined && draft.isRemoved(known.memberId),
    subscriptions: hasSubscriptionChanged ? [before.subscription.names, updated.subscription.names] : null,
    isEpochRaised: draft.groupEpoch > state.groupEpoch,
    changedTopics: hasChanged ? null : soft.changedTopics,
  })
}

/** Writes the member's metadata, and returns whether its subscribed topic names have changed. */
function writeMetadata(draft: GroupDraft, { before, updated }: MemberUpdate): boolean {
  if (isSameMetadata(before, updated)) return false
  draft.putMetadata(updated)
  return !areSameNames(before.subscription.names, updated.subscription.names)
}

/** Whether this update changes the group's preferred assignor. */
function hasAssignorChanged({ state, settings }: GroupContext, draft: GroupDraft, update: MemberUpdate): boolean {
  if (update.before.serverAssignor === update.updated.serverAssignor) return false
  const { consumerAssignors } = settings()
  return (
    preferredAssignor(state.assignorVotes, consumerAssignors) !==
    preferredAssignor(draft.assignorVotes(), consumerAssignors)
  )
}

/**
 * Returns `resolved` if the topics of the new regular expression are known, and `changed` if they are not known yet.
 */
function updateRegex(
  { state }: GroupContext,
  draft: GroupDraft,
  { before, updated }: MemberUpdate,
): 'same' | 'changed' | 'resolved' {
  const { regex } = updated.subscription
  if (regex === before.subscription.regex) return 'same'
  if (regex !== '' && state.regexes.count(regex) === 0) checkRegex(regex)
  draft.dropUnusedRegexes([before.subscription.regex])
  if (regex === '') return 'resolved'
  return state.regexes.count(regex) > 0 && draft.resolved(regex) !== undefined ? 'resolved' : 'changed'
}

/** Bumps the group epoch once for all changes of an event. Does nothing if nothing has changed. */
function bumpIfChanged({ soft, environment }: GroupContext, draft: GroupDraft, hasChanged: boolean): void {
  if (!hasChanged && !soft.areTopicsStale) return
  const hash = metadataHashOf(draft.topicNames(), environment.image())
  if (hasChanged || hash !== draft.state.metadataHash) draft.bumpGroupEpoch(hash)
  // Clear the stale flag here only if the epoch is not bumped. Otherwise it is cleared when the new epoch's record is
  // applied.
  else soft.areTopicsStale = false
}

function reconcileMember(
  context: GroupContext,
  draft: GroupDraft,
  update: MemberUpdate,
  hasSubscriptionChanged: boolean,
): Member {
  const { updated, owned, isUpToDate } = update
  if (!isUpToDate) return updated
  const image = context.environment.image()
  const target = {
    epoch: draft.assignmentEpoch,
    assigned: draft.targetOf(updated.memberId),
    isSubscribed: (topicId: string) => isSubscribed({ draft, image }, updated.subscription, topicId),
    isFree: (topicId: string, partition: number) => draft.isFree(updated.memberId, topicId, partition),
  }
  const member = reconcile(updated, target, { owned, hasSubscriptionChanged })
  if (isSameAssignment(member, updated)) return updated
  draft.putAssignment(member)
  return member
}

/**
 * Returns the rebalance timer to start or cancel. The timer restarts with each new revocation. Classic members use
 * other timers.
 */
function rebalanceDeadline(
  context: GroupContext,
  updated: Member,
  member: Member,
): { readonly timers: readonly TimerStart[]; readonly cancelled: readonly string[] } {
  if (member === updated || member.classic !== null) return { timers: [], cancelled: [] }
  if (member.state === 'unrevoked') return { timers: [rebalanceTimer(context, member)], cancelled: [] }
  return { timers: [], cancelled: [timerKey(context.groupId, member.memberId, 'rebalance')] }
}
