/**
 * Converts a consumer group back to a classic group (KIP-848) when the last member that uses the consumer protocol
 * leaves and all remaining members use the classic protocol. The consumer group's epoch becomes the classic group's
 * generation, and the group rebalances.
 */

import { type Step, step } from '../../runtime/state-machine.ts'
import { classicGroupOf } from '../classic/group-conversion.ts'
import { allTimerKeys } from '../heartbeat-group.ts'
import type { GroupContext } from './consumer-group-context.ts'
import { groupTombstones } from './consumer-group-draft.ts'
import type { Member } from './consumer-member.ts'
import { writeAssignment } from './consumer-protocol.ts'

/**
 * Converts the group to a classic group, or returns null if it must not be converted. The leaving members are still in
 * the group when this is called.
 */
export function downgrade(context: GroupContext, leaving: readonly Member[], nowMs: number): Step | null {
  if (!isDue(context, leaving)) return null
  const { state, groupId, environment } = context
  const members = [...state.members.values()].filter((member) => !leaving.includes(member))
  const made = classicGroupOf(
    {
      groupId,
      environment,
      generation: state.groupEpoch,
      members: members.map((member) => classicMember(context, member)),
    },
    nowMs,
  )
  context.registerOnFirstRecord(made.group)
  return step({
    records: [...groupTombstones(state), made.record],
    cancelled: [...state.members.keys()].flatMap((memberId) => allTimerKeys(groupId, memberId)),
    // The rebalance starts once the records of this step are appended.
    timers: [{ key: downgradeKey(groupId), afterMs: 0, fire: (startMs) => made.startRebalancing(startMs) }],
  })
}

function isDue({ state, settings }: GroupContext, leaving: readonly Member[]): boolean {
  const { consumerMigrationPolicy: policy, maxSize } = settings()
  const staying = state.members.size - leaving.length
  const stayingClassic = state.classicMemberCount - leaving.filter(({ classic }) => classic !== null).length
  const isAllowed = policy === 'bidirectional' || policy === 'downgrade'
  return isAllowed && staying > 0 && staying === stayingClassic && staying <= maxSize
}

/** Schedules the downgrade after a classic member has replaced the last member that used the consumer protocol. */
export function downgradeSoon(context: GroupContext): Step {
  const key = downgradeKey(context.groupId)
  return step({ timers: [{ key, afterMs: 0, fire: (nowMs) => downgrade(context, [], nowMs) ?? step() }] })
}

/** The key of the timer that completes the conversion. The timer is cancelled if the group is converted again. */
export function downgradeKey(groupId: string): string {
  return JSON.stringify(['consumer', groupId, 'downgrade'])
}

/** Builds the classic member from the member's current assignment, not from its target assignment. */
function classicMember({ environment }: GroupContext, member: Member) {
  const { memberId, instanceId, clientId, clientHost, rebalanceTimeoutMs, classic, assigned } = member
  const { sessionTimeoutMs, supportedProtocols } = classic!
  const assignment = writeAssignment(assigned, supportedProtocols[0]!.metadata, environment.image())
  return {
    memberId,
    groupInstanceId: instanceId,
    clientId,
    clientHost,
    rebalanceTimeoutMs,
    sessionTimeoutMs,
    protocols: supportedProtocols,
    assignment,
  }
}
