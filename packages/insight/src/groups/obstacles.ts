/** Finds what keeps a group from reading, beyond what its lag shows. A consumer group that keeps up causes no request. */
import type { GroupDescription } from '@ottla/client/admin'
import type { GroupSummary } from '../views.ts'
import { BLOCKING_MS_MIN, blockingTransactions } from './blocking-transactions.ts'
import { droppedRecordsOf } from './dropped-records.ts'
import type { GroupAccess, PartitionLag } from './group-lag.ts'
import { removalLoopOf } from './removal-loop.ts'
import { unreadTopics } from './unassigned-topics.ts'

export type Obstacles = Pick<GroupSummary, 'unassigned' | 'blockedBy' | 'removalLoop' | 'dropped'>

/** Omits what it cannot find out, because the lag is still worth showing. */
export async function obstaclesOf(
  access: GroupAccess,
  group: GroupDescription,
  rows: readonly PartitionLag[],
): Promise<Obstacles> {
  const waiting = rows.filter(
    ({ unknown, waitingMs }) => unknown === 'no-commit' || (waitingMs ?? 0) >= BLOCKING_MS_MIN,
  )
  // A group without members may have left the other partitions alone.
  const own = group.members.length > 0 ? waiting : waiting.filter(({ committed }) => committed !== null)
  const mayLoop = group.type !== 'share' && (waiting.length > 0 || rows.length === 0)
  const [unread, blocking, removalLoop] = await Promise.all([
    group.type === 'classic' ? unreadTopics(access, group).catch(() => null) : null,
    group.type === 'share' ? [] : blockingTransactions(access, own).catch(() => []),
    mayLoop ? removalLoopOf(access, group.groupId, rows).catch(() => null) : null,
  ])
  const dropped = group.type === 'share' ? await droppedRecordsOf(access, group.groupId) : null
  return {
    ...(dropped && { dropped }),
    ...(unread !== null && unread.unassigned.length > 0 && { unassigned: unread.unassigned }),
    ...(blocking[0] && { blockedBy: blocking[0] }),
    ...(removalLoop && { removalLoop }),
  }
}
