/**
 * Defines the result of a planner, and packs plans into commits within the limits of the metadata store. The functions
 * are pure.
 */
import { assert } from '@ottla/base'
import {
  type ChangeSet,
  COMMIT_BYTES_MAX,
  COMMIT_OPERATIONS_MAX,
  changeSetBytes,
  changeSetOperations,
  HISTORY_BYTES_MAX,
  HISTORY_OPERATIONS_MAX,
} from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'

/**
 * The plan for a validated command. It contains the changes in order, and the outcome to return once all of them are
 * committed.
 */
export interface Plan<Success> {
  /**
   * The change sets. There is usually one, none if nothing changes, and several if the changes do not fit into one
   * commit.
   */
  readonly sets: readonly ChangeSet[]
  readonly success: Success
}

/** A batched commit, with the indexes of the plans whose last change it contains. */
export interface PackedCommit {
  readonly set: ChangeSet
  readonly finishes: readonly number[]
}

/** The controller adds to each commit: it compares its epoch and the history, and writes the history. */
export const SET_OPERATIONS_MAX = COMMIT_OPERATIONS_MAX - HISTORY_OPERATIONS_MAX
export const SET_BYTES_MAX = COMMIT_BYTES_MAX - HISTORY_BYTES_MAX - 1024

/** Runs a planner, and returns a thrown ProtocolError as its outcome. Any other error is a bug, and is rethrown. */
export function attempt<Success>(plan: () => Success): Success | ProtocolError {
  try {
    return plan()
  } catch (error) {
    if (error instanceof ProtocolError) return error
    throw error
  }
}

/**
 * Sets are joined only up to this size of partitions documents, which is about 600 partitions. Every broker applies a
 * commit without yielding to its event loop, and a failover may change the leaders of thousands of partitions.
 */
export const JOINED_PARTITIONS_BYTES_MAX = 16 * 1024

/** Packs the plans into few commits, preserving the order of each plan's sets. */
export function pack(plans: readonly (readonly ChangeSet[])[]): PackedCommit[] {
  return packWhile(plans, (set) => fits(set) && partitionsBytes(set) <= JOINED_PARTITIONS_BYTES_MAX)
}

function partitionsBytes({ puts }: ChangeSet): number {
  return puts.reduce((bytes, { key, value }) => bytes + (key.startsWith('partitions/') ? value.length : 0), 0)
}

function packWhile(plans: readonly (readonly ChangeSet[])[], mayJoin: (joined: ChangeSet) => boolean): PackedCommit[] {
  const commits: { set: ChangeSet; finishes: number[] }[] = []
  for (const [i, sets] of plans.entries()) {
    for (const set of sets) {
      assert(fits(set), 'A change set must fit into one commit')
      const last = commits.at(-1)
      const joined = last === undefined || overlap(last.set, set) ? null : join(last.set, set)
      if (last !== undefined && joined !== null && mayJoin(joined)) last.set = joined
      else commits.push({ set, finishes: [] })
    }
    if (sets.length > 0) commits.at(-1)!.finishes.push(i)
  }
  return commits
}

/**
 * Splits order-independent changes into sets that each fit into a commit. The revision check of a key stays in the
 * commit that writes the key.
 */
export function splitChangeSet({ ifRevision, puts, deletes }: ChangeSet): ChangeSet[] {
  const compared = new Map(ifRevision.map((compare) => [compare.key, [compare]]))
  const single: ChangeSet[] = [
    ...puts.map((put) => ({ ifRevision: compared.get(put.key) ?? [], puts: [put], deletes: [] })),
    ...deletes.map((key) => ({ ifRevision: compared.get(key) ?? [], puts: [], deletes: [key] })),
  ]
  return packWhile(
    single.map((set) => [set]),
    fits,
  ).map(({ set }) => set)
}

function fits(set: ChangeSet): boolean {
  return changeSetOperations(set) <= SET_OPERATIONS_MAX && changeSetBytes(set) <= SET_BYTES_MAX
}

/**
 * Whether two sets write the same key, which one commit must not do. If the sets are committed separately, the second
 * commit conflicts, because the first has changed the key's revision.
 */
function overlap(first: ChangeSet, second: ChangeSet): boolean {
  const written = new Set(writtenKeys(first))
  return writtenKeys(second).some((key) => written.has(key))
}

function writtenKeys({ puts, deletes }: ChangeSet): string[] {
  return [...puts.map(({ key }) => key), ...deletes]
}

export function join(first: ChangeSet, second: ChangeSet): ChangeSet {
  return {
    ifRevision: [...first.ifRevision, ...second.ifRevision],
    puts: [...first.puts, ...second.puts],
    deletes: [...first.deletes, ...second.deletes],
  }
}
