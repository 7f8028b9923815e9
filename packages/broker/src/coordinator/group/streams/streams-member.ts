/**
 * A streams group member as stored in the log, represented as an immutable value. This file also converts between
 * records and values.
 */
import {
  type AssignmentEpochs,
  assignmentEpoch,
  epochsFromList,
  NO_EPOCHS,
  retainedEpochs,
} from '../consumer/assignment-epochs.ts'
import type { GroupRecordValue } from '../group-records.ts'
import { areSameTasks, eachRole, NO_TASKS, type TaskIds, type Tasks, tasksFromList, tasksToList } from './tasks.ts'

/** The endpoint at which the member serves interactive queries from other instances. */
export interface UserEndpoint {
  readonly host: string
  readonly port: number
}

/** The metadata that a member reports about itself. */
export interface StreamsMemberMetadata {
  readonly instanceId: string | null
  readonly rackId: string | null
  readonly clientId: string
  readonly clientHost: string
  readonly rebalanceTimeoutMs: number
  /** The epoch of the topology that the member runs. */
  readonly topologyEpoch: number
  /**
   * The id of the member's process. Members of one process share a state directory, so they must not own the same task.
   */
  readonly processId: string
  readonly userEndpoint: UserEndpoint | null
  /** The client tags, sorted by key. */
  readonly clientTags: readonly { readonly key: string; readonly value: string }[]
}

/**
 * `stable`: the member has its target, or has not been notified of a new one yet. `unrevoked`: it has to revoke tasks
 * first. `unreleased`: it is at the target epoch and waits for tasks that other members still own. `unknown`: a newer
 * version wrote the state.
 */
export type StreamsMemberState = 'stable' | 'unrevoked' | 'unreleased' | 'unknown'

/** The tasks that were sent to a member. */
export interface CurrentTasks {
  readonly epoch: number
  /**
   * The member's previous epoch. It is accepted in place of `epoch`, because the response with the new epoch may have
   * been lost.
   */
  readonly previousEpoch: number
  readonly state: StreamsMemberState
  readonly assigned: Tasks
  /** The tasks pending revocation. The member owns them until it acknowledges the revocation. */
  readonly revoking: Tasks
  /** The assignment epochs of the active tasks. */
  readonly since: AssignmentEpochs
}

export interface StreamsMember extends StreamsMemberMetadata, CurrentTasks {
  readonly memberId: string
}

export function newMember(memberId: string): StreamsMember {
  return {
    memberId,
    instanceId: null,
    rackId: null,
    clientId: '',
    clientHost: '',
    rebalanceTimeoutMs: -1,
    topologyEpoch: -1,
    processId: '',
    userEndpoint: null,
    clientTags: [],
    ...NOT_ASSIGNED,
    epoch: 0,
    previousEpoch: 0,
  }
}

export const NOT_ASSIGNED: CurrentTasks = {
  epoch: -1,
  previousEpoch: -1,
  state: 'stable',
  assigned: NO_TASKS,
  revoking: NO_TASKS,
  since: NO_EPOCHS,
}

export function isSameMetadata(left: StreamsMemberMetadata, right: StreamsMemberMetadata): boolean {
  return (
    left.instanceId === right.instanceId &&
    left.clientId === right.clientId &&
    left.clientHost === right.clientHost &&
    left.rebalanceTimeoutMs === right.rebalanceTimeoutMs &&
    isSameEndpoint(left.userEndpoint, right.userEndpoint) &&
    isSameForAssignor(left, right)
  )
}

/** Whether the metadata of two members is equal in every field that a target assignment may depend on. */
export function isSameForAssignor(left: StreamsMemberMetadata, right: StreamsMemberMetadata): boolean {
  const [ours, theirs] = [left.clientTags, right.clientTags]
  return (
    left.topologyEpoch === right.topologyEpoch &&
    left.rackId === right.rackId &&
    left.processId === right.processId &&
    ours.length === theirs.length &&
    ours.every(({ key, value }, at) => key === theirs[at]!.key && value === theirs[at]!.value)
  )
}

export function isSameEndpoint(left: UserEndpoint | null, right: UserEndpoint | null): boolean {
  return left?.host === right?.host && left?.port === right?.port
}

export function isSameAssignment(left: CurrentTasks, right: CurrentTasks): boolean {
  return (
    left.epoch === right.epoch &&
    left.state === right.state &&
    areSameTasks(left.assigned, right.assigned) &&
    areSameTasks(left.revoking, right.revoking)
  )
}

