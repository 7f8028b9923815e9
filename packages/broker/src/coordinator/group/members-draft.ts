/**
 * The changes that one event makes to the members of a group with server-side assignment: the records, and the members
 * as they will be once the records are applied. Later decisions within the same event see these changes. The group's
 * own state does not change until the records are appended.
 */
import { assert } from '@ottla/base'
import type { CoordinatorRecord } from '../runtime/state-machine.ts'
import { type AssignmentEpochs, NO_EPOCHS } from './consumer/assignment-epochs.ts'

/** The group state before the changes. */
export interface DraftedState<Member, Target> {
  readonly groupId: string
  readonly members: ReadonlyMap<string, Member>
  readonly groupEpoch: number
  readonly assignmentEpoch: number
  targetOf(memberId: string): Target
}

export interface MemberKey {
  readonly groupId: string
  readonly memberId: string
}

/** Builds the records for one group type. */
export interface MemberRecords<Member, Target> {
  metadata(key: MemberKey, member: Member): CoordinatorRecord
  target(key: MemberKey, target: Target): CoordinatorRecord
  assignment(key: MemberKey, member: Member): CoordinatorRecord
  /**
   * The tombstones that remove a member. The metadata tombstone comes last, so that a reader of an incomplete log never
   * finds an assignment without its member.
   */
  tombstones(key: MemberKey): CoordinatorRecord[]
  /** Builds the record that marks the target assignment as complete for the epoch. */
  targetEpoch(groupId: string, assignmentEpoch: number): CoordinatorRecord
}

interface AssignedMember {
  readonly memberId: string
  readonly epoch: number
  readonly previousEpoch: number
  readonly since: AssignmentEpochs
}

export class MembersDraft<Member extends AssignedMember, Target> {
  readonly records: CoordinatorRecord[] = []
  readonly #state: DraftedState<Member, Target>
  readonly #forms: MemberRecords<Member, Target>
  readonly #put = new Map<string, Member>()
  readonly #removed = new Map<string, Member>()
  readonly #targets = new Map<string, Target>()
  #groupEpoch: number
  #assignmentEpoch: number

  constructor(state: DraftedState<Member, Target>, forms: MemberRecords<Member, Target>) {
    this.#state = state
    this.#forms = forms
    this.#groupEpoch = state.groupEpoch
    this.#assignmentEpoch = state.assignmentEpoch
  }

  get groupEpoch(): number {
    return this.#groupEpoch
  }

  get assignmentEpoch(): number {
    return this.#assignmentEpoch
  }

  putMetadata(member: Member): void {
    this.#put.set(member.memberId, member)
    this.records.push(this.#forms.metadata(this.#keyOf(member.memberId), member))
  }

  putTarget(memberId: string, target: Target): void {
    this.#targets.set(memberId, target)
    this.records.push(this.#forms.target(this.#keyOf(memberId), target))
  }

  putAssignment(member: Member): void {
    this.#put.set(member.memberId, member)
    this.records.push(this.#forms.assignment(this.#keyOf(member.memberId), member))
  }

  remove(member: Member): void {
    const { memberId } = member
    assert(this.#state.members.has(memberId), `Member "${memberId}" must exist to be removed`)
    this.#removed.set(memberId, member)
    this.#put.delete(memberId)
    this.records.push(...this.#forms.tombstones(this.#keyOf(memberId)))
  }

  /**
   * Handles a static member that rejoins with a new id. The member inherits the target and the assignment that it had
   * before it left (KIP-345), and its epoch is reset to 0 so that it receives the full assignment.
   */
  replace(holder: Member, memberId: string): Member {
    const target = this.targetOf(holder.memberId)
    const member = { ...holder, memberId, epoch: 0, previousEpoch: 0, since: NO_EPOCHS }
    this.remove(holder)
    this.putMetadata(member)
    this.putTarget(memberId, target)
    this.putAssignment(member)
    return member
  }

  /**
   * Bumps the group epoch. The caller must write the record of the new epoch, because that record differs between group
   * types.
   */
  protected raiseGroupEpoch(): number {
    this.#groupEpoch++
    return this.#groupEpoch
  }

  /** Marks the target assignment as complete for the group's epoch. */
  finishTarget(): void {
    this.#assignmentEpoch = this.#groupEpoch
    this.records.push(this.#forms.targetEpoch(this.#state.groupId, this.#assignmentEpoch))
  }

  memberCount(): number {
    let count = this.#state.members.size
    for (const id of this.#removed.keys()) if (!this.#put.has(id)) count--
    for (const id of this.#put.keys()) if (!this.#state.members.has(id)) count++
    return count
  }

  *members(): Generator<Member> {
    for (const [id, member] of this.#state.members) {
      const put = this.#put.get(id)
      if (put !== undefined) yield put
      else if (!this.#removed.has(id)) yield member
    }
    for (const [id, member] of this.#put) if (!this.#state.members.has(id)) yield member
  }

  targetOf(memberId: string): Target {
    return this.#targets.get(memberId) ?? this.#state.targetOf(memberId)
  }

  /** Whether this event removes the member. */
  isRemoved(memberId: string): boolean {
    return this.#removed.has(memberId)
  }

  /** Yields each changed member, before and after the change. */
  protected *changedMembers(): Generator<{ readonly before: Member | undefined; readonly now: Member | undefined }> {
    for (const id of new Set([...this.#removed.keys(), ...this.#put.keys()])) {
      yield { before: this.#state.members.get(id), now: this.#put.get(id) }
    }
  }

  #keyOf(memberId: string): MemberKey {
    return { groupId: this.#state.groupId, memberId }
  }
}
