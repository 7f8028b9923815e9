/**
 * A group whose members stress the coordinator with heartbeats alone: they join and leave, revoke partitions slowly,
 * and retry on a new connection while the original heartbeat is still in flight. No member consumes. The `Ownership`
 * class checks the invariants. At the end, the members stay in the group, and each partition must have an owner.
 */

import { type Random, randomUuid, seededRandom } from '@ottla/base'
import type { MemoryNetwork } from '@ottla/base/network'
import { type Client, Coordinator } from '@ottla/client'
import { errorName } from '@ottla/protocol'
import type { Events } from '../checkers/events.ts'
import type { ClientHosts } from '../client-hosts.ts'
import { HEARTBEAT_PROTOCOLS, type HeartbeatProtocol, type HeartbeatResult } from './heartbeat-protocols.ts'
import { copyWhatLeavesNow, pause } from './stale-request.ts'
import type { Workload } from './workload.ts'

/** The session timeout. No session may expire sooner. */
export const SESSION_MS = 6_000

export interface HeartbeatsOptions {
  readonly protocol: HeartbeatProtocol
  readonly seed: number | string
  readonly clients: ClientHosts
  readonly network: MemoryNetwork
  readonly brokers: readonly number[]
  readonly events: Events
  readonly log: (line: string) => void
  readonly nowMs: () => number
  readonly topics: readonly string[]
  /** The current partition count of these topics. */
  readonly partitionCount: () => number
}

const MEMBERS = 3
const LIFETIME_MS_MAX = 6_000
const ABSENCE_MS_MAX = 1_000
const INTERVAL_MS_MAX = 700
/** How long a member keeps processing a partition that it must revoke. */
const WORK_MS_MAX = 2_500
const TIMEOUT_MS = 1_500
const RETRY_MS_MAX = 300
/** One in this many heartbeats is duplicated. */
const COPIED_ONE_IN = 6
const JOIN_GROUP_MEMBER_EPOCH = 0
const LEAVE_GROUP_MEMBER_EPOCH = -1
const FENCED = ['FENCED_MEMBER_EPOCH', 'UNKNOWN_MEMBER_ID', 'GROUP_ID_NOT_FOUND']

export class Heartbeats implements Workload {
  readonly #options: HeartbeatsOptions
  readonly #ownership = new Ownership()
  readonly #stop = new AbortController()
  /** Aborted when all faults have healed. */
  readonly #calm = new AbortController()
  readonly #running: Promise<void>[]

  constructor(options: HeartbeatsOptions) {
    this.#options = options
    this.#running = Array.from({ length: MEMBERS }, (_, slot) => this.#keepMember(slot))
  }

  quiesce(): void {
    this.#calm.abort()
  }

