/**
 * Determines which records belong to an aborted or open transaction. The brokers report aborted transactions up to the
 * last stable offset, where the first open transaction begins. So records before and after that offset are read
 * differently.
 */
import { type Client, listOffsets } from '@ottla/client'
import type { ConsumerRecord, FetchedBatch } from '@ottla/client/consumer'
import { isTransactional } from '@ottla/protocol/records'
import type { RecordRow } from '../views.ts'

export interface ReadRecord extends ConsumerRecord {
  readonly transaction?: NonNullable<RecordRow['transaction']>
}

/** The consumer options for reading before and after the last stable offset. */
export const BEFORE_STABLE = { isolation: 'read_committed', marksAborted: true } as const
export const AFTER_STABLE = { isolation: 'read_uncommitted' } as const

/** Returns the last stable offset of each partition. */
export async function stableOffsets(
  client: Client,
  topic: string,
  partitions: readonly number[],
): Promise<ReadonlyMap<number, number>> {
  const queries = partitions.map((partition) => ({ topic, partition, at: 'end' as const }))
  const found = await listOffsets(client, queries, { isolation: 'read_committed' })
  return new Map(found.map(({ partition, offset }) => [partition, offset]))
}

/**
 * Returns the transaction state of a record, which is empty if the record is committed or non-transactional. `stable`
 * is the partition's last stable offset.
 */
export function transactionOf(
  { isAborted, header }: Pick<FetchedBatch, 'isAborted' | 'header'>,
  stable: number,
): Pick<ReadRecord, 'transaction'> {
  if (isAborted) return { transaction: 'aborted' }
  return header.baseOffset >= stable && isTransactional(header.attributes) ? { transaction: 'open' } : {}
}
