/**
 * The input of `ottla produce --csv`: one record for each row. A file is read twice, first to check all of it and then
 * to send it, so a bad file loads nothing and memory does not grow with its size. A pipe can be read only once.
 */
import { crc32 } from 'node:zlib'
import { errorMessageOf, printable } from '@ottla/base'
import type { ProducerRecord } from '@ottla/client/producer'
import { InputError } from '@ottla/insight/record-json'
import { fieldTypesOf } from '@ottla/schemas/field-types'
import { UsageError } from '../arguments.ts'
import { type CommandContext, print } from '../context.ts'
import { CommandError } from '../exit-codes.ts'
import { type NumberedRecord, parseHeaders } from '../input-records.ts'
import { untilAborted } from '../interruption.ts'
import { countOf, countText, Progress } from '../output.ts'
import type { RecordSchemas } from '../schemas/record-encoding.ts'
import { type CellOptions, CellReader } from './cells.ts'
import { Header, type Warn } from './header.ts'
import { type ColumnOptions, RowJson, type RowJsonOptions } from './row-json.ts'
import { csvRows, type Row, type RowOptions } from './rows.ts'

export interface CsvOptions extends RowOptions, ColumnOptions, CellOptions {
  readonly file?: string
  /** The names of all columns, for a file without a header. */
  readonly fields?: readonly string[]
  readonly key?: string
  readonly header?: readonly string[]
  readonly partition?: number
  readonly quiet?: boolean
}

/** What the broker would reject in the middle of a file. */
export interface TopicRules {
  readonly needsKey: boolean
  readonly recordBytesMax: number
}

interface RowRecord extends NumberedRecord {
  /** The key and the value before a schema has encoded them. */
  readonly key: string | null
  readonly value: string | null
}

const NO_RULES: TopicRules = { needsKey: false, recordBytesMax: Number.POSITIVE_INFINITY }
const PREVIEW_RECORDS = 10
/** What a batch adds to its only record, at most, and a record to each of its headers. */
const BATCH_OVERHEAD_BYTES = 82
const HEADER_OVERHEAD_BYTES = 10

export class CsvInput {
  readonly #context: CommandContext
  readonly #options: CsvOptions
  readonly #schemas: RecordSchemas | null
  readonly #types: RowJsonOptions['types']
  readonly #cells: CellReader
  readonly #headers: ReturnType<typeof parseHeaders>
  readonly #overheadBytes: number
  readonly #warned = new Set<string>()
  /** The checksum of the bytes that were read last. */
  #checksum = 0

  static async open(context: CommandContext, options: CsvOptions, schemas: RecordSchemas | null): Promise<CsvInput> {
    const types: Record<string, RowJsonOptions['types']['key']> = {}
    for (const [part, { schema, message }] of schemas?.parts ?? [])
      types[part] = await fieldTypesOf(await schema(), message)
    return new CsvInput(context, { options, schemas, types })
  }

  private constructor(
    context: CommandContext,
    { options, schemas, types }: { options: CsvOptions; schemas: RecordSchemas | null; types: RowJsonOptions['types'] },
  ) {
    this.#context = context
    this.#options = options
    this.#schemas = schemas
    this.#types = types
    this.#cells = new CellReader(options, this.#warn)
    this.#headers = parseHeaders(options.header ?? [])
    const headerBytes = this.#headers.map(({ key, value }) => Buffer.byteLength(key + value) + HEADER_OVERHEAD_BYTES)
    this.#overheadBytes = headerBytes.reduce((sum, bytes) => sum + bytes, BATCH_OVERHEAD_BYTES)
  }

