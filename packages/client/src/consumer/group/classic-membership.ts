/**
 * Owns one member of a classic group. It joins, assigns the partitions if it is the group's leader, syncs, and sends
 * heartbeats. It rejoins if the group rebalances, if its subscription changes, or if the group has removed it
 * (KIP-394, KIP-345, KIP-429).
 *
 * ```
 * eager        revoke all → JoinGroup → SyncGroup → read what was assigned
 * cooperative  JoinGroup (keep reading) → SyncGroup → revoke removed → read added → JoinGroup if any were revoked
 * ```
 * Heartbeats are sent from one SyncGroup to the next JoinGroup, also while a slow application still processes records of
 * revoked partitions. While the coordinator holds a JoinGroup, no heartbeats are needed.
 */

import { DecodeError, errorName, ProtocolError, type ResponseOf } from '@ottla/protocol'
import { JoinGroup } from '@ottla/protocol/apis/11-join-group.ts'
import { Heartbeat } from '@ottla/protocol/apis/12-heartbeat.ts'
import { LeaveGroup } from '@ottla/protocol/apis/13-leave-group.ts'
import { SyncGroup } from '@ottla/protocol/apis/14-sync-group.ts'
import { backoffMs, isRetriable } from '../../retry.ts'
import { ASSIGNORS, type AssignorName } from './classic-assignors.ts'
import {
  decodeAssignment,
  decodeSubscription,
  encodeAssignment,
  encodeSubscription,
  type MemberSubscription,
  PROTOCOL_TYPE,
} from './consumer-protocol.ts'
import {
  type GroupPartition,
  groupError,
  type MemberIdentity,
  type Membership,
  type MembershipOptions,
  without,
} from './membership.ts'
import { SubscribedTopics } from './subscribed-topics.ts'
import { WakeableSleep } from './wakeable-sleep.ts'

/** The JoinGroup timeout beyond the rebalance timeout, in ms. It covers the group's initial delay. */
const REBALANCE_MARGIN_MS = 10_000
/** The interval between checks of the subscribed topics, in ms. */
const WATCH_INTERVAL_MS = 1_000
/** From this version on LeaveGroup has a list of members. */
const LEAVE_LIST_VERSION_MIN = 3

export interface ClassicOptions extends MembershipOptions {
  /** In order of preference. */
  readonly assignors: readonly AssignorName[]
  readonly heartbeatIntervalMs: number
}

type Joined = ResponseOf<typeof JoinGroup>

export class ClassicMembership implements Membership {
  readonly #options: ClassicOptions
  readonly #assignors: readonly AssignorName[]
  readonly #isEager: boolean
  #topics: SubscribedTopics
  readonly #rejoin: WakeableSleep
  #signal = AbortSignal.abort()
  #beating = new AbortController()
  #memberId = ''
  #generation = -1
  #owned: readonly GroupPartition[] = []
  /**
   * The last assignment and its generation. Sticky assignors need it, also after the partitions were revoked for a
   * join.
   */
  #last: { partitions: readonly GroupPartition[]; generation: number } = { partitions: [], generation: -1 }
  #needsJoin = true
  #losses = 0
  #failures = 0
  #joinedNames: readonly string[] = []
  /** Only for the group's leader: the topics of all members, and what the last assignment depended on. */
  #shared: { names: readonly string[]; hasRacks: boolean; shape: string } | null = null

  constructor(options: ClassicOptions) {
    this.#options = options
    this.#assignors = options.assignors
    // All members must use the same protocol. So if one assignor is eager, the whole list is.
    this.#isEager = options.assignors.some((name) => name !== 'cooperative-sticky')
    this.#topics = new SubscribedTopics(options.client, options.subscription)
    this.#rejoin = new WakeableSleep(options.client.ports.timers)
  }

