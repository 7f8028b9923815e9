/**
 * The members of a classic group: the coordinator's state for each member, and `Members`, which holds them in join
 * order. `Members` maintains all aggregate counts incrementally, so that a join or sync is no slower in a large group.
 * The counted fields must therefore be changed only through the methods of `Members`. `Members` also tracks pending
 * member ids, which were issued but not used yet (KIP-394), and the members that have not sent SyncGroup.
 */
import { allocateOffHeap, assert } from '@ottla/base'
import type { ErrorName, RequestOf, ResponseInputOf } from '@ottla/protocol'
import type { JoinGroup } from '@ottla/protocol/apis/11-join-group.ts'
import type { SyncGroup } from '@ottla/protocol/apis/14-sync-group.ts'
import type { Ticket } from '../../runtime/state-machine.ts'
import { CountsByKey } from '../counts-by-key.ts'

/**
 * A protocol that the member supports, with metadata for the group leader. For consumers, the protocol name is an
 * assignor name.
 */
export interface MemberProtocol {
  readonly name: string
  readonly metadata: Buffer
}

/** A JoinGroup that waits for the end of the join phase. Its version determines the format of the response. */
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

/** The member settings that each JoinGroup request can update. */
export interface MemberSettings {
  readonly rebalanceTimeoutMs: number
  readonly sessionTimeoutMs: number
  /** The supported protocols, in the member's order of preference and without duplicates. */
  readonly protocols: readonly MemberProtocol[]
}

export interface ClassicMember extends MemberIdentity {
  terms: MemberSettings
  /**
   * The member's assignment, which is empty until the group leader sends it. It is always a copy, never a view into a
   * request buffer.
   */
  assignment: Buffer
  /**
   * Whether the member is waiting for its first JoinGroup response. Such a member has no generation yet, so it cannot
   * send heartbeats, but it can still time out.
   */
  isNew: boolean
  /** Changed only by `Members.beginWait` and `Members.endWait`, which count the waiting members. */
  waitingJoin: WaitingJoin | null
  waitingSync: Ticket<ResponseInputOf<typeof SyncGroup>> | null
}

export const NO_BYTES = Buffer.alloc(0)

export class Members {
  readonly #byId = new Map<string, ClassicMember>()
  readonly #idByInstance = new Map<string, string>()
  /** How many members support each protocol. */
  readonly #support = new CountsByKey<string>()
  #waitingCount = 0
  /** Member ids that were returned with MEMBER_ID_REQUIRED and have not been used yet. */
  readonly pending = new Set<string>()
  /** The pending member ids that a join phase waits for. */
  readonly #awaitedIds = new Set<string>()
  /** Members of the generation that have not sent SyncGroup. */
  readonly awaitedSyncs = new Set<string>()

  get count(): number {
    return this.#byId.size
  }

  /** The number of members with a pending JoinGroup. */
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

