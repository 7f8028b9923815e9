import assert from 'node:assert/strict'
import { test } from 'node:test'
import { AvroFileWriter, type AvroRecord, avroHeader, writtenName } from './avro-file.ts'
import {
  ADDED,
  DATA,
  decodeManifestList,
  EXISTING,
  encodeManifestList,
  listedFile,
  liveEntries,
  ManifestWriter,
  namesDayAsSpec,
  totalsOf,
} from './manifests.ts'
import type { Snapshot } from './metadata.ts'

const SYNC = Buffer.alloc(16)

function record(name: string, fields: readonly (readonly [id: number, name: string, type: unknown])[]): AvroRecord {
  return { type: 'record', name, fields: fields.map(([id, one, type]) => ({ name: one, type, 'field-id': id })) }
}

// An engine that imports files may add such a manifest to a table of version 2.
test('a manifest of format version 1 can be merged', () => {
  const file = record('r2', [
    [100, 'file_path', 'string'],
    [101, 'file_format', 'string'],
    [102, 'partition', record('r102', [[1000, 'time_day', 'int']])],
    [103, 'record_count', 'long'],
    [104, 'file_size_in_bytes', 'long'],
  ])
  const entry = record('manifest_entry', [
    [0, 'status', 'int'],
    [2, 'data_file', file],
  ])
  const old = new AvroFileWriter(entry, { header: {}, sync: SYNC })
  const sizes = { record_count: 1, file_size_in_bytes: 1 }
  old.add({
    status: ADDED,
    data_file: { file_path: 'a', file_format: 'PARQUET', partition: { time_day: 3 }, ...sizes },
  })
  const source = { manifest_path: 'old', sequence_number: 7, added_snapshot_id: 70 }

  const schema = { type: 'struct', fields: [], 'schema-id': 0 } as const
  const spec = { 'spec-id': 0, fields: [{ 'source-id': 1, 'field-id': 1000, name: '1 day', transform: 'day' }] }
  const writer = new ManifestWriter({ snapshotId: 80, sequence: 8, schema, spec }, SYNC)
  for (const one of liveEntries(old.finish(), { ...source, added_files_count: 1, existing_files_count: 0 }))
    writer.keep(one)
  const { bytes, manifest } = writer.finish('new')
  assert.equal(writtenName(bytes, { id: 1000, path: 'new' }), '_1_x20day')
  const [kept] = liveEntries(bytes, manifest)
  assert.deepEqual(
    [kept!.snapshot_id, kept!.sequence_number, kept!.data_file['content'], kept!.data_file.partition.day],
    [70, 7, DATA, 3],
  )
})

const SCHEMA = { type: 'struct', fields: [], 'schema-id': 4 } as const
const specOf = (name: string) => ({
  'spec-id': 5,
  fields: [{ 'source-id': 1, 'field-id': 1000, name, transform: 'day' }],
})
const writerOf = (name = 'd') =>
  new ManifestWriter({ snapshotId: 80, sequence: 8, schema: SCHEMA, spec: specOf(name) }, SYNC)
const fileOf = (day: number | null, rows: number) => listedFile({ path: `${day}`, day, rows, bytes: 9, columns: [] })
const entryOf = (day: number, rows: number, sequence: number) => ({
  status: ADDED,
  snapshot_id: 10 * sequence,
  sequence_number: sequence,
  file_sequence_number: null,
  data_file: fileOf(day, rows),
})
const SNAPSHOT: Snapshot = { 'snapshot-id': 80, 'sequence-number': 8, 'timestamp-ms': 0, 'manifest-list': 'list' }

function mixedManifest() {
  const writer = writerOf()
  for (const file of [fileOf(10, 1), fileOf(null, 2), fileOf(100, 4)]) writer.add(file)
  for (const entry of [entryOf(9, 8, 3), entryOf(20, 16, 6)]) writer.keep(entry)
  writer.remove(entryOf(30, 32, 1))
  return writer.finish('m')
}

