/**
 * The assignments and commits of the members of one consumer group, recorded by the members as they happen. A session
 * is the period during which one member owns one partition.
 */
import type { Seen, TopicPartition } from './workload.ts'

export interface GroupCommit {
  /** The first unprocessed offset. */
  readonly offset: number
  readonly sentMs: number
  /** Null while the outcome of the commit is unknown. */
  ackedMs: number | null
}

export interface GroupSession extends TopicPartition {
  readonly member: string
  readonly assignedMs: number
  /** When the partition was revoked or lost, or the member crashed. Null while the member owns it. */
  endedMs: number | null
  readonly records: Seen[]
  readonly commits: GroupCommit[]
}

export class GroupHistory {
  readonly group: string
  readonly sessions: GroupSession[] = []

  constructor(group: string) {
    this.group = group
  }

  begin(topicPartition: TopicPartition, { member, nowMs }: { member: string; nowMs: number }): void {
    const { topic, partition } = topicPartition
    this.sessions.push({ topic, partition, member, assignedMs: nowMs, endedMs: null, records: [], commits: [] })
  }

  /** Ends all active sessions of the member, or only those for `topicPartitions`. */
  end(
    member: string,
    { topicPartitions, nowMs }: { topicPartitions?: readonly TopicPartition[]; nowMs: number },
  ): void {
    for (const session of this.of(member)) {
      const isAmong = topicPartitions?.some(
        ({ topic, partition }) => topic === session.topic && partition === session.partition,
      )
      if (isAmong !== false) session.endedMs = nowMs
    }
  }

  /** The member's active sessions. */
  of(member: string): GroupSession[] {
    return this.sessions.filter((session) => session.member === member && session.endedMs === null)
  }
}
