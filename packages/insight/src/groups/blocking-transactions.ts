/** Finds the open transactions at whose first record a group waits, if it reads with `read_committed`. */
import { listOffsets } from '@ottla/client'
import { describeProducers, describeTransactions, listTransactions } from '@ottla/client/admin'
import { onTopic } from '../access/known-permissions.ts'
import type { BlockingTransaction } from '../views.ts'
import { GROUP_MS_MAX, type GroupAccess, type PartitionLag } from './group-lag.ts'

/** Every partition with transactional producers has younger transactions all the time. */
export const BLOCKING_MS_MIN = 5_000

type Position = Pick<PartitionLag, 'topic' | 'partition' | 'committed' | 'end'>
type Access = Pick<GroupAccess, 'client'> & {
  readonly memory: Pick<GroupAccess['memory'], 'permissions' | 'recordTimes'>
}

const BOUND = { timeoutMs: GROUP_MS_MAX }

/** Returns each transaction once, the oldest first. A group without a commit may be at any offset, so it counts as waiting. */
export async function blockingTransactions(
  access: Access,
  positions: readonly Position[],
): Promise<BlockingTransaction[]> {
  const { client, memory } = access
  const behind = positions.filter(({ committed, end }) => end !== null && end > (committed ?? 0))
  if (behind.length === 0) return []
  const queries = behind.map(({ topic, partition }) => ({ topic, partition, at: 'end' as const }))
  const stable = await listOffsets(client, queries, { isolation: 'read_committed', ...BOUND })
  const held = behind
    .map((position, i) => ({ ...position, offset: stable[i]!.offset }))
    .filter(({ committed, offset, end }) => offset < end! && (committed ?? 0) <= offset)
  const readable = await memory.permissions.filter(client, held, ({ topic }) => onTopic('read', topic))
  const old = (await withTransactions(access, readable)).filter(
    ({ startMs }) => client.ports.clock.wallMs() - startMs >= BLOCKING_MS_MIN,
  )
  // Markers and aborted records may lie between the committed offset and the transaction.
  const before = old.filter(({ committed, offset }) => committed !== null && committed < offset)
  const next = await memory.recordTimes.timesOf(
    client,
    before.map(({ topic, partition, committed, offset }) => ({ topic, partition, offset: committed!, end: offset })),
  )
  const busy = new Set(before.filter((_, i) => next[i] !== 'none'))
  const waiting = old.filter((one) => !busy.has(one)).sort((a, b) => a.startMs - b.startMs)
  return Array.from(Map.groupBy(waiting, ({ producerId }) => producerId).values(), ([first]) => {
    const { topic, partition, offset, transactionalId, producerId, startMs, timeoutMs } = first!
    return { topic, partition, offset, transactionalId, producerId, startMs, timeoutMs }
  })
}

async function withTransactions({ client }: Access, held: readonly (Position & { readonly offset: number })[]) {
  if (held.length === 0) return []
  const places = held.map(({ topic, partition }) => ({ topic, partition }))
  const described = await describeProducers(client, places, BOUND)
  const open = held.flatMap((one, i) => {
    const producer = described[i]!.producers.find(({ transactionStartOffset }) => transactionStartOffset === one.offset)
    return producer === undefined ? [] : [{ ...one, producerId: producer.producerId, lastMs: producer.lastTimestampMs }]
  })
  if (open.length === 0) return []
  const producerIds = [...new Set(open.map(({ producerId }) => producerId))]
  const ids = (await listTransactions(client, { producerIds, ...BOUND })).map(({ transactionalId }) => transactionalId)
  const transactions = ids.length === 0 ? [] : await describeTransactions(client, ids, BOUND)
  return open.map(({ lastMs, ...one }) => {
    const known = transactions.find(({ producerId, startMs }) => producerId === one.producerId && startMs >= 0)
    const { transactionalId = null, startMs = lastMs, timeoutMs = null } = known ?? {}
    return { ...one, transactionalId, startMs, timeoutMs }
  })
}
