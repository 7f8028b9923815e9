/**
 * The offsets of each member's local task state, and the end offsets of the tasks' changelogs. Members report both
 * periodically. They are not stored in the log: after a failover, the next reports restore them.
 */

import { ProtocolError, type RequestOf } from '@ottla/protocol'
import type { StreamsGroupHeartbeat } from '@ottla/protocol/apis/88-streams-group-heartbeat.ts'

/** The sum of the offsets in all changelogs of a task, by subtopology and partition. */
export type OffsetsByTask = ReadonlyMap<string, ReadonlyMap<number, number>>

export interface TaskOffsets {
  readonly offsets: OffsetsByTask
  readonly endOffsets: OffsetsByTask
}

export const NO_OFFSETS: TaskOffsets = { offsets: new Map(), endOffsets: new Map() }

type Reported = Pick<RequestOf<typeof StreamsGroupHeartbeat>, 'taskOffsets' | 'taskEndOffsets'>

/**
 * Updates a member's task offsets from its heartbeat; a null list means no change. Entries for nonexistent tasks are
 * dropped, so a member has at most as many entries as there are tasks.
 */
export function updatedOffsets(
  before: TaskOffsets,
  { taskOffsets, taskEndOffsets }: Reported,
  isTask: (subtopologyId: string, partition: number) => boolean,
): TaskOffsets {
  return {
    offsets: taskOffsets === null ? before.offsets : byTask(taskOffsets, isTask),
    endOffsets: taskEndOffsets === null ? before.endOffsets : byTask(taskEndOffsets, isTask),
  }
}

function byTask(
  list: NonNullable<Reported['taskOffsets']>,
  isTask: (subtopologyId: string, partition: number) => boolean,
): OffsetsByTask {
  const all = new Map<string, Map<number, number>>()
  for (const { subtopologyId, partition, offset } of list) {
    if (!isTask(subtopologyId, partition)) continue
    const offsets = all.get(subtopologyId) ?? new Map<number, number>()
    if (offsets.has(partition)) {
      const message = `Task offsets contain a duplicate entry for subtopology ${subtopologyId} and partition ${partition}.`
      throw new ProtocolError('INVALID_REQUEST', message)
    }
    all.set(subtopologyId, offsets.set(partition, offset))
  }
  return all
}

export function offsetsList(all: OffsetsByTask): { subtopologyId: string; partition: number; offset: number }[] {
  return Array.from(all, ([subtopologyId, offsets]) =>
    Array.from(offsets, ([partition, offset]) => ({ subtopologyId, partition, offset })),
  ).flat()
}

/** The maximum number of task offset entries that are retained for clients whose join failed. */
const FORGOTTEN_MAX = 100

/**
 * Drops the task offsets of clients that are not members. The log may have rejected a client's join after the client
 * reported its offsets.
 */
export function forgetOthers(all: Map<string, TaskOffsets>, members: ReadonlyMap<string, unknown>): void {
  if (all.size <= members.size + FORGOTTEN_MAX) return
  for (const memberId of all.keys()) if (!members.has(memberId)) all.delete(memberId)
}
