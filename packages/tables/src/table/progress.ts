/**
 * How far a table has come in its topic. The README lists the properties.
 *
 * A rollback takes back snapshots, but not properties. So each of Ottla's snapshots is marked with the progress that it
 * stands for: its summary has a digest, and the header of its manifest list has the offsets, which would make the
 * table's metadata large.
 */
import { hash } from 'node:crypto'
import { ENGINE } from '../format/manifests.ts'
import { type Properties, parseJson, printJson, type Snapshot, type TableMetadata } from '../format/metadata.ts'
import { TableError } from '../format/table-error.ts'
import type { Draft } from './iceberg-table.ts'
import type { Offsets } from './topic-table.ts'

export const TOPIC = 'ottla.topic'
/** The time up to which the offsets cover all that was appended to the topic. */
export const READ_MS = 'ottla.read-ms'
/** The sequence number of the last commit that has moved rejected records into the table. */
export const RETRIED = 'ottla.retried'
const TOPIC_ID = 'ottla.topic-id'
const OFFSETS = 'ottla.offsets'
const CHECKPOINT = 'ottla.checkpoint'
const DIGEST = 'ottla.progress'
const DIGEST_LENGTH = 16

export interface Progress {
  readonly topicId: string | null
  readonly offsets: Offsets
}

interface Checkpoint {
  readonly sequence: number
  /** The `lastForeignChange` before it. 0.5.0 did not record it. */
  readonly foreign?: number
}

/** Reads the properties of a table, or the marks of a snapshot. Throws TableError. */
export function progressIn(properties: Properties): Progress {
  const entries = Object.entries(jsonProperty<Record<string, number>>(properties, OFFSETS) ?? {})
  const offsets = new Map(entries.map(([partition, offset]) => [Number(partition), offset]))
  if (![...offsets].flat().every((number) => Number.isSafeInteger(number) && number >= 0)) throw invalid(OFFSETS)
  return { topicId: properties[TOPIC_ID] ?? null, offsets }
}

/** The sequence number of the snapshot that has set the offsets, or 0 before the first one. */
export function checkpointIn(properties: Properties): number {
  return jsonProperty<Checkpoint>(properties, CHECKPOINT)?.sequence ?? 0
}

/**
 * The highest sequence number at which another engine may have changed rows, or 0. A `replace` changes none. A snapshot
 * that has expired may have been anything, unless the checkpoint is later: each commit records this number, so that it
 * outlasts the snapshots.
 */
export function lastForeignChange(
  metadata: Pick<TableMetadata, 'snapshots' | 'properties' | 'last-sequence-number'>,
  checkpoint = jsonProperty<Checkpoint>(metadata.properties, CHECKPOINT),
): number {
  const { sequence = 0, foreign = 0 } = checkpoint ?? {}
  const kept = new Set(metadata.snapshots.map((one) => one['sequence-number']))
  let expired = metadata['last-sequence-number']
  while (kept.has(expired)) expired--
  return metadata.snapshots
    .filter((one) => isForeign(one) && one.summary?.['operation'] !== 'replace')
    .reduce((last, one) => Math.max(last, one['sequence-number']), expired > sequence ? expired : foreign)
}

export function isForeign({ summary }: Snapshot): boolean {
  return summary?.['engine-name'] !== ENGINE
}

/** Reads a property whose value is a JSON object. Throws TableError. */
export function jsonProperty<Value>(properties: Properties, name: string): Value | null {
  const text = properties[name]
  if (text === undefined) return null
  if (!text.startsWith('{')) throw invalid(name)
  try {
    return parseJson(text) as Value
  } catch {
    throw invalid(name)
  }
}

function invalid(name: string): TableError {
  return new TableError(
    `The table property "${name}" was changed, and is invalid. Restore it from the previous metadata file`,
    'unusable',
  )
}

/**
 * The check that makes commits exactly-once: files that begin at the offsets of `base` may be added only to a table
 * that is still there. The sequence number distinguishes a table that has not moved from one that was rolled back to
 * the same offsets.
 */
export function isAtSameOffsets(base: Properties, current: Properties): boolean {
  return hasSameProgress(base, current) && checkpointIn(base) === checkpointIn(current)
}

function hasSameProgress(a: Properties, b: Properties): boolean {
  return a[OFFSETS] === b[OFFSETS] && a[TOPIC_ID] === b[TOPIC_ID]
}

/** Marks a snapshot that moves the table to these offsets, and returns the properties to commit with it. */
export function advancing(draft: Draft, { topicId, offsets }: Progress): { draft: Draft; properties: Properties } {
  const foreign = lastForeignChange(draft.base)
  const properties = {
    [TOPIC_ID]: topicId!,
    // JSON.stringify sorts keys that are integers, so equal offsets have equal texts.
    [OFFSETS]: JSON.stringify(Object.fromEntries(offsets)),
    // A writer of 0.5.0 takes the table for rolled back unless it finds this snapshot.
    [CHECKPOINT]: printJson({ sequence: draft.sequence, snapshot: draft.snapshotId, foreign }),
  }
  return { draft: marked(draft, properties), properties }
}

/** Marks a snapshot with the progress in these properties, by default that of its base. */
export function marked(draft: Draft, properties = draft.base.properties): Draft {
  if (!(OFFSETS in properties)) return draft
  const header = { [TOPIC_ID]: properties[TOPIC_ID]!, [OFFSETS]: properties[OFFSETS]! }
  return { ...draft, summary: { [DIGEST]: digestOf(properties) }, header }
}

/**
 * Whether a snapshot is marked with the progress in these properties. Null if it has no mark. 0.5.0 put the offsets
 * into the summary.
 */
export function hasMarkOf({ summary = {} }: Snapshot, properties: Properties): boolean | null {
  if (DIGEST in summary) return summary[DIGEST] === digestOf(properties)
  return OFFSETS in summary ? hasSameProgress(summary, properties) : null
}

function digestOf(properties: Properties): string {
  const text = JSON.stringify([properties[TOPIC_ID], properties[OFFSETS], checkpointIn(properties)])
  return hash('sha256', text).slice(0, DIGEST_LENGTH)
}
