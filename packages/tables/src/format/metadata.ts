/**
 * The table metadata of format version 2, and its changes. The types name only the fields that Ottla uses. All others
 * are kept as they are, because other engines write the same tables.
 */
import { isDeepStrictEqual } from 'node:util'
import { errorMessageOf } from '@ottla/base'
import { damagedFile } from './avro-file.ts'
import { type Field, highestFieldId, type Schema } from './schema.ts'
import { TableError } from './table-error.ts'

/** A bigint only if it is no safe integer, so `===` compares ids. Other writers' ids have 63 bits. */
export type SnapshotId = number | bigint
export type Properties = Readonly<Record<string, string>>

export interface Snapshot {
  readonly 'snapshot-id': SnapshotId
  readonly 'parent-snapshot-id'?: SnapshotId | null
  readonly 'sequence-number': number
  readonly 'timestamp-ms': number
  readonly 'manifest-list': string
  readonly 'schema-id'?: number
  readonly summary?: Properties
}

export interface SnapshotRef {
  readonly 'snapshot-id': SnapshotId
  readonly type: 'branch' | 'tag'
  readonly 'min-snapshots-to-keep'?: number | null
  readonly 'max-snapshot-age-ms'?: SnapshotId | null
  readonly 'max-ref-age-ms'?: SnapshotId | null
}

export interface PartitionSpec {
  readonly 'spec-id': number
  readonly fields: readonly {
    readonly 'source-id': number
    readonly 'field-id': number
    readonly name: string
    readonly transform: string
  }[]
}

interface SortOrder {
  readonly 'order-id': number
  readonly fields: readonly { readonly 'source-id': number }[]
}

interface OfSnapshot {
  readonly 'snapshot-id': SnapshotId
}

export interface TableMetadata {
  readonly 'format-version': number
  readonly 'table-uuid': string
  readonly location: string
  readonly 'last-sequence-number': number
  readonly 'last-updated-ms': number
  readonly 'last-column-id': number
  readonly schemas: readonly Schema[]
  readonly 'current-schema-id': number
  readonly 'partition-specs': readonly PartitionSpec[]
  readonly 'sort-orders'?: readonly SortOrder[]
  readonly 'default-sort-order-id'?: number
  readonly properties: Properties
  readonly 'current-snapshot-id'?: SnapshotId | null
  readonly refs: Readonly<Record<string, SnapshotRef>>
  readonly snapshots: readonly Snapshot[]
  readonly 'snapshot-log'?: readonly (OfSnapshot & { readonly 'timestamp-ms': number })[]
  readonly 'metadata-log'?: readonly { readonly 'metadata-file': string; readonly 'timestamp-ms': number }[]
  readonly statistics?: readonly OfSnapshot[]
  readonly 'partition-statistics'?: readonly OfSnapshot[]
}

export interface NewTable {
  readonly schema: Schema
  readonly spec: PartitionSpec
  readonly properties: Properties
}

/** What one commit changes. */
export interface Change {
  /** Becomes the head of the branch `main`. */
  readonly snapshot?: Snapshot
  /** Becomes the current schema. It is added unless the table has its id. */
  readonly schema?: Schema | undefined
  /** Null removes a property. */
  readonly properties?: Readonly<Record<string, string | null>>
  readonly expired?: { readonly snapshots: readonly SnapshotId[]; readonly refs: readonly string[] }
}

/** The id of the first partition field of a table. */
export const DAY_FIELD_ID = 1000