const headerOf = (bytes: Buffer) => avroHeader(bytes, 'm')

interface AvroType {
  readonly type?: string
  readonly name?: string
  readonly logicalType?: string
  readonly items?: AvroType
  readonly 'element-id'?: number
  readonly fields?: readonly { name: string; type: AvroType; 'field-id': number; default?: null }[]
}

/** Describes a schema in the notation of the specification's tables. `?` marks an optional field. */
function described(type: AvroType | (AvroType | string)[] | string): string {
  if (typeof type === 'string') return type
  if (Array.isArray(type)) return type[0] === 'null' ? `${described(type[1]!)}?` : 'union'
  if (type.type === 'array') return `${type.logicalType ?? type['element-id']}[${described(type.items!)}]`
  if (type.type !== 'record') return `${type.type}/${type.logicalType}`
  const fields = type.fields!.map((field) => {
    assert.equal(field.default === null, Array.isArray(field.type))
    return `${field['field-id']} ${field.name} ${described(field.type)}`
  })
  return `${type.name}{${fields.join(', ')}}`
}

test('a manifest has the header and the fields of the specification', () => {
  const { 'avro.schema': avro, 'avro.codec': _, ...header } = headerOf(mixedManifest().bytes)
  assert.deepEqual(header, {
    schema: JSON.stringify(SCHEMA),
    'schema-id': '4',
    'partition-spec': JSON.stringify(specOf('d').fields),
    'partition-spec-id': '5',
    'format-version': '2',
    content: 'data',
  })
  const map = (key: number, value: string) => `map[k${key}_v${key + 1}{${key} key int, ${key + 1} value ${value}}]?`
  const file = [
    '134 content int, 100 file_path string, 101 file_format string, 102 partition r102{1000 d int/date?}',
    '103 record_count long, 104 file_size_in_bytes long',
    `108 column_sizes ${map(117, 'long')}, 109 value_counts ${map(119, 'long')}`,
    `110 null_value_counts ${map(121, 'long')}, 137 nan_value_counts ${map(138, 'long')}`,
    `125 lower_bounds ${map(126, 'bytes')}, 128 upper_bounds ${map(129, 'bytes')}`,
    '131 key_metadata bytes?, 132 split_offsets 133[long]?, 135 equality_ids 136[int]?, 140 sort_order_id int?',
  ]
  const entry = '0 status int, 1 snapshot_id long?, 3 sequence_number long?, 4 file_sequence_number long?'
  assert.equal(described(JSON.parse(avro!)), `manifest_entry{${entry}, 2 data_file r2{${file.join(', ')}}}`)
})

test('a manifest list has the header and the fields of the specification', () => {
  const listOf = (snapshot: Snapshot) =>
    headerOf(encodeManifestList([], { snapshot, sync: SYNC, header: { own: 'x' } }))
  const { 'avro.schema': avro, 'avro.codec': _, ...header } = listOf(SNAPSHOT)
  assert.deepEqual(header, {
    own: 'x',
    'snapshot-id': '80',
    'parent-snapshot-id': 'null',
    'sequence-number': '8',
    'format-version': '2',
  })
  assert.equal(listOf({ ...SNAPSHOT, 'parent-snapshot-id': 70 })['parent-snapshot-id'], '70')
  const fields = [
    '500 manifest_path string, 501 manifest_length long, 502 partition_spec_id int, 517 content int',
    '515 sequence_number long, 516 min_sequence_number long, 503 added_snapshot_id long',
    '504 added_files_count int, 505 existing_files_count int, 506 deleted_files_count int',
    '512 added_rows_count long, 513 existing_rows_count long, 514 deleted_rows_count long',
    '507 partitions 508[r508{509 contains_null boolean, 518 contains_nan boolean?, 510 lower_bound bytes?, 511 upper_bound bytes?}]?',
    '519 key_metadata bytes?',
  ]
  assert.equal(described(JSON.parse(avro!)), `manifest_file{${fields.join(', ')}}`)
})

