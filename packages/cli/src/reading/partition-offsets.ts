/** Looks up partition offsets for commands that show partial results while a broker is unavailable. */

import { forEachAtOnce } from '@ottla/base'
import type { Client } from '@ottla/client'
import { listOffsets, type OffsetAnswer, type OffsetQuery } from '@ottla/client/admin'
import { CommandError } from '../exit-codes.ts'

/** How long to wait for a partition that has no leader or an unresponsive leader, in ms. A leader election takes less time than this. */
const WAIT_MS_MAX = 10_000

export interface PartitionOffsets {
  readonly offsets: readonly OffsetAnswer[]
  /** The errors of the partitions that have no result. */
  readonly errors: readonly Error[]
}

/** Looks up offsets, and tolerates failures of individual partitions. The client must already have metadata for the topics. */
export async function offsetsWherePossible(
  client: Client,
  queries: readonly OffsetQuery[],
  { signal }: { readonly signal: AbortSignal },
): Promise<PartitionOffsets> {
  const isLed = ({ topic, partition }: OffsetQuery): boolean => client.metadata.leader(topic, partition) !== undefined
  const leaderless = queries.filter((query) => !isLed(query))
  // This request only waits for pending leader elections. The partitions that have a leader afterwards are queried below.
  if (leaderless.length > 0) await listOffsets(client, leaderless, { timeoutMs: WAIT_MS_MAX, signal }).catch(() => {})
  signal.throwIfAborted()
  const byLeader = Map.groupBy(queries.filter(isLed), ({ topic, partition }) => {
    return `${topic} at ${client.metadata.leader(topic, partition)!.leaderId}`
  })
  const { results, errors } = await forEachAtOnce(
    byLeader.values(),
    async (some) => await listOffsets(client, some, { timeoutMs: WAIT_MS_MAX, signal }),
    { signal },
  )
  const missing = queries.filter((query) => !isLed(query))
  const leaderErrors = missing.map(
    ({ topic, partition }) => new CommandError(`Partition "${topic}-${partition}" has no leader`),
  )
  return { offsets: results.flat(), errors: [...leaderErrors, ...errors] }
}