  unrest(): string | null {
    const [count, owned] = [this.#options.partitionCount(), this.#ownership.ownedCount]
    return owned >= count ? null : `group ${groupOf(this.#options)} has owners for ${owned} of ${count} partitions`
  }

  check(): string[] {
    return this.#ownership.anomalies.slice(0, 3)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort(new Error('The run has ended'))
    await Promise.all(this.#running)
  }

  /** Runs successive members on the same host. */
  async #keepMember(slot: number): Promise<void> {
    const { clients, seed } = this.#options
    const random = seededRandom(`${groupOf(this.#options)} ${slot} of ${seed}`)
    const { signal } = this.#stop
    const { host, client: opening } = clients.open({ signal })
    const client = await opening.catch(() => null)
    if (client === null) return
    // Use a separate random generator, so that rejoin decisions do not affect the other random choices for this seed.
    const habits = seededRandom(`returns of ${groupOf(this.#options)} ${slot} of ${seed}`)
    const shared = { ...this.#options, host, client, random, habits, signal, ownership: this.#ownership }
    let member: Member | null = null
    while (!signal.aborted) {
      const lifetimeMs = 1 + random.below(LIFETIME_MS_MAX)
      const next = new Member(shared)
      if (member === null || habits.below(2) === 0) member = next
      await member.live(this.#calm.signal.aborted ? Number.POSITIVE_INFINITY : lifetimeMs)
      await pause(client.ports.timers, 1 + random.below(ABSENCE_MS_MAX), signal)
    }
    await client[Symbol.asyncDispose]()
  }
}

/** Returns the group id. The id for the consumer protocol must not change, because recorded seeds depend on it. */
function groupOf({ protocol }: HeartbeatsOptions): string {
  return protocol === 'consumer' ? 'heartbeats' : `${protocol} heartbeats`
}

interface MemberOptions extends HeartbeatsOptions {
  readonly host: string
  readonly client: Client
  readonly random: Random
  /** The random generator that decides how the member leaves and rejoins. */
  readonly habits: Random
  readonly signal: AbortSignal
  readonly ownership: Ownership
}

class Member {
  readonly #options: MemberOptions
  readonly #id: string
  readonly #coordinator: Coordinator
  /**
   * The owned partitions, keyed by topic id and partition number. The value is the time at which a pending revocation
   * completes.
   */
  readonly #owned = new Map<string, number>()
  #epoch = JOIN_GROUP_MEMBER_EPOCH
  /**
   * The member epoch at the last failed leave request. If a rejoin returns the same epoch, that leave request may still
   * take effect.
   */
  #epochAtFailedLeave: number | null = null

  constructor(options: MemberOptions) {
    this.#options = options
    this.#id = randomUuid(options.random)
    this.#coordinator = new Coordinator(options.client, groupOf(options))
  }

  async live(forMs: number): Promise<void> {
    const { nowMs, random, signal, client, ownership, host } = this.#options
    const endMs = nowMs() + forMs
    while (!signal.aborted && nowMs() < endMs) {
      const hasSucceeded = await this.#beat()
      await pause(client.ports.timers, 1 + random.below(hasSucceeded ? INTERVAL_MS_MAX : RETRY_MS_MAX), signal)
    }
    ownership.left(host)
    this.#owned.clear()
    if (this.#epoch === JOIN_GROUP_MEMBER_EPOCH) return
    const epoch = this.#epoch
    this.#epoch = JOIN_GROUP_MEMBER_EPOCH
    const response = await this.#send(LEAVE_GROUP_MEMBER_EPOCH).catch(() => null)
    if (response === null) this.#epochAtFailedLeave = epoch
  }

  /** Sends one heartbeat. Returns false if it must be retried. */
  async #beat(): Promise<boolean> {
    const { nowMs, ownership, host } = this.#options
    const sentMs = nowMs()
    for (const [partition, goneMs] of this.#owned) {
      if (goneMs > sentMs) continue
      this.#owned.delete(partition)
      ownership.gaveUp(host, partition)
    }
    this.#mayBeCopied()
    const response = await this.#send(this.#epoch).catch(() => null)
    if (response === null) return false
    const error = errorName(response.errorCode)
    if (error === 'NONE') this.#take(response, sentMs)
    else if (FENCED.includes(error)) this.#isOut(error)
    return error === 'NONE'
  }

  #take({ memberEpoch, assigned }: HeartbeatResult, sentMs: number): void {
    const { nowMs, random, ownership, host } = this.#options
    this.#epoch = memberEpoch
    if (assigned === null) return
    for (const [partition, goneMs] of this.#owned) {
      if (!assigned.includes(partition) && goneMs === Number.POSITIVE_INFINITY) {
        this.#owned.set(partition, nowMs() + random.below(WORK_MS_MAX))
      }
    }
    for (const partition of assigned) this.#owned.set(partition, Number.POSITIVE_INFINITY)
    const isLeaveInDoubt = memberEpoch === this.#epochAtFailedLeave
    ownership.recordAssignment(host, assigned, {
      sentMs,
      nowMs: nowMs(),
      coordinatorId: this.#coordinator.nodeId!,
      isLeaveInDoubt,
    })
  }

  #isOut(error: string): void {
    const { nowMs, ownership, host, log } = this.#options
    log(`${host} is removed from group ${groupOf(this.#options)}: ${error}`)
    ownership.thrownOut(host, { error, nowMs: nowMs(), coordinatorId: this.#coordinator.nodeId! })
    this.#owned.clear()
    this.#epoch = JOIN_GROUP_MEMBER_EPOCH
  }

  async #send(memberEpoch: number): Promise<HeartbeatResult> {
    const { protocol, topics, signal } = this.#options
    const fields = { memberId: this.#id, memberEpoch, topics, owned: this.#owned.keys() }
    return await HEARTBEAT_PROTOCOLS[protocol](this.#coordinator, { ...fields, timeoutMs: TIMEOUT_MS, signal })
  }

  #mayBeCopied(): void {
    const { random, client } = this.#options
    if (random.below(COPIED_ONE_IN) === 0) copyWhatLeavesNow({ ...this.#options, timers: client.ports.timers })
  }
}

interface Owner {
  readonly partitions: Set<string>
  /**
   * The time at which the member sent its last heartbeat that received a response. The coordinator received that
   * heartbeat at this time or later.
   */
  readonly heartbeatMs: number
  /** The broker that responded to that heartbeat. */
  readonly coordinatorId: number
  /** Whether a leave request from the member has an unknown outcome, and no later write has superseded it. */
  readonly isLeaveInDoubt: boolean
}

/** A response that a member receives. */
interface Response {
  readonly nowMs: number
  readonly coordinatorId: number
}

interface Assignment extends Response {
  readonly sentMs: number
  readonly isLeaveInDoubt: boolean
}

/**
 * Tracks partition ownership in a group with server-side assignment (KIP-848, KIP-1071), based on the members'
 * heartbeat responses. A member owns a partition from such a response until it sends a heartbeat that omits the
 * partition. Pure.
 *
 * A coordinator may reassign an owned partition only from a member that has missed heartbeats for a session timeout,
 * with one exception. A failed leave request may be in the uncommitted log of one replica. Another coordinator lets the
 * member rejoin from the committed state, without writing a record. If that replica is elected next, the leave takes
 * effect, as in Kafka.
 */
export class Ownership {
  readonly anomalies: string[] = []
  readonly #members = new Map<string, Owner>()

  /** The number of partitions that have an owner. */
  get ownedCount(): number {
    return new Set(this.#members.values().flatMap(({ partitions }) => partitions)).size
  }

  /**
   * Records the assignment in the response to a heartbeat sent at `sentMs`. The member also still owns the partitions
   * that it must revoke.
   */
  recordAssignment(member: string, partitions: readonly string[], response: Assignment): void {
    const { sentMs: heartbeatMs, coordinatorId, isLeaveInDoubt } = response
    const owned = this.#members.get(member)?.partitions ?? new Set<string>()
    this.#members.set(member, { partitions: owned, heartbeatMs, coordinatorId, isLeaveInDoubt })
    for (const partition of partitions) {
      if (owned.has(partition)) continue
      owned.add(partition)
      for (const [other, owner] of this.#members) {
        if (other === member || !owner.partitions.has(partition) || mayBeRemoved(owner, response)) continue
        this.anomalies.push(`two owners: ${member} was assigned ${partition}, which ${other} still owns`)
      }
    }
  }

  gaveUp(member: string, partition: string): void {
    this.#members.get(member)?.partitions.delete(partition)
  }

  left(member: string): void {
    this.#members.delete(member)
  }

  /** Records that the coordinator has removed the member. */
  thrownOut(member: string, response: Response & { readonly error: string }): void {
    const { error, nowMs } = response
    const own = this.#members.get(member)
    this.#members.delete(member)
    if (own === undefined || mayBeRemoved(own, response)) return
    const spokeMs = Math.round(nowMs - own.heartbeatMs)
    this.anomalies.push(`thrown out: ${member} received ${error} only ${spokeMs} ms after an accepted heartbeat`)
  }
}

/**
 * Whether the owner may have been removed from the group. The coordinator that accepted the rejoin must reject a
 * delayed leave request as stale, so such a request cannot explain a removal by that coordinator.
 */
function mayBeRemoved(owner: Owner, { nowMs, coordinatorId }: Response): boolean {
  return nowMs - owner.heartbeatMs >= SESSION_MS || (owner.isLeaveInDoubt && coordinatorId !== owner.coordinatorId)
}
