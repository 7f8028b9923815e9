/** The changes that one event makes to a streams group: to its members, its topology and its epoch. */
import { groupRecord } from '../group-records.ts'
import { type MemberRecords, MembersDraft } from '../members-draft.ts'
import { type AssignmentConfigs, memberTombstones, type StreamsGroupState } from './streams-group-state.ts'
import { assignmentValue, metadataValue, type StreamsMember } from './streams-member.ts'
import { type TaskRole, type Tasks, tasksToList } from './tasks.ts'
import type { Topology } from './topology.ts'

const RECORDS: MemberRecords<StreamsMember, Tasks> = {
  metadata: (key, member) => groupRecord('streamsGroupMemberMetadata', key, metadataValue(member)),
  target: (key, { active, standby, warmup }) =>
    groupRecord('streamsGroupTargetAssignmentMember', key, {
      activeTasks: tasksToList(active),
      standbyTasks: tasksToList(standby),
      warmupTasks: tasksToList(warmup),
    }),
  assignment: (key, member) => groupRecord('streamsGroupCurrentMemberAssignment', key, assignmentValue(member)),
  tombstones: memberTombstones,
  targetEpoch: (groupId, assignmentEpoch) =>
    groupRecord('streamsGroupTargetAssignmentMetadata', { groupId }, { assignmentEpoch }),
}

/** The inputs that a group epoch was computed from. */
export interface EpochInputs {
  readonly metadataHash: bigint
  readonly validatedTopologyEpoch: number
  readonly assignmentConfigs: AssignmentConfigs
}

export class StreamsGroupDraft extends MembersDraft<StreamsMember, Tasks> {
  readonly state: StreamsGroupState

  constructor(state: StreamsGroupState) {
    super(state, RECORDS)
    this.state = state
  }

  putTopology(topology: Topology): void {
    this.records.push(groupRecord('streamsGroupTopology', { groupId: this.state.groupId }, topology))
  }

  bumpGroupEpoch({ metadataHash, validatedTopologyEpoch, assignmentConfigs }: EpochInputs): void {
    const value = {
      epoch: this.raiseGroupEpoch(),
      metadataHash,
      validatedTopologyEpoch,
      lastAssignmentConfigs: [...assignmentConfigs],
    }
    this.records.push(groupRecord('streamsGroupMetadata', { groupId: this.state.groupId }, value))
  }

  /**
   * Whether the member may be assigned the task in this role. A task has at most one active owner, and at most one
   * owner per process in any role, because the members of a process share the task's state directory.
   */
  isFree(
    { memberId, processId }: StreamsMember,
    role: TaskRole,
    [subtopologyId, partition]: [string, number],
  ): boolean {
    return this.state.holders.of(subtopologyId, partition).every((holder) => {
      if (holder.memberId === memberId || this.isRemoved(holder.memberId)) return true
      if (role === 'active' && holder.role === 'active') return false
      return this.state.members.get(holder.memberId)?.processId !== processId
    })
  }
}
