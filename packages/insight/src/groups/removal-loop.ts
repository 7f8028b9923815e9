/** Finds a group whose members crash or time out again and again, and names the records that they do not get past. */
import { Coordinator, listOffsets } from '@ottla/client'
import { DescribeEvents } from '@ottla/protocol/apis/10071-describe-events.ts'
import { eventOf } from '../clients/recent-event.ts'
import type { LoopRecord, RemovalLoop } from '../views.ts'
import { GROUP_MS_MAX, type GroupAccess, type PartitionLag } from './group-lag.ts'
import { uncommittedPartitions } from './uncommitted-partitions.ts'

/** A loop has ended if it has had no removal for this long, and for twice its period. */
const LOOP_QUIET_MS = 600_000
const RECORDS_MAX = 3
/** The reason with which Ottla's consumer leaves after its handler has thrown. */
const FAILED_AT = /^the handler has failed at offset (\d+) of (.+)$/

/** Asks only the coordinator, so that a broker that does not respond delays no other group. */
export async function removalLoopOf(
  access: GroupAccess,
  groupId: string,
  rows: readonly PartitionLag[],
): Promise<RemovalLoop | null> {
  const { client } = access
  const { events } = await new Coordinator(client, groupId).request({
    api: DescribeEvents,
    request: { names: [groupId], cause: 'removal-loop' },
    codes: ({ errorCode }) => [errorCode],
    timeoutMs: GROUP_MS_MAX,
    retryForMs: 0,
  })
  const [row] = events
  if (row === undefined || row.lastAgeMs > Math.max(LOOP_QUIET_MS, 2 * row.timeoutMs)) return null
  if (row.offsets !== rows.reduce((sum, { committed }) => sum + (committed ?? 0), 0)) return null
  // Between two members, a group that has never committed has no partitions.
  const group = { groupId, members: [{ assignment: row.partitions }] }
  const all = rows.length > 0 ? rows : await uncommittedPartitions(access, { group, committed: [] })
  // A job that has found nothing in its last runs is not to blame for the records that have arrived since.
  const waiting = all.filter(
    ({ unknown, waitingMs }) => unknown === 'no-commit' || (waitingMs ?? 0) >= row.lastAgeMs + row.timeoutMs,
  )
  if (waiting.length === 0) return null
  const { clients, lastMs, reason } = eventOf(row, client.ports.clock.wallMs())
  const [, offset, place] = FAILED_AT.exec(reason ?? '') ?? []
  const named = waiting.find(({ topic, partition }) => `${topic}-${partition}` === place)
  const first = await firstRecords(access, named === undefined ? waiting.slice(0, RECORDS_MAX) : [named])
  const records = named === undefined ? first : first.map((one) => ({ ...one, offset: Number(offset) }))
  // An application that commits by itself may not have stored the records before the one that fails.
  const [fromOffset, untilOffset] = [first[0]!.offset, records[0]!.offset]
  const also = fromOffset < untilOffset ? ` # also skips the uncommitted offsets from ${fromOffset}` : ''
  return { clientId: clients[0]?.clientId ?? '', lastMs, records, skip: skipCommand(groupId, records) + also }
}

/** A partition without a commit waits at its beginning. */
async function firstRecords({ client }: GroupAccess, rows: readonly PartitionLag[]): Promise<LoopRecord[]> {
  return await Promise.all(
    rows.map(async ({ topic, partition, committed }) => {
      if (committed !== null) return { topic, partition, offset: committed }
      const [start] = await listOffsets(client, [{ topic, partition, at: 'beginning' }], { timeoutMs: GROUP_MS_MAX })
      return { topic, partition, offset: start!.offset }
    }),
  )
}

/** Leaves the record open if there are several, because skipping a wrong one would lose it. */
function skipCommand(group: string, records: readonly LoopRecord[]): string {
  const [one] = records.length === 1 ? records : []
  const target = one ? `${one.topic}:${one.partition} --to ${one.offset + 1}` : 'TOPIC:PARTITION --to NEXT_OFFSET'
  const name = /^\w[\w.-]*$/.test(group) ? group : 'GROUP'
  return `ottla group reset-offsets ${name} --topic ${target} --execute`
}
