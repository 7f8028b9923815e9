/**
 * Manifests, which list files, and manifest lists, which list the manifests of a snapshot. Fields have the
 * specification's names and ids. Any manifest can be read. Only data manifests of the spec by day can be written.
 */
import { AvroFileWriter, type AvroRecord, avroValues, damagedFile, writtenName } from './avro-file.ts'
import { boundBytes } from './bounds.ts'
import type { ColumnStatistics, DataFile } from './data-file.ts'
import {
  DAY_FIELD_ID,
  type PartitionSpec,
  type Properties,
  printJson,
  type Snapshot,
  type SnapshotId,
} from './metadata.ts'
import type { Schema } from './schema.ts'

export const [EXISTING, ADDED, DELETED] = [0, 1, 2]
/** The `content` of data files and their manifests. Any other value means delete files. */
export const DATA = 0

export interface ManifestFile {
  readonly manifest_path: string
  readonly manifest_length: number
  readonly partition_spec_id: number
  readonly content: number
  readonly sequence_number: number
  readonly min_sequence_number: number
  readonly added_snapshot_id: SnapshotId
  readonly added_files_count: number
  readonly existing_files_count: number
  readonly deleted_files_count: number
  readonly added_rows_count: number
  readonly existing_rows_count: number
  readonly deleted_rows_count: number
  readonly partitions?: readonly FieldSummary[] | null
}

interface FieldSummary {
  readonly contains_null: boolean
  readonly contains_nan?: boolean | null
  readonly lower_bound?: Buffer | null
  readonly upper_bound?: Buffer | null
}

export interface ManifestEntry {
  readonly status: number
  readonly snapshot_id: SnapshotId
  /** Delete files apply by this number. */
  readonly sequence_number: number
  /** The sequence number of the snapshot that has added the file. */
  readonly file_sequence_number: number | null
  readonly data_file: ListedFile
}

/** The fields that are not named here, such as the bounds, are only copied. */
export interface ListedFile {
  readonly file_path: string
  readonly partition: { readonly day?: number | null }
  readonly record_count: number
  readonly file_size_in_bytes: number
  readonly value_counts?: ByColumn | null
  readonly null_value_counts?: ByColumn | null
  readonly [name: string]: unknown
}

type ByColumn = readonly { readonly key: number; readonly value: unknown }[]

type AvroField = AvroRecord['fields'][number]

const dataFileFields = (dayName: string): AvroField[] => [
  required(134, 'content', 'int'),
  required(100, 'file_path', 'string'),
  required(101, 'file_format', 'string'),
  required(102, 'partition', record('r102', [optional(DAY_FIELD_ID, dayName, { type: 'int', logicalType: 'date' })])),
  required(103, 'record_count', 'long'),
  required(104, 'file_size_in_bytes', 'long'),
  optional(108, 'column_sizes', byColumn(117, 'long')),
  optional(109, 'value_counts', byColumn(119, 'long')),
  optional(110, 'null_value_counts', byColumn(121, 'long')),
  optional(137, 'nan_value_counts', byColumn(138, 'long')),
  optional(125, 'lower_bounds', byColumn(126, 'bytes')),
  optional(128, 'upper_bounds', byColumn(129, 'bytes')),
  optional(131, 'key_metadata', 'bytes'),
  optional(132, 'split_offsets', { type: 'array', items: 'long', 'element-id': 133 }),
  optional(135, 'equality_ids', { type: 'array', items: 'int', 'element-id': 136 }),
  optional(140, 'sort_order_id', 'int'),
]

const entrySchema = (dayName: string): AvroRecord =>
  record('manifest_entry', [
    required(0, 'status', 'int'),
    optional(1, 'snapshot_id', 'long'),
    optional(3, 'sequence_number', 'long'),
    optional(4, 'file_sequence_number', 'long'),
    required(2, 'data_file', record('r2', dataFileFields(dayName))),
  ])

/** The names under which entries are read, whatever a manifest calls its fields. */
const ENTRY = entrySchema('day')
const DATA_FILE_FIELDS = dataFileFields('day')

/**
 * The name of the partition field in the spec, with the characters that Avro forbids escaped as in Iceberg's Java
 * library.
 */
function dayNameIn({ fields }: PartitionSpec): string {
  const escaped = (character: string): string => `_x${character.charCodeAt(0).toString(16).toUpperCase()}`
  return fields[0]!.name.replace(/\W/g, escaped).replace(/^\d/, '_$&')
}

/**
 * Iceberg's Rust library finds the partition field by its name, and reads NULL if that is not the spec's. Throws
 * TableError.
 */
export function namesDayAsSpec(bytes: Buffer, { spec, path }: { spec: PartitionSpec; path: string }): boolean {
  return writtenName(bytes, { id: DAY_FIELD_ID, path }) === dayNameIn(spec)
}

const FIELD_SUMMARY = record('r508', [
  required(509, 'contains_null', 'boolean'),
  optional(518, 'contains_nan', 'boolean'),
  optional(510, 'lower_bound', 'bytes'),
  optional(511, 'upper_bound', 'bytes'),
])