/** Like `JSON.parse`, but an integer beyond 2^53 becomes a bigint. */
export function parseJson(text: string): unknown {
  // A reviver makes parsing ten times slower, and metadata can have megabytes.
  if (!/[:,[]\s*-?\d{16}/.test(text)) return JSON.parse(text)
  return JSON.parse(text, (_, value: unknown, { source = '' }: { source?: string } = {}) => {
    return typeof value === 'number' && !Number.isSafeInteger(value) && /^-?\d+$/.test(source) ? BigInt(source) : value
  })
}

export function printJson(value: unknown): string {
  try {
    return JSON.stringify(value)
  } catch {
    // The value has a bigint. A replacer is as slow as a reviver, so it is not the first choice.
    const { rawJSON } = JSON as unknown as { rawJSON(text: string): unknown }
    return JSON.stringify(value, (_, one: unknown) => (typeof one === 'bigint' ? rawJSON(String(one)) : one))
  }
}

/**
 * Checks the metadata that `read` returns, and fills in its optional fields. Throws TableError, also if `read` throws.
 */
export function metadataFrom(read: () => unknown, path: string): TableMetadata {
  try {
    const json = read() as TableMetadata
    if (typeof json['format-version'] !== 'number' || typeof json.location !== 'string')
      throw new Error('it is not table metadata')
    const current = json['current-snapshot-id'] ?? -1
    const main = current === -1 ? {} : { main: { 'snapshot-id': current, type: 'branch' as const } }
    return {
      ...json,
      properties: json.properties ?? {},
      snapshots: json.snapshots ?? [],
      refs: { ...main, ...json.refs },
    }
  } catch (cause) {
    throw damagedFile(path, errorMessageOf(cause))
  }
}

export function currentSchema(metadata: TableMetadata): Schema {
  const schema = metadata.schemas.find((one) => one['schema-id'] === metadata['current-schema-id'])
  if (schema === undefined) throw damagedFile(`the metadata of ${metadata.location}`, 'its current schema is missing')
  return schema
}

/**
 * The current schema with other fields. A schema that the table has had before keeps its id, as when a column gets its
 * old name back, because catalogs do not add a schema twice.
 */
export function schemaWith(metadata: TableMetadata, fields: readonly Field[]): Schema {
  const id = Math.max(...metadata.schemas.map((one) => one['schema-id'])) + 1
  const schema = { ...currentSchema(metadata), fields, 'schema-id': id }
  const content = comparable(schema)
  return metadata.schemas.find((one) => isDeepStrictEqual(comparable(one), content)) ?? schema
}

function comparable({ fields, 'identifier-field-ids': identifiers = [] }: Schema): unknown {
  return JSON.parse(JSON.stringify([fields, identifiers]), (key, value: unknown) => {
    // Writers differ in the spaces within `decimal(9, 2)`.
    return typeof value === 'string' && key !== 'name' && key !== 'doc' ? value.replaceAll(' ', '') : value
  })
}

export function hasSchema({ schemas }: TableMetadata, schema: Schema): boolean {
  return schemas.some((one) => one['schema-id'] === schema['schema-id'])
}

export function currentSnapshot(metadata: TableMetadata): Snapshot | null {
  const id = metadata.refs['main']?.['snapshot-id']
  if (id === undefined) return null
  const snapshot = metadata.snapshots.findLast((one) => one['snapshot-id'] === id)
  if (snapshot === undefined)
    throw damagedFile(`the metadata of ${metadata.location}`, 'its current snapshot is missing')
  return snapshot
}

/** Yields a snapshot and its ancestors, as far as they have not expired. */
export function* ancestry(metadata: TableMetadata, head: Snapshot | null): Generator<Snapshot> {
  if (head === null) return
  yield head
  const unvisited = new Map(metadata.snapshots.map((one) => [one['snapshot-id'], one]))
  for (
    let next = unvisited.get(head['parent-snapshot-id'] ?? -1);
    next;
    next = unvisited.get(next['parent-snapshot-id'] ?? -1)
  ) {
    unvisited.delete(next['snapshot-id'])
    yield next
  }
}

/**
 * The spec with which Ottla has created the table. Files may use it also after another engine has changed the default
 * spec.
 */
export function daySpec(metadata: TableMetadata): PartitionSpec {
  const spec = metadata['partition-specs'].find(({ fields }) => {
    return fields.length === 1 && fields[0]!['field-id'] === DAY_FIELD_ID && fields[0]!.transform === 'day'
  })
  if (spec !== undefined) return spec
  throw new TableError(
    `Cannot write ${metadata.location}: it no longer has its partition spec by day. Restore that spec, or sync into a new table`,
    'unusable',
  )
}

/** A numeric table property. A value that is not a whole number counts as not set. */
export function numberProperty({ properties }: Pick<TableMetadata, 'properties'>, name: string): number | undefined {
  const text = properties[name]?.trim() ?? ''
  return /^\d+$/.test(text) ? Number(text) : undefined
}

export function firstMetadata(table: NewTable, made: { uuid: string; location: string; nowMs: number }): TableMetadata {
  const { schema, spec, properties } = table
  const unused = { 'default-spec-id': spec['spec-id'], 'last-partition-id': DAY_FIELD_ID }
  return {
    'format-version': 2,
    'table-uuid': made.uuid,
    location: made.location,
    'last-sequence-number': 0,
    'last-updated-ms': made.nowMs,
    'last-column-id': highestFieldId(schema),
    schemas: [schema],
    'current-schema-id': schema['schema-id'],
    'partition-specs': [spec],
    ...unused,
    'sort-orders': [{ 'order-id': 0, fields: [] }],
    'default-sort-order-id': 0,
    properties,
    'current-snapshot-id': -1,
    refs: {},
    snapshots: [],
  }
}

/** Does what a REST catalog does with a commit, except for `metadata-log`. */
export function changed(base: TableMetadata, change: Change, nowMs: number): TableMetadata {
  const { snapshot, schema, expired } = change
  const properties = Object.entries({ ...base.properties, ...change.properties }).filter(([, value]) => value !== null)
  const metadata: TableMetadata = {
    ...base,
    // Iceberg's Java library refuses metadata whose times decrease.
    'last-updated-ms': Math.max(nowMs, base['last-updated-ms'], snapshot?.['timestamp-ms'] ?? 0),
    properties: Object.fromEntries(properties) as Properties,
    ...(schema && {
      schemas: hasSchema(base, schema) ? base.schemas : [...base.schemas, schema],
      'current-schema-id': schema['schema-id'],
      'last-column-id': Math.max(base['last-column-id'], highestFieldId(schema)),
    }),
    ...(snapshot && withSnapshot(base, snapshot)),
  }
  return expired === undefined ? metadata : withoutExpired(metadata, expired)
}

/** The branch `main` with a new head. It keeps its retention settings. */
export function mainAt(base: TableMetadata, snapshot: Snapshot): SnapshotRef {
  return { ...base.refs['main'], 'snapshot-id': snapshot['snapshot-id'], type: 'branch' }
}

function withSnapshot(base: TableMetadata, snapshot: Snapshot) {
  const { 'snapshot-id': id, 'timestamp-ms': timestampMs } = snapshot
  return {
    'last-sequence-number': snapshot['sequence-number'],
    'current-snapshot-id': id,
    refs: { ...base.refs, main: mainAt(base, snapshot) },
    snapshots: [...base.snapshots, snapshot],
    'snapshot-log': [...(base['snapshot-log'] ?? []), { 'snapshot-id': id, 'timestamp-ms': timestampMs }],
  }
}

function withoutExpired(base: TableMetadata, expired: NonNullable<Change['expired']>): TableMetadata {
  const ids = new Set(expired.snapshots)
  const isKept = (one: OfSnapshot): boolean => !ids.has(one['snapshot-id'])
  const { 'snapshot-log': log = [], statistics, 'partition-statistics': partitionStatistics } = base
  return {
    ...base,
    refs: Object.fromEntries(Object.entries(base.refs).filter(([name]) => !expired.refs.includes(name))),
    snapshots: base.snapshots.filter(isKept),
    // With a gap in the log, a query by time would get an older snapshot than the one that was current.
    'snapshot-log': log.slice(log.findLastIndex((one) => !isKept(one)) + 1),
    ...(statistics && { statistics: statistics.filter(isKept) }),
    ...(partitionStatistics && { 'partition-statistics': partitionStatistics.filter(isKept) }),
  }
}
