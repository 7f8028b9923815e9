/**
 * Moves a member one step towards its target assignment. A pure function: returns the next current assignment, or the
 * same member if it cannot make progress.
 *
 * ```
 * retained = owned partitions that are in the target         the member keeps them in any case
 * revoking = owned partitions that are not in the target     if there are any: `unrevoked`, in the current epoch
 * missing  = the rest of the target                          otherwise the member receives the target epoch and the missing partitions
 *                                                            that are free: `stable` if all are, else `unreleased`
 * ```
 * A partition has one owner at a time: the member that has it in `assigned` or `revoking` in the log.
 */

import type { Uuid } from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import { addTo, has, haveCommon, NO_PARTITIONS, type TopicPartitions, union } from '../assignors/topic-partitions.ts'
import { retainedEpochs } from './assignment-epochs.ts'
import type { CurrentAssignment, Member } from './consumer-member.ts'

export interface Target {
  readonly epoch: number
  readonly assigned: TopicPartitions
  /** Whether the member subscribes to the topic. It may have unsubscribed since the target was computed. */
  isSubscribed(topicId: Uuid): boolean
  /** Whether no other member owns the partition. */
  isFree(topicId: Uuid, partition: number): boolean
}

export interface Report {
  /** The partitions that the member reports as owned, or null if the request omits them. */
  readonly owned: TopicPartitions | null
  /** If true, partitions of unsubscribed topics are revoked immediately, without waiting for a new target. */
  readonly hasSubscriptionChanged: boolean
}

export function reconcile(member: Member, target: Target, report: Report): Member {
  switch (member.state) {
    case 'stable':
      if (member.epoch !== target.epoch) return computeNextAssignment(member, target, report)
      return report.hasSubscriptionChanged ? withoutUnsubscribed(member, target, report) : member
    case 'unrevoked':
      if (!stillOwns(report.owned, member.revoking)) return computeNextAssignment(member, target, report)
      return report.hasSubscriptionChanged ? withoutUnsubscribed(member, target, report) : member
    case 'unreleased':
      return computeNextAssignment(member, target, report)
    case 'unknown':
      // A newer version wrote a state that this version does not recognize. The member must rejoin without partitions.
      if (report.owned === null || report.owned.size > 0) throw new ProtocolError('FENCED_MEMBER_EPOCH', UNKNOWN_STATE)
      return computeNextAssignment(member, target, report)
  }
}

const UNKNOWN_STATE =
  'The consumer group member is in a unknown state. The member must abandon all its partitions and rejoin.'

function computeNextAssignment(member: Member, target: Target, report: Report): Member {
  const { retained, revoked } = split(member.assigned, (id, partition) => isWanted(target, id, partition))
  if (stillOwns(report.owned, revoked)) {
    return moved(member, { epoch: member.epoch, state: 'unrevoked', assigned: retained, revoking: revoked })
  }
  const { assigned, isComplete } = withReleasedPartitions(retained, target)
  const state = isComplete ? 'stable' : 'unreleased'
  return moved(member, { epoch: target.epoch, state, assigned, revoking: NO_PARTITIONS })
}

/** Revokes the partitions of topics that the member does not subscribe to any more, and changes nothing else. */
function withoutUnsubscribed(member: Member, target: Target, { owned }: Report): Member {
  const { retained, revoked } = split(member.assigned, target.isSubscribed)
  if (revoked.size === 0) return member
  const revoking = union(member.revoking, revoked)
  if (!stillOwns(owned, revoking)) return moved(member, { ...member, assigned: retained })
  return moved(member, { epoch: member.epoch, state: 'unrevoked', assigned: retained, revoking })
}

function isWanted(target: Target, topicId: Uuid, partition: number): boolean {
  return has(target.assigned, topicId, partition) && target.isSubscribed(topicId)
}

/** A member that does not report its owned partitions is assumed to still own all of them. */
function stillOwns(owned: TopicPartitions | null, revoking: TopicPartitions): boolean {
  return revoking.size > 0 && (owned === null || haveCommon(owned, revoking))
}

function withReleasedPartitions(
  retained: TopicPartitions,
  target: Target,
): { assigned: TopicPartitions; isComplete: boolean } {
  const assigned = new Map(Array.from(retained, ([topicId, partitions]) => [topicId, new Set(partitions)]))
  let isComplete = true
  for (const [topicId, partitions] of target.assigned) {
    if (!target.isSubscribed(topicId)) continue
    for (const partition of partitions) {
      if (has(retained, topicId, partition)) continue
      if (target.isFree(topicId, partition)) addTo(assigned, topicId, partition)
      else isComplete = false
    }
  }
  return { assigned, isComplete }
}

type Test = (topicId: Uuid, partition: number) => boolean

function split(all: TopicPartitions, keeps: Test): { retained: TopicPartitions; revoked: TopicPartitions } {
  const retained = new Map<Uuid, Set<number>>()
  const revoked = new Map<Uuid, Set<number>>()
  for (const [topicId, partitions] of all) {
    for (const partition of partitions) addTo(keeps(topicId, partition) ? retained : revoked, topicId, partition)
  }
  return { retained, revoked }
}

/**
 * Returns the member with its next assignment. The current epoch is retained as the previous epoch, because the
 * response with the new epoch may be lost. Older epochs are not needed, because a member advances only after it has
 * sent its current epoch.
 */
function moved(member: Member, next: Omit<CurrentAssignment, 'previousEpoch' | 'since'>): Member {
  const { epoch, state, assigned, revoking } = next
  const since = retainedEpochs(member, next)
  return { ...member, epoch, previousEpoch: member.epoch, state, assigned, revoking, since }
}
