/**
 * One member of a classic group. It joins, syncs and sends heartbeats, and rejoins if the group rebalances or has
 * removed it (KIP-394, KIP-345). An `EmbeddedProtocol` defines the metadata that members exchange and the meaning of an
 * assignment. The embedded protocol for consumers is in classic-membership.ts.
 *
 * Heartbeats are sent from one SyncGroup to the next JoinGroup, including while the embedded protocol prepares to
 * rejoin. The coordinator needs none while a JoinGroup is pending. A member that keeps its assignment meanwhile still
 * sends them, to learn that its session is alive.
 */

import { asError } from '@ottla/base'
import type { Timer } from '@ottla/base/time'
import { type ErrorName, errorName, ProtocolError, type ResponseOf } from '@ottla/protocol'
import { JoinGroup } from '@ottla/protocol/apis/11-join-group.ts'
import { Heartbeat } from '@ottla/protocol/apis/12-heartbeat.ts'
import { LeaveGroup } from '@ottla/protocol/apis/13-leave-group.ts'
import { SyncGroup } from '@ottla/protocol/apis/14-sync-group.ts'
import type { Lane } from '../../connections.ts'
import { backoffMs, isRetriable } from '../../retry.ts'
import { groupError, type LeaveOptions, type MemberIdentity, type MembershipOptions } from './membership.ts'
import { JOIN_QUIET_MS, slowJoinMessage, WAITING_WARNING } from './predecessor.ts'
import { SessionLease } from './session-lease.ts'
import { WakeableSleep } from './wakeable-sleep.ts'

/**
 * Added to the rebalance timeout to obtain the JoinGroup request timeout, in ms. It covers the group's initial
 * rebalance delay.
 */
const REBALANCE_MARGIN_MS = 10_000
/** The interval between calls of `watch`, in ms. */
const WATCH_INTERVAL_MS = 1_000
/** The first version of LeaveGroup that takes a list of members. */
const LEAVE_LIST_VERSION_MIN = 3

export type Joined = ResponseOf<typeof JoinGroup>

/**
 * The callbacks for one generation, in the order in which they are called. An error in any callback is fatal to the
 * member.
 */
export interface EmbeddedProtocol {
  /** The group's protocol type. */
  readonly type: string
  /** Finishes the work that must not continue during a rebalance. Returns null if no such work is in progress. */
  beforeJoin(): Promise<void> | null
  /** Whether the member goes on working on its assignment during the join. Default: false. */
  keepsAssignment?(): boolean
  /** Returns the protocols for JoinGroup, in order of preference. */
  protocols(): Promise<{ name: string; metadata: Buffer }[]>
  /** Returns the assignments of all members if this member is the group leader, and no assignments otherwise. */
  assign(joined: Joined): Promise<{ memberId: string; assignment: Buffer }[]>
  /** Receives this member's assignment. */
  adopt(assignment: Buffer): Promise<void>
  /** Called every second while the group is stable. It may call `rejoin`. */
  watch(): Promise<void>
  /** Called when the group has removed this member, which can happen at any time. */
  lose(): Promise<void>
  /** Called on a fatal error, which can happen at any time. */
  fail(error: Error): void
}

export interface ClassicMemberOptions extends Omit<MembershipOptions, 'host' | 'subscription' | 'rack' | 'session'> {
  /** Default: a lease without a listener. */
  readonly session?: SessionLease
  readonly heartbeatIntervalMs: number
  /** Called at most once, if the first join waits long for another member. Default: a `warning` event. */
  readonly onWaiting?: (message: string) => void
}

export class ClassicMember {
  readonly #options: ClassicMemberOptions
  readonly #protocol: EmbeddedProtocol
  readonly #rejoin: WakeableSleep
  readonly #session: SessionLease
  #signal = AbortSignal.abort()
  #heartbeatAbort = new AbortController()
  #memberId = ''
  #generation = -1
  #needsJoin = true
  /** Why the member joins next. Null if the coordinator has asked for the join. */
  #reason: string | null = null
  #failures = 0
  #mayReportWait = true
  /** The monotonic time at which the last SyncGroup or Heartbeat was sent that found no rebalance in progress. */
  #stableMs = Number.NEGATIVE_INFINITY

