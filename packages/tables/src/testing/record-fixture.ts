/** Writes records as commits of a table whose files are in a map, and reads them back. */
import type { ObjectSource } from '@ottla/base/objects'
import { readWhole } from '@ottla/base/objects'
import type { ConsumerRecord } from '@ottla/client/consumer'
import { RegistryConnection } from '@ottla/client/registry'
import { FakeRegistry } from '@ottla/client/testing/fake-registry.ts'
import { withId } from '@ottla/schemas'
import { AvroKind } from '@ottla/schemas/avro'
import { ProtobufKind } from '@ottla/schemas/protobuf'
import type { ValueFormat } from '../columns/record-decoder.ts'
import { RecordWriter } from '../columns/record-writer.ts'
import { LAYOUT, REJECTED_LAYOUT } from '../columns/table-columns.ts'
import type { DataFile } from '../format/data-file.ts'
import { type Field, highestFieldId, type StructType } from '../format/schema.ts'
import type { DataFiles, TableState } from '../table/topic-table.ts'
import { type PlainRow, plainRowsOf, typeText } from './plain-rows.ts'

export type GivenRecord = string | Buffer | Partial<ConsumerRecord>

const RECORD_COLUMNS = LAYOUT.schema.fields.map(({ name }) => name)

export class MemoryFiles implements DataFiles {
  readonly contents = new Map<string, Buffer>()

  async write(content: ObjectSource): Promise<string> {
    const path = `file-${this.contents.size}`
    this.contents.set(path, await readWhole(content))
    return path
  }

  async read(path: string, { position, bytes }: { position: number; bytes: number }): Promise<Buffer> {
    return this.contents.get(path)!.subarray(position, position + bytes)
  }

  async rows(files: readonly DataFile[], schema: StructType): Promise<PlainRow[]> {
    return (await Promise.all(files.map(({ path }) => plainRowsOf(this.contents.get(path)!, schema)))).flat()
  }
}

/** Registers a schema, and returns the encoder of its values. */
export function encoderOf(
  registry: FakeRegistry,
  { subject, type, schema }: { subject: string; type: 'AVRO' | 'PROTOBUF' | 'JSON'; schema: string | object },
): (value: unknown) => Buffer {
  const text = typeof schema === 'string' ? schema : JSON.stringify(schema)
  const id = registry.register(subject, { schema: text, schemaType: type })
  if (type === 'JSON') return (value) => withId(id, Buffer.alloc(0), Buffer.from(JSON.stringify(value)))
  const kind = new (type === 'AVRO' ? AvroKind : ProtobufKind)({ wanted: null, longs: 'bigint', message: null })
  const writer = kind.writer({ type, text, references: [] })
  return (value) => withId(id, writer.messageIndexes, writer.encode(value))
}

export class RecordFixture {
  readonly registry = new FakeRegistry()
  readonly store = new MemoryFiles()
  readonly files: DataFile[] = []
  readonly rejectedFiles: DataFile[] = []
  state: TableState = {
    topicId: null,
    snapshotId: null,
    offsets: new Map(),
    pinnedIds: new Set(),
    properties: {},
    schema: { ...LAYOUT.schema, 'schema-id': 0 },
    lastColumnId: highestFieldId(LAYOUT.schema),
  }
  format: ValueFormat = 'auto'
  fileBytesMax = 2 ** 26
  /** Runs instead of each wait. */
  onSleep = (): void => {}
  #offset = 0

  encoder(type: 'AVRO' | 'PROTOBUF' | 'JSON', schema: string | object): (value: unknown) => Buffer {
    return encoderOf(this.registry, { subject: 't-value', type, schema })
  }

  async commit(given: readonly GivenRecord[]): Promise<void> {
    const connection = new RegistryConnection({ urls: ['http://registry'], login: null }, this.registry.request)
    const registry = { requestObject: connection.requestObject.bind(connection), isAssumed: true, advice: 'Advice' }
    const rejected = { schema: { ...REJECTED_LAYOUT.schema, 'schema-id': 0 }, files: this.store }
    const table = { files: this.store, rejected: async () => rejected }
    const { format, state: base, fileBytesMax } = this
    const timers = { sleep: async () => this.onSleep() }
    const writer = new RecordWriter({
      topic: 't',
      format,
      registry,
      timers,
      table,
      base,
      fileBytesMax,
      stopsFor: 'any',
      mayRewrite: () => false,
    })
    await writer.write(given.map((one) => this.#recordOf(one)))
    const { files, rejectedFiles = [], schema, properties } = await writer.finish()
    this.files.push(...files)
    this.rejectedFiles.push(...rejectedFiles)
    this.state = { ...base, properties: { ...base.properties, ...(properties as TableState['properties']) } }
    if (schema !== undefined) this.alter(() => schema.fields)
  }

  /** Changes the schema, as another engine would. */
  alter(change: (fields: readonly Field[], nextId: number) => readonly Field[]): void {
    const { schema: before, lastColumnId } = this.state
    const schema = { ...before, fields: change(before.fields, lastColumnId + 1) }
    this.state = { ...this.state, schema, lastColumnId: Math.max(lastColumnId, highestFieldId(schema)) }
  }

  /** The types of the fields' columns. */
  get types(): Record<string, string> {
    const fields = this.state.schema.fields.filter(({ name }) => !RECORD_COLUMNS.includes(name))
    return Object.fromEntries(fields.map(({ name, type }) => [name, typeText(type)]))
  }

  async wholeRows(): Promise<PlainRow[]> {
    const rows = await this.store.rows(this.files, this.state.schema)
    return rows.sort((a, b) => Number(a['_offset']) - Number(b['_offset']))
  }

  /** The rows without the columns of the record. */
  async rows(): Promise<PlainRow[]> {
    const own = (row: PlainRow) => Object.entries(row).filter(([name]) => !RECORD_COLUMNS.includes(name))
    return (await this.wholeRows()).map((row) => Object.fromEntries(own(row)))
  }

  rejected(): Promise<PlainRow[]> {
    return this.store.rows(this.rejectedFiles, REJECTED_LAYOUT.schema)
  }

  async reasons(): Promise<unknown[]> {
    return (await this.rejected()).map((row) => row['_error'])
  }

  #recordOf(given: GivenRecord): ConsumerRecord {
    const own = typeof given === 'string' || Buffer.isBuffer(given) ? { value: Buffer.from(given) } : given
    const defaults = { topic: 't', partition: 0, timestampMs: 1_000, key: null, value: Buffer.from('{}'), headers: [] }
    return { ...defaults, offset: this.#offset++, ...own }
  }
}
