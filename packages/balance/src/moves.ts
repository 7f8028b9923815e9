/** Describes the reassignments that are in progress, and ends them. */
import type { Client } from '@ottla/client'
import {
  type AdminOptions,
  alterPartitionReassignments,
  describeLogDirs,
  electLeaders,
  type ReassignmentOutcome,
  type RunningReassignment,
} from '@ottla/client/admin'
import { keyOf } from './cluster-state.ts'
import type { Move } from './plan.ts'
import { sizesOn } from './snapshot.ts'
import type { Copy } from './throttle.ts'

export interface RunningMove extends Copy {
  /** The target replicas. The move ends when all target replicas, both new and existing, are in the ISR. */
  readonly to: readonly number[]
}

type Partition = Pick<Move, 'topic' | 'partition'>

/** A preferred leader that is not in the ISR yet is no failure, because the cluster elects it automatically later. */
const HARMLESS: ReadonlySet<string> = new Set(['ELECTION_NOT_NEEDED', 'PREFERRED_LEADER_NOT_AVAILABLE'])

export function runningMoveOf({ topic, partition, replicas, adding, removing }: RunningReassignment): RunningMove {
  const from = replicas.filter((id) => !adding.includes(id))
  const to = replicas.filter((id) => !removing.includes(id))
  return { topic, partition, adding, from, to }
}

/** Adds the brokers to which a planned move copies its partition. */
export function withAdded<Planned extends Omit<Move, 'bytes'>>(move: Planned): Planned & RunningMove {
  return { ...move, adding: move.to.filter((id) => !move.from.includes(id)) }
}

/**
 * Returns the offline brokers that block a move. These are its offline target replicas, and also its current replicas
 * if none of them is running.
 */
export function missingFor({ from, to }: Pick<Move, 'from' | 'to'>, present: ReadonlySet<number>): number[] {
  const isGone = (id: number): boolean => !present.has(id)
  return [...to.filter(isGone), ...(from.every(isGone) ? from : [])]
}

/**
 * Asks these brokers for the sizes of their replicas of the partitions. The function that it returns gives null for a
 * broker that has not answered, and 0 for a replica that does not exist yet.
 */
export async function replicaSizes(
  client: Client,
  partitions: readonly Partition[],
  { nodeIds, ...options }: AdminOptions & { readonly nodeIds: readonly number[] },
): Promise<(partition: Partition, broker: number) => number | null> {
  const topics = Array.from(
    Map.groupBy(partitions, ({ topic }) => topic),
    ([topic, rows]) => ({ topic, partitions: rows.map(({ partition }) => partition) }),
  )
  const sizes = new Map<number, ReadonlyMap<string, number>>()
  const ask = async (nodeId: number): Promise<void> => {
    const directories = await describeLogDirs(client, { ...options, nodeIds: [nodeId], topics }).catch(() => [])
    if (directories.length > 0) sizes.set(nodeId, sizesOn(directories, nodeId))
  }
  await Promise.all(nodeIds.map(ask))
  return (partition, broker) => (sizes.has(broker) ? (sizes.get(broker)!.get(keyOf(partition)) ?? 0) : null)
}

/**
 * Cancels the moves, and returns an outcome for each that was still in progress. The others have completed in the
 * meantime, or an earlier attempt has cancelled them and its response was lost.
 */
export async function cancelMoves(
  client: Client,
  moves: readonly Partition[],
  options: AdminOptions,
): Promise<ReassignmentOutcome[]> {
  const cancellations = moves.map(({ topic, partition }) => ({ topic, partition, replicas: null }))
  const outcomes = await alterPartitionReassignments(client, cancellations, options)
  return outcomes.filter(({ error }) => error?.error !== 'NO_REASSIGNMENT_IN_PROGRESS')
}

/** Elects the preferred leaders of these partitions or of all, and returns the failures. */
export async function electPreferredLeaders(
  client: Client,
  options: AdminOptions & { readonly partitions?: readonly Partition[] },
): Promise<Error[]> {
  const outcomes = await electLeaders(client, 'preferred', options)
  return outcomes.flatMap(({ error }) => (error === null || HARMLESS.has(error.error) ? [] : [error]))
}
