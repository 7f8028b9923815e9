/** Finds the records that a share group has lately dropped at its delivery limit, and makes a problem of them. */
import { adminRequest } from '@ottla/client/admin'
import { DescribeEvents } from '@ottla/protocol/apis/10071-describe-events.ts'
import type { DroppedRecords, GroupProblem } from '../views.ts'
import { GROUP_MS_MAX, type GroupAccess } from './group-lag.ts'

/** The problem lasts this long after the last dropped record. The events last for a week. */
const PROBLEM_MS = 3_600_000

/** The events are on the partitions' leaders, and on their former leaders. A broker that is down is a problem itself. */
export async function droppedRecordsOf({ client }: GroupAccess, group: string): Promise<DroppedRecords | null> {
  const request = { names: [group], cause: 'record-dropped' }
  const pages = await Promise.allSettled(
    client.connections.brokers
      .keys()
      .map((nodeId) =>
        adminRequest(client, { api: DescribeEvents, request, reads: true, nodeId }, { timeoutMs: GROUP_MS_MAX }),
      ),
  )
  const events = pages.flatMap((page) => (page.status === 'fulfilled' ? page.value.events : []))
  const ageMs = Math.min(...events.map(({ lastAgeMs }) => lastAgeMs))
  if (ageMs > PROBLEM_MS) return null
  return { count: events.reduce((sum, { count }) => sum + count, 0), lastMs: client.ports.clock.wallMs() - ageMs }
}

export function droppedProblem(group: string, { count }: DroppedRecords) {
  return {
    kind: 'group-records-dropped',
    message: `Group "${group}" has dropped ${count === 1 ? 'a record' : `${count} records`} at its delivery limit.`,
    advice:
      'Unset share.delivery.count.limit, or give the group a dead-letter topic. For the offsets, run: ottla group describe',
    code: 'group-late',
    values: { group, minutes: 0, dropped: count },
  } satisfies Partial<GroupProblem>
}
