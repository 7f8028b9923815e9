/**
 * Detects that a partition has lost records that the table has, even if new records have taken their offsets since.
 * Offsets alone cannot tell, and the table would skip the new records. Like Kafka's consumer, it asks where the epoch
 * of the last batch ends (KIP-320).
 */
import { getOrInsert } from '@ottla/base'
import { errorName, ProtocolError } from '@ottla/protocol'
import { OffsetForLeaderEpoch } from '@ottla/protocol/apis/23-offset-for-leader-epoch.ts'
import { jsonProperty } from '../table/progress.ts'
import type { TableState } from '../table/topic-table.ts'
import { type ReadPlan, readPlanOf, type TopicExtent } from './read-plan.ts'
import type { TopicSource } from './topic-extent.ts'

const EPOCHS_PROPERTY = 'ottla.epochs'
/** Earlier versions require the permissions of a broker. */
const VERSION_MIN = 3

/** The leader epoch of the last batch that was read from a partition, and the offset after that batch. */
export type LastBatch = readonly [leaderEpoch: number, nextOffset: number]

type Table = Pick<TableState, 'topicId' | 'offsets' | 'properties'>

/** A replayed rollback takes back the offsets but not this property, so the batches beyond the offsets are left out. */
function lastBatchesOf({ offsets, properties }: Table): Map<number, LastBatch> {
  const stored = Object.entries(jsonProperty<Record<string, LastBatch>>(properties, EPOCHS_PROPERTY) ?? {})
  const batches = stored.map(([partition, batch]) => [Number(partition), batch] as const)
  return new Map(batches.filter(([partition, [, nextOffset]]) => nextOffset <= (offsets.get(partition) ?? 0)))
}

/** The properties for the commit that adds these batches to a table. */
export function epochProperties(table: Table, read: ReadonlyMap<number, LastBatch>): Record<string, string> {
  return { [EPOCHS_PROPERTY]: JSON.stringify(Object.fromEntries([...lastBatchesOf(table), ...read])) }
}

/** The plan by the offsets, unless the leader epochs contradict it. */
export async function checkedPlanOf(table: Table, extent: TopicExtent, source: TopicSource): Promise<ReadPlan> {
  const plan = readPlanOf(table, extent)
  return plan.is === 'readable' ? ((await divergenceOf(table, source)) ?? plan) : plan
}

/** Asks only for the partitions whose leader epoch has risen, so the client's metadata must be current. */
export async function divergenceOf(
  table: Table,
  { client, topic, ...abort }: Omit<TopicSource, 'signal'> & { readonly signal?: AbortSignal },
): Promise<ReadPlan | null> {
  const batches = lastBatchesOf(table)
  const byLeader = new Map<number, { partition: number; currentLeaderEpoch: number; leaderEpoch: number }[]>()
  for (const [partition, [leaderEpoch]] of batches) {
    const leader = client.metadata.leader(topic, partition)
    if (leader === undefined) throw new ProtocolError('LEADER_NOT_AVAILABLE', `"${topic}-${partition}" has no leader`)
    if (leaderEpoch < 0 || leader.leaderEpoch <= leaderEpoch) continue
    const asked = { partition, currentLeaderEpoch: leader.leaderEpoch, leaderEpoch }
    getOrInsert(byLeader, leader.leaderId, () => []).push(asked)
  }
  for (const [leaderId, partitions] of byLeader) {
    const connection = await client.connections.to(leaderId, 'main', abort)
    if (connection.versionOf(OffsetForLeaderEpoch, {}) < VERSION_MIN) continue
    const { topics } = await connection.request(OffsetForLeaderEpoch, { topics: [{ topic, partitions }] }, abort)
    for (const { partition, errorCode, endOffset } of topics[0]!.partitions) {
      const error = errorName(errorCode)
      if (error !== 'NONE')
        throw new ProtocolError(error, `Cannot read the leader epochs of "${topic}-${partition}": ${error}`)
      if (endOffset >= 0 && endOffset < batches.get(partition)![1])
        return { is: 'diverged', partition, offset: endOffset }
    }
  }
  return null
}