  get identity(): MemberIdentity {
    return { memberId: this.#memberId, epoch: this.#generation, groupInstanceId: this.#options.groupInstanceId }
  }

  async run(signal: AbortSignal): Promise<void> {
    this.#signal = signal
    try {
      while (!signal.aborted) {
        await this.#round()
        while (!this.#needsJoin) await this.#watch()
      }
    } catch (error) {
      if (!signal.aborted) this.#options.host.fail(error instanceof Error ? error : new Error(String(error)))
    } finally {
      this.#beating.abort()
    }
  }

  subscribe(topics: readonly string[]): void {
    this.#topics = new SubscribedTopics(this.#options.client, { topics })
    this.#askToJoin()
  }

  /** A static member does not leave, so that it can return to the same partitions within its session timeout. */
  async leave({ signal }: { readonly signal: AbortSignal }): Promise<void> {
    const memberId = this.#memberId
    const { coordinator, groupInstanceId } = this.#options
    if (memberId === '' || groupInstanceId !== null) return
    this.#memberId = ''
    this.#generation = -1
    await coordinator.ask({
      api: LeaveGroup,
      request: (version) => ({
        groupId: coordinator.key,
        ...(version < LEAVE_LIST_VERSION_MIN
          ? { memberId }
          : { members: [{ memberId, groupInstanceId, reason: 'the consumer was disposed' }] }),
      }),
      codes: ({ errorCode }) => [errorCode],
      retryForMs: Number.POSITIVE_INFINITY,
      signal,
    })
  }

  /** Runs one generation, from one join to the next. If it fails partway, it has already requested a rejoin. */
  async #round(): Promise<void> {
    if (this.#isEager && this.#owned.length > 0) await this.#revoke(this.#owned)
    this.#beating.abort()
    // Heartbeats may have asked for a join while partitions were revoked. This is that join.
    this.#needsJoin = false
    await this.#look({ now: true })
    const joined = await this.#join()
    if (joined === null) return
    const assigned = await this.#sync(joined)
    if (assigned === null) return
    this.#failures = 0
    this.#startBeating()
    await this.#adopt(assigned)
  }

  async #join(): Promise<Joined | null> {
    const { coordinator, sessionTimeoutMs, rebalanceTimeoutMs, groupInstanceId, lane, rack } = this.#options
    this.#joinedNames = this.#topics.names
    const metadata = encodeSubscription(
      {
        topics: this.#joinedNames,
        owned: this.#isEager ? this.#last.partitions : this.#owned,
        generation: this.#last.generation,
        rack,
      },
      { eager: this.#isEager },
    )
    const request = {
      groupId: coordinator.key,
      sessionTimeoutMs,
      rebalanceTimeoutMs,
      memberId: this.#memberId,
      groupInstanceId,
      protocolType: PROTOCOL_TYPE,
      protocols: this.#assignors.map((name) => ({ name, metadata })),
    }
    const timeoutMs = rebalanceTimeoutMs + REBALANCE_MARGIN_MS
    const codes = ({ errorCode }: { errorCode: number }): number[] => [errorCode]
    const answer = await this.#attempt(
      coordinator.once({ api: JoinGroup, request, codes, lane, timeoutMs, signal: this.#signal }),
    )
    if (answer === null) return null
    this.#memberId = answer.errorCode === 0 ? answer.memberId : this.#memberId
    const error = errorName(answer.errorCode)
    if (error === 'MEMBER_ID_REQUIRED') this.#memberId = answer.memberId
    if (error === 'MEMBER_ID_REQUIRED') this.#askToJoin()
    else if (error !== 'NONE') await this.#onError('join', error)
    else this.#generation = answer.generationId
    return error === 'NONE' ? answer : null
  }

  async #sync(joined: Joined): Promise<readonly GroupPartition[] | null> {
    const { coordinator, sessionTimeoutMs, groupInstanceId, lane } = this.#options
    const request = {
      groupId: coordinator.key,
      generationId: joined.generationId,
      memberId: this.#memberId,
      groupInstanceId,
      protocolType: joined.protocolType ?? PROTOCOL_TYPE,
      protocolName: joined.protocolName,
      assignments: await this.#share(joined),
    }
    // The same timeout as for heartbeats. If the group's leader is slow, the member rejoins and waits here again, without a rebalance.
    const timeoutMs = sessionTimeoutMs / 2
    const codes = ({ errorCode }: { errorCode: number }): number[] => [errorCode]
    const answer = await this.#attempt(
      coordinator.once({ api: SyncGroup, request, codes, lane, timeoutMs, signal: this.#signal }),
    )
    if (answer === null) return null
    const error = errorName(answer.errorCode)
    if (error !== 'NONE') await this.#onError('sync', error)
    return error === 'NONE' ? decodeAssignment(answer.assignment) : null
  }

  /** Returns the assignment of all members. It is empty if this member is not the leader, or if a leader has rejoined a stable group. */
  async #share(joined: Joined): Promise<{ memberId: string; assignment: Buffer }[]> {
    this.#shared = null
    if (joined.leader !== this.#memberId) return []
    const name = joined.protocolName ?? ''
    const members = joined.members.map(({ memberId, groupInstanceId, metadata }) => {
      return { memberId, groupInstanceId, ...readSubscription(metadata, name) }
    })
    const names = [...new Set(members.flatMap(({ topics }) => topics))].sort()
    await this.#look({ also: names, now: true })
    const hasRacks = members.some(({ rack }) => rack !== null)
    this.#shared = { names, hasRacks, shape: this.#shapeOf({ names, hasRacks }) }
    if (joined.skipAssignment) return []
    const assignor = ASSIGNORS[name as AssignorName]
    if (assignor === undefined) throw groupError('lead the group', 'INCONSISTENT_GROUP_PROTOCOL')
    const shares = assignor(members, this.#topics.counts(names), hasRacks ? { racks: this.#topics.racks(names) } : {})
    return [...shares].map(([memberId, places]) => ({ memberId, assignment: encodeAssignment(places) }))
  }

  async #adopt(assigned: readonly GroupPartition[]): Promise<void> {
    const losses = this.#losses
    this.#last = { partitions: assigned, generation: this.#generation }
    const gone = without(this.#owned, assigned)
    if (gone.length > 0) await this.#revoke(gone)
    if (losses !== this.#losses) return
    const added = without(assigned, this.#owned)
    this.#owned = assigned
    if (added.length > 0) await this.#options.host.assign(added)
    // The other members get the revoked partitions in the next rebalance.
    if (gone.length > 0) this.#askToJoin()
  }

  async #revoke(partitions: readonly GroupPartition[]): Promise<void> {
    await this.#options.host.revoke(partitions)
    this.#owned = without(this.#owned, partitions)
  }

  #askToJoin(): void {
    this.#needsJoin = true
    this.#rejoin.wake()
  }

  #startBeating(): void {
    this.#beating = new AbortController()
    const signal = AbortSignal.any([this.#beating.signal, this.#signal])
    this.#beat(signal).catch((error: unknown) => {
      if (!signal.aborted) this.#options.host.fail(error instanceof Error ? error : new Error(String(error)))
    })
  }

  async #beat(signal: AbortSignal): Promise<void> {
    const {
      coordinator,
      client,
      groupInstanceId,
      sessionTimeoutMs,
      heartbeatIntervalMs: intervalMs,
      lane,
    } = this.#options
    const generationId = this.#generation
    for (let failures = 0; ; ) {
      const waitMs = failures === 0 ? intervalMs : Math.min(intervalMs, this.#backoffMs(failures))
      await client.ports.timers.sleep(waitMs, { signal })
      const request = { groupId: coordinator.key, generationId, memberId: this.#memberId, groupInstanceId }
      try {
        const codes = ({ errorCode }: { errorCode: number }): number[] => [errorCode]
        // If the connection is dead, there must be time for another one before the session ends.
        const timeoutMs = sessionTimeoutMs / 2
        const answer = await coordinator.once({ api: Heartbeat, request, codes, lane, timeoutMs, signal })
        failures = 0
        const error = errorName(answer.errorCode)
        if (error === 'REBALANCE_IN_PROGRESS') this.#askToJoin()
        else if (error !== 'NONE') return await this.#onError('stay in', error)
      } catch (error) {
        if (!isRetriable(error)) throw error
        failures++
      }
    }
  }

  /** Waits, and then checks whether the subscribed topics, or the topics of all members, have changed. */
  async #watch(): Promise<void> {
    await this.#rejoin.sleep(WATCH_INTERVAL_MS, this.#signal)
    if (this.#needsJoin) return
    this.#options.client.metadata.refreshIfOld()
    const shared = this.#shared
    await this.#look(shared === null ? {} : { also: shared.names })
    if (this.#topics.names.join('\n') !== this.#joinedNames.join('\n')) return this.#askToJoin()
    if (shared !== null && this.#shapeOf(shared) !== shared.shape) this.#askToJoin()
  }

  /** The partition counts of the topics. If members name their racks, also the racks of the replicas. */
  #shapeOf({ names, hasRacks }: { readonly names: readonly string[]; readonly hasRacks: boolean }): string {
    const counts = [...this.#topics.counts(names)].map(([name, count]) => `${name} ${count}`)
    if (!hasRacks) return counts.join('\n')
    const racks = [...this.#topics.racks(names).values()].flat().map((some) => [...some].sort().join(' '))
    return [...counts, ...racks].join('\n')
  }

  /** If the lookup fails, the next check retries. */
  async #look(options: { now?: boolean; also?: readonly string[] }): Promise<void> {
    try {
      await this.#topics.look({ ...options, signal: this.#signal })
    } catch (error) {
      if (!isRetriable(error)) throw error
    }
  }

  /** Returns null if the request has failed and the member will rejoin. */
  async #attempt<T>(answer: Promise<T>): Promise<T | null> {
    try {
      return await answer
    } catch (error) {
      if (!isRetriable(error)) throw error
      await this.#options.client.ports.timers.sleep(this.#backoffMs(++this.#failures), { signal: this.#signal })
      this.#askToJoin()
      return null
    }
  }

  /** Joins again, with a new member id if the group has forgotten the old one. Throws if the member cannot continue. */
  async #onError(what: string, error: ReturnType<typeof errorName>): Promise<void> {
    const { coordinator, client } = this.#options
    const isThrownOut = error === 'UNKNOWN_MEMBER_ID' || error === 'ILLEGAL_GENERATION'
    const isPassing = error === 'REBALANCE_IN_PROGRESS' || isRetriable(new ProtocolError(error))
    if (!isThrownOut && !isPassing) throw groupError(`${what} group "${coordinator.key}"`, error)
    if (error === 'UNKNOWN_MEMBER_ID') this.#memberId = ''
    if (isThrownOut) await this.#lose()
    if (error !== 'REBALANCE_IN_PROGRESS')
      await client.ports.timers.sleep(this.#backoffMs(++this.#failures), { signal: this.#signal })
    this.#askToJoin()
  }

  async #lose(): Promise<void> {
    this.#losses++
    this.#generation = -1
    this.#last = { ...this.#last, generation: -1 }
    const hadSome = this.#owned.length > 0
    this.#owned = []
    if (hadSome) await this.#options.host.lose()
  }

  #backoffMs(failures: number): number {
    const { client } = this.#options
    return backoffMs(failures, { backoff: client.backoff, random: client.ports.random })
  }
}

/** A member with an unreadable subscription gets no partitions. Otherwise it would crash every leader of the group. */
function readSubscription(metadata: Buffer, assignor: string): MemberSubscription {
  try {
    return decodeSubscription(metadata, assignor)
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error
    return { topics: [], owned: [], generation: -1, rack: null }
  }
}
