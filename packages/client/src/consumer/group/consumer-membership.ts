/**
 * One member of a group with the consumer protocol (KIP-848). It joins, stays in and leaves the group through
 * heartbeats, and reconciles its current partitions with the target assignment:
 *
 * 1. Removed partitions are revoked: the application finishes their records, and the offsets are committed.
 * 2. A heartbeat with the remaining partitions is sent immediately, so that other members can get the revoked
 *    partitions.
 * 3. New partitions are consumed from then on, and are acknowledged in the same way.
 *
 * Other heartbeats do not list partitions. After an error, the next heartbeat is a full heartbeat, because the
 * coordinator may not have received the previous one.
 *
 * Kafka's coordinator rejects a join with a group instance id that a live member holds. It even rejects a join by the
 * holder itself, if the holder was fenced or never received the response to its join. A rejected member therefore tries
 * to release the instance id, which succeeds only for the holder, and then rejoins.
 */

import { asError, getOrInsert, randomUuid } from '@ottla/base'
import { errorName, ProtocolError, type RequestInputOf, type ResponseOf } from '@ottla/protocol'
import { ConsumerGroupHeartbeat } from '@ottla/protocol/apis/68-consumer-group-heartbeat.ts'
import { backoffMs, isRetriable } from '../../retry.ts'
import {
  type GroupPartition,
  groupError,
  LEASE_ENDED,
  type LeaveOptions,
  type MemberIdentity,
  type Membership,
  type MembershipOptions,
  type Subscription,
  without,
} from './membership.ts'
import { warnOfPredecessor } from './predecessor.ts'
import { SessionTimeout } from './session-timeout.ts'
import { SubscribedTopics } from './subscribed-topics.ts'
import type { WakeableSleep } from './wakeable-sleep.ts'

/** A partition with its topic id, which distinguishes a recreated topic from an earlier topic of the same name. */
interface IdentifiedPartition extends GroupPartition {
  readonly topicId: string
}

const JOIN_GROUP_MEMBER_EPOCH = 0
const LEAVE_GROUP_MEMBER_EPOCH = -1
/** The epoch with which a static member leaves temporarily. */
const LEAVE_GROUP_STATIC_MEMBER_EPOCH = -2
/** The heartbeat interval that applies until the coordinator specifies an interval, in ms. */
const HEARTBEAT_INTERVAL_MS = 3_000
const HEARTBEAT_TIMEOUT_MS_MIN = 2_000
/** The first version of ConsumerGroupHeartbeat that supports a subscription pattern. */
const PATTERN_VERSION_MIN = 1

type Request = RequestInputOf<typeof ConsumerGroupHeartbeat>
type HeartbeatResponse = ResponseOf<typeof ConsumerGroupHeartbeat>

export class ConsumerMembership implements Membership {
  readonly #options: MembershipOptions & { readonly serverAssignor: string | null }
  #subscription: Subscription
  #topics: SubscribedTopics
  readonly #memberId: string
  readonly #due: WakeableSleep
  readonly #sessionTimeout: SessionTimeout
  /** When the last heartbeat that succeeded was sent, in monotonic ms. */
  #confirmedMs = Number.NEGATIVE_INFINITY
  #signal = AbortSignal.abort()
  #epoch = JOIN_GROUP_MEMBER_EPOCH
  #intervalMs = HEARTBEAT_INTERVAL_MS
  #owned: readonly IdentifiedPartition[] = []
  #target: readonly IdentifiedPartition[] = []
  #isReconciling = false
  #sendsFull = true
  #sendsOwned = false
  #hasJoined = false
  #hasOwned = false
  #losses = 0
  #failures = 0
  /** Why the member joins again. */
  #reason: string | null = null

  constructor(options: MembershipOptions & { readonly serverAssignor: string | null }) {
    this.#options = options
    const { client, subscription } = options
    this.#subscription = subscription
    // The coordinator resolves a pattern itself, so the client tracks only explicitly named topics.
    this.#topics = new SubscribedTopics(client, 'topics' in subscription ? subscription : { topics: [] })
    this.#memberId = randomUuid(client.ports.random)
    this.#due = options.session.due
    this.#sessionTimeout = new SessionTimeout(options.coordinator)
  }