  /** Checks the whole input, and prints its first records. */
  async preview(): Promise<void> {
    const first: RowRecord[] = []
    const count = await this.#check(NO_RULES, (records) =>
      first.push(...records.slice(0, PREVIEW_RECORDS - first.length)),
    )
    for (const { key, value } of first) {
      const keyJson = this.#types.key === undefined ? JSON.stringify(key) : key
      await print(this.#context, `${printable(`{${key === null ? '' : `"key":${keyJson},`}"value":${value}}`)}\n`)
    }
    if (this.#options.quiet !== true)
      this.#context.streams.writeError(`Checked ${countOf(count, 'row')}. Nothing was sent (--dry-run).\n`)
  }

  /** Returns the records to send. Rejects if the input is a file, and any of its rows is invalid. */
  async records(rules: TopicRules): Promise<AsyncIterable<readonly NumberedRecord[]>> {
    const { file = '-' } = this.#options
    const isFile = file !== '-' && (await this.#context.streams.isRegularFile(file))
    if (isFile) await this.#check(rules)
    return this.#checkedRecords(rules, isFile ? this.#checksum : null)
  }

  /** Returns the number of rows. */
  async #check(rules: TopicRules, onRecords?: (records: readonly RowRecord[]) => void): Promise<number> {
    const { streams, clock, signal } = this.#context
    const progress = new Progress(streams, clock)
    let count = 0
    let bytes = 0
    try {
      for await (const records of untilAborted(this.#read(rules), signal)) {
        onRecords?.(records)
        count += records.length
        for (const record of records) bytes += record.bytes
        progress.update(count, bytes, 'Checking: ')
      }
      this.#cells.checkDecimalMarks()
      return count
    } catch (cause) {
      throw withNothingSent(cause)
    } finally {
      progress.clear()
    }
  }

  /** `checked` is the checksum of a file that has been checked. */
  async *#checkedRecords(rules: TopicRules, checked: number | null): AsyncGenerator<readonly NumberedRecord[]> {
    let hasRecords = false
    try {
      for await (const records of this.#read(rules)) {
        this.#cells.checkDecimalMarks()
        hasRecords = true
        yield records
      }
      if (checked !== null && checked !== this.#checksum)
        throw new CommandError('The file changed after it was checked, so the records may be a mix of both versions')
    } catch (cause) {
      throw hasRecords ? cause : withNothingSent(cause)
    }
  }

  /** Yields the records of a block only if it has any, and all its rows are valid. */
  async *#read(rules: TopicRules): AsyncGenerator<RowRecord[]> {
    const { fields } = this.#options
    let header = fields === undefined ? null : new Header({ cells: namesOf(fields), line: null }, this.#warn)
    let json: RowJson | null = null
    for await (const { rows, dialect } of csvRows(this.#chunks(), this.#options)) {
      const data = header === null ? rows.slice(1) : rows
      header ??= new Header(rows[0]!, this.#warn)
      if (data.length === 0) continue
      // This comes first, so that a title is reported as such, and not as a missing column.
      for (const row of data) header.check(row)
      json ??= new RowJson(header, { ...this.#options, types: this.#types, dialect, cells: this.#cells })
      const records: RowRecord[] = []
      for (const row of data) {
        const plain = this.#recordOf(row, json)
        const record = this.#schemas === null ? plain : await this.#encoded(plain, this.#schemas)
        this.#checkRules(record, rules)
        records.push(record)
      }
      yield records
    }
    header?.end()
    if (json === null)
      this.#warn('empty', header?.line == null ? 'The input has no rows' : 'The input has a header, but no rows')
  }

  async *#chunks(): AsyncGenerator<Buffer> {
    const { streams } = this.#context
    const { file = '-' } = this.#options
    this.#checksum = 0
    for await (const chunk of file === '-' ? streams.input() : streams.file(file)) {
      this.#checksum = crc32(chunk, this.#checksum)
      yield chunk
    }
  }

  #recordOf(row: Row, json: RowJson): RowRecord {
    const key = json.keyOf(row) ?? this.#options.key ?? null
    const value = json.valueOf(row)
    const { partition } = this.#options
    const headers = this.#headers
    const record = partition === undefined ? { key, value, headers } : { key, value, headers, partition }
    return { record, key, value, line: row.line, nextLine: row.nextLine, bytes: lengthOf(record) }
  }

  async #encoded(plain: RowRecord, { encode }: RecordSchemas): Promise<RowRecord> {
    const { key, value, line, nextLine } = plain
    const record = await encode(plain.record, line)
    return { record, key, value, line, nextLine, bytes: lengthOf(record) }
  }

  #checkRules({ key, record, line }: RowRecord, { needsKey, recordBytesMax }: TopicRules): void {
    if (needsKey && key === null) {
      const remedy =
        this.#options.keyField === undefined
          ? "Name the key's column with --key-field"
          : `Fill its cell, or skip the row with --ignore-lines ${line}`
      throw new InputError(line, `the row has no key, which a compacted topic requires. ${remedy}`)
    }
    // Counting bytes is slow, and a character has at most three.
    if (3 * lengthOf(record) + this.#overheadBytes <= recordBytesMax) return
    const bytes = Buffer.byteLength(record.key ?? '') + Buffer.byteLength(record.value ?? '') + this.#overheadBytes
    if (bytes <= recordBytesMax) return
    const limit = `the topic's max.message.bytes is ${countText(recordBytesMax)}`
    throw new InputError(line, `the record needs ${countText(bytes)} bytes, but ${limit}`)
  }

  readonly #warn: Warn = (cause, text) => {
    if (this.#warned.has(cause)) return
    this.#warned.add(cause)
    this.#context.streams.writeError(`Warning: ${printable(text)}\n`)
  }
}

function withNothingSent(cause: unknown): unknown {
  if (!(cause instanceof InputError || cause instanceof CommandError)) return cause
  return new CommandError(`${errorMessageOf(cause)}\nNo record was sent`, { cause })
}

function namesOf(lists: readonly string[]): string[] {
  const names = lists.flatMap((list) => list.split(',')).map((name) => name.trim())
  if (names.includes('') || new Set(names).size < names.length)
    throw new UsageError('--fields needs a different name for each column')
  return names
}

function lengthOf({ key, value }: ProducerRecord): number {
  return (key?.length ?? 0) + (value?.length ?? 0)
}
