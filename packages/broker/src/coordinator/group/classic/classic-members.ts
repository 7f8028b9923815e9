/**
 * The members of a classic group: what the coordinator knows of each, and `Members`, which has them in the order in which they joined.
 * It keeps all counts over them, so that a join or a sync takes the same time in a large group. So fields that it counts must be
 * changed through it alone. It also owns the member ids that were given out and not used yet (KIP-394), and the list of members that have
 * not sent SyncGroup.
 */
import { assert } from '@ottla/base'
import type { ErrorName, RequestOf, ResponseInputOf } from '@ottla/protocol'
import type { JoinGroup } from '@ottla/protocol/apis/11-join-group.ts'
import type { SyncGroup } from '@ottla/protocol/apis/14-sync-group.ts'
import type { Ticket } from '../../runtime/state-machine.ts'
import { Counter } from '../counts-by-key.ts'

/**
 * A protocol that the member supports, with metadata for the group leader. For consumers it is the name of an assignor.
 */
export interface MemberProtocol {
  readonly name: string
  readonly metadata: Buffer
}

/** A JoinGroup that waits for the end of the join phase. Its version decides on the form of the reply. */
export interface WaitingJoin {
  readonly ticket: Ticket<ResponseInputOf<typeof JoinGroup>>
  readonly apiVersion: number
}

export interface MemberIdentity {
  readonly memberId: string
  /** Null for a dynamic member. */
  readonly groupInstanceId: string | null
  readonly clientId: string
  readonly clientHost: string
}

/** What a member may change with each JoinGroup. */
export interface MemberTerms {
  readonly rebalanceTimeoutMs: number
  readonly sessionTimeoutMs: number
  /** In the member's order of preference, without duplicates. */
  readonly protocols: readonly MemberProtocol[]
}

export interface ClassicMember extends MemberIdentity {
  terms: MemberTerms
  /** Empty until the group leader assigns something. Never a view of a request's memory. */
  assignment: Buffer
  /**
   * The member waits in its first join phase. It has no generation yet, so it cannot send heartbeats, but it can
   * expire.
   */
  isNew: boolean
  /** Changed by `Members.beginWait` and `Members.endWait` alone, which count the waiting members. */
  waitingJoin: WaitingJoin | null
  waitingSync: Ticket<ResponseInputOf<typeof SyncGroup>> | null
}

export const NO_BYTES = Buffer.alloc(0)

export class Members {
  readonly #byId = new Map<string, ClassicMember>()
  readonly #idByInstance = new Map<string, string>()
  /** How many members support each protocol. */
  readonly #support = new Counter<string>()
  #waitingCount = 0
  /** Member ids that clients got with MEMBER_ID_REQUIRED and have not used yet. */
  readonly pending = new Set<string>()
  /** Those of them that a join phase waits for. */
  readonly #awaitedIds = new Set<string>()
  /** Members of the generation that have not sent SyncGroup. */
  readonly awaitedSyncs = new Set<string>()

  get count(): number {
    return this.#byId.size
  }

  /** Members whose JoinGroup waits. */
  get waitingCount(): number {
    return this.#waitingCount
  }

  all(): IterableIterator<ClassicMember> {
    return this.#byId.values()
  }

  get(memberId: string): ClassicMember | undefined {
    return this.#byId.get(memberId)
  }

  idOfInstance(groupInstanceId: string): string | undefined {
    return this.#idByInstance.get(groupInstanceId)
  }

  /** The error of a request that names this member, or null. */
  check(memberId: string, groupInstanceId: string | null): ErrorName | null {
    if (groupInstanceId !== null) {
      const holder = this.#idByInstance.get(groupInstanceId)
      if (holder === undefined) return 'UNKNOWN_MEMBER_ID'
      if (holder !== memberId) return 'FENCED_INSTANCE_ID'
    }
    return this.#byId.has(memberId) ? null : 'UNKNOWN_MEMBER_ID'
  }