const MANIFEST_FILE = record('manifest_file', [
  required(500, 'manifest_path', 'string'),
  required(501, 'manifest_length', 'long'),
  required(502, 'partition_spec_id', 'int'),
  required(517, 'content', 'int'),
  required(515, 'sequence_number', 'long'),
  required(516, 'min_sequence_number', 'long'),
  required(503, 'added_snapshot_id', 'long'),
  required(504, 'added_files_count', 'int'),
  required(505, 'existing_files_count', 'int'),
  required(506, 'deleted_files_count', 'int'),
  required(512, 'added_rows_count', 'long'),
  required(513, 'existing_rows_count', 'long'),
  required(514, 'deleted_rows_count', 'long'),
  optional(507, 'partitions', { type: 'array', items: FIELD_SUMMARY, 'element-id': 508 }),
  optional(519, 'key_metadata', 'bytes'),
])

export function liveFiles(manifest: ManifestFile): number {
  return manifest.added_files_count + manifest.existing_files_count
}

/** The numbers of live files and rows. Rows that delete files mask are included. */
export function totalsOf(manifests: readonly ManifestFile[]): { rows: number; dataFiles: number; deleteFiles: number } {
  const totals = { rows: 0, dataFiles: 0, deleteFiles: 0 }
  for (const manifest of manifests) {
    totals[manifest.content === DATA ? 'dataFiles' : 'deleteFiles'] += liveFiles(manifest)
    if (manifest.content === DATA) totals.rows += manifest.added_rows_count + manifest.existing_rows_count
  }
  return totals
}

export function listedFile({ path, day, rows, bytes, columns, splitOffsets }: DataFile): ListedFile {
  const of = (pick: (column: ColumnStatistics) => unknown) => {
    return columns
      .map((column) => ({ key: column.id, value: pick(column) ?? null }))
      .filter(({ value }) => value !== null)
  }
  const bounds = (side: 'lower' | 'upper') =>
    of(({ type, [side]: bound }) => (bound === undefined ? null : boundBytes(type, bound, side)))
  return {
    content: DATA,
    file_path: path,
    file_format: 'PARQUET',
    partition: { day },
    record_count: rows,
    file_size_in_bytes: bytes,
    column_sizes: of((column) => column.bytes),
    value_counts: of((column) => column.values),
    null_value_counts: of((column) => column.nulls),
    nan_value_counts: of((column) => column.nans),
    lower_bounds: bounds('lower'),
    upper_bounds: bounds('upper'),
    split_offsets: splitOffsets,
  }
}

/** The snapshot for which a manifest is written. */
export interface ManifestOwner {
  readonly snapshotId: SnapshotId
  readonly sequence: number
  readonly schema: Schema
  readonly spec: PartitionSpec
}

/** Encodes entries as they come, so a large manifest is in memory only in its compressed form. */
export class ManifestWriter {
  readonly #owner: ManifestOwner
  readonly #dayName: string
  readonly #file: AvroFileWriter
  /** By status. */
  readonly #files = [0, 0, 0]
  readonly #rows = [0, 0, 0]
  readonly #days = new Set<number | null>()
  #sequenceMin: number

  constructor(owner: ManifestOwner, sync: Buffer) {
    const { schema, spec } = owner
    const header = {
      schema: printJson(schema),
      'schema-id': String(schema['schema-id']),
      'partition-spec': JSON.stringify(spec.fields),
      'partition-spec-id': String(spec['spec-id']),
      'format-version': '2',
      content: 'data',
    }
    this.#owner = owner
    this.#dayName = dayNameIn(spec)
    this.#file = new AvroFileWriter(entrySchema(this.#dayName), { header, sync })
    this.#sequenceMin = owner.sequence
  }

  /** The file inherits its sequence numbers from the manifest list. */
  add(file: ListedFile): void {
    this.#write({ status: ADDED, snapshot_id: this.#owner.snapshotId, data_file: file })
  }

  keep(entry: ManifestEntry): void {
    this.#sequenceMin = Math.min(this.#sequenceMin, entry.sequence_number)
    this.#write({ ...entry, status: EXISTING })
  }

  remove(entry: ManifestEntry): void {
    this.#write({ ...entry, status: DELETED, snapshot_id: this.#owner.snapshotId })
  }

  #write(entry: Pick<ManifestEntry, 'status' | 'snapshot_id' | 'data_file'>): void {
    const { status, data_file: file } = entry
    const day = file.partition.day ?? null
    this.#file.add({
      ...known(entry, ENTRY.fields),
      data_file: { ...known(file, DATA_FILE_FIELDS), partition: { [this.#dayName]: day } },
    })
    this.#files[status]!++
    this.#rows[status]! += file.record_count
    this.#days.add(day)
  }

