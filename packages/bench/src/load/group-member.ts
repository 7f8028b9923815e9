/**
 * One of the thousands of group members in the benchmark. It joins, sends heartbeats at its interval, accepts its
 * assignment, and rejoins if the coordinator has removed it. It consumes no records. All members update a shared set of
 * counters.
 */
import type { Timer, Timers } from '@ottla/base/time'
import type { BrokerConnection } from '@ottla/client/connection'
import {
  ConsumerProtocolAssignment,
  ConsumerProtocolSubscription,
  decodeVersioned,
  type ErrorName,
  encodeVersioned,
  errorName,
  type ResponseOf,
} from '@ottla/protocol'
import { JoinGroup } from '@ottla/protocol/apis/11-join-group.ts'
import { Heartbeat } from '@ottla/protocol/apis/12-heartbeat.ts'
import { SyncGroup } from '@ottla/protocol/apis/14-sync-group.ts'
import { ConsumerGroupHeartbeat } from '@ottla/protocol/apis/68-consumer-group-heartbeat.ts'

export interface Tally {
  heartbeats: number
  /** The number of members that the coordinator has removed. */
  lost: number
  /** The number of times that members of classic groups had to rejoin because another member joined later. */
  rejoins: number
  readonly heartbeatMs: number[]
}

export interface MemberOptions {
  /** The connection to the group's coordinator. */
  readonly connection: Pick<BrokerConnection, 'request'>
  readonly timers: Timers
  readonly nowMs: () => number
  readonly group: string
  /** The name of the member, which is also its client id. */
  readonly name: string
  readonly topic: string
  readonly partitions: number
  readonly tally: Tally
  /**
   * The delay of the first heartbeat, as a fraction of the interval, so that the members' heartbeats are spread out.
   */
  readonly phase: number
}

/** What a member needs to consume and to commit. */
interface Membership {
  readonly memberId: string
  /** The generation of a classic group, or the member's epoch. */
  readonly epoch: number
  readonly partitions: readonly number[]
}

const SESSION_MS = 45_000
const REBALANCE_MS = 300_000
const HEARTBEAT_MS = 3000
const REQUEST_MS = 120_000
const SUBSCRIPTION_VERSION = 3
const PROTOCOL_TYPE = 'consumer'
const PROTOCOL = 'range'
/** The errors that indicate that the coordinator has removed the member. */
const GONE: readonly ErrorName[] = ['UNKNOWN_MEMBER_ID', 'FENCED_MEMBER_EPOCH', 'FENCED_INSTANCE_ID']
export const RETRIABLE: readonly ErrorName[] = [
  'NOT_COORDINATOR',
  'COORDINATOR_LOAD_IN_PROGRESS',
  'COORDINATOR_NOT_AVAILABLE',
]
const REJOIN: readonly ErrorName[] = ['REBALANCE_IN_PROGRESS', 'ILLEGAL_GENERATION']
const RETRY_MS = 100

type Joined = ResponseOf<typeof JoinGroup>

export class ClassicMember implements Membership {
  readonly #options: MemberOptions
  #partitions: readonly number[] = []
  #memberId = ''
  #generationId = -1
  #timer: Timer | null = null
  #isStopped = false

  /** Failures during shutdown are expected, because in-flight requests fail when their connection closes. */
  readonly #onFailure = (error: unknown): void => {
    if (!this.#isStopped) throw error
  }

  constructor(options: MemberOptions) {
    this.#options = options
  }

  get memberId(): string {
    return this.#memberId
  }

  get epoch(): number {
    return this.#generationId
  }

  get partitions(): readonly number[] {
    return this.#partitions
  }

