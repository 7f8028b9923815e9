/** The local snapshot of a topic that a scan produces: its spool file, the SQL of its views, and the notices for the user. */
import { appendTo, removeFile } from './files.ts'
import { identifier, literal } from './query/sql-text.ts'
import { type Column, type Rejection, RowWriter, type RowWriterOptions } from './rows/row-writer.ts'
import { RECORD_COLUMNS } from './rows/shape.ts'
import { Spool } from './rows/spool.ts'
import { type OffsetRange, Scan, type ScanOptions, type Source } from './scan.ts'

/** The views through which a topic is exposed. Each view has its own database schema, and `topics` is in the search path. */
export const VIEWS = ['topics', 'latest', 'raw', 'rejected'] as const
export type View = (typeof VIEWS)[number]

export interface Notice {
  readonly text: string
  /** Whether records are missing from the table. */
  readonly isLoss: boolean
}

const SPOOLED_TYPES = {
  _key: 'VARCHAR',
  _timestamp: 'BIGINT',
  _partition: 'INTEGER',
  _offset: 'BIGINT',
  _headers: 'STRUCT(key VARCHAR, value VARCHAR)[]',
  _key_bytes: 'VARCHAR',
  _tombstone: 'BOOLEAN',
  _error: 'VARCHAR',
  _raw: 'VARCHAR',
}
/** Converts a record timestamp to SQL. Yields NULL for −1 (no timestamp) and for values beyond DuckDB's timestamp range. */
const TIMESTAMP = 'case when _timestamp between 0 and 9e15 then make_timestamptz(_timestamp * 1000) end'
const RECORD_CELLS = ['_key', `${TIMESTAMP} as _timestamp`, '_partition', '_offset', `ifnull(_headers, []) as _headers`]
/** DuckDB sizes the read buffer of each thread by the longest line that it must accept. */
const LINE_BYTES_MIN = 2 << 20

export class TopicSnapshot implements Disposable {
  readonly #topic: string
  readonly #path: string
  readonly #writer: RowWriter
  readonly #spool: Spool
  #columns: readonly Column[] = []
  #deleted: readonly OffsetRange[] = []

  static async take(
    source: Source,
    options: Omit<ScanOptions, 'writer'> & Omit<RowWriterOptions, 'topic'> & { readonly path: string },
  ): Promise<TopicSnapshot> {
    const snapshot = new TopicSnapshot(options.path, { ...options, topic: source.topic })
    const writer = snapshot.#writer
    try {
      snapshot.#deleted = await new Scan(source, { ...options, writer }).run()
      if (writer.registryFailure !== null) throw writer.registryFailure
      if (!options.isRaw && writer.rowCount + writer.rejectedCount === 0) await writer.declareLatestSchema()
      snapshot.#spool.flush()
      snapshot.#columns = writer.columns()
      return snapshot
    } catch (error) {
      snapshot[Symbol.dispose]()
      throw error
    }
  }

  private constructor(path: string, options: RowWriterOptions) {
    this.#topic = options.topic
    this.#path = path
    this.#spool = new Spool((bytes) => appendTo(path, bytes))
    this.#writer = new RowWriter(this.#spool, options)
  }

  /** Whether the decoded views have the column. The name is in lower case. */
  hasColumn(name: string): boolean {
    return RECORD_COLUMNS.includes(name) || this.#columns.some((column) => column.name.toLowerCase() === name)
  }

  /** The query that defines a view. */
  sql(view: View): string {
    const spooled = this.#columns.map(({ name, spooled }) => [name, spooled])
    const types = [...spooled, ...Object.entries(SPOOLED_TYPES)].map(
      ([name, type]) => `${literal(name!)}: ${literal(type!)}`,
    )
    const lineBytes = Math.max(LINE_BYTES_MIN, this.#spool.lineBytesMax + 1)
    const options = `columns = {${types.join(', ')}}, maximum_object_size = ${lineBytes}, hive_partitioning = false`
    const file = `read_ndjson(${literal(this.#path)}, ${options})`
    const select = (cells: readonly string[]): string =>
      `select ${[...cells, ...RECORD_CELLS].join(', ')} from ${file} as spool`
    if (view === 'raw') return select(['_raw as _value'])
    if (view === 'rejected') return `${select(['_error', '_raw as _value'])} where _error is not null`
    const rows = select(this.#columns.map(({ name, type }) => `${identifier(name)}::${type} as ${identifier(name)}`))
    if (view === 'topics') return this.#writer.rejectedCount === 0 ? rows : `${rows} where _error is null`
    // As in compaction, keys are scoped to their partition. A tombstone or a rejected record hides the earlier values of its key.
    const lasts = `select _partition, max(_offset) from ${file} where _key is not null group by _partition, _key, _key_bytes`
    return `${rows} where _error is null and _tombstone is null and (_partition, _offset) in (${lasts})`
  }

  notices(view: View): Notice[] {
    const name = identifier(this.#topic)
    const losses = this.#deleted.map(
      ({ partition, from, until }) =>
        `Offsets ${from} to ${until - 1} of partition ${partition} of ${name} were deleted during the scan and are missing from the result`,
    )
    const isDecoded = view === 'topics' || view === 'latest'
    const { rejectedCount, keylessCount, undecodedKeys } = this.#writer
    if (isDecoded && rejectedCount > 0) losses.push(this.#omissionText())
    if (view === 'latest' && keylessCount > 0)
      losses.push(`latest.${name} omits ${records(keylessCount)} without a key`)
    const remarks = (isDecoded ? this.#columns : []).flatMap((column) => [
      ...(column.name === column.field
        ? []
        : [`The field "${column.field}" of ${name} is mapped to the column "${column.name}"`]),
      ...(column.isMixed
        ? [`The column "${column.name}" of ${name} has values of mixed types, so its type is ${column.type}`]
        : []),
    ])
    if (undecodedKeys !== null)
      remarks.push(`The _key column of ${name} could not be decoded in ${rejectionText(undecodedKeys)}`)
    return [...losses.map((text) => ({ text, isLoss: true })), ...remarks.map((text) => ({ text, isLoss: false }))]
  }

  #omissionText(): string {
    const name = identifier(this.#topic)
    const { rejectedCount, rejections } = this.#writer
    return [
      `The table ${name} omits ${records(rejectedCount)} that could not be converted to rows:`,
      ...rejections.map((rejection) => `  ${rejectionText(rejection)}`),
      `  rejected.${name} has these records, and raw.${name} has all records undecoded`,
    ].join('\n')
  }

  [Symbol.dispose](): void {
    removeFile(this.#path)
  }
}

function rejectionText({ count, reason, partition, offset }: Rejection): string {
  return `${records(count)}, first at partition ${partition}, offset ${offset}: ${reason}`
}

function records(count: number): string {
  return `${count} ${count === 1 ? 'record' : 'records'}`
}