  /** Returns the error for a request from this member, or null if the member is valid. */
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
    assert(!this.#byId.has(memberId), `Member "${memberId}" must not be added twice`)
    assert(member.waitingJoin === null, 'A member must have no pending JoinGroup when it is added')
    if (groupInstanceId !== null) {
      assert(
        !this.#idByInstance.has(groupInstanceId),
        `Instance id "${groupInstanceId}" must belong to only one member`,
      )
      this.#idByInstance.set(groupInstanceId, memberId)
    }
    this.#byId.set(memberId, member)
    countProtocols(this.#support, member.terms.protocols, 1)
    this.forget(memberId)
  }

  /** Registers a member id that was issued to a client, which is expected to rejoin with that id. */
  expect(memberId: string): void {
    this.pending.add(memberId)
    this.#awaitedIds.add(memberId)
  }

  /** Marks a pending member id as no longer blocking the join phase. The client may still use the id later. */
  stopAwaiting(memberId: string): void {
    this.#awaitedIds.delete(memberId)
  }

  /** Removes a pending member id. Returns whether the id was pending. */
  forget(memberId: string): boolean {
    this.#awaitedIds.delete(memberId)
    return this.pending.delete(memberId)
  }

  /** Removes a member. The caller must already have completed the member's pending requests. */
  remove(member: ClassicMember): void {
    assert(member.waitingJoin === null && member.waitingSync === null, 'A removed member must have no pending request')
    const removed = this.#byId.delete(member.memberId)
    assert(removed, `Member "${member.memberId}" must exist to be removed`)
    countProtocols(this.#support, member.terms.protocols, -1)
    if (member.groupInstanceId !== null) this.#idByInstance.delete(member.groupInstanceId)
    this.awaitedSyncs.delete(member.memberId)
  }

  updateSettings(member: ClassicMember, terms: MemberSettings): void {
    countProtocols(this.#support, member.terms.protocols, -1)
    countProtocols(this.#support, terms.protocols, 1)
    member.terms = terms
  }

  /**
   * Parks the member's JoinGroup until the join phase ends. Returns the member's earlier JoinGroup, which the caller
   * must complete.
   */
  beginWait(member: ClassicMember, waiting: WaitingJoin): WaitingJoin | null {
    const before = this.endWait(member)
    member.waitingJoin = waiting
    this.#waitingCount++
    return before
  }

  /** Returns the member's pending JoinGroup, which the caller must complete. */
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

  /** Whether at least one of the given protocols is supported by all members. True if there are no members. */
  commonWith(names: Iterable<string>): boolean {
    for (const name of names) if (this.#support.count(name) === this.count) return true
    return false
  }

  /** The longest rebalance timeout among the members. */
  rebalanceTimeoutMs(): number {
    let longestMs = 0
    for (const { terms } of this.#byId.values()) longestMs = Math.max(longestMs, terms.rebalanceTimeoutMs)
    return longestMs
  }

  /** For tests: checks all counts against the members. */
  verify(): void {
    const members = [...this.#byId.values()]
    const waiting = members.filter(({ waitingJoin }) => waitingJoin !== null)
    assert(waiting.length === this.#waitingCount, 'The count of waiting members must be correct')
    const names = new Set(members.flatMap(({ terms }) => terms.protocols.map(({ name }) => name)))
    assert(names.size === this.#support.size, 'The protocol counts must include only protocols that a member supports')
    for (const name of names) {
      const supporters = members.filter(({ terms }) => terms.protocols.some((protocol) => protocol.name === name))
      assert(supporters.length === this.#support.count(name), `Wrong count of members that support "${name}"`)
    }
    const statics = members.filter(({ groupInstanceId }) => groupInstanceId !== null)
    assert(statics.length === this.#idByInstance.size, 'Each instance id must have a member')
    for (const { memberId, groupInstanceId } of statics) {
      assert(
        this.#idByInstance.get(groupInstanceId!) === memberId,
        `Instance "${groupInstanceId}" must map to its member`,
      )
    }
    for (const memberId of this.awaitedSyncs)
      assert(this.#byId.has(memberId), 'The awaited SyncGroup set must contain only group members')
    for (const memberId of this.pending)
      assert(!this.#byId.has(memberId), 'The id of a member must not also be a pending member id')
    assert(this.#awaitedIds.isSubsetOf(this.pending), 'A join phase may wait only for pending member ids')
  }
}

export function newMember(
  identity: MemberIdentity,
  parts: { terms: MemberSettings; assignment?: Buffer; isNew?: boolean },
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

/** Whether the member is waiting for a response, and so need not send heartbeats. New members can still expire. */
export function mayOmitHeartbeats(member: ClassicMember): boolean {
  return !member.isNew && (member.waitingJoin !== null || member.waitingSync !== null)
}

/** Removes duplicate names, keeping the first entry of each. */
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

/** The protocols of a JoinGroup, copied out of the request buffer. */
export function protocolsOf({ protocols }: Pick<RequestOf<typeof JoinGroup>, 'protocols'>): MemberProtocol[] {
  return distinctProtocols(protocols).map(({ name, metadata }) => ({ name, metadata: ownCopy(metadata) }))
}

/** Returns the member's metadata for the protocol, or null if the member does not support it. */
export function metadataFor(member: ClassicMember, protocol: string | null): Buffer | null {
  return member.terms.protocols.find(({ name }) => name === protocol)?.metadata ?? null
}

/**
 * Returns a copy with its own backing memory. A small copy made by `Buffer.from` would keep one of Node's pooled
 * buffers alive.
 */
export function ownCopy(bytes: Buffer): Buffer {
  if (bytes.length === 0) return NO_BYTES
  const copy = allocateOffHeap(bytes.length)
  bytes.copy(copy)
  return copy
}

function countProtocols(support: CountsByKey<string>, protocols: readonly MemberProtocol[], change: 1 | -1): void {
  for (const { name } of protocols) support.add(name, change)
}

/**
 * Selects the protocol of a generation from the protocols of each member. Each member votes for the first of its
 * protocols that all members support. The protocol with the most votes wins; on a tie, the one that was voted for
 * first. Requires at least one member and a common protocol: a JoinGroup that would leave no common protocol has
 * already been rejected.
 */
export function selectProtocol(choices: readonly (readonly MemberProtocol[])[]): string {
  const support = new CountsByKey<string>()
  for (const protocols of choices) countProtocols(support, protocols, 1)
  const votes = new Map<string, number>()
  for (const protocols of choices) {
    const vote = protocols.find(({ name }) => support.count(name) === choices.length)
    assert(vote !== undefined, 'The members must have a protocol in common')
    votes.set(vote.name, (votes.get(vote.name) ?? 0) + 1)
  }
  const [winner] = [...votes].reduce((best, each) => (each[1] > best[1] ? each : best))
  return winner
}
