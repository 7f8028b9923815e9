/** Decides which groups are a problem. deploy/monitoring/alerts.yml has the same two limits. This module has no side effects. */
import type { GroupProblem, GroupProblemCode, GroupSummary } from '../views.ts'
import type { PartitionLag } from './group-lag.ts'

export const LATE_SECONDS = 300
export const VERY_LATE_SECONDS = 900

/** The lag of `QUEUE.retry-dead` is the number of a queue's dead jobs, which wait for an operator by design. */
export function isExpectedToLag(group: string): boolean {
  return group.endsWith('.retry-dead')
}

/** Whether the group's offset does not advance, although a record has waited for longer than a restart or a rebalance takes. */
export function isStuck({ group, verdict, waitingMs }: Pick<PartitionLag, 'group' | 'verdict' | 'waitingMs'>): boolean {
  const standsStill = verdict === 'stuck' || verdict === 'stopped' || verdict === 'not-reached'
  return standsStill && (waitingMs ?? 0) > LATE_SECONDS * 1000 && !isExpectedToLag(group)
}

/**
 * Whether the group's oldest records are old, but no more than it has consumed in the last minute. Then either their timestamps are
 * old, which a first reading cannot see otherwise, or a backlog is about to end.
 */
export function keepsUpWithOldRecords(partitions: readonly PartitionLag[]): boolean {
  const old = partitions.filter(({ waitingMs }) => (waitingMs ?? 0) > LATE_SECONDS * 1000)
  return old.length > 0 && old.every(({ lag, consumedInMinute = 0 }) => lag! <= consumedInMinute)
}

/** Returns at most one problem for each group, the longest wait first. */
export function groupProblems(groups: readonly GroupSummary[], nowMs: number): GroupProblem[] {
  return groups
    .toSorted((a, b) => (b.lagSeconds ?? 0) - (a.lagSeconds ?? 0))
    .flatMap((group) => problemOf(group, nowMs) ?? [])
}

function problemOf(
  { name, protocol, verdict, members, lagSeconds, keepsUp = false, stuck = [] }: GroupSummary,
  nowMs: number,
): GroupProblem | null {
  const seconds = lagSeconds ?? 0
  // The oldest record of a share group may be a job that is not due yet, so its age alone means nothing.
  const isLate = seconds > LATE_SECONDS && protocol !== 'share' && !isExpectedToLag(name)
  const minutes = Math.floor(seconds / 60)
  const problem = (code: GroupProblemCode, message: string, advice: string): GroupProblem => ({
    kind: code,
    severity: isLate && seconds > VERY_LATE_SECONDS ? 'error' : 'warning',
    subject: name,
    sinceMs: code === 'group-ahead' ? null : nowMs - seconds * 1000,
    message,
    advice,
    page: `/groups/${encodeURIComponent(name)}`,
    code,
    values: { group: name, minutes, ...(stuck.length > 0 && { topic: stuck[0]!.topic, partitions: stuck.length }) },
  })
  if (stuck.length > 0) {
    const { topic, partition } = stuck[0]!
    const others = stuck.length === 1 ? '' : ` and ${stuck.length - 1} more`
    const advice =
      members === 0
        ? 'It has no members. Start its application, or delete the group if it is no longer needed.'
        : "Check its consumers' logs for a record that keeps failing, and look for a hanging transaction."
    return problem(
      'group-stuck',
      `Group "${name}" makes no progress in partition ${topic}-${partition}${others}.`,
      advice,
    )
  }
  if (isLate && !keepsUp) {
    const advice =
      verdict === 'catching-up'
        ? 'It is catching up. More consumers would be faster.'
        : 'Add consumers, or find out why they are slow.'
    return problem('group-late', `Group "${name}" lags by ${minutes} minutes.`, advice)
  }
  if (verdict !== 'ahead') return null
  const message = `Group "${name}" has committed an offset beyond the end of a partition, so it may skip records.`
  return problem('group-ahead', message, 'Stop its consumers, and run: ottla group reset-offsets')
}
