/**
 * The persistent state of a streams group. Only `apply` changes it, both in normal operation and during replay. After
 * compaction, the records of a member can appear in any order, so no record depends on another.
 */
import { assert } from '@ottla/base'
import type { CoordinatorRecord } from '../../runtime/state-machine.ts'
import { FIRST_EPOCH } from '../group.ts'
import { type GroupRecord, type GroupRecordValue, groupTombstone } from '../group-records.ts'
import { assignmentOf, metadataOf, NOT_ASSIGNED, newMember, type StreamsMember } from './streams-member.ts'
import { eachTask, NO_TASKS, TASK_ROLES, type TaskRole, type Tasks, tasksFromList } from './tasks.ts'
import { requiredTopics, type Topology } from './topology.ts'

const NO_HOLDERS: readonly TaskHolder[] = []

/** Called when the topology starts or stops requiring a topic. */
export type TopicsListener = (topic: string, isNeeded: boolean) => void

export type AssignmentConfigs = readonly { readonly key: string; readonly value: string }[]

const NOT_VALIDATED = -1

export class StreamsGroupState {
  readonly groupId: string
  readonly members = new Map<string, StreamsMember>()
  /** Member ids by instance id. */
  readonly staticMembers = new Map<string, string>()
  readonly targets = new Map<string, Tasks>()
  readonly holders = new TaskHolders()
  topology: Topology | null = null
  groupEpoch = FIRST_EPOCH
  /** The hash of the required topics' metadata at the group's epoch. */
  metadataHash = 0n
  /** The topology epoch, if all topics of the topology existed when the group epoch was last bumped. */
  validatedTopologyEpoch = NOT_VALIDATED
  /** The settings with which the last target assignment was computed. */
  assignmentConfigs: AssignmentConfigs = []
  assignmentEpoch = FIRST_EPOCH
  readonly #topicsChanged: TopicsListener

  constructor(groupId: string, topicsChanged: TopicsListener) {
    this.groupId = groupId
    this.#topicsChanged = topicsChanged
  }

  /** Whether tasks can be assigned. */
  get isReady(): boolean {
    return this.topology !== null && this.topology.epoch === this.validatedTopologyEpoch
  }

  staticMember(instanceId: string): StreamsMember | undefined {
    return this.members.get(this.staticMembers.get(instanceId) ?? '')
  }

  targetOf(memberId: string): Tasks {
    return this.targets.get(memberId) ?? NO_TASKS
  }

  apply(record: GroupRecord): void {
    switch (record.type) {
      case 'streamsGroupMetadata':
        this.groupEpoch = record.value?.epoch ?? FIRST_EPOCH
        this.metadataHash = record.value?.metadataHash ?? 0n
        this.validatedTopologyEpoch = record.value?.validatedTopologyEpoch ?? NOT_VALIDATED
        this.assignmentConfigs = record.value?.lastAssignmentConfigs ?? []
        return
      case 'streamsGroupTopology':
        return this.#setTopology(record.value)
      case 'streamsGroupMemberMetadata':
        return this.#put(record.key.memberId, record.value === null ? null : metadataOf(record.value))
      case 'streamsGroupCurrentMemberAssignment':
        if (record.value === null && !this.members.has(record.key.memberId)) return
        return this.#put(record.key.memberId, record.value === null ? NOT_ASSIGNED : assignmentOf(record.value))
      case 'streamsGroupTargetAssignmentMetadata':
        this.assignmentEpoch = record.value?.assignmentEpoch ?? FIRST_EPOCH
        return
      case 'streamsGroupTargetAssignmentMember':
        if (record.value === null) this.targets.delete(record.key.memberId)
        else this.targets.set(record.key.memberId, targetFrom(record.value))
        return
      default:
        return
    }
  }

  /**
   * The tombstones that remove the group from the log. The group's own tombstone comes last, so that no reader finds
   * members without their group.
   */
  tombstones(): CoordinatorRecord[] {
    const { groupId } = this
    // Include the member ids from the target assignments, because compaction may have left a target assignment without
    // its member.
    const memberIds = new Set([...this.members.keys(), ...this.targets.keys()])
    return [
      ...[...memberIds].flatMap((memberId) => memberTombstones({ groupId, memberId })),
      groupTombstone('streamsGroupTargetAssignmentMetadata', { groupId }),
      groupTombstone('streamsGroupTopology', { groupId }),
      groupTombstone('streamsGroupMetadata', { groupId }),
    ]
  }

