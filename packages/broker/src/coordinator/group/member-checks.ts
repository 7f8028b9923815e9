/** The checks of a member's heartbeat that consumer, share and streams groups have in common. They throw ProtocolError. */
import { ProtocolError } from '@ottla/protocol'
import { answerError, type Step, step, type Ticket } from '../runtime/state-machine.ts'
import type { Caller, GroupKind } from './group.ts'

/** Members that have left and whose connections are still remembered. */
const FORGOTTEN_MAX = 100

interface Members<Member> {
  readonly groupId: string
  readonly state: { readonly members: ReadonlyMap<string, Member> }
}

interface StaticMembers<Member> {
  readonly state: { staticMember(instanceId: string): Member | undefined }
}

interface Claim {
  readonly memberId: string
  readonly instanceId: string | null
}

export function knownMember<Member>({ state, groupId }: Members<Member>, memberId: string): Member {
  const member = state.members.get(memberId)
  if (member !== undefined) return member
  throw new ProtocolError('UNKNOWN_MEMBER_ID', `Member ${memberId} is not a member of group ${groupId}.`)
}

export function knownStaticMember<Member extends { readonly memberId: string }>(
  { state }: StaticMembers<Member>,
  instanceId: string,
  memberId: string,
): Member {
  const member = state.staticMember(instanceId)
  if (member === undefined) throw new ProtocolError('UNKNOWN_MEMBER_ID', `Instance id ${instanceId} is unknown.`)
  if (member.memberId === memberId) return member
  const message = `Static member ${memberId} with instance id ${instanceId} was fenced by member ${member.memberId}.`
  throw new ProtocolError('FENCED_INSTANCE_ID', message)
}

/** The instance id belongs to a member that has not left. */
export function instanceInUse(holder: { readonly memberId: string }, { memberId, instanceId }: Claim): ProtocolError {
  const message = `Static member ${memberId} with instance id ${instanceId} cannot join the group because the instance id is owned by ${holder.memberId} member.`
  return new ProtocolError('UNRELEASED_INSTANCE_ID', message)
}

/**
 * Accepts the previous epoch too, because the reply with the new epoch may have been lost. Kafka also requires that the
 * request names only partitions of the new assignment. Here it is not required: librdkafka does not always name any,
 * and nothing depends on the named partitions.
 */
export function checkEpoch(
  kind: GroupKind,
  member: { readonly epoch: number; readonly previousEpoch: number },
  received: number,
): void {
  if (received === member.epoch || (received < member.epoch && received === member.previousEpoch)) return
  const which = received > member.epoch ? 'greater' : 'smaller'
  const owned = kind === 'streams' ? 'tasks' : 'partitions'
  const message = `The ${kind} group member has a ${which} member epoch (${received}) than the one known by the group coordinator (${member.epoch}). The member must abandon all its ${owned} and rejoin.`
  throw new ProtocolError('FENCED_MEMBER_EPOCH', message)
}

/** A static member that comes back takes its own place, under a new id. */
export function isReturning(
  { state }: StaticMembers<unknown>,
  memberEpoch: number,
  instanceId: string | null,
): boolean {
  return memberEpoch === 0 && instanceId !== null && state.staticMember(instanceId) !== undefined
}

export function checkCapacity(
  members: ReadonlyMap<string, unknown>,
  memberId: string,
  { kind, maxSize }: { readonly kind: GroupKind; readonly maxSize: number },
): void {
  if (members.size < maxSize || members.has(memberId)) return
  const message = `The ${kind} group has reached its maximum capacity of ${maxSize} members.`
  throw new ProtocolError('GROUP_MAX_SIZE_REACHED', message)
}

/** For APIs whose reply has fields for an error and a message. */
export function answeringErrors(ticket: Ticket<never>, act: () => Step): Step {
  try {
    return act()
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error
    return step({ answers: [answerError(ticket, error)] })
  }
}

/** The newest connection of each member. It shows which heartbeats are late copies. It is not in the log. */
export class MemberConnections {
  readonly #newest = new Map<string, number>()

  /**
   * Whether the request came on an older connection than another request of the member. A member uses one connection, and
   * opens a new one only when the old one is broken. So a request on an older connection shows an earlier state: what it does not
   * name was not assigned yet then, and the member has not revoked it. Kafka cannot tell such a request from a current one.
   */
  isLateCopy(
    memberId: string,
    { connectionId }: Pick<Caller, 'connectionId'>,
    members: ReadonlyMap<string, unknown>,
  ): boolean {
    if (connectionId < (this.#newest.get(memberId) ?? 0)) return true
    this.#newest.set(memberId, connectionId)
    if (this.#newest.size > 2 * members.size + FORGOTTEN_MAX) {
      for (const id of this.#newest.keys()) if (id !== memberId && !members.has(id)) this.#newest.delete(id)
    }
    return false
  }
}
