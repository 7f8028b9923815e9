/**
 * Heartbeat validation that is common to consumer, share and streams groups. Each check throws ProtocolError if it
 * fails.
 */
import { ProtocolError } from '@ottla/protocol'
import { respondWithError, type Step, step, type Ticket } from '../runtime/state-machine.ts'
import type { Caller, GroupKind } from './group.ts'

/** The maximum number of departed members whose connections are still tracked. */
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

/** The error for an instance id that is still in use by another member. */
export function instanceInUse(holder: { readonly memberId: string }, { memberId, instanceId }: Claim): ProtocolError {
  const message = `Static member ${memberId} with instance id ${instanceId} cannot join the group because the instance id is owned by ${holder.memberId} member.`
  return new ProtocolError('UNRELEASED_INSTANCE_ID', message)
}

/**
 * Validates the member epoch. The previous epoch is also accepted, because the response with the new epoch may have
 * been lost. Kafka additionally requires that such a request lists only partitions of the new assignment. Ottla does
 * not, because librdkafka does not always list its partitions, and this validation does not depend on the listed
 * partitions.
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

/**
 * Whether a static member is rejoining. It replaces its old member id, so it needs no additional capacity in the group.
 */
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

/**
 * Turns a thrown ProtocolError into an error response, for APIs whose response has error code and error message fields.
 */
export function withErrorResponse(ticket: Ticket<never>, act: () => Step): Step {
  try {
    return act()
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error
    return step({ responses: [respondWithError(ticket, error)] })
  }
}

/** Tracks the newest connection of each member, in order to detect stale heartbeats. This state is not in the log. */
export class MemberConnections {
  readonly #newest = new Map<string, number>()

  /**
   * Whether the request arrived on an older connection than another request from the same member. A member opens a new
   * connection only when its old one breaks, so such a request reflects an earlier state. A partition that the request
   * omits had not been assigned yet, and must not be treated as revoked. Kafka cannot distinguish such a request from a
   * current one.
   */
  isStaleRequest(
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
