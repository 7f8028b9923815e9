/**
 * How far the state of tasks goes that a member has on its disk, and how far their changelogs go. Members report both from time to
 * time. Not in the log: after a fail-over the next reports bring them back.
 */

import { ProtocolError, type RequestOf } from '@ottla/protocol'
import type { StreamsGroupHeartbeat } from '@ottla/protocol/apis/88-streams-group-heartbeat.ts'

/** By subtopology and partition: the sum of the offsets in all changelogs of the task. */
export type OffsetsByTask = ReadonlyMap<string, ReadonlyMap<number, number>>

export interface TaskOffsets {
  readonly offsets: OffsetsByTask
  readonly endOffsets: OffsetsByTask
}

export const NO_OFFSETS: TaskOffsets = { offsets: new Map(), endOffsets: new Map() }

type Reported = Pick<RequestOf<typeof StreamsGroupHeartbeat>, 'taskOffsets' | 'taskEndOffsets'>

/** A list that is null has not changed. What is no task is not kept, so a member holds no more than there are tasks. */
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

/** Members that could not join, and whose offsets are still remembered. */
const FORGOTTEN_MAX = 100

/** The log may refuse a member after it has reported its offsets. */
export function forgetOthers(all: Map<string, TaskOffsets>, members: ReadonlyMap<string, unknown>): void {
  if (all.size <= members.size + FORGOTTEN_MAX) return
  for (const memberId of all.keys()) if (!members.has(memberId)) all.delete(memberId)
}
