/**
 * The consumer protocol in a classic group: the member's subscription, partition assignment if the member is the group
 * leader, and the order of revocations (KIP-429). The member rejoins if its subscription changes. classic-member.ts
 * sends the requests.
 *
 * ```
 * eager        revoke all → JoinGroup → SyncGroup → read what was assigned
 * cooperative  JoinGroup (keep reading) → SyncGroup → revoke removed → read added → JoinGroup if any were revoked
 * ```
 */

import { DecodeError } from '@ottla/protocol'
import { isRetriable } from '../../retry.ts'
import { ASSIGNORS, type AssignorName } from './classic-assignors.ts'
import { ClassicMember, type EmbeddedProtocol, type Joined } from './classic-member.ts'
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
  LEASE_ENDED,
  type LeaveOptions,
  type MemberIdentity,
  type Membership,
  type MembershipOptions,
  without,
} from './membership.ts'
import { SubscribedTopics } from './subscribed-topics.ts'

export interface ClassicOptions extends MembershipOptions {
  /** The assignors, in order of preference. */
  readonly assignors: readonly AssignorName[]
  readonly heartbeatIntervalMs: number
}

export class ClassicMembership implements Membership {
  readonly #options: ClassicOptions
  readonly #assignors: readonly AssignorName[]
  readonly #isEager: boolean
  #topics: SubscribedTopics
  readonly #member: ClassicMember
  #signal = AbortSignal.abort()
  #owned: readonly GroupPartition[] = []
  /**
   * The last assignment and its generation. Sticky assignors need them even after the partitions were revoked before a
   * rejoin.
   */
  #last: { partitions: readonly GroupPartition[]; generation: number } = { partitions: [], generation: -1 }
  #losses = 0
  #joinedNames: readonly string[] = []
  /**
   * The topics of all members, and the metadata on which the last assignment was based. Set only on the group leader.
   */
  #shared: { names: readonly string[]; hasRacks: boolean; shape: string } | null = null
  /** Makes the group leader rejoin when a missing topic of any member is created. */
  #newTopics: Disposable | null = null

  constructor(options: ClassicOptions) {
    this.#options = options
    this.#assignors = options.assignors
    // All members must use the same rebalance protocol, so the eager protocol is used if any assignor in the list is
    // eager.
    this.#isEager = options.assignors.some((name) => name !== 'cooperative-sticky')
    this.#topics = new SubscribedTopics(options.client, options.subscription)
    this.#member = new ClassicMember(this.#embeddedProtocol(), options)
  }

  get identity(): MemberIdentity {
    return this.#member.identity
  }

  run(signal: AbortSignal): Promise<void> {
    this.#signal = signal
    return this.#member.run(signal).finally(() => this.#newTopics?.[Symbol.dispose]())
  }

  giveUp(): void {
    void this.#lose()
    this.#member.rejoin(LEASE_ENDED)
  }

  subscribe(topics: readonly string[]): void {
    this.#topics = new SubscribedTopics(this.#options.client, { topics })
    this.#member.rejoin('its subscription has changed')
  }

  leave(options: LeaveOptions): Promise<void> {
    return this.#member.leave(options)
  }

  #embeddedProtocol(): EmbeddedProtocol {
    return {
      type: PROTOCOL_TYPE,
      beforeJoin: () => (this.#isEager && this.#owned.length > 0 ? this.#revoke(this.#owned) : null),
      keepsAssignment: () => this.#owned.length > 0,
      protocols: () => this.#protocols(),
      assign: (joined) => this.#share(joined),
      adopt: (assignment) => this.#adopt(decodeAssignment(assignment)),
      watch: () => this.#watch(),
      lose: () => this.#lose(),
      fail: (error) => this.#options.host.fail(error),
    }
  }

  async #protocols(): Promise<{ name: string; metadata: Buffer }[]> {
    await this.#check({ now: true })
    this.#joinedNames = this.#topics.names
    const metadata = encodeSubscription(
      {
        topics: this.#joinedNames,
        owned: this.#isEager ? this.#last.partitions : this.#owned,
        generation: this.#last.generation,
        rack: this.#options.rack,
      },
      { eager: this.#isEager },
    )
    return this.#assignors.map((name) => ({ name, metadata }))
  }

