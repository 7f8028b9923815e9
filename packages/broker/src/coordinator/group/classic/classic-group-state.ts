/**
 * Owns what a classic group keeps between two events, and the changes from one phase to the next.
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
 * Kafka's names of the group states. PreparingRebalance is the join phase. In CompletingRebalance the members wait for the SyncGroup of
 * the group leader. Dead: the group was unloaded or removed from the log.
 */
export type Phase = 'Empty' | 'PreparingRebalance' | 'CompletingRebalance' | 'Stable' | 'Dead'

const COMES_FROM: Readonly<Record<Phase, readonly Phase[]>> = {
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
  /** Wall clock of the last change of phase; -1 if it is not known. */
  phaseSinceMs = -1
  protocolType: string | null = null
  /** The protocol of the current generation. */
  protocol: string | null = null
  generation = 0
  /** The group leader. Null exactly if there are no members. */
  leaderId: string | null = null
  members = new Members()
  /** The topics of all members of the generation. Null if they are not known. */
  knownTopics: ReadonlySet<string> | null = null
  /** Whether a member has joined during the current delay of the first join phase. */
  hasNewcomer = false
  /** The log has the group with members but without a leader. So a rebalance is due, also for the next coordinator. */
  isRebalanceDue = false
  /** What remains to be done when the record of the present step is in the log. Null if no record is being written. */
  #whenAppended: (() => void) | null = null

  /** A group without members. */
  constructor(groupId: string, environment: GroupEnvironment) {
    this.groupId = groupId
    this.environment = environment
  }

  /** Whether an empty group waits for its first members: see `waitForFirstMembers` in `rebalance.ts`. */
  get isInFirstJoinPhase(): boolean {
    return this.phase === 'PreparingRebalance' && this.previousPhase === 'Empty'
  }

  /** The first member becomes the group leader. */
  add(member: ClassicMember, protocolType: string): void {
    if (this.members.count === 0) this.protocolType = protocolType
    assert(this.protocolType === protocolType, `Group "${this.groupId}" has one protocol type`)
    this.members.add(member)
    this.leaderId ??= member.memberId
  }

  /** If the leader leaves, the member that joined first among the others leads. */
  remove(member: ClassicMember): void {
    this.members.remove(member)
    if (this.leaderId !== member.memberId) return
    const [next] = this.members.all()
    this.leaderId = next?.memberId ?? null
  }

  /** Gives the member a new id. It keeps everything else, also the lead. */
  replace(member: ClassicMember, successor: ClassicMember): void {
    assert(member.groupInstanceId !== null, 'Only a static member gets a new id')
    assert(member.groupInstanceId === successor.groupInstanceId, 'A static member keeps its instance id')
    const leads = this.leaderId === member.memberId
    this.members.remove(member)
    this.members.add(successor)
    if (leads) this.leaderId = successor.memberId
  }

  moveTo(phase: Phase, nowMs: number): void {
    assert(COMES_FROM[phase].includes(this.phase), `Group "${this.groupId}" does not go from ${this.phase} to ${phase}`)
    this.previousPhase = this.phase
    this.phase = phase
    this.phaseSinceMs = nowMs
  }

  /** The present step has a record of this group. In the same turn the log takes it, and `apply` is called, or refuses it. */
  beginWrite(whenAppended: () => void = () => {}): void {
    assert(this.#whenAppended === null, `Group "${this.groupId}" writes one record at a time`)
    this.#whenAppended = whenAppended
  }

  /** Returns the function of `beginWrite`. Null if this coordinator has not written the record: it replays the log. */
  endWrite(): (() => void) | null {
    const whenAppended = this.#whenAppended
    this.#whenAppended = null
    return whenAppended
  }

  /** For tests: asserts what must be true between two events. */
  verify(): void {
    this.members.verify()
    const members = [...this.members.all()]
    const { phase, leaderId } = this
    assert(this.#whenAppended === null, 'No record is being written between events')
    assert((leaderId === null) === (members.length === 0), 'A group with members has a leader')
    assert(leaderId === null || this.members.get(leaderId) !== undefined, 'The leader is a member')
    assert((phase !== 'Empty' && phase !== 'Dead') || members.length === 0, `${phase} has no members`)
    assert(phase === 'PreparingRebalance' || this.members.waitingCount === 0, `No member waits for a join in ${phase}`)
    const syncing = members.filter(({ waitingSync }) => waitingSync !== null)
    assert(phase === 'CompletingRebalance' || syncing.length === 0, `No member waits for a sync in ${phase}`)
    for (const { memberId } of syncing)
      assert(!this.members.awaitedSyncs.has(memberId), 'A member that waits for a sync has sent one')
    const settled = phase === 'CompletingRebalance' || phase === 'Stable'
    for (const { isNew, terms } of settled ? members : []) {
      assert(!isNew, `No member is new in ${phase}`)
      assert(
        terms.protocols.some(({ name }) => name === this.protocol),
        'All support the protocol of the generation',
      )
    }
  }
}