  add(member: ClassicMember): void {
    const { memberId, groupInstanceId } = member
    assert(!this.#byId.has(memberId), `Member "${memberId}" is added once`)
    assert(member.waitingJoin === null, 'A member is added before it waits')
    if (groupInstanceId !== null) {
      assert(!this.#idByInstance.has(groupInstanceId), `Instance "${groupInstanceId}" has one member`)
      this.#idByInstance.set(groupInstanceId, memberId)
    }
    this.#byId.set(memberId, member)
    countProtocols(this.#support, member.terms.protocols, 1)
    this.forget(memberId)
  }

  /** A client gets the id, and is to use it. */
  expect(memberId: string): void {
    this.pending.add(memberId)
    this.#awaitedIds.add(memberId)
  }

  /** The client may use its id later, but no join phase waits for it any more. */
  expectNoMore(memberId: string): void {
    this.#awaitedIds.delete(memberId)
  }

  /** Whether the id was one that its client has not used yet. */
  forget(memberId: string): boolean {
    this.#awaitedIds.delete(memberId)
    return this.pending.delete(memberId)
  }

  /** The waiting requests of the member must have been answered. */
  remove(member: ClassicMember): void {
    assert(member.waitingJoin === null && member.waitingSync === null, 'No ticket leaves with its member')
    const removed = this.#byId.delete(member.memberId)
    assert(removed, `Member "${member.memberId}" is in the group`)
    countProtocols(this.#support, member.terms.protocols, -1)
    if (member.groupInstanceId !== null) this.#idByInstance.delete(member.groupInstanceId)
    this.awaitedSyncs.delete(member.memberId)
  }

  changeTerms(member: ClassicMember, terms: MemberTerms): void {
    countProtocols(this.#support, member.terms.protocols, -1)
    countProtocols(this.#support, terms.protocols, 1)
    member.terms = terms
  }

  /** The member's JoinGroup waits for the end of the join phase. Returns an earlier one, which the caller must answer. */
  beginWait(member: ClassicMember, waiting: WaitingJoin): WaitingJoin | null {
    const before = this.endWait(member)
    member.waitingJoin = waiting
    this.#waitingCount++
    return before
  }

  /** Returns the request that has waited. The caller must answer it. */
  endWait(member: ClassicMember): WaitingJoin | null {
    const { waitingJoin } = member
    if (waitingJoin === null) return null
    member.waitingJoin = null
    this.#waitingCount--
    return waitingJoin
  }

  allJoined(): boolean {
    return this.#waitingCount === this.count && this.#awaitedIds.size === 0
  }

  /** Whether all members support one of the protocols. True if there are no members. */
  commonWith(names: Iterable<string>): boolean {
    for (const name of names) if (this.#support.count(name) === this.count) return true
    return false
  }

  /** The longest timeout of all members. */
  rebalanceTimeoutMs(): number {
    let longestMs = 0
    for (const { terms } of this.#byId.values()) longestMs = Math.max(longestMs, terms.rebalanceTimeoutMs)
    return longestMs
  }

  /** For tests: compares all counts with the members. */
  verify(): void {
    const members = [...this.#byId.values()]
    const waiting = members.filter(({ waitingJoin }) => waitingJoin !== null)
    assert(waiting.length === this.#waitingCount, 'Waiting members are counted')
    const names = new Set(members.flatMap(({ terms }) => terms.protocols.map(({ name }) => name)))
    assert(names.size === this.#support.size, 'Only protocols of members are counted')
    for (const name of names) {
      const supporters = members.filter(({ terms }) => terms.protocols.some((protocol) => protocol.name === name))
      assert(supporters.length === this.#support.count(name), `The supporters of "${name}" are counted`)
    }
    const statics = members.filter(({ groupInstanceId }) => groupInstanceId !== null)
    assert(statics.length === this.#idByInstance.size, 'Each instance id has a member')
    for (const { memberId, groupInstanceId } of statics) {
      assert(this.#idByInstance.get(groupInstanceId!) === memberId, `Instance "${groupInstanceId}" leads to its member`)
    }
    for (const memberId of this.awaitedSyncs) assert(this.#byId.has(memberId), 'Only members are expected to sync')
    for (const memberId of this.pending) assert(!this.#byId.has(memberId), 'A member is not pending any more')
    assert(this.#awaitedIds.isSubsetOf(this.pending), 'Only unused ids are awaited')
  }
}

export function newMember(
  identity: MemberIdentity,
  parts: { terms: MemberTerms; assignment?: Buffer; isNew?: boolean },
): ClassicMember {
  const { terms, assignment = NO_BYTES, isNew = false } = parts
  const { memberId, groupInstanceId, clientId, clientHost } = identity
  return {
    memberId,
    groupInstanceId,
    clientId,
    clientHost,
    terms,
    assignment,
    isNew,
    waitingJoin: null,
    waitingSync: null,
  }
}

/**
 * Whether the member waits for a reply of ours, so that it need not send heartbeats. New members expire all the same.
 */
export function mayBeSilent(member: ClassicMember): boolean {
  return !member.isNew && (member.waitingJoin !== null || member.waitingSync !== null)
}

/** Removes duplicate names. The first entry of a name counts. */
export function distinctProtocols(protocols: readonly MemberProtocol[]): MemberProtocol[] {
  const byName = new Map<string, MemberProtocol>()
  for (const protocol of protocols) if (!byName.has(protocol.name)) byName.set(protocol.name, protocol)
  return [...byName.values()]
}

/** Whether both lists have the same names and metadata in the same order. */
export function sameProtocols(left: readonly MemberProtocol[], right: readonly MemberProtocol[]): boolean {
  if (left.length !== right.length) return false
  return left.every(({ name, metadata }, index) => {
    const other = right[index]!
    return name === other.name && metadata.equals(other.metadata)
  })
}

/** The protocols of a JoinGroup, copied out of the request's memory. */
export function protocolsOf({ protocols }: Pick<RequestOf<typeof JoinGroup>, 'protocols'>): MemberProtocol[] {
  return distinctProtocols(protocols).map(({ name, metadata }) => ({ name, metadata: ownCopy(metadata) }))
}

/** Null if the member does not support the protocol. */
export function metadataFor(member: ClassicMember, protocol: string | null): Buffer | null {
  return member.terms.protocols.find(({ name }) => name === protocol)?.metadata ?? null
}

/**
 * A copy with memory of its own. A small copy made by `Buffer.from` would keep one of Node's shared memory blocks
 * alive.
 */
export function ownCopy(bytes: Buffer): Buffer {
  if (bytes.length === 0) return NO_BYTES
  const copy = Buffer.allocUnsafeSlow(bytes.length)
  bytes.copy(copy)
  return copy
}

function countProtocols(support: Counter<string>, protocols: readonly MemberProtocol[], change: 1 | -1): void {
  for (const { name } of protocols) support.add(name, change)
}

/**
 * The protocol for a generation, from the protocols of each member. Each member votes for the first of its protocols that all
 * members support. The protocol with the most votes wins; of equal ones, the one that was voted for first. There must be a
 * member and a common protocol: a JoinGroup that would leave no common protocol was refused.
 */
export function selectProtocol(choices: readonly (readonly MemberProtocol[])[]): string {
  const support = new Counter<string>()
  for (const protocols of choices) countProtocols(support, protocols, 1)
  const votes = new Map<string, number>()
  for (const protocols of choices) {
    const vote = protocols.find(({ name }) => support.count(name) === choices.length)
    assert(vote !== undefined, 'The members have a protocol in common')
    votes.set(vote.name, (votes.get(vote.name) ?? 0) + 1)
  }
  const [winner] = [...votes].reduce((best, each) => (each[1] > best[1] ? each : best))
  return winner
}
