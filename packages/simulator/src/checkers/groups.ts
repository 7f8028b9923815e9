/**
 * Checks what the members of a group consumed. No session skips records, rewinds, or starts before a previously
 * committed offset. No commit succeeds after the partition was assigned to another member. Together, the members
 * consume all records. Pure.
 */
import type { GroupHistory, GroupSession } from '../workloads/group-history.ts'
import { type FinalLog, isAt, nameOf } from '../workloads/workload.ts'

/** The maximum number of reported anomalies per kind. */
const REPORTED_MAX = 3

export function checkGroup(log: FinalLog, history: GroupHistory): string[] {
  const sessions = history.sessions.filter(isAt(log))
  const name = `group ${history.group} of ${nameOf(log)}`
  const checks = [skips, regressions, strangers].map((check) => check(sessions).slice(0, REPORTED_MAX))
  return [...checks.flat(), ...wrong(log, sessions), ...unread(log, sessions)].map((text) => `${text} (${name})`)
}

function skips(sessions: readonly GroupSession[]): string[] {
  return sessions.flatMap(({ member, records }) => {
    const at = records.findIndex(({ offset }, i) => i > 0 && offset !== records[i - 1]!.offset + 1)
    if (at < 0) return []
    const [before, next] = [records[at - 1]!.offset, records[at]!.offset]
    return [
      next > before
        ? `poll skip: ${member} read offset ${next} after ${before}`
        : `poll back: ${member} read offset ${next} after ${before}`,
    ]
  })
}

/**
 * Checks that each session starts at or after the last commit that was acknowledged before the partition was assigned.
 */
function regressions(sessions: readonly GroupSession[]): string[] {
  return sessions.flatMap(({ member, assignedMs, records }) => {
    const first = records[0]?.offset
    if (first === undefined) return []
    const before = sessions
      .flatMap(({ commits }) => commits)
      .filter(({ ackedMs }) => ackedMs !== null && ackedMs < assignedMs)
    const committed = Math.max(0, ...before.map(({ offset }) => offset))
    return first < committed
      ? [`committed-offset regression: ${member} started at offset ${first} although ${committed} was committed`]
      : []
  })
}

/**
 * Finds commits that were stored although another member owned the partition when the commit was sent. A partitioned
 * member may not have detected yet that it lost its assignment, but its commits must be rejected.
 */
function strangers(sessions: readonly GroupSession[]): string[] {
  return sessions.flatMap(({ member, assignedMs, commits }) =>
    commits.flatMap(({ offset, sentMs, ackedMs }) => {
      if (ackedMs === null) return []
      const owner = sessions.find(
        (other) =>
          other.member !== member &&
          !isRejected(other) &&
          other.assignedMs > assignedMs &&
          other.assignedMs < sentMs &&
          (other.endedMs ?? Number.POSITIVE_INFINITY) > ackedMs,
      )
      return owner === undefined
        ? []
        : [`double owner: ${member} committed offset ${offset} while ${owner.member} owned the partition`]
    }),
  )
}

function isRejected({ commits }: GroupSession): boolean {
  return commits.length > 0 && commits.every(({ ackedMs }) => ackedMs === null)
}

function wrong({ records }: FinalLog, sessions: readonly GroupSession[]): string[] {
  const values = new Map(records.map(({ offset, value }) => [offset, value]))
  const found = sessions.flatMap((session) => {
    const one = session.records.find(({ offset, value }) => values.get(offset) !== value)
    return one === undefined
      ? []
      : [`read ahead: ${session.member} read a record at offset ${one.offset} that is not in the log`]
  })
  return found.slice(0, REPORTED_MAX)
}

function unread({ records }: FinalLog, sessions: readonly GroupSession[]): string[] {
  const read = new Set(sessions.flatMap((session) => session.records.map(({ offset }) => offset)))
  const missing = records.filter(({ offset }) => !read.has(offset))
  return missing.length === 0
    ? []
    : [`unseen: ${missing.length} records were not read by any member, the first at offset ${missing[0]!.offset}`]
}
