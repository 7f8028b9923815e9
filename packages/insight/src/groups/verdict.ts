/**
 * Says in a word how a group does in one partition, from its last commits. Pure.
 *
 * The rules are those of Burrow with these changes: the lag is that of now, and not that of the last commit. The first records after a
 * quiet time raise no alarm. A group that is behind is never `fine`, also while its lag shrinks.
 */
import type { Verdict } from '../views.ts'
import { RECENT_COMMITS } from './commit-history.ts'

export interface PartitionProgress {
  readonly nowMs: number
  /** Records that are not committed. Negative: the committed offset is beyond the end of the partition. */
  readonly lag: number
  /** How long the oldest of them waits; null if it is not known. */
  readonly waitingMs: number | null
  /** The last commits, the oldest first, with the lag at that time. */
  readonly commits: readonly PastCommit[]
  /** The group's last commit in any partition. */
  readonly groupCommitMs?: number | null
  /** Without members, only commits show that a program reads: one that chooses its partitions itself. */
  readonly hasMembers?: boolean
}

interface PastCommit {
  readonly atMs: number
  readonly offset: number
  readonly lag: number
}

const QUIET_MS = 60_000
/** Without members, a commit that is so much later than usual does not come. */
const LATE_SHARE = 2
const LATE_MS_MIN = 10_000

/** `not-reached`: the group reads other partitions. A consumer with much to read takes one after the other. */
export function verdictOf(progress: PartitionProgress): Verdict | 'not-reached' {
  const { nowMs, lag, waitingMs, groupCommitMs = null, hasMembers = true } = progress
  const commits = sinceLastMove(progress.commits)
  const [first, last] = [commits[0], commits.at(-1)]
  // A new leader may know the end of the partition a moment later.
  if (lag < 0) return last !== undefined && nowMs - last.atMs < QUIET_MS ? 'fine' : 'ahead'
  if (lag === 0) return 'fine'
  // A record that has just arrived says nothing yet.
  if (waitingMs !== null && waitingMs < QUIET_MS) return 'fine'
  if (!hasMembers && !isReadWithoutMembers(commits, nowMs)) return 'stopped'
  const isGroupReading = groupCommitMs !== null && nowMs - groupCommitMs < QUIET_MS
  if (first === undefined || last === undefined || isLate(commits, nowMs))
    return isGroupReading ? 'not-reached' : 'stopped'
  if (commits.some((commit) => commit.lag === 0)) return 'fine'
  // Two commits within a moment show no direction.
  if (last.atMs - first.atMs < QUIET_MS && commits.length < RECENT_COMMITS) return 'catching-up'
  if (last.offset === first.offset) return 'stuck'
  return lag > first.lag ? 'behind' : 'catching-up'
}

/** An offset that goes back was moved by a person. Earlier commits say nothing about the records that wait since then. */
function sinceLastMove(commits: readonly PastCommit[]): readonly PastCommit[] {
  const at = commits.findLastIndex((commit, i) => i > 0 && commit.offset < commits[i - 1]!.offset)
  return at < 0 ? commits : commits.slice(at)
}

function isLate(commits: readonly PastCommit[], nowMs: number): boolean {
  const [firstMs, lastMs] = [commits[0]!.atMs, commits.at(-1)!.atMs]
  return nowMs - lastMs > Math.max(lastMs - firstMs, QUIET_MS)
}

function isReadWithoutMembers(commits: readonly PastCommit[], nowMs: number): boolean {
  const [first, last] = [commits[0], commits.at(-1)]
  if (first === undefined || last === undefined || last.offset === first.offset) return false
  const usualMs = (last.atMs - first.atMs) / (commits.length - 1)
  return nowMs - last.atMs <= Math.max(LATE_MS_MIN, LATE_SHARE * usualMs)
}

const WORST: readonly Verdict[] = ['ahead', 'stopped', 'stuck', 'behind', 'catching-up', 'fine']

/** Of a group, by the verdicts on its partitions. Those that it has not reached count by whether all of its lag shrinks. */
export function groupVerdict(verdicts: readonly (Verdict | 'not-reached')[], shrinking: number | null): Verdict | null {
  const left = shrinking !== null && shrinking > 0 ? 'catching-up' : 'behind'
  return worstOf(verdicts.map((verdict) => (verdict === 'not-reached' ? left : verdict)))
}

/** Null if there is none. */
export function worstOf(verdicts: readonly Verdict[]): Verdict | null {
  return WORST.find((verdict) => verdicts.includes(verdict)) ?? null
}