  finish(path: string): { readonly bytes: Buffer; readonly manifest: ManifestFile } {
    const bytes = this.#file.finish()
    const days = [...this.#days].filter((day) => day !== null).sort((a, b) => a - b)
    const bound = (day: number | undefined) => (day === undefined ? null : boundBytes('date', day, 'lower'))
    const manifest = {
      manifest_path: path,
      manifest_length: bytes.length,
      partition_spec_id: this.#owner.spec['spec-id'],
      content: DATA,
      sequence_number: this.#owner.sequence,
      min_sequence_number: this.#sequenceMin,
      added_snapshot_id: this.#owner.snapshotId,
      added_files_count: this.#files[ADDED]!,
      existing_files_count: this.#files[EXISTING]!,
      deleted_files_count: this.#files[DELETED]!,
      added_rows_count: this.#rows[ADDED]!,
      existing_rows_count: this.#rows[EXISTING]!,
      deleted_rows_count: this.#rows[DELETED]!,
      partitions: [
        {
          contains_null: this.#days.has(null),
          contains_nan: false,
          lower_bound: bound(days[0]),
          upper_bound: bound(days.at(-1)),
        },
      ],
    }
    return { bytes, manifest }
  }
}

/** What is needed to read a manifest, and to check that it is complete. */
export type ManifestSource = Pick<
  ManifestFile,
  'manifest_path' | 'sequence_number' | 'added_snapshot_id' | 'added_files_count' | 'existing_files_count'
>

/** Yields the entries that are not deleted, with what they inherit. Throws TableError, also after the last entry. */
export function* liveEntries(bytes: Buffer, manifest: ManifestSource): Generator<ManifestEntry> {
  const { manifest_path: path, sequence_number: inherited } = manifest
  let count = 0
  for (const entry of avroValues<ManifestEntry>(bytes, { schema: ENTRY, path })) {
    if (entry.status === DELETED) continue
    count++
    yield {
      ...entry,
      // Format version 1 has only data files, and does not say so.
      data_file: { ...entry.data_file, content: entry.data_file['content'] ?? DATA },
      snapshot_id: entry.snapshot_id ?? manifest.added_snapshot_id,
      sequence_number: entry.sequence_number ?? inherited,
      file_sequence_number: entry.file_sequence_number ?? (entry.status === ADDED ? inherited : null),
    }
  }
  // A file that is cut between two blocks is valid Avro. Maintenance would take the missing files for garbage.
  const listed = manifest.added_files_count + manifest.existing_files_count
  if (count < listed) throw damagedFile(path, `it has ${count} of ${listed} files`)
}

export function encodeManifestList(
  manifests: readonly ManifestFile[],
  of: { snapshot: Snapshot; sync: Buffer; header?: Properties | undefined },
): Buffer {
  const { snapshot, sync } = of
  const header = {
    ...of.header,
    'snapshot-id': String(snapshot['snapshot-id']),
    'parent-snapshot-id': String(snapshot['parent-snapshot-id'] ?? null),
    'sequence-number': String(snapshot['sequence-number']),
    'format-version': '2',
  }
  const file = new AvroFileWriter(MANIFEST_FILE, { header, sync })
  for (const manifest of manifests) file.add(known(manifest, MANIFEST_FILE.fields))
  return file.finish()
}

/** Throws TableError. */
export function decodeManifestList(bytes: Buffer, snapshot: Snapshot): ManifestFile[] {
  const path = snapshot['manifest-list']
  const manifests = Array.from(avroValues<ManifestFile>(bytes, { schema: MANIFEST_FILE, path }))
  // The totals of other writers are not always right, so only Ottla's are compared.
  const listed = snapshot.summary?.['engine-name'] === ENGINE ? Number(snapshot.summary['total-data-files']) : 0
  const { dataFiles } = totalsOf(manifests)
  if (dataFiles < listed) throw damagedFile(path, `it has ${dataFiles} of ${listed} files`)
  return manifests
}

/** The `engine-name` in the summaries of Ottla's snapshots. */
export const ENGINE = 'ottla'

/** Drops the fields that format version 2 does not define for data files, which some writers add as nulls. */
function known(value: object, fields: readonly AvroField[]): Record<string, unknown> {
  return Object.fromEntries(fields.map(({ name }) => [name, (value as Record<string, unknown>)[name]]))
}

function record(name: string, fields: readonly AvroField[]): AvroRecord {
  return { type: 'record', name, fields }
}

function required(id: number, name: string, type: unknown): AvroField {
  return { name, type, 'field-id': id }
}

function optional(id: number, name: string, type: unknown): AvroField & { readonly default: null } {
  return { name, type: ['null', type], default: null, 'field-id': id }
}

/** Avro's maps have only strings as keys, so a map by column id is a list of pairs. */
function byColumn(keyId: number, value: string): unknown {
  const pair = [required(keyId, 'key', 'int'), required(keyId + 1, 'value', value)]
  return { type: 'array', logicalType: 'map', items: record(`k${keyId}_v${keyId + 1}`, pair) }
}