test('a manifest is summarized by its counts, its least live sequence number and its range of days', () => {
  const { bytes, manifest } = mixedManifest()
  const bounds = { lower_bound: Buffer.of(9, 0, 0, 0), upper_bound: Buffer.of(100, 0, 0, 0) }
  assert.deepEqual(manifest, {
    manifest_path: 'm',
    manifest_length: bytes.length,
    partition_spec_id: 5,
    content: DATA,
    sequence_number: 8,
    min_sequence_number: 3,
    added_snapshot_id: 80,
    added_files_count: 3,
    existing_files_count: 2,
    deleted_files_count: 1,
    added_rows_count: 7,
    existing_rows_count: 24,
    deleted_rows_count: 32,
    partitions: [{ contains_null: true, contains_nan: false, ...bounds }],
  })
  assert.deepEqual(writerOf().finish('empty').manifest.partitions, [
    { contains_null: false, contains_nan: false, lower_bound: null, upper_bound: null },
  ])
  assert.deepEqual(totalsOf([manifest, { ...manifest, content: 1 }, manifest]), {
    rows: 62,
    dataFiles: 10,
    deleteFiles: 5,
  })
})

test('only added files inherit the sequence number of their manifest, and a missing file is noticed', () => {
  const { bytes, manifest } = mixedManifest()
  assert.deepEqual(
    Array.from(liveEntries(bytes, manifest), (one) => [
      one.status,
      one.snapshot_id,
      one.sequence_number,
      one.file_sequence_number,
    ]),
    [...Array(3).fill([ADDED, 80, 8, 8]), [EXISTING, 30, 3, null], [EXISTING, 60, 6, null]],
  )
  assert.throws(() => [...liveEntries(bytes, { ...manifest, existing_files_count: 3 })], /it has 5 of 6 files/)
})

test('a manifest list that lacks files is damaged only if Ottla has written its totals', () => {
  const bytes = encodeManifestList([mixedManifest().manifest], { snapshot: SNAPSHOT, sync: SYNC })
  const countWith = (engine: string, total: string) =>
    decodeManifestList(bytes, { ...SNAPSHOT, summary: { 'engine-name': engine, 'total-data-files': total } }).length
  assert.deepEqual(
    [countWith('ottla', '5'), countWith('spark', '6'), decodeManifestList(bytes, SNAPSHOT).length],
    [1, 1, 1],
  )
  assert.throws(() => countWith('ottla', '6'), /it has 5 of 6 files/)
})

test('a file is listed with the statistics that its columns have', () => {
  const columns = [
    { id: 1, type: 'float', values: 5, nulls: 0, nans: 2, bytes: 30, lower: 0, upper: 2 },
    { id: 2, type: 'string', values: 5, nulls: 5 },
  ] as const
  const by = (...values: unknown[]) => values.map((value, index) => ({ key: index + 1, value }))
  assert.deepEqual(listedFile({ path: 'p', day: 3, rows: 5, bytes: 99, columns, splitOffsets: [4] }), {
    content: DATA,
    file_path: 'p',
    file_format: 'PARQUET',
    partition: { day: 3 },
    record_count: 5,
    file_size_in_bytes: 99,
    column_sizes: by(30),
    value_counts: by(5, 5),
    null_value_counts: by(0, 5),
    nan_value_counts: by(2),
    lower_bounds: by(Buffer.of(0, 0, 0, 0x80)),
    upper_bounds: by(Buffer.of(0, 0, 0, 0x40)),
    split_offsets: [4],
  })
})

test('the partition field has the name of the spec, escaped as in Java', () => {
  const { bytes } = writerOf('a1.b').finish('m')
  assert.equal(writtenName(bytes, { id: 1000, path: 'm' }), 'a1_x2Eb')
  assert.deepEqual(
    ['a1.b', 'day'].map((name) => namesDayAsSpec(bytes, { spec: specOf(name), path: 'm' })),
    [true, false],
  )
})