  get identity(): MemberIdentity {
    return { memberId: this.#memberId, epoch: this.#epoch, groupInstanceId: this.#options.groupInstanceId }
  }

  async run(signal: AbortSignal): Promise<void> {
    this.#signal = signal
    try {
      while (!signal.aborted) {
        await this.#heartbeat()
        const { backoff, ports } = this.#options.client
        const againMs = backoffMs(Math.max(1, this.#failures), { backoff, random: ports.random })
        const delayMs =
          this.#failures > 0 ? Math.min(againMs, this.#intervalMs) : this.#options.session.untilHeartbeatMs
        await this.#topics.untilHeartbeat(this.#due, { delayMs, assigned: this.#target, signal })
      }
    } catch (error) {
      if (!signal.aborted) this.#fail(error)
    } finally {
      this.#endSession()
    }
  }

  giveUp(): void {
    this.#reason = LEASE_ENDED
    void this.#lose()
    this.#due.wake()
  }

  subscribe(topics: readonly string[]): void {
    this.#subscription = { topics }
    this.#topics = new SubscribedTopics(this.#options.client, this.#subscription)
    this.#sendsFull = true
    this.#due.wake()
  }

  async leave(options: LeaveOptions): Promise<void> {
    this.#epoch = this.#options.groupInstanceId === null ? LEAVE_GROUP_MEMBER_EPOCH : LEAVE_GROUP_STATIC_MEMBER_EPOCH
    await this.#sendLeave(this.#epoch, options)
  }

  async #sendLeave(memberEpoch: number, { signal, reason }: LeaveOptions): Promise<HeartbeatResponse> {
    const { coordinator, groupInstanceId: instanceId } = this.#options
    return await coordinator.request({
      api: ConsumerGroupHeartbeat,
      request: { groupId: coordinator.key, memberId: this.#memberId, memberEpoch, instanceId, reason: reason ?? null },
      codes: ({ errorCode }) => [errorCode],
      retryForMs: Number.POSITIVE_INFINITY,
      signal,
    })
  }

  async #heartbeat(): Promise<void> {
    const { coordinator, lane, session } = this.#options
    const subscription = this.#subscription
    const { request, sentOwned } = this.#request()
    const losses = this.#losses
    let sentMs = 0
    // The time is taken once the connection is open, which may have taken most of the session.
    const stamped = (): Request => {
      sentMs = session.sending()
      return request
    }
    let response: HeartbeatResponse
    try {
      response = await coordinator.once({
        api: ConsumerGroupHeartbeat,
        request: stamped,
        codes: ({ errorCode }) => [errorCode],
        lane,
        ...this.#heartbeatTimeout(),
        ...('pattern' in subscription ? { versionMin: PATTERN_VERSION_MIN } : {}),
        signal: this.#signal,
      })
    } catch (error) {
      if (!isRetriable(error)) throw error
      return this.#onFailure()
    }
    if (losses !== this.#losses) return this.#onFailure()
    const error = errorName(response.errorCode)
    if (error !== 'NONE') return await this.#onError(error, response.errorMessage)
    this.#failures = 0
    // The application may have changed the subscription meanwhile.
    this.#sendsFull = subscription !== this.#subscription
    if (sentOwned !== null) this.#sendsOwned = this.#owned !== sentOwned
    this.#epoch = response.memberEpoch
    this.#intervalMs = response.heartbeatIntervalMs
    this.#confirmedMs = sentMs
    this.#renew(this.#sessionTimeout.of(response, { onChanged: this.#renew, signal: this.#signal }))
    if (!this.#hasJoined) this.#onJoined()
    if (response.assignment !== null) await this.#take(response.assignment)
  }

  /** Leaves enough time to replace a silent connection before the session expires. */
  #heartbeatTimeout(): { timeoutMs?: number } {
    const { durationMs } = this.#options.session
    if (durationMs === 0) return {}
    const halfMs = Math.max((durationMs - this.#intervalMs) / 2, HEARTBEAT_TIMEOUT_MS_MIN)
    return { timeoutMs: Math.min(halfMs, this.#options.client.connections.requestTimeoutMs) }
  }

  #onJoined(): void {
    this.#hasJoined = true
    void warnOfPredecessor(this.#options.coordinator, {
      memberId: this.#memberId,
      intervalMs: this.#intervalMs,
      isWaiting: () => !this.#hasOwned,
      signal: this.#signal,
    })
  }

  readonly #renew = (timeoutMs: number): void => {
    const sentMs = this.#confirmedMs
    if (sentMs === Number.NEGATIVE_INFINITY) return
    this.#options.session.renew(sentMs + timeoutMs, { sentMs, intervalMs: this.#intervalMs })
  }

  #endSession(): void {
    this.#confirmedMs = Number.NEGATIVE_INFINITY
    this.#options.session.end()
  }

  #request(): { request: Request; sentOwned: readonly IdentifiedPartition[] | null } {
    const { coordinator, groupInstanceId: instanceId } = this.#options
    const subscription = this.#subscription
    const { rebalanceTimeoutMs, serverAssignor, rack: rackId } = this.#options
    const isAll = this.#sendsFull || this.#epoch === JOIN_GROUP_MEMBER_EPOCH
    const sentOwned = isAll || this.#sendsOwned ? this.#owned : null
    const isPattern = 'pattern' in subscription
    const request = {
      groupId: coordinator.key,
      memberId: this.#memberId,
      memberEpoch: this.#epoch,
      instanceId,
      wantsSessionTimeout: true,
      reason: this.#epoch === JOIN_GROUP_MEMBER_EPOCH ? this.#reason : null,
      topicPartitions: sentOwned === null ? null : byId(sentOwned),
      ...(isAll ? { rebalanceTimeoutMs, serverAssignor, rackId } : {}),
      ...(isAll && !isPattern ? { subscribedTopicNames: subscription.topics } : {}),
      // The coordinator interprets null as "unchanged", so an empty list is needed to clear the topic names.
      ...(isAll && isPattern
        ? { subscribedTopicRegex: subscription.pattern, subscribedTopicNames: [] as string[] }
        : {}),
    }
    return { request, sentOwned }
  }

  async #take({ topicPartitions }: NonNullable<HeartbeatResponse['assignment']>): Promise<void> {
    const target: IdentifiedPartition[] = []
    for (const { topicId, partitions } of topicPartitions) {
      const topic = await this.#nameOf(topicId)
      // If the topic id is unknown, the next heartbeat is a full heartbeat, so that its response contains the
      // assignment again.
      if (topic === null) this.#sendsFull = true
      else target.push(...partitions.map((partition) => ({ topicId, topic, partition })))
    }
    if (this.#epoch === JOIN_GROUP_MEMBER_EPOCH) return
    this.#target = target
    if (!this.#isReconciling) void this.#reconcile()
  }

  async #nameOf(topicId: string): Promise<string | null> {
    const known = this.#owned.find((one) => one.topicId === topicId)
    if (known !== undefined) return known.topic
    try {
      await this.#topics.refresh({ signal: this.#signal })
      return await this.#topics.nameOf(topicId, { signal: this.#signal })
    } catch (error) {
      if (!isRetriable(error)) throw error
      return null
    }
  }

  /** Runs until the current partitions match the target assignment, which may change meanwhile. */
  async #reconcile(): Promise<void> {
    this.#isReconciling = true
    try {
      while (!this.#signal.aborted && (await this.#reconcileOnce())) {}
    } catch (error) {
      this.#fail(error)
    } finally {
      this.#isReconciling = false
    }
  }

  /** Performs one reconciliation step. Returns false if there was nothing to reconcile. */
  async #reconcileOnce(): Promise<boolean> {
    const { host } = this.#options
    const losses = this.#losses
    const gone = without(this.#owned, this.#target, idKey)
    if (gone.length > 0) {
      await host.revoke(gone)
      if (losses === this.#losses) this.#own(without(this.#owned, gone, idKey))
      return true
    }
    const added = without(this.#target, this.#owned, idKey)
    if (added.length === 0) return false
    this.#own([...this.#owned, ...added])
    await host.assign(added)
    return true
  }

  #own(partitions: readonly IdentifiedPartition[]): void {
    this.#owned = partitions
    this.#hasOwned = true
    this.#sendsOwned = true
    this.#due.wake()
  }

  async #onError(error: ReturnType<typeof errorName>, message: string | null): Promise<void> {
    const isMember = this.#epoch > JOIN_GROUP_MEMBER_EPOCH
    const isFenced =
      error === 'FENCED_MEMBER_EPOCH' ||
      error === 'UNKNOWN_MEMBER_ID' ||
      error === 'STALE_MEMBER_EPOCH' ||
      // The group was deleted, or its latest state was lost. The next join recreates the group.
      (error === 'GROUP_ID_NOT_FOUND' && isMember)
    if (isFenced) {
      this.#reason = `the group had removed it (${error})`
      await this.#lose()
      return this.#onFailure()
    }
    if (isRetriable(new ProtocolError(error))) return this.#onFailure()
    if (error === 'UNRELEASED_INSTANCE_ID' && (await this.#releaseInstance())) return this.#onFailure()
    throw groupError(`join group "${this.#options.coordinator.key}"`, error, message)
  }

  /**
   * Tries to release the group instance id. Returns false if the coordinator reports that the instance id belongs to a
   * different member id.
   */
  async #releaseInstance(): Promise<boolean> {
    const { errorCode } = await this.#sendLeave(LEAVE_GROUP_STATIC_MEMBER_EPOCH, { signal: this.#signal })
    // UNKNOWN_MEMBER_ID means that the holder's session has expired meanwhile, so the instance id is also free.
    return ['NONE', 'UNKNOWN_MEMBER_ID'].includes(errorName(errorCode))
  }

  #onFailure(): void {
    this.#failures++
    this.#sendsFull = true
  }

  async #lose(): Promise<void> {
    this.#losses++
    this.#endSession()
    this.#epoch = JOIN_GROUP_MEMBER_EPOCH
    this.#target = []
    const hadSome = this.#owned.length > 0
    this.#owned = []
    if (hadSome) await this.#options.host.lose()
  }

  #fail(error: unknown): void {
    if (!this.#signal.aborted) this.#options.host.fail(asError(error))
  }
}

function idKey({ topicId, partition }: IdentifiedPartition): string {
  return `${partition} ${topicId}`
}

function byId(partitions: readonly IdentifiedPartition[]): { topicId: string; partitions: number[] }[] {
  const topics = new Map<string, number[]>()
  for (const { topicId, partition } of partitions) getOrInsert(topics, topicId, () => []).push(partition)
  return [...topics].map(([topicId, numbers]) => ({ topicId, partitions: numbers }))
}
