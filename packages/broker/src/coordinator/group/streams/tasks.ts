/**
 * The tasks of a Kafka Streams application: pure functions, and conversions to and from the lists in records and
 * responses. A task is one partition of the topics that a subtopology reads. A member owns a task in one of three
 * roles.
 */
import { areSame, countOf, union } from '../assignors/topic-partitions.ts'

/**
 * Task ids by subtopology. Immutable; subtopologies without tasks are omitted. The functions for topic partitions also
 * work on tasks.
 */
export type TaskIds = ReadonlyMap<string, ReadonlySet<number>>

/**
 * An `active` task processes records, and has exactly one owner. A `standby` task maintains a replica of the task's
 * state. A `warmup` task restores the state in order to become active later.
 */
export interface Tasks {
  readonly active: TaskIds
  readonly standby: TaskIds
  readonly warmup: TaskIds
}

export type TaskRole = keyof Tasks

export const TASK_ROLES: readonly TaskRole[] = ['active', 'standby', 'warmup']

const NONE: TaskIds = new Map()

export const NO_TASKS: Tasks = { active: NONE, standby: NONE, warmup: NONE }

/** The representation used in protocol messages. */
export type TaskList = readonly { readonly subtopologyId: string; readonly partitions: readonly number[] }[]

export function tasksFromList(list: TaskList): TaskIds {
  const all = new Map<string, ReadonlySet<number>>()
  for (const { subtopologyId, partitions } of list) {
    if (partitions.length > 0) all.set(subtopologyId, new Set([...(all.get(subtopologyId) ?? []), ...partitions]))
  }
  return all
}

/** Sorted by subtopology and partition. */
export function tasksToList(all: TaskIds): { subtopologyId: string; partitions: number[] }[] {
  return Array.from(all, ([subtopologyId, partitions]) => ({
    subtopologyId,
    partitions: [...partitions].sort((left, right) => left - right),
  })).sort((left, right) => (left.subtopologyId < right.subtopologyId ? -1 : 1))
}

export function eachRole<T>(make: (role: TaskRole) => T): Record<TaskRole, T> {
  return { active: make('active'), standby: make('standby'), warmup: make('warmup') }
}

export function areSameTasks(left: Tasks, right: Tasks): boolean {
  return left === right || TASK_ROLES.every((role) => areSame(left[role], right[role]))
}

export function taskCount(tasks: Tasks): number {
  return TASK_ROLES.reduce((sum, role) => sum + countOf(tasks[role]), 0)
}

/** Returns the intersection of two sets of tasks. */
export function common(all: TaskIds, some: TaskIds): TaskIds {
  const left = Array.from(all, ([id, partitions]) => [id, partitions.intersection(some.get(id) ?? new Set())] as const)
  return new Map(left.filter(([, partitions]) => partitions.size > 0))
}

export function unionOf(...all: readonly TaskIds[]): TaskIds {
  return all.reduce(union, NONE)
}

export function* eachTask(all: TaskIds): Generator<readonly [subtopologyId: string, partition: number]> {
  for (const [subtopologyId, partitions] of all) for (const partition of partitions) yield [subtopologyId, partition]
}

/** The tasks as the three lists of a response. */
export function taskLists({ active, standby, warmup }: Tasks) {
  return { activeTasks: tasksToList(active), standbyTasks: tasksToList(standby), warmupTasks: tasksToList(warmup) }
}
