/**
 * A member of a KIP-848 group that subscribes and accepts its assignment, but consumes no records. It covers features
 * that no third-party client in these tests supports, such as pattern subscriptions that the broker evaluates.
 */
import { randomUUID } from 'node:crypto'
import { systemTimers, type Timer } from '@ottla/base/time'
import type { BrokerConnection } from '@ottla/client/connection'
import { errorName, type RequestOf, type ResponseOf } from '@ottla/protocol'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { ConsumerGroupHeartbeat } from '@ottla/protocol/apis/68-consumer-group-heartbeat.ts'
import { waitUntil } from '../../support/wait-until.ts'

type HeartbeatResponse = ResponseOf<typeof ConsumerGroupHeartbeat>
type Owned = NonNullable<RequestOf<typeof ConsumerGroupHeartbeat>['topicPartitions']>

const REBALANCE_TIMEOUT_MS = 30_000
const LEAVING = -1
/** The first version of FindCoordinator that takes several keys. */
const SEVERAL_KEYS_MIN = 4

export interface HeartbeatMemberOptions {
  readonly connection: BrokerConnection
  readonly group: string
  readonly names?: readonly string[]
  readonly pattern?: string
}

export class HeartbeatMember implements AsyncDisposable {
  readonly #options: HeartbeatMemberOptions
  readonly #memberId = randomUUID()
  #epoch = 0
  #owned: Owned = []
  #timer: Timer | null = null
  /** The error that ended the membership. */
  failure: string | null = null

  private constructor(options: HeartbeatMemberOptions) {
    this.#options = options
  }

  /** Resolves once the member has joined. The first FindCoordinator request creates the offsets topic. */
  static async join(options: HeartbeatMemberOptions): Promise<HeartbeatMember> {
    const member = new HeartbeatMember(options)
    const { connection, group } = options
    return await waitUntil(`a member to join group ${group}`, async () => {
      const request = { coordinatorKeys: [group] }
      const { coordinators } = await connection.request(FindCoordinator, request, { versionMin: SEVERAL_KEYS_MIN })
      if (coordinators[0]!.errorCode === 0) await member.#beat()
      return member.#epoch > 0 ? { found: member } : { missing: member.failure ?? 'there is no coordinator' }
    })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#timer?.cancel()
    this.#epoch = LEAVING
    await this.#request()
  }

  async #beat(): Promise<void> {
    const response = await this.#request()
    if (this.#epoch === LEAVING) return
    if (response.errorCode !== 0) {
      this.failure = errorName(response.errorCode)
      return
    }
    this.#epoch = response.memberEpoch
    const isNew = response.assignment !== null
    this.#owned = response.assignment?.topicPartitions ?? this.#owned
    // The member acknowledges a new assignment immediately, by reporting the partitions that it now owns.
    this.#timer = systemTimers.after(isNew ? 0 : response.heartbeatIntervalMs, () => void this.#beat())
  }

  async #request(): Promise<HeartbeatResponse> {
    const { connection, group: groupId, names = [], pattern } = this.#options
    const joins = this.#epoch === 0
    return await connection.request(ConsumerGroupHeartbeat, {
      groupId,
      memberId: this.#memberId,
      memberEpoch: this.#epoch,
      topicPartitions: this.#owned,
      rebalanceTimeoutMs: joins ? REBALANCE_TIMEOUT_MS : -1,
      subscribedTopicNames: joins ? names : null,
      subscribedTopicRegex: joins ? (pattern ?? null) : null,
    })
  }
}