/** The member's active tasks, in the representation that assignment-epochs.ts uses for partitions. */
function ownerOf({ epoch, assigned, revoking, since }: CurrentTasks) {
  return { epoch, assigned: assigned.active, revoking: revoking.active, since }
}

/** The epoch at which the active task was assigned to the member, or null if the member does not own it. */
export function activeSince(member: CurrentTasks, subtopologyId: string, partition: number): number | null {
  return assignmentEpoch(ownerOf(member), subtopologyId, partition)
}

/** Returns the member with new tasks. Its current epoch becomes the previous epoch. */
export function withTasks(member: StreamsMember, next: Omit<CurrentTasks, 'previousEpoch' | 'since'>): StreamsMember {
  const since = retainedEpochs(ownerOf(member), ownerOf({ ...member, ...next }))
  return { ...member, ...next, previousEpoch: member.epoch, since }
}

type MetadataValue = GroupRecordValue<'streamsGroupMemberMetadata'>
type AssignmentValue = GroupRecordValue<'streamsGroupCurrentMemberAssignment'>

export function metadataOf(value: MetadataValue): StreamsMemberMetadata {
  return { ...value, clientTags: sortedTags(value.clientTags) }
}

export function metadataValue(member: StreamsMemberMetadata): MetadataValue {
  const { instanceId, rackId, clientId, clientHost, rebalanceTimeoutMs, topologyEpoch, processId, userEndpoint } =
    member
  const clientTags = [...member.clientTags]
  return {
    instanceId,
    rackId,
    clientId,
    clientHost,
    rebalanceTimeoutMs,
    topologyEpoch,
    processId,
    userEndpoint,
    clientTags,
  }
}

/** If a tag occurs more than once, its last value is used. */
export function sortedTags(tags: StreamsMemberMetadata['clientTags']): StreamsMemberMetadata['clientTags'] {
  const byKey = new Map(tags.map((tag) => [tag.key, tag]))
  return [...byKey.values()].sort((left, right) => (left.key < right.key ? -1 : 1))
}

export function assignmentOf(value: AssignmentValue): CurrentTasks {
  const active = [...value.activeTasks, ...value.activeTasksPendingRevocation]
  return {
    epoch: value.memberEpoch,
    previousEpoch: value.previousMemberEpoch,
    state: STATES.get(value.state) ?? 'unknown',
    assigned: {
      active: tasksFromList(value.activeTasks),
      standby: tasksFromList(value.standbyTasks),
      warmup: tasksFromList(value.warmupTasks),
    },
    revoking: {
      active: tasksFromList(value.activeTasksPendingRevocation),
      standby: tasksFromList(value.standbyTasksPendingRevocation),
      warmup: tasksFromList(value.warmupTasksPendingRevocation),
    },
    since: epochsFromList(
      active.map(({ subtopologyId: topicId, ...rest }) => ({ topicId, ...rest })),
      value.memberEpoch,
    ),
  }
}

export function assignmentValue(member: CurrentTasks): AssignmentValue {
  const [assigned, revoking] = [member.assigned, member.revoking].map((tasks) =>
    eachRole((role) => (role === 'active' ? withEpochs(member, tasks.active) : plain(tasksToList(tasks[role])))),
  )
  return {
    memberEpoch: member.epoch,
    previousMemberEpoch: member.previousEpoch,
    state: STATE_CODES[member.state],
    activeTasks: assigned!.active,
    standbyTasks: assigned!.standby,
    warmupTasks: assigned!.warmup,
    activeTasksPendingRevocation: revoking!.active,
    standbyTasksPendingRevocation: revoking!.standby,
    warmupTasksPendingRevocation: revoking!.warmup,
  }
}

type StoredTasks = AssignmentValue['activeTasks']

function withEpochs(member: CurrentTasks, tasks: TaskIds): StoredTasks {
  return tasksToList(tasks).map(({ subtopologyId, partitions }) => ({
    subtopologyId,
    partitions,
    // Clamp the epoch to 0, because a static member that has left temporarily has a negative epoch.
    assignmentEpochs: partitions.map((partition) => Math.max(0, activeSince(member, subtopologyId, partition)!)),
  }))
}

function plain(tasks: ReturnType<typeof tasksToList>): StoredTasks {
  return tasks.map((one) => ({ ...one, assignmentEpochs: null }))
}

const STATE_CODES: Readonly<Record<StreamsMemberState, number>> = {
  stable: 1,
  unrevoked: 2,
  unreleased: 3,
  unknown: 127,
}
const STATES: ReadonlyMap<number, StreamsMemberState> = new Map(
  Object.entries(STATE_CODES).map(([state, code]) => [code, state as StreamsMemberState]),
)
