/**
 * The membership of an instance in its application's classic group. An instance commits and pauses before it joins, so
 * a task can move in a single rebalance, and no transaction spans two generations.
 */
import { randomUuid } from '@ottla/base'
import { Coordinator } from '@ottla/client'
import {
  ClassicMember,
  type EmbeddedProtocol,
  type Joined,
  type MemberIdentity,
  SessionLease,
} from '@ottla/client/consumer'
import type { InstanceContext } from '../context.ts'
import {
  assignGroup,
  decodeAssignment,
  decodeReport,
  encodeAssignment,
  encodeReport,
  type MemberAssignment,
  type MemberReport,
  PROTOCOL_NAME,
} from './group-protocol.ts'

/** All tasks pause until each instance has detected a rebalance, so heartbeats are frequent. */
const HEARTBEAT_INTERVAL_MS_MAX = 1_000
/** How long the group waits for an instance to finish its commit, in ms. */
const REBALANCE_TIMEOUT_MS = 60_000
/** The group's record has the report of each member, so a report lists only this many operators of a sub-topology. */
const SHOWN_OPERATORS_MAX = 30

export interface MembershipHost {
  /** Resolves when the instance has committed or rolled back. It processes nothing until the next `adopt`. */
  pause(): Promise<void>
  report(): Pick<MemberReport, 'structure' | 'active' | 'warm' | 'offsets'>
  /**
   * `isContinuous` is false if the instance has missed a generation, during which another instance may have run its
   * tasks.
   */
  adopt(assignment: MemberAssignment, generation: { identity: MemberIdentity; isContinuous: boolean }): void
  /** Called every second. Returns true to request a rebalance. */
  needsRebalance(): boolean
  /** Called when other instances may be running this instance's tasks. */
  lose(): void
  fail(error: Error): void
}

export class Membership {
  readonly coordinator: Coordinator
  readonly session: SessionLease
  readonly #context: InstanceContext
  readonly #host: MembershipHost
  readonly #lane: `member ${string}`
  readonly #member: ClassicMember
  readonly #startedMs: number
  #joinCount = 0
  #adopted: MemberIdentity | null = null

  constructor(context: InstanceContext, host: MembershipHost) {
    const { client, topology, settings } = context
    this.#context = context
    this.#host = host
    this.#startedMs = client.ports.clock.wallMs()
    this.#lane = `member ${randomUuid(client.ports.random)}`
    this.coordinator = new Coordinator(client, topology.applicationId)
    this.session = new SessionLease(client, { expired: () => host.lose(), renewed: () => {} })
    this.#member = new ClassicMember(this.#protocol(), {
      session: this.session,
      client,
      coordinator: this.coordinator,
      lane: this.#lane,
      groupInstanceId: null,
      sessionTimeoutMs: settings.sessionTimeoutMs,
      // A shorter timeout would shorten the lease, whose end rolls back the work of a handler that `sessionTimeoutMs`
      // allows for.
      rebalanceTimeoutMs: Math.max(REBALANCE_TIMEOUT_MS, settings.sessionTimeoutMs),
      heartbeatIntervalMs: Math.min(HEARTBEAT_INTERVAL_MS_MAX, settings.sessionTimeoutMs / 3),
    })
  }

  /** False if this instance's tasks may have been reassigned. */
  get isAssignmentCurrent(): boolean {
    return this.#member.isAssignmentCurrent
  }

  /**
   * Stays in the group until the signal aborts. `predecessor` is the member id of the previous process in this state
   * directory. That member is removed from the group to avoid waiting for its session timeout after a crash. Never
   * rejects.
   */
  async run(predecessor: string | undefined, signal: AbortSignal): Promise<void> {
    // A failed removal is ignored: the session timeout still applies, and the join reports any persistent error.
    if (predecessor !== undefined) await this.#member.remove(predecessor, { signal }).catch(() => {})
    await this.#member.run(signal)
  }

  /** Called after `run` has ended. If the request fails, the session timeout removes the member. */
  async leave(signal: AbortSignal): Promise<void> {
    await this.#member.leave({ signal }).catch(() => {})
    this.#context.client.connections.closeLane(this.#lane)
  }

  #protocol(): EmbeddedProtocol {
    return {
      type: 'consumer',
      beforeJoin: () => this.#host.pause(),
      protocols: async () => [{ name: PROTOCOL_NAME, metadata: encodeReport(this.#report()) }],
      assign: async (joined) => this.#assign(joined),
      adopt: async (assignment) => this.#adopt(decodeAssignment(assignment)),
      watch: async () => {
        if (this.#host.needsRebalance()) this.#member.rejoin()
      },
      lose: async () => this.#host.lose(),
      fail: (error) => this.#host.fail(error),
    }
  }

  #report(): MemberReport {
    const { until, standbys } = this.#context.settings
    const own = { joinCount: ++this.#joinCount, startedMs: this.#startedMs, isBounded: until !== undefined, standbys }
    const operators = this.#context.topology.subtopologies.map((one) => one.operators.slice(0, SHOWN_OPERATORS_MAX))
    return { ...own, operators, ...this.#host.report() }
  }

  #assign({ leader, members }: Joined): { memberId: string; assignment: Buffer }[] {
    if (leader !== this.#member.identity.memberId) return []
    const reports = members.map(({ memberId, metadata }) => ({ ...decodeReport(metadata), memberId }))
    const assignments = assignGroup(reports)
    return reports.map(({ memberId, structure }) => {
      return { memberId, assignment: encodeAssignment(assignments.get(memberId)!, structure) }
    })
  }

  #adopt(assignment: MemberAssignment): void {
    const { identity } = this.#member
    const last = this.#adopted
    const isContinuous = last?.memberId === identity.memberId && identity.epoch === last.epoch + 1
    this.#adopted = identity
    this.#host.adopt(assignment, { identity, isContinuous })
  }
}
