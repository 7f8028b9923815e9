/**
 * One member of a share group (KIP-932): sends heartbeats to join the group, stay in it and leave it. Assignments and
 * revocations take effect immediately, because partitions are not owned exclusively.
 */

import { randomUuid } from '@ottla/base'
import { type ErrorName, errorName, ProtocolError, type ResponseOf } from '@ottla/protocol'
import { ShareGroupHeartbeat } from '@ottla/protocol/apis/76-share-group-heartbeat.ts'
import type { Client } from '../../client.ts'
import type { Coordinator } from '../../coordinator.ts'
import { createMissing } from '../../missing-topics.ts'
import { backoffMs, isRetriable } from '../../retry.ts'
import { type GroupPartition, groupError } from '../group/membership.ts'
import { SubscribedTopics } from '../group/subscribed-topics.ts'
import { WakeableSleep } from '../group/wakeable-sleep.ts'

export interface SharedPartition extends GroupPartition {
  readonly topicId: string
}

export interface ShareMembershipOptions {
  readonly client: Client
  readonly coordinator: Coordinator
  readonly topics: readonly string[]
  readonly autoCreateTopics?: boolean
  readonly onAssigned: (partitions: readonly SharedPartition[]) => void
  /** Called when the group has a new epoch, because its members or partitions have changed. */
  readonly onEpoch: () => void
}

const JOIN_GROUP_MEMBER_EPOCH = 0
const LEAVE_GROUP_MEMBER_EPOCH = -1
/** The heartbeat interval that applies until the coordinator specifies an interval, in ms. */
const HEARTBEAT_INTERVAL_MS = 3_000
/** The default of `group.share.session.timeout.ms`. The coordinator does not tell a member its value. */
const SESSION_TIMEOUT_MS = 45_000

/**
 * These errors mean that the coordinator no longer recognizes the member. The member rejoins, and keeps its acquired
 * records.
 */
const FORGOTTEN: ReadonlySet<ErrorName> = new Set(['FENCED_MEMBER_EPOCH', 'UNKNOWN_MEMBER_ID', 'GROUP_ID_NOT_FOUND'])

export class ShareMembership {
  readonly memberId: string
  readonly #options: ShareMembershipOptions
  readonly #topics: SubscribedTopics
  readonly #due: WakeableSleep
  #epoch = JOIN_GROUP_MEMBER_EPOCH
  #reportedEpoch = JOIN_GROUP_MEMBER_EPOCH
  #intervalMs = HEARTBEAT_INTERVAL_MS
  #sendsTopics = true
  #failures = 0
  /** The monotonic time of the last successful heartbeat. */
  #confirmedMs = Number.NEGATIVE_INFINITY
  #assigned: readonly SharedPartition[] = []

  constructor(options: ShareMembershipOptions) {
    const { client, topics } = options
    this.#options = options
    this.#topics = new SubscribedTopics(client, { topics })
    this.#due = new WakeableSleep(client.ports.timers)
    this.memberId = randomUuid(client.ports.random)
  }

  /** Whether the group has accepted the member and the member's topics have been looked up. */
  get hasJoined(): boolean {
    return this.#reportedEpoch !== JOIN_GROUP_MEMBER_EPOCH
  }

  /** Whether the coordinator has accepted a heartbeat within the session timeout. */
  get isConfirmed(): boolean {
    return this.#options.client.ports.clock.monotonicMs() - this.#confirmedMs < SESSION_TIMEOUT_MS
  }

  /** Whether at least one of the subscribed topics exists. */
  get hasTopics(): boolean {
    return this.#topics.counts(this.#topics.names).size > 0
  }

  /** Resolves when the signal aborts. Rejects with a non-retriable error. */
  async run(signal: AbortSignal): Promise<void> {
    const { backoff, ports } = this.#options.client
    while (!signal.aborted) {
      await this.#heartbeat(signal)
      const againMs = backoffMs(Math.max(1, this.#failures), { backoff, random: ports.random })
      const delayMs = this.#failures > 0 ? Math.min(againMs, this.#intervalMs) : this.#intervalMs
      await this.#topics.untilHeartbeat(this.#due, { delayMs, assigned: this.#assigned, signal }).catch(() => undefined)
    }
  }

  async leave({ signal }: { readonly signal: AbortSignal }): Promise<void> {
    if (this.#epoch === JOIN_GROUP_MEMBER_EPOCH) return
    const { coordinator } = this.#options
    await coordinator.request({
      api: ShareGroupHeartbeat,
      request: { groupId: coordinator.key, memberId: this.memberId, memberEpoch: LEAVE_GROUP_MEMBER_EPOCH },
      codes: ({ errorCode }) => [errorCode],
      retryForMs: Number.POSITIVE_INFINITY,
      signal,
    })
  }

  async #heartbeat(signal: AbortSignal): Promise<void> {
    const { client, coordinator, topics, autoCreateTopics } = this.#options
    const isFull = this.#sendsTopics || this.#epoch === JOIN_GROUP_MEMBER_EPOCH
    const identity = { groupId: coordinator.key, memberId: this.memberId, memberEpoch: this.#epoch }
    try {
      if (autoCreateTopics === true && !this.hasJoined) await createMissing(client.metadata, topics, { signal })
      const response = await coordinator.once({
        api: ShareGroupHeartbeat,
        request: { ...identity, ...(isFull && { subscribedTopicNames: [...topics] }) },
        codes: ({ errorCode }) => [errorCode],
        signal,
      })
      const error = errorName(response.errorCode)
      if (error === 'NONE') await this.#take(response, signal)
      else this.#onError(error, response.errorMessage)
    } catch (error) {
      if (signal.aborted) return
      if (!isRetriable(error)) throw error
      this.#failures++
      this.#sendsTopics = true
    }
  }

  async #take(response: ResponseOf<typeof ShareGroupHeartbeat>, signal: AbortSignal): Promise<void> {
    this.#failures = 0
    this.#confirmedMs = this.#options.client.ports.clock.monotonicMs()
    this.#sendsTopics = false
    this.#epoch = response.memberEpoch
    this.#intervalMs = response.heartbeatIntervalMs
    if (this.#reportedEpoch !== this.#epoch) {
      await this.#topics.refresh({ now: true, signal })
      this.#reportedEpoch = this.#epoch
      this.#options.onEpoch()
    }
    if (response.assignment === null) return
    const assigned: SharedPartition[] = []
    for (const { topicId, partitions } of response.assignment.topicPartitions) {
      const topic = await this.#topics.nameOf(topicId, { signal })
      // The next heartbeat includes the topics again, and its response contains the assignment.
      if (topic === null) this.#sendsTopics = true
      else assigned.push(...partitions.map((partition) => ({ topicId, topic, partition })))
    }
    this.#assigned = assigned
    this.#options.onAssigned(assigned)
  }

  #onError(error: ErrorName, message: string | null): void {
    const isForgotten = FORGOTTEN.has(error) && this.#epoch !== JOIN_GROUP_MEMBER_EPOCH
    if (!isForgotten) throw groupError(`join share group "${this.#options.coordinator.key}"`, error, message)
    this.#epoch = JOIN_GROUP_MEMBER_EPOCH
    throw new ProtocolError('COORDINATOR_LOAD_IN_PROGRESS', `This member was removed from the group: ${error}`)
  }
}