  /** Resolves when the member has joined and has its assignment. The member then sends periodic heartbeats. */
  async join(): Promise<void> {
    await this.#rebalance()
    this.#beatAfter(HEARTBEAT_MS * this.#options.phase)
  }

  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
  }

  async #rebalance(): Promise<void> {
    this.#partitions = []
    const joined = await this.#enter()
    this.#generationId = joined.generationId
    await this.#sync(joined)
  }

  /** Sends JoinGroup twice, because the first response only assigns the member id. */
  async #enter(): Promise<Joined> {
    const { connection, group, topic } = this.#options
    const metadata = encodeVersioned(ConsumerProtocolSubscription, SUBSCRIPTION_VERSION, { topics: [topic] })
    for (;;) {
      const request = {
        groupId: group,
        sessionTimeoutMs: SESSION_MS,
        rebalanceTimeoutMs: REBALANCE_MS,
        memberId: this.#memberId,
        protocolType: PROTOCOL_TYPE,
        protocols: [{ name: PROTOCOL, metadata }],
      }
      const response = await connection.request(JoinGroup, request, { timeoutMs: REQUEST_MS })
      const error = errorName(response.errorCode)
      if (error === 'NONE') return response
      if (error === 'MEMBER_ID_REQUIRED') this.#memberId = response.memberId
      else if (GONE.includes(error)) this.#noteRemoval()
      else if (RETRIABLE.includes(error) || REJOIN.includes(error)) await this.#options.timers.sleep(RETRY_MS)
      else throw new Error(`Cannot join ${group}: ${error}`)
    }
  }

  async #sync(joined: Joined): Promise<void> {
    const { connection, group } = this.#options
    const isLeader = joined.leader === this.#memberId
    const request = {
      groupId: group,
      generationId: this.#generationId,
      memberId: this.#memberId,
      protocolType: PROTOCOL_TYPE,
      protocolName: PROTOCOL,
      assignments: isLeader ? this.#assign(joined.members.map(({ memberId }) => memberId)) : [],
    }
    const { errorCode, assignment } = await connection.request(SyncGroup, request, { timeoutMs: REQUEST_MS })
    const error = errorName(errorCode)
    if (error === 'NONE') {
      const { assignedPartitions } = decodeVersioned(ConsumerProtocolAssignment, assignment)
      this.#partitions = assignedPartitions.flatMap(({ partitions }) => partitions)
      return
    }
    if (GONE.includes(error)) this.#noteRemoval()
    else if (!REJOIN.includes(error)) throw new Error(`Cannot sync ${group}: ${error}`)
    await this.#rebalance()
  }

  #noteRemoval(): void {
    this.#options.tally.lost++
    this.#memberId = ''
  }

  #assign(members: readonly string[]) {
    const { topic, partitions } = this.#options
    const all = Array.from({ length: partitions }, (_, partition) => partition)
    return members.map((memberId, index) => ({
      memberId,
      assignment: encodeVersioned(ConsumerProtocolAssignment, SUBSCRIPTION_VERSION, {
        assignedPartitions: [{ topic, partitions: all.filter((partition) => partition % members.length === index) }],
      }),
    }))
  }

  #beatAfter(ms: number): void {
    if (this.#isStopped) return
    this.#timer = this.#options.timers.after(ms, () => void this.#beat().catch(this.#onFailure))
  }

  async #beat(): Promise<void> {
    const { connection, group, tally, nowMs } = this.#options
    const startMs = nowMs()
    const request = { groupId: group, generationId: this.#generationId, memberId: this.#memberId }
    const error = errorName((await connection.request(Heartbeat, request)).errorCode)
    if (this.#isStopped) return
    tally.heartbeats++
    tally.heartbeatMs.push(nowMs() - startMs)
    if (error !== 'NONE') {
      if (REJOIN.includes(error)) tally.rejoins++
      else this.#noteRemoval()
      await this.#rebalance()
    }
    this.#beatAfter(HEARTBEAT_MS)
  }
}

/** A member of a group with the consumer protocol (KIP-848). */
export class ConsumerMember implements Membership {
  readonly #options: MemberOptions
  #epoch = 0
  #owned: { topicId: string; partitions: number[] }[] = []
  #timer: Timer | null = null
  #isStopped = false

  /** Failures during shutdown are expected, because in-flight requests fail when their connection closes. */
  readonly #onFailure = (error: unknown): void => {
    if (!this.#isStopped) throw error
  }

  constructor(options: MemberOptions) {
    this.#options = options
  }

  get memberId(): string {
    return this.#options.name
  }

  get partitions(): readonly number[] {
    return this.#owned.flatMap(({ partitions }) => partitions)
  }

  get epoch(): number {
    return this.#epoch
  }

  /** Resolves when the member has joined. The member then sends periodic heartbeats. */
  async join(): Promise<void> {
    while (this.#epoch === 0) {
      const intervalMs = await this.#beat()
      if (this.#epoch === 0) await this.#options.timers.sleep(RETRY_MS)
      else this.#beatAfter(intervalMs === 0 ? 0 : intervalMs * this.#options.phase)
    }
  }

  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
  }

  #beatAfter(ms: number): void {
    if (this.#isStopped) return
    this.#timer = this.#options.timers.after(ms, () => void this.#beatAgain().catch(this.#onFailure))
  }

  async #beatAgain(): Promise<void> {
    const { nowMs, tally } = this.#options
    const startMs = nowMs()
    const intervalMs = await this.#beat()
    if (this.#isStopped) return
    tally.heartbeats++
    tally.heartbeatMs.push(nowMs() - startMs)
    if (this.#epoch !== 0) return this.#beatAfter(intervalMs)
    tally.lost++
    this.#owned = []
    await this.join()
  }

  /**
   * Sends a heartbeat, and resolves with the time until the next one, in ms. After a new assignment this is 0, because
   * the coordinator waits for the member to acknowledge it. A removed member resets its epoch to 0.
   */
  async #beat(): Promise<number> {
    const { connection, group: groupId, name: memberId, topic } = this.#options
    // Only a full request gets the assignment again after a lost response, and the connection may retry without this
    // member's knowledge.
    const response = await connection.request(ConsumerGroupHeartbeat, {
      groupId,
      memberId,
      memberEpoch: this.#epoch,
      rebalanceTimeoutMs: REBALANCE_MS,
      subscribedTopicNames: [topic],
      topicPartitions: this.#epoch === 0 ? [] : this.#owned,
    })
    const error = errorName(response.errorCode)
    if (error !== 'NONE') {
      if (!GONE.includes(error) && !RETRIABLE.includes(error))
        throw new Error(`Cannot send a heartbeat to ${groupId}: ${error}`)
      if (!RETRIABLE.includes(error)) this.#epoch = 0
      return RETRY_MS
    }
    this.#epoch = response.memberEpoch
    if (response.assignment === null) return response.heartbeatIntervalMs
    const before = this.partitions.join()
    this.#owned = response.assignment.topicPartitions.map(({ topicId, partitions }) => ({ topicId, partitions }))
    return this.partitions.join() === before ? response.heartbeatIntervalMs : 0
  }
}
