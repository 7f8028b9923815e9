/**
 * Classifies a group's progress in one partition from its recent commits. This module has no side effects.
 *
 * It follows Burrow's rules, with three changes. The current lag is used rather than the lag at the last commit. The
 * first records after an idle period do not trigger an alert. A lagging group is never `fine`, even while its lag
 * decreases.
 */
import type { Verdict } from '../views.ts'
import { RECENT_COMMITS } from './commit-history.ts'

export interface PartitionProgress {
  readonly nowMs: number
  /**
   * The number of records after the committed offset. Negative if the committed offset is beyond the end of the
   * partition.
   */
  readonly lag: number
  /** The age of the oldest unconsumed record, or null if unknown. */
  readonly waitingMs: number | null
  /** The recent commits, oldest first, each with the lag at that time. */
  readonly commits: readonly PastCommit[]
  /** The time of the group's last commit in any partition. */
  readonly groupCommitMs?: number | null
  /**
   * Whether the group has members. A consumer with manual partition assignment is not a member, and can be detected
   * only through its commits.
   */
  readonly hasMembers?: boolean
}

interface PastCommit {
  readonly atMs: number
  readonly offset: number
  readonly lag: number
}

const QUIET_MS = 60_000
/** A group without members is considered stopped once its next commit is overdue by this factor. */
const OVERDUE_FACTOR = 2
const OVERDUE_MS_MIN = 10_000

/**
 * Returns the verdict for one partition. `not-reached` means that the group is busy with other partitions, because a
 * consumer with a large backlog processes one partition at a time.
 */
export function verdictOf(progress: PartitionProgress): Verdict | 'not-reached' {
  const { nowMs, lag, waitingMs, groupCommitMs = null, hasMembers = true } = progress
  const commits = sinceLastMove(progress.commits)
  const [first, last] = [commits[0], commits.at(-1)]
  // Tolerate a negative lag right after a commit, because a new leader may briefly report a stale end offset.
  if (lag < 0) return last !== undefined && nowMs - last.atMs < QUIET_MS ? 'fine' : 'ahead'
  if (lag === 0) return 'fine'
  if (waitingMs !== null && hasJustArrived(waitingMs)) return 'fine'
  if (!hasMembers && !isReadWithoutMembers(commits, nowMs)) return 'stopped'
  const isGroupReading = groupCommitMs !== null && nowMs - groupCommitMs < QUIET_MS
  if (first === undefined || last === undefined || isOverdue(commits, nowMs))
    return isGroupReading ? 'not-reached' : 'stopped'
  if (commits.some((commit) => commit.lag === 0)) return 'fine'
  // A few commits in quick succession are not enough to call a group stuck.
  const isShort = last.atMs - first.atMs < QUIET_MS && commits.length < RECENT_COMMITS
  if (!isShort && last.offset === first.offset) return 'stuck'
  return lag > first.lag ? 'behind' : 'catching-up'
}

/** An unconsumed record that has only just arrived does not mean that the group is lagging. */
export function hasJustArrived(waitingMs: number): boolean {
  return waitingMs < QUIET_MS
}

/**
 * Returns the commits since the last offset reset, which is detected by a decrease in the committed offset. Earlier
 * commits are irrelevant to the current lag.
 */
function sinceLastMove(commits: readonly PastCommit[]): readonly PastCommit[] {
  const at = commits.findLastIndex((commit, i) => i > 0 && commit.offset < commits[i - 1]!.offset)
  return at < 0 ? commits : commits.slice(at)
}

function isOverdue(commits: readonly PastCommit[], nowMs: number): boolean {
  const [firstMs, lastMs] = [commits[0]!.atMs, commits.at(-1)!.atMs]
  return nowMs - lastMs > Math.max(lastMs - firstMs, QUIET_MS)
}

function isReadWithoutMembers(commits: readonly PastCommit[], nowMs: number): boolean {
  const [first, last] = [commits[0], commits.at(-1)]
  if (first === undefined || last === undefined || last.offset === first.offset) return false
  const usualMs = (last.atMs - first.atMs) / (commits.length - 1)
  return nowMs - last.atMs <= Math.max(OVERDUE_MS_MIN, OVERDUE_FACTOR * usualMs)
}

const WORST: readonly Verdict[] = ['ahead', 'stopped', 'stuck', 'behind', 'catching-up', 'fine']

/**
 * Derives the verdict of a group from the verdicts of its partitions. For partitions that the group has not reached,
 * the verdict depends on whether the group's total lag is decreasing. A partition without a verdict may be in any
 * state, so it rules out a reassuring one.
 */
export function groupVerdict(
  verdicts: readonly (Verdict | 'not-reached' | null)[],
  shrinking: number | null,
): Verdict | null {
  const left = shrinking !== null && shrinking > 0 ? 'catching-up' : 'behind'
  const worst = worstOf(verdicts.flatMap((verdict) => (verdict === 'not-reached' ? left : (verdict ?? []))))
  return verdicts.includes(null) && (worst === 'fine' || worst === 'catching-up') ? null : worst
}

/** Returns the worst verdict, or null if the list is empty. */
export function worstOf(verdicts: readonly Verdict[]): Verdict | null {
  return WORST.find((verdict) => verdicts.includes(verdict)) ?? null
}
