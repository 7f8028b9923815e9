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
  return packUpTo(plans, JOINED_PARTITIONS_BYTES_MAX)
}

function partitionsBytesOf({ puts }: ChangeSet): number {
  return puts.reduce((bytes, { key, value }) => bytes + (key.startsWith('partitions/') ? value.length : 0), 0)
}

/** A commit that is being filled. Its totals are kept, so that adding a set does not cost a pass over the others. */
interface OpenCommit {
  set: ChangeSet
  readonly finishes: number[]
  readonly written: Set<string>
  bytes: number
  partitionsBytes: number
}

function packUpTo(plans: readonly (readonly ChangeSet[])[], partitionsBytesMax: number): PackedCommit[] {
  const commits: OpenCommit[] = []
  for (const [i, sets] of plans.entries()) {
    for (const set of sets) {
      const written = new Set(writtenKeys(set))
      const next = { set, finishes: [], written, bytes: changeSetBytes(set), partitionsBytes: partitionsBytesOf(set) }
      assert(fits(set, next.bytes), 'A change set must fit into one commit')
      const last = commits.at(-1)
      if (last === undefined || !absorb(last, next, partitionsBytesMax)) commits.push(next)
    }
    if (sets.length > 0) commits.at(-1)!.finishes.push(i)
  }
  return commits.map(({ set, finishes }) => ({ set, finishes }))
}

/**
 * Adds `next` to `last`, or returns false. One commit must not write a key twice. If two such sets are committed
 * separately, the second commit conflicts, because the first has changed the key's revision.
 */
function absorb(last: OpenCommit, next: OpenCommit, partitionsBytesMax: number): boolean {
  const set = join(last.set, next.set)
  const bytes = last.bytes + next.bytes
  const partitionsBytes = last.partitionsBytes + next.partitionsBytes
  if (!fits(set, bytes) || partitionsBytes > partitionsBytesMax || !next.written.isDisjointFrom(last.written))
    return false
  Object.assign(last, { set, bytes, partitionsBytes })
  for (const key of next.written) last.written.add(key)
  return true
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
  return packUpTo(
    single.map((set) => [set]),
    Number.POSITIVE_INFINITY,
  ).map(({ set }) => set)
}

function fits(set: ChangeSet, bytes: number): boolean {
  return changeSetOperations(set) <= SET_OPERATIONS_MAX && bytes <= SET_BYTES_MAX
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