  /**
   * For tests and the simulator: asserts the invariants that hold between events. A log written by Kafka may violate
   * them.
   */
  verify(): void {
    assert(this.assignmentEpoch <= this.groupEpoch, 'The assignment epoch must not exceed the group epoch')
    const owners = new Map<string, string>()
    for (const { memberId, instanceId, epoch, assigned, revoking } of this.members.values()) {
      assert(epoch <= this.groupEpoch, `The epoch of member "${memberId}" must not exceed the group epoch`)
      assert(
        instanceId === null || this.staticMembers.get(instanceId) === memberId,
        'An instance id must map to its member',
      )
      for (const [subtopologyId, partition] of [...eachTask(assigned.active), ...eachTask(revoking.active)]) {
        const task = `${subtopologyId}_${partition}`
        assert(!owners.has(task), `Task ${task} is active on both "${owners.get(task)}" and "${memberId}"`)
        owners.set(task, memberId)
      }
    }
    for (const memberId of this.staticMembers.values())
      assert(this.members.has(memberId), 'Each static member id must belong to a member')
  }

  #setTopology(topology: Topology | null): void {
    const before = this.topology === null ? new Set<string>() : requiredTopics(this.topology)
    const now = topology === null ? new Set<string>() : requiredTopics(topology)
    this.topology = topology
    for (const topic of now.difference(before)) this.#topicsChanged(topic, true)
    for (const topic of before.difference(now)) this.#topicsChanged(topic, false)
  }

  /** Applies the change to the member, or removes the member if `change` is null. */
  #put(memberId: string, change: Partial<StreamsMember> | null): void {
    const before = this.members.get(memberId)
    if (before !== undefined) {
      this.holders.release(memberId, before.assigned)
      this.holders.release(memberId, before.revoking)
      const { instanceId } = before
      if (instanceId !== null && this.staticMembers.get(instanceId) === memberId) this.staticMembers.delete(instanceId)
    }
    if (change === null) {
      this.members.delete(memberId)
      return
    }
    const now = { ...(before ?? { ...newMember(memberId), ...NOT_ASSIGNED }), ...change }
    this.members.set(memberId, now)
    this.holders.take(memberId, now.assigned)
    this.holders.take(memberId, now.revoking)
    if (now.instanceId !== null) this.staticMembers.set(now.instanceId, memberId)
  }
}

/** Kafka's names of the group states. */
export type StreamsGroupPhase = 'Empty' | 'NotReady' | 'Assigning' | 'Reconciling' | 'Stable'

export function phaseOf({ members, isReady, groupEpoch, assignmentEpoch }: StreamsGroupState): StreamsGroupPhase {
  if (members.size === 0) return 'Empty'
  if (!isReady) return 'NotReady'
  if (groupEpoch > assignmentEpoch) return 'Assigning'
  const isSettled = members.values().every(({ state, epoch }) => state === 'stable' && epoch === assignmentEpoch)
  return isSettled ? 'Stable' : 'Reconciling'
}

function targetFrom(value: GroupRecordValue<'streamsGroupTargetAssignmentMember'>): Tasks {
  return {
    active: tasksFromList(value.activeTasks),
    standby: tasksFromList(value.standbyTasks),
    warmup: tasksFromList(value.warmupTasks),
  }
}

export function memberTombstones(key: { readonly groupId: string; readonly memberId: string }): CoordinatorRecord[] {
  return [
    groupTombstone('streamsGroupCurrentMemberAssignment', key),
    groupTombstone('streamsGroupTargetAssignmentMember', key),
    groupTombstone('streamsGroupMemberMetadata', key),
  ]
}

interface TaskHolder {
  readonly memberId: string
  readonly role: TaskRole
}

/**
 * The members that own each task of a group, and in which role. A member owns a task until it acknowledges the
 * revocation.
 */
class TaskHolders {
  readonly #holders = new Map<string, Map<number, readonly TaskHolder[]>>()

  of(subtopologyId: string, partition: number): readonly TaskHolder[] {
    return this.#holders.get(subtopologyId)?.get(partition) ?? NO_HOLDERS
  }

  take(memberId: string, tasks: Tasks): void {
    this.#change(tasks, (holders, role) => [...holders, { memberId, role }])
  }

  release(memberId: string, tasks: Tasks): void {
    this.#change(tasks, (holders, role) => {
      const at = holders.findIndex((holder) => holder.memberId === memberId && holder.role === role)
      return at === -1 ? holders : holders.toSpliced(at, 1)
    })
  }

  #change(tasks: Tasks, change: (holders: readonly TaskHolder[], role: TaskRole) => readonly TaskHolder[]): void {
    for (const role of TASK_ROLES) {
      for (const [subtopologyId, partition] of eachTask(tasks[role])) {
        const ofSubtopology = this.#holders.get(subtopologyId) ?? new Map<number, readonly TaskHolder[]>()
        const holders = change(ofSubtopology.get(partition) ?? NO_HOLDERS, role)
        if (holders.length === 0) ofSubtopology.delete(partition)
        else ofSubtopology.set(partition, holders)
        if (ofSubtopology.size === 0) this.#holders.delete(subtopologyId)
        else this.#holders.set(subtopologyId, ofSubtopology)
      }
    }
  }
}