  /**
   * Returns the assignment of all members. It is empty if this member is not the leader, or if a leader has rejoined a
   * stable group.
   */
  async #share(joined: Joined): Promise<{ memberId: string; assignment: Buffer }[]> {
    this.#shared = null
    this.#newTopics?.[Symbol.dispose]()
    if (joined.leader !== this.identity.memberId) return []
    const name = joined.protocolName ?? ''
    const members = joined.members.map(({ memberId, groupInstanceId, metadata }) => {
      return { memberId, groupInstanceId, ...readSubscription(metadata, name) }
    })
    const names = [...new Set(members.flatMap(({ topics }) => topics))].sort()
    await this.#check({ also: names, now: true })
    const hasRacks = members.some(({ rack }) => rack !== null)
    this.#shared = { names, hasRacks, shape: this.#shapeOf({ names, hasRacks }) }
    const { missingTopics } = this.#options.client
    if (!this.#signal.aborted)
      this.#newTopics = missingTopics.watch(this.#topics.missing(names), () =>
        this.#member.rejoin('a topic was created'),
      )
    if (joined.skipAssignment) return []
    const assignor = ASSIGNORS[name as AssignorName]
    if (assignor === undefined) throw groupError('lead the group', 'INCONSISTENT_GROUP_PROTOCOL')
    const shares = assignor(members, this.#topics.counts(names), hasRacks ? { racks: this.#topics.racks(names) } : {})
    return [...shares].map(([memberId, topicPartitions]) => ({
      memberId,
      assignment: encodeAssignment(topicPartitions),
    }))
  }

  async #adopt(assigned: readonly GroupPartition[]): Promise<void> {
    const losses = this.#losses
    this.#last = { partitions: assigned, generation: this.identity.epoch }
    const gone = without(this.#owned, assigned)
    if (gone.length > 0) await this.#revoke(gone)
    if (losses !== this.#losses) return
    const added = without(assigned, this.#owned)
    this.#owned = assigned
    if (added.length > 0) await this.#options.host.assign(added)
    // The member rejoins to trigger another rebalance, in which the revoked partitions go to other members.
    if (gone.length > 0) this.#member.rejoin('it has revoked partitions for other members')
  }

  async #revoke(partitions: readonly GroupPartition[]): Promise<void> {
    await this.#options.host.revoke(partitions)
    this.#owned = without(this.#owned, partitions)
  }

  /**
   * Checks for metadata changes in this member's subscribed topics or, on the group leader, in the topics of all
   * members.
   */
  async #watch(): Promise<void> {
    this.#options.client.metadata.refreshIfOld()
    const shared = this.#shared
    await this.#check(shared === null ? {} : { also: shared.names })
    if (this.#topics.names.join('\n') !== this.#joinedNames.join('\n'))
      return this.#member.rejoin('its pattern matches other topics')
    if (shared !== null && this.#shapeOf(shared) !== shared.shape)
      this.#member.rejoin('the partitions or racks of a topic have changed')
  }

  /**
   * Returns a fingerprint of the topics' partition counts and, if members specify racks, of the racks of the replicas.
   */
  #shapeOf({ names, hasRacks }: { readonly names: readonly string[]; readonly hasRacks: boolean }): string {
    const counts = [...this.#topics.counts(names)].map(([name, count]) => `${name} ${count}`)
    if (!hasRacks) return counts.join('\n')
    const racks = [...this.#topics.racks(names).values()].flat().map((some) => [...some].sort().join(' '))
    return [...counts, ...racks].join('\n')
  }

  /** Refreshes the topic metadata. Retriable errors are ignored, because the next check retries. */
  async #check(options: { now?: boolean; also?: readonly string[] }): Promise<void> {
    try {
      await this.#topics.refresh({ ...options, signal: this.#signal })
    } catch (error) {
      if (!isRetriable(error)) throw error
    }
  }

  async #lose(): Promise<void> {
    this.#losses++
    this.#last = { ...this.#last, generation: -1 }
    const hadSome = this.#owned.length > 0
    this.#owned = []
    if (hadSome) await this.#options.host.lose()
  }
}

/**
 * Decodes a member's subscription. A member whose subscription cannot be decoded gets no partitions, because throwing
 * would crash every member that becomes the group leader.
 */
function readSubscription(metadata: Buffer, assignor: string): MemberSubscription {
  try {
    return decodeSubscription(metadata, assignor)
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error
    return { topics: [], owned: [], generation: -1, rack: null }
  }
}
