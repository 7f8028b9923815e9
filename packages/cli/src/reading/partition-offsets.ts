/** Looks up offsets of partitions for commands that show what they can while a broker is missing. */

import { forEachAtOnce } from '@ottla/base'
import type { Client } from '@ottla/client'
import { listOffsets, type OffsetAnswer, type OffsetQuery } from '@ottla/client/admin'
import { CommandError } from '../exit-codes.ts'

/** How long a partition may be without a leader, or its leader silent, in ms. An election takes less. */
const WAIT_MS_MAX = 10_000

export interface PartitionOffsets {
  readonly answers: readonly OffsetAnswer[]
  /** Of the partitions that have no answer. */
  readonly errors: readonly Error[]
}

/** The topics must be known to the client. A partition that cannot be asked takes no answer from the others. */
export async function offsetsWherePossible(
  client: Client,
  queries: readonly OffsetQuery[],
  { signal }: { readonly signal: AbortSignal },
): Promise<PartitionOffsets> {
  const isLed = ({ topic, partition }: OffsetQuery): boolean => client.metadata.leader(topic, partition) !== undefined
  const leaderless = queries.filter((query) => !isLed(query))
  // This waits for elections. The partitions that have a leader then are asked below.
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
  const untold = missing.map(
    ({ topic, partition }) => new CommandError(`Partition "${topic}-${partition}" has no leader`),
  )
  return { answers: results.flat(), errors: [...untold, ...errors] }
}
