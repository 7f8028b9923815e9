/**
 * Explains why a new member gets no partitions. A process that was killed stays in its group until it times out, and
 * its successor would otherwise look hung. Only the first wait of a member is reported.
 */
import { pause } from '@ottla/base/time'
import type { ResponseOf } from '@ottla/protocol'
import { ConsumerGroupDescribe } from '@ottla/protocol/apis/69-consumer-group-describe.ts'
import type { Coordinator } from '../../coordinator.ts'

export const WAITING_WARNING = 'OTTLA_WAITING_FOR_MEMBER'
/**
 * A join that takes longer is reported, in ms. By default, a new group waits up to 6 s, and members notice a rebalance
 * within 3 s.
 */
export const JOIN_QUIET_MS = 8_000
/**
 * In the consumer protocol, a partition moves with one heartbeat of each member. This is the time that is allowed
 * beyond them, in ms.
 */
const HANDOVER_MARGIN_MS = 2_000
/**
 * The default heartbeat interval, in ms. A coordinator may give a shorter one to a member that waits, but not to the
 * others.
 */
const INTERVAL_MS_MIN = 5_000

const ADVICE = 'To avoid this wait, close the consumer before its process exits'

type Member = ResponseOf<typeof ConsumerGroupDescribe>['groups'][number]['members'][number]

export function slowJoinMessage(group: string): string {
  const cause =
    'If that member was killed, the group continues when its session timeout or the rebalance timeout expires'
  return `Group "${group}" is waiting for a member that has not rejoined. ${cause}. ${ADVICE}`
}

/**
 * Warns if a member of the consumer protocol still waits for another's partitions after an ordinary handover. Never
 * rejects.
 */
export async function warnOfPredecessor(
  coordinator: Coordinator,
  options: { memberId: string; intervalMs: number; isWaiting: () => boolean; signal: AbortSignal },
): Promise<void> {
  const { memberId, intervalMs, isWaiting, signal } = options
  const { client, key: group } = coordinator
  await pause(2 * Math.max(intervalMs, INTERVAL_MS_MIN) + HANDOVER_MARGIN_MS, { timers: client.activeTime, signal })
  if (signal.aborted || !isWaiting()) return
  const request = { groupIds: [group], includeAuthorizedOperations: false }
  const describing = coordinator.once({ api: ConsumerGroupDescribe, request, codes: () => [], signal })
  const holder = awaitedMember((await describing.catch(() => null))?.groups[0]?.members ?? [], memberId)
  if (holder === undefined || !isWaiting()) return
  const name = `member ${holder.memberId} (client "${holder.clientId}" at ${holder.clientHost})`
  const cause = 'If that member was killed, they are reassigned when its session expires'
  client.events.warn(WAITING_WARNING, `Group "${group}" has partitions that ${name} still holds. ${cause}. ${ADVICE}`)
}

/**
 * Returns the member that holds a partition of this member's target assignment. A member without a target is usually a
 * standby, so then only a holder with the same client id and host is taken for a predecessor.
 */
function awaitedMember(members: readonly Member[], memberId: string): Member | undefined {
  const own = members.find((member) => member.memberId === memberId)
  if (own === undefined) return undefined
  const wanted = new Set(keysOf(own.targetAssignment))
  const isTwin = ({ clientId, clientHost }: Member): boolean =>
    clientId === own.clientId && clientHost === own.clientHost
  return members.find(
    (other) =>
      other !== own && keysOf(other.assignment).some((key) => (wanted.size > 0 ? wanted.has(key) : isTwin(other))),
  )
}

function keysOf({ topicPartitions }: Member['assignment']): string[] {
  return topicPartitions.flatMap(({ topicId, partitions }) => partitions.map((partition) => `${partition} ${topicId}`))
}
