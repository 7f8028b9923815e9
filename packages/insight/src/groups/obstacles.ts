/** Finds what keeps a group from reading, beyond what its lag shows. A consumer group that keeps up causes no request. */
import { Coordinator } from '@ottla/client'
import type { GroupDescription } from '@ottla/client/admin'
import { DescribeEvents } from '@ottla/protocol/apis/10071-describe-events.ts'
import { eventOf } from '../clients/recent-event.ts'
import type { GroupSummary } from '../views.ts'
import { BLOCKING_MS_MIN, blockingTransactions } from './blocking-transactions.ts'
import { droppedRecordsOf } from './dropped-records.ts'
import { GROUP_MS_MAX, type GroupAccess, type PartitionLag } from './group-lag.ts'
import { unreadTopics } from './unassigned-topics.ts'
import { uncommittedPartitions } from './uncommitted-partitions.ts'

export type Obstacles = Pick<GroupSummary, 'unassigned' | 'blockedBy' | 'removalLoop' | 'dropped'>

/** A loop has ended if it has had no removal for this long, and for twice its period. */
const LOOP_QUIET_MS = 600_000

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
    mayLoop ? removalLoopOf(access, group, rows).catch(() => null) : null,
  ])
  const dropped = group.type === 'share' ? await droppedRecordsOf(access, group.groupId) : null
  return {
    ...(dropped && { dropped }),
    ...(unread !== null && unread.unassigned.length > 0 && { unassigned: unread.unassigned }),
    ...(blocking[0] && { blockedBy: blocking[0] }),
    ...(removalLoop && { removalLoop }),
  }
}

/** Asks only the coordinator, so that a broker that does not respond delays no other group. */
async function removalLoopOf(access: GroupAccess, { groupId }: GroupDescription, rows: readonly PartitionLag[]) {
  const { events } = await new Coordinator(access.client, groupId).request({
    api: DescribeEvents,
    request: { names: [groupId], cause: 'removal-loop' },
    codes: ({ errorCode }) => [errorCode],
    timeoutMs: GROUP_MS_MAX,
    retryForMs: 0,
  })
  const [row] = events
  if (row === undefined || row.lastAgeMs > Math.max(LOOP_QUIET_MS, 2 * row.timeoutMs)) return null
  if (row.offsets !== rows.reduce((sum, { committed }) => sum + (committed ?? 0), 0)) return null
  // Between two members, a group that has never committed has no partitions. It must have something to read.
  if (rows.length === 0) {
    const found = await uncommittedPartitions(access, {
      group: { groupId, members: [{ assignment: row.partitions }] },
      committed: [],
    })
    if (!found.some(({ unknown }) => unknown === 'no-commit')) return null
  }
  const { clients, lastMs } = eventOf(row, access.client.ports.clock.wallMs())
  return { clientId: clients[0]?.clientId ?? '', lastMs }
}
