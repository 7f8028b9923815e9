/**
 * Moves a member of a streams group one step towards its target. A pure function: returns the member with its next
 * tasks, or the same member if it cannot make progress.
 *
 * First the member revokes the tasks that are not in its target, and stays in its epoch until it has reported the
 * revocation (`unrevoked`). Then it receives the target epoch and the tasks that are free (`stable` if all are,
 * otherwise `unreleased`).
 *
 * A task that only changes its role on the same member keeps its local state:
 * - active to standby: the member receives the standby task immediately, and revokes the active task.
 * - standby to active: the member keeps the standby task until it receives the active task.
 * - between standby and warm-up: the role changes immediately.
 */
import { ProtocolError } from '@ottla/protocol'
import { countOf, haveCommon, without } from '../assignors/topic-partitions.ts'
import { type StreamsMember, withTasks } from './streams-member.ts'
import {
  common,
  eachTask,
  NO_TASKS,
  TASK_ROLES,
  type TaskIds,
  type TaskRole,
  type Tasks,
  taskCount,
  unionOf,
} from './tasks.ts'

export interface TaskTarget {
  readonly epoch: number
  readonly tasks: Tasks
  /** Whether the member may be assigned the task in this role now, given the tasks that other members still own. */
  isFree(role: TaskRole, subtopologyId: string, partition: number): boolean
}

/** `owned` contains the tasks that the member reports, or is null if the request omits them. */
export function reconcileTasks(member: StreamsMember, target: TaskTarget, owned: Tasks | null): StreamsMember {
  switch (member.state) {
    case 'stable':
      return member.epoch === target.epoch ? member : computeNextAssignment(member, target, owned)
    case 'unrevoked':
      return ownsRevokedTasks(owned, member.revoking) ? member : computeNextAssignment(member, target, owned)
    case 'unreleased':
      return computeNextAssignment(member, target, owned)
    case 'unknown':
      // A newer version wrote a state that this version does not recognize. The member must rejoin without tasks.
      if (owned === null || taskCount(owned) > 0) throw new ProtocolError('FENCED_MEMBER_EPOCH', UNKNOWN_STATE)
      return computeNextAssignment(member, target, owned)
  }
}

const UNKNOWN_STATE =
  'The streams group member is in a unknown state. The member must abandon all its tasks and rejoin.'

function computeNextAssignment(member: StreamsMember, target: TaskTarget, owned: Tasks | null): StreamsMember {
  const { assigned: has } = member
  const { tasks: wanted } = target
  const revoking = {
    active: without(has.active, wanted.active),
    standby: without(has.standby, unionOf(wanted.active, wanted.standby, wanted.warmup)),
    warmup: without(has.warmup, unionOf(wanted.active, wanted.standby, wanted.warmup)),
  }
  const retained = {
    active: common(has.active, wanted.active),
    standby: common(unionOf(has.active, has.standby, has.warmup), wanted.standby),
    warmup: common(unionOf(has.active, has.standby, has.warmup), wanted.warmup),
  }
  if (ownsRevokedTasks(owned, revoking)) {
    const assigned = withPromoted(member, retained, wanted.active)
    return withTasks(member, { epoch: member.epoch, state: 'unrevoked', assigned, revoking })
  }
  const granted = {
    active: unionOf(retained.active, freeOf('active', retained, target)),
    standby: unionOf(retained.standby, freeOf('standby', retained, target)),
    warmup: unionOf(retained.warmup, freeOf('warmup', retained, target)),
  }
  const isComplete = TASK_ROLES.every((role) => countOf(granted[role]) === countOf(wanted[role]))
  const assigned = withPromoted(member, granted, without(wanted.active, granted.active))
  const state = isComplete ? 'stable' : 'unreleased'
  return withTasks(member, { epoch: target.epoch, state, assigned, revoking: NO_TASKS })
}

/**
 * Adds the standby and warm-up tasks that await promotion. `awaited` contains the active tasks that the member will
 * receive later; the member keeps its local state for them until then.
 */
function withPromoted({ assigned }: StreamsMember, tasks: Tasks, awaited: TaskIds): Tasks {
  const { active, standby, warmup } = tasks
  return {
    active,
    standby: unionOf(standby, common(assigned.standby, awaited)),
    warmup: unionOf(warmup, common(assigned.warmup, awaited)),
  }
}

function freeOf(role: TaskRole, retained: Tasks, { tasks, isFree }: TaskTarget): TaskIds {
  const free = new Map<string, Set<number>>()
  for (const [subtopologyId, partition] of eachTask(without(tasks[role], retained[role]))) {
    if (!isFree(role, subtopologyId, partition)) continue
    free.set(subtopologyId, (free.get(subtopologyId) ?? new Set()).add(partition))
  }
  return free
}

/** A member that does not report its tasks is assumed to still own all of them. */
function ownsRevokedTasks(owned: Tasks | null, revoking: Tasks): boolean {
  if (taskCount(revoking) === 0) return false
  return owned === null || TASK_ROLES.some((role) => haveCommon(owned[role], revoking[role]))
}
