/**
 * The state that a classic group holds between events, and the transitions between its phases.
 *
 * ```
 * Empty ──> PreparingRebalance ──> CompletingRebalance ──> Stable        from each phase ──> Dead
 *   ^─────────┘   ^                    │                     │
 *                 └────────────────────┴─────────────────────┘
 * ```
 */
import { assert } from '@ottla/base'
import type { GroupEnvironment } from '../group.ts'
import { type ClassicMember, Members } from './classic-members.ts'

/**
 * Kafka's names for the group states. PreparingRebalance is the join phase. In CompletingRebalance, the members wait
 * for the group leader's SyncGroup. Dead means that the group was unloaded or removed from the log.
 */
export type Phase = 'Empty' | 'PreparingRebalance' | 'CompletingRebalance' | 'Stable' | 'Dead'

const VALID_PREVIOUS_STATES: Readonly<Record<Phase, readonly Phase[]>> = {
  Empty: ['PreparingRebalance'],
  PreparingRebalance: ['Stable', 'CompletingRebalance', 'Empty'],
  CompletingRebalance: ['PreparingRebalance'],
  Stable: ['CompletingRebalance'],
  Dead: ['Empty', 'PreparingRebalance', 'CompletingRebalance', 'Stable'],
}

export class ClassicGroupState {
  readonly groupId: string
  readonly environment: GroupEnvironment
  phase: Phase = 'Empty'
  previousPhase: Phase = 'Dead'
  /** Wall-clock time of the last phase transition, or -1 if unknown. */
  phaseSinceMs = -1
  protocolType: string | null = null
  /** The protocol of the current generation. */
  protocol: string | null = null
  generation = 0
  /** The group leader. Null if and only if the group has no members. */
  leaderId: string | null = null
  members = new Members()
  /** The topics that the members of the generation subscribe to, or null if unknown. */
  knownTopics: ReadonlySet<string> | null = null
  /** The hash of `knownTopics` when the generation began, or null after a failover. */
  topicsHash: bigint | null = null
  /** Whether a new member has joined during the current initial rebalance delay. */
  newMemberAdded = false
  /**
   * Whether the group's record in the log has members but no leader. Such a record indicates that the group must
   * rebalance, even after a coordinator failover.
   */
  isRebalanceDue = false
  /** The callback to run once the current step's record is appended. Null if no record is being written. */
  #whenAppended: (() => void) | null = null

  /** Creates a group without members. */
  constructor(groupId: string, environment: GroupEnvironment) {
    this.groupId = groupId
    this.environment = environment
  }

  /** Whether the group is in its initial rebalance delay. See `waitForFirstMembers` in `rebalance.ts`. */
  get isInFirstJoinPhase(): boolean {
    return this.phase === 'PreparingRebalance' && this.previousPhase === 'Empty'
  }

  /** Adds a member. The first member becomes the group leader. */
  add(member: ClassicMember, protocolType: string): void {
    if (this.members.count === 0) this.protocolType = protocolType
    assert(
      this.protocolType === protocolType,
      `All members of group "${this.groupId}" must have the same protocol type`,
    )
    this.members.add(member)
    this.leaderId ??= member.memberId
  }

  /** Removes a member. If it was the leader, the remaining member that joined earliest becomes the leader. */
  remove(member: ClassicMember): void {
    this.members.remove(member)
    if (this.leaderId !== member.memberId) return
    const [next] = this.members.all()
    this.leaderId = next?.memberId ?? null
  }

  /** Gives the member a new id. The member keeps all other state, including group leadership. */
  replace(member: ClassicMember, successor: ClassicMember): void {
    assert(member.groupInstanceId !== null, 'Only a static member can be assigned a new member id')
    assert(member.groupInstanceId === successor.groupInstanceId, 'A replaced static member must keep its instance id')
    const leads = this.leaderId === member.memberId
    this.members.remove(member)
    this.members.add(successor)
    if (leads) this.leaderId = successor.memberId
  }

  moveTo(phase: Phase, nowMs: number): void {
    assert(
      VALID_PREVIOUS_STATES[phase].includes(this.phase),
      `Invalid state transition of group "${this.groupId}" from ${this.phase} to ${phase}`,
    )
    this.previousPhase = this.phase
    this.phase = phase
    this.phaseSinceMs = nowMs
  }

  /**
   * Records that the current step writes a record for this group. In the same event loop turn, the log either rejects
   * the record, or appends it and `apply` is called.
   */
  beginWrite(whenAppended: () => void = () => {}): void {
    assert(this.#whenAppended === null, `Group "${this.groupId}" must write only one record at a time`)
    this.#whenAppended = whenAppended
  }

  /** Returns the callback passed to `beginWrite`. Returns null during log replay, when no write is in progress. */
  endWrite(): (() => void) | null {
    const whenAppended = this.#whenAppended
    this.#whenAppended = null
    return whenAppended
  }

  /** For tests: asserts the invariants that hold between events. */
  verify(): void {
    this.members.verify()
    const members = [...this.members.all()]
    const { phase, leaderId } = this
    assert(this.#whenAppended === null, 'No record write may be in progress between events')
    assert((leaderId === null) === (members.length === 0), 'Only an empty group may have no leader')
    assert(
      leaderId === null || this.members.get(leaderId) !== undefined,
      'The group leader must be a member of the group',
    )
    assert(
      (phase !== 'Empty' && phase !== 'Dead') || members.length === 0,
      `A group in state ${phase} must have no members`,
    )
    assert(phase === 'PreparingRebalance' || this.members.waitingCount === 0, `No JoinGroup may be pending in ${phase}`)
    const syncing = members.filter(({ waitingSync }) => waitingSync !== null)
    assert(phase === 'CompletingRebalance' || syncing.length === 0, `No SyncGroup may be pending in ${phase}`)
    for (const { memberId } of syncing)
      assert(
        !this.members.awaitedSyncs.has(memberId),
        'A member with a pending SyncGroup must not be in the awaited SyncGroup set',
      )
    const settled = phase === 'CompletingRebalance' || phase === 'Stable'
    for (const { isNew, terms } of settled ? members : []) {
      assert(!isNew, `No member may be marked as new in state ${phase}`)
      assert(
        terms.protocols.some(({ name }) => name === this.protocol),
        'All members must support the protocol of the generation',
      )
    }
  }
}