  constructor(protocol: EmbeddedProtocol, options: ClassicMemberOptions) {
    this.#options = options
    this.#protocol = protocol
    this.#rejoin = new WakeableSleep(options.client.ports.timers)
    this.#session = options.session ?? new SessionLease(options.client)
  }

  get identity(): MemberIdentity {
    return { memberId: this.#memberId, epoch: this.#generation, groupInstanceId: this.#options.groupInstanceId }
  }

  /**
   * False when the session may have expired, and during a join unless the member `keepsAssignment`. Other members may
   * then own this member's assignment. It becomes true again when a heartbeat succeeds.
   */
  get isAssignmentCurrent(): boolean {
    return this.#session.isHeld
  }

  /** Maintains the group membership until the signal aborts or `fail` is called. Never rejects. */
  async run(signal: AbortSignal): Promise<void> {
    this.#signal = signal
    try {
      while (!signal.aborted) {
        await this.#round()
        while (!this.#needsJoin) {
          await this.#rejoin.sleep(WATCH_INTERVAL_MS, signal)
          if (!this.#needsJoin) await this.#protocol.watch()
        }
      }
    } catch (error) {
      if (!signal.aborted) this.#protocol.fail(asError(error))
    } finally {
      this.#heartbeatAbort.abort()
      this.#session.end()
    }
  }

  /** Requests that the member rejoin the group. The coordinator reports `reason` (KIP-800). */
  rejoin(reason?: string): void {
    this.#reason ??= reason ?? null
    this.#needsJoin = true
    this.#rejoin.wake()
  }

  /**
   * Leaves the group. A static member sends no LeaveGroup, so that it gets the same partitions if it returns within its
   * session timeout.
   */
  async leave(options: LeaveOptions): Promise<void> {
    const memberId = this.#memberId
    if (memberId === '' || this.#options.groupInstanceId !== null) return
    this.#memberId = ''
    this.#generation = -1
    await this.remove(memberId, options)
  }

  /**
   * Removes a dynamic member, such as a stale member left by this process before a crash. An unknown member is not an
   * error.
   */
  async remove(memberId: string, { signal, reason = 'the consumer was disposed' }: LeaveOptions): Promise<void> {
    const { coordinator } = this.#options
    await coordinator.request({
      api: LeaveGroup,
      request: (version) => ({
        groupId: coordinator.key,
        ...(version < LEAVE_LIST_VERSION_MIN
          ? { memberId }
          : { members: [{ memberId, groupInstanceId: null, reason }] }),
      }),
      codes: ({ errorCode }) => [errorCode],
      retryForMs: Number.POSITIVE_INFINITY,
      signal,
    })
  }

  /**
   * Runs one group generation, from one JoinGroup to the next. If a step fails, that step has already requested a
   * rejoin.
   */
  async #round(): Promise<void> {
    const finishing = this.#protocol.beforeJoin()
    if (finishing !== null) await finishing
    this.#heartbeatAbort.abort()
    if (this.#protocol.keepsAssignment?.() === true) this.#startHeartbeats((signal) => this.#heartbeatInJoin(signal))
    else this.#session.end()
    // A heartbeat may have requested a rejoin meanwhile. This join satisfies that request.
    this.#needsJoin = false
    const joined = await this.#join(await this.#protocol.protocols())
    if (joined === null) return
    const assignments = await this.#protocol.assign(joined)
    const sentMs = this.#session.sending()
    const assignment = await this.#sync(joined, assignments)
    if (assignment === null) return
    this.#renew(sentMs, 'NONE')
    this.#failures = 0
    this.#mayReportWait = false
    this.#startHeartbeats((signal) => this.#heartbeat(signal))
    await this.#protocol.adopt(assignment)
  }

  async #join(protocols: { name: string; metadata: Buffer }[]): Promise<Joined | null> {
    const { coordinator, sessionTimeoutMs, rebalanceTimeoutMs, groupInstanceId, lane } = this.#options
    const request = {
      groupId: coordinator.key,
      sessionTimeoutMs,
      rebalanceTimeoutMs,
      memberId: this.#memberId,
      groupInstanceId,
      protocolType: this.#protocol.type,
      protocols,
      reason: this.#reason,
    }
    const timeoutMs = rebalanceTimeoutMs + REBALANCE_MARGIN_MS
    const codes = ({ errorCode }: { errorCode: number }): number[] => [errorCode]
    let report: Timer | undefined
    // The wait counts from the request, because a coordinator that is unreachable has its own events.
    const timed = (): typeof request => {
      if (this.#mayReportWait) report = this.#options.client.activeTime.after(JOIN_QUIET_MS, () => this.#reportWait())
      return request
    }
    const joining = coordinator.once({ api: JoinGroup, request: timed, codes, lane, timeoutMs, signal: this.#signal })
    const response = await this.#attempt(joining).finally(() => report?.cancel())
    if (response === null) return null
    this.#memberId = response.errorCode === 0 ? response.memberId : this.#memberId
    const error = errorName(response.errorCode)
    if (error === 'MEMBER_ID_REQUIRED') this.#memberId = response.memberId
    if (error === 'MEMBER_ID_REQUIRED') this.rejoin()
    else if (error !== 'NONE') await this.#onError('join', error)
    else this.#generation = response.generationId
    if (error === 'NONE' && this.#reason === request.reason) this.#reason = null
    return error === 'NONE' ? response : null
  }

  #reportWait(): void {
    const { client, coordinator, onWaiting = (text) => client.events.warn(WAITING_WARNING, text) } = this.#options
    this.#mayReportWait = false
    onWaiting(slowJoinMessage(coordinator.key))
  }

  async #sync(joined: Joined, assignments: { memberId: string; assignment: Buffer }[]): Promise<Buffer | null> {
    const { coordinator, sessionTimeoutMs, groupInstanceId, lane } = this.#options
    const request = {
      groupId: coordinator.key,
      generationId: joined.generationId,
      memberId: this.#memberId,
      groupInstanceId,
      protocolType: joined.protocolType ?? this.#protocol.type,
      protocolName: joined.protocolName,
      assignments,
    }
    // SyncGroup has the same timeout as heartbeats. If the group leader is slow, the member rejoins and waits here
    // again, without causing a rebalance.
    const timeoutMs = sessionTimeoutMs / 2
    const codes = ({ errorCode }: { errorCode: number }): number[] => [errorCode]
    const response = await this.#attempt(
      coordinator.once({ api: SyncGroup, request, codes, lane, timeoutMs, signal: this.#signal }),
    )
    if (response === null) return null
    const error = errorName(response.errorCode)
    if (error !== 'NONE') await this.#onError('sync', error)
    return error === 'NONE' ? response.assignment : null
  }

  #startHeartbeats(run: (signal: AbortSignal) => Promise<void>): void {
    this.#heartbeatAbort.abort()
    this.#heartbeatAbort = new AbortController()
    const signal = AbortSignal.any([this.#heartbeatAbort.signal, this.#signal])
    run(signal).catch((error: unknown) => {
      if (!signal.aborted) this.#protocol.fail(asError(error))
    })
  }

  async #heartbeat(signal: AbortSignal): Promise<void> {
    const { heartbeatIntervalMs: intervalMs, lane } = this.#options
    for (let failures = 0; ;) {
      const waitMs = failures === 0 ? this.#session.untilHeartbeatMs : Math.min(intervalMs, this.#backoffMs(failures))
      await this.#session.due.sleep(waitMs, signal)
      try {
        const error = await this.#sendHeartbeat(lane, signal)
        failures = 0
        if (error === 'REBALANCE_IN_PROGRESS') this.rejoin()
        else if (error !== 'NONE') return await this.#onError('send a heartbeat to', error)
      } catch (error) {
        if (!isRetriable(error)) throw error
        failures++
      }
    }
  }

  /** The pending JoinGroup blocks the member's own connection. Errors are ignored, because the join reports them. */
  async #heartbeatInJoin(signal: AbortSignal): Promise<void> {
    for (let hasFailed = false; ;) {
      const waitMs = hasFailed ? this.#options.heartbeatIntervalMs : this.#session.untilHeartbeatMs
      await this.#session.due.sleep(waitMs, signal)
      hasFailed = (await this.#sendHeartbeat('main', signal).catch(() => null)) === null
    }
  }

  async #sendHeartbeat(lane: Lane, signal: AbortSignal): Promise<ErrorName> {
    const { coordinator, groupInstanceId, sessionTimeoutMs } = this.#options
    const generationId = this.#generation
    const request = { groupId: coordinator.key, generationId, memberId: this.#memberId, groupInstanceId }
    const codes = ({ errorCode }: { errorCode: number }): number[] => [errorCode]
    // The timeout leaves enough time to replace a dead connection before the session expires.
    const timeoutMs = sessionTimeoutMs / 2
    let sentMs = 0
    // The time is taken once the connection is open, which may have taken most of the session.
    const stamped = (): typeof request => {
      sentMs = this.#session.sending()
      return request
    }
    const response = await coordinator.once({ api: Heartbeat, request: stamped, codes, lane, timeoutMs, signal })
    const error = errorName(response.errorCode)
    if (!signal.aborted && generationId === this.#generation) this.#renew(sentMs, error)
    return error
  }

  /**
   * During a rebalance, a heartbeat also restarts the session, but the group removes a member that has not rejoined in
   * time. A rebalance may begin at any moment, so the rebalance timeout limits the lease too, unless the lease would
   * then end between two heartbeats.
   */
  #renew(sentMs: number, error: ErrorName): void {
    if (error === 'NONE') this.#stableMs = sentMs
    else if (error !== 'REBALANCE_IN_PROGRESS') return
    const { sessionTimeoutMs, rebalanceTimeoutMs, heartbeatIntervalMs } = this.#options
    const rejoinByMs = this.#stableMs + Math.max(rebalanceTimeoutMs, 2 * heartbeatIntervalMs)
    this.#session.renew(Math.min(sentMs + sessionTimeoutMs, rejoinByMs), { sentMs, intervalMs: heartbeatIntervalMs })
  }

  /** Awaits a response. Returns null if the request has failed and the member will rejoin. */
  async #attempt<T>(response: Promise<T>): Promise<T | null> {
    try {
      return await response
    } catch (error) {
      if (!isRetriable(error)) throw error
      await this.#options.client.ports.timers.sleep(this.#backoffMs(++this.#failures), { signal: this.#signal })
      this.rejoin()
      return null
    }
  }

  /**
   * Rejoins, with a new member id if the coordinator no longer recognizes the old id. Throws if the member cannot
   * continue.
   */
  async #onError(what: string, error: ErrorName): Promise<void> {
    const { coordinator, client } = this.#options
    const isThrownOut = error === 'UNKNOWN_MEMBER_ID' || error === 'ILLEGAL_GENERATION'
    const isPassing = error === 'REBALANCE_IN_PROGRESS' || isRetriable(new ProtocolError(error))
    if (!isThrownOut && !isPassing) throw groupError(`${what} group "${coordinator.key}"`, error)
    if (error === 'UNKNOWN_MEMBER_ID') this.#memberId = ''
    if (isThrownOut) await this.#lose()
    if (error !== 'REBALANCE_IN_PROGRESS')
      await client.ports.timers.sleep(this.#backoffMs(++this.#failures), { signal: this.#signal })
    this.rejoin(isThrownOut ? `the group had removed it (${error})` : undefined)
  }

  async #lose(): Promise<void> {
    this.#generation = -1
    this.#session.end()
    await this.#protocol.lose()
  }

  #backoffMs(failures: number): number {
    const { client } = this.#options
    return backoffMs(failures, { backoff: client.backoff, random: client.ports.random })
  }
}
