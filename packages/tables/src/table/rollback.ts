/**
 * Finds evidence that a table was rolled back, and the remedies that neither duplicate rows nor undo a deletion.
 * Missing history is no evidence, because expiry is routine and some catalogs show only the current snapshot. The
 * README says what that hides.
 */
import { ancestry, currentSnapshot, type Snapshot, type TableMetadata } from '../format/metadata.ts'
import type { Schema } from '../format/schema.ts'
import { TableError } from '../format/table-error.ts'
import type { IcebergTable } from './iceberg-table.ts'
import {
  checkpointIn,
  hasMarkOf,
  isForeign,
  lastForeignChange,
  type Progress,
  progressIn,
  RETRIED,
} from './progress.ts'

export interface Rollback {
  /** Where each remedy continues, or null if it is not safe. */
  readonly replay: Progress | null
  readonly 'force-replay': Progress | null
  readonly skip: Progress | null
  /** What no remedy brings back. */
  readonly warning: string | null
  /** The schema in which the restored snapshot was written. */
  readonly schema: Schema | undefined
  readonly error: TableError
}

/**
 * Follows the parents of the current snapshot. Returns the first that shows a rollback, because it is older than the
 * last commit of offsets or is marked with other offsets. Returns 'empty' if a table with such a commit has no current
 * snapshot.
 */
export function evidenceOfRollback(metadata: TableMetadata): Snapshot | 'empty' | null {
  const checkpoint = checkpointIn(metadata.properties)
  const head = currentSnapshot(metadata)
  if (head === null) return checkpoint > 0 ? 'empty' : null
  for (const snapshot of ancestry(metadata, head)) {
    const isCurrent = hasMarkOf(snapshot, metadata.properties)
    if (isCurrent === true) return null
    if (isCurrent === false || snapshot['sequence-number'] < checkpoint) return snapshot
  }
  return null
}

export async function rollbackOf(table: IcebergTable, metadata: TableMetadata): Promise<Rollback | null> {
  const evidence = evidenceOfRollback(metadata)
  if (evidence === null) return null
  const restored = evidence === 'empty' ? null : evidence
  const committed = progressIn(metadata.properties)
  const kept = await progressAt(restored, { table, metadata })
  const skip = committed.topicId !== null && (kept === null || covers(committed, kept)) ? committed : null
  const isDeleted = kept !== null && !covers(kept, committed) && mayHaveDeletedAfter(restored!, metadata)
  const replay = isDeleted ? null : kept
  const undone = snapshotBeforeRollback(metadata)
  const remedies = [
    skip && 'sync with --after-rollback skip to continue without the removed records',
    replay && 'sync with --after-rollback replay to continue from the offsets of the current snapshot',
    undone && `make snapshot ${undone['snapshot-id']} the current one again`,
  ].filter((remedy) => remedy !== null)
  const cause = skip === null ? 'its offsets were changed, or an abandoned snapshot was restored' : 'it was rolled back'
  const advice = remedies.length > 0 ? `To continue, ${remedies.join(', or ')}` : "Restore the table's properties"
  const caveat = isDeleted
    ? '. A replay is not possible, because it could bring back rows that another engine has deleted. If those deletions were the mistake, sync with --after-rollback force-replay'
    : ''
  const warning =
    Number(metadata.properties[RETRIED]) > (restored?.['sequence-number'] ?? 0)
      ? `The records that a removed --retry-rejected has moved are in neither table. To get them back, roll "${table.name}_rejected" back too, and retry`
      : null
  const message = `Cannot write the table "${table.name}": ${cause}. ${advice}${caveat}${warning ? `. ${warning}` : ''}`
  return {
    replay,
    'force-replay': kept,
    warning,
    skip,
    schema: metadata.schemas.find((one) => one['schema-id'] === restored?.['schema-id']),
    error: new TableError(message, 'rolled-back'),
  }
}

/** The offsets of the newest marked snapshot from this one on, unless it has expired. */
async function progressAt(
  snapshot: Snapshot | null,
  { table, metadata }: { table: IcebergTable; metadata: TableMetadata },
): Promise<Progress | null> {
  const found = ancestry(metadata, snapshot).find((one) => hasMarkOf(one, metadata.properties) !== null)
  if (found === undefined) return null
  const progress = progressIn({ ...found.summary, ...(await table.header(found)) })
  return progress.topicId === null ? null : progress
}

function covers(progress: Progress, other: Progress): boolean {
  return other.offsets.entries().every(([partition, offset]) => (progress.offsets.get(partition) ?? 0) >= offset)
}

/** Whether another engine may have changed rows since the first commit that the rollback has removed. */
function mayHaveDeletedAfter(restored: Snapshot, metadata: TableMetadata): boolean {
  const foreign = new Set(metadata.snapshots.filter(isForeign).map((one) => one['sequence-number']))
  let firstRemoved = restored['sequence-number'] + 1
  while (foreign.has(firstRemoved)) firstRemoved++
  return lastForeignChange(metadata) >= firstRemoved
}

/**
 * The snapshot that was current before the rollback, if no commit has followed that, so that restoring it takes nothing
 * back.
 */
function snapshotBeforeRollback(metadata: TableMetadata): Snapshot | null {
  const id = metadata['snapshot-log']?.at(-2)?.['snapshot-id']
  const previous = metadata.snapshots.find((one) => one['snapshot-id'] === id)
  if (previous?.['sequence-number'] !== metadata['last-sequence-number']) return null
  const refs = { main: { 'snapshot-id': id!, type: 'branch' as const } }
  return evidenceOfRollback({ ...metadata, refs }) === null ? previous : null
}
