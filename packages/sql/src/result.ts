/**
 * Holds a query result. The result is materialized in a temporary table, which spills to disk, before any row is read.
 * So a query that fails prints nothing.
 */
import { assert } from '@ottla/base'
import type { Database } from './database.ts'
import { identifier, literal } from './query/sql-text.ts'

export const RESULT_NAME = 'ottla_result'
export const RESULT_TABLE = `temp.main.${RESULT_NAME}`

export interface ResultColumn {
  readonly name: string
  readonly type: string
  readonly isNumeric: boolean
}

const ROW_GROUP_BYTES = 32 << 20
const ROW_GROUP_ROWS_MIN = 2_048
const ROW_GROUP_ROWS_MAX = 122_880

const NUMERIC = /^(U?(TINY|SMALL|BIG|HUGE)INT|U?INTEGER|FLOAT|DOUBLE|BIGNUM|DECIMAL\(\d+, ?\d+\))$/
/**
 * Matches the 128-bit integer types in a type name. It also matches quoted field names, so that the caller can skip
 * them.
 */
const HUGE_INTEGER = /"[^"]*"|\bU?HUGEINT\b(?! [A-Z])/g

/** The result of a query. It is valid until the session runs its next statement. */
export class QueryResult {
  readonly columns: readonly ResultColumn[]
  readonly rowCount: number
  readonly #database: Database

  static async open(database: Database): Promise<QueryResult> {
    const described = await database.rows(`describe ${RESULT_TABLE}`)
    const columns = described.map(([name, type]) => ({
      name: String(name),
      type: String(type),
      isNumeric: NUMERIC.test(String(type)),
    }))
    const [count] = await database.rows(`select count(*) from ${RESULT_TABLE}`)
    return new QueryResult(database, columns, Number(count![0]))
  }

  private constructor(database: Database, columns: readonly ResultColumn[], rowCount: number) {
    this.#database = database
    this.columns = columns
    this.rowCount = rowCount
  }

  /** Yields up to 2,048 rows at a time. Each cell is the value as text or as JSON, or null for SQL NULL. */
  async *rows(as: 'text' | 'json', { signal }: { readonly signal: AbortSignal }): AsyncGenerator<(string | null)[][]> {
    // Each cell gets a prefix, because DuckDB's library drops a U+FEFF at the start of a string.
    const cells = this.columns.map(
      ({ name }) => `' ' || ${as === 'json' ? 'to_json' : ''}(${identifier(name)})::varchar`,
    )
    const result = await this.#database.stream(`select ${cells.join(', ')} from ${RESULT_TABLE}`)
    let count = 0
    for await (const rows of result.yieldRows()) {
      signal.throwIfAborted()
      count += rows.length
      yield rows.map((row) => row.map((cell) => (cell as string | null)?.slice(1) ?? null))
    }
    assert(count === this.rowCount, 'DuckDB must return every row of the result')
  }

  async writeParquet(path: string, { signal }: { readonly signal: AbortSignal }): Promise<void> {
    const cells: string[] = []
    for (const column of this.columns) cells.push(await this.#parquetCell(column))
    const query = `select ${cells.join(', ')} from ${RESULT_TABLE}`
    const options = `format parquet, compression zstd, row_group_size ${await this.#rowGroupRows()}`
    await this.#database.run(`copy (${query}) to ${literal(path)} (${options})`, { signal })
  }

  /**
   * DuckDB would write 128-bit integers, such as the sum of a BIGINT column, as doubles. They are cast to DECIMAL, or
   * to text if a value has 39 digits, as a hash may.
   */
  async #parquetCell({ name, type }: ResultColumn): Promise<string> {
    const column = identifier(name)
    const typeWith = (integer: string) =>
      type.replace(HUGE_INTEGER, (match) => (match.startsWith('"') ? match : integer))
    const decimal = typeWith('DECIMAL(38,0)')
    if (decimal === type) return column
    const isChanged = `try_cast(${column} as ${decimal})::varchar is distinct from ${column}::varchar`
    const overflows = await this.#database.rows(`select 1 from ${RESULT_TABLE} where ${isChanged} limit 1`)
    return `${column}::${overflows.length === 0 ? decimal : typeWith('VARCHAR')} as ${column}`
  }

  /**
   * Estimates how many rows fit in a Parquet row group. Row groups are held in memory, and DuckDB can limit them only
   * by row count when it preserves row order.
   */
  async #rowGroupRows(): Promise<number> {
    const sample = `select strlen(columns(*)::varchar) from ${RESULT_TABLE} limit ${ROW_GROUP_ROWS_MIN}`
    const rows = await this.#database.rows(sample)
    const bytes = rows.flat().reduce((sum: number, length) => sum + Number(length), 1)
    return Math.max(
      ROW_GROUP_ROWS_MIN,
      Math.min(ROW_GROUP_ROWS_MAX, Math.floor((ROW_GROUP_BYTES * rows.length) / bytes)),
    )
  }
}
