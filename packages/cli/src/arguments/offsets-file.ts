/**
 * Defines the format of the offsets file for `reset-offsets --from-file`: rows of topic, partition and offset, as
 * `kafka-consumer-groups --export` writes them. If the file has several groups, each row begins with the group.
 *
 * `export-offsets --times` adds a header row and two more columns. `next-time` is the timestamp of the first record
 * that the group has not read. If the group has read all records, `last-time` is the timestamp of the last record
 * instead. Both are empty for a partition without records. These timestamps locate the group's position in a copy of
 * the topic that has different offsets.
 */
import { csvCell, withoutFormulas } from '@ottla/insight/csv-cell'
import { NotFoundError } from '../exit-codes.ts'
import type { ReadTimes } from '../reading/record-times.ts'
import { parseWhole, UsageError } from './arguments.ts'

export interface GivenOffset {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  /** The timestamps of the row. Absent if the file has no timestamp columns. */
  readonly times?: ReadTimes
}

/** Matches valid topic names. Used to reject title rows and summary rows that a spreadsheet may add. */
const TOPIC_NAME = /^[\w.-]+$/
/** Matches names such as `-orders` or `@shop/billing`, which can neither call a function nor refer to a file or a program. */
const HARMLESS_NAME = /^[-+@]?[\p{L}\p{N}_./: -]+$/u
const COLUMNS = ['group', 'topic', 'partition', 'offset']
const [NEXT_TIME, LAST_TIME] = ['next-time', 'last-time']

/**
 * Formats a group or topic name as a cell. Kafka's tool reads an apostrophe as a part of the name, so only a name that
 * may be a harmful formula gets one. No valid topic name does.
 */
export function nameCell(name: string): string {
  return HARMLESS_NAME.test(name) ? name : csvCell(name)
}

export function offsetsFile(rows: readonly GivenOffset[]): string {
  return rows.map(({ topic, partition, offset }) => `${nameCell(topic)},${partition},${offset}\n`).join('')
}

export function offsetsFileWithTimes(rows: readonly (GivenOffset & ReadTimes)[]): string {
  const lines = rows.map((row) => [nameCell(row.topic), row.partition, row.offset, row.nextMs, row.lastMs].join(','))
  return `${[[...COLUMNS.slice(1), NEXT_TIME, LAST_TIME].join(','), ...lines].join('\n')}\n`
}

/**
 * Returns the offsets of this group. Throws UsageError for an invalid line, and NotFoundError if all rows are for other
 * groups.
 */
export function parseOffsetsFile(text: string, groupId: string): GivenOffset[] {
  const rows = parseRows(text)
  const named = columnsOf(rows[0])
  const given = (named === null ? rows : rows.slice(1)).map((row) => offsetOf(row, named))
  // Kafka's tool writes every name without an apostrophe.
  const isVerbatim = HARMLESS_NAME.test(groupId) || given.some(({ group }) => group === groupId)
  const name = isVerbatim ? groupId : withoutFormulas(groupId)
  const mine = given.filter(({ group }) => group === null || group === name)
  if (given.length === 0) throw new UsageError('The file has no offsets')
  if (mine.length === 0) {
    const groups = [...new Set(given.map(({ group }) => `"${group}"`))].join(', ')
    throw new NotFoundError(`The file has no offsets for group "${groupId}", only for ${groups}`)
  }
  rejectDuplicates(mine)
  return mine.map(({ topic, partition, offset, times }) => {
    return { topic, partition, offset, ...(times !== null && { times }) }
  })
}

/** Returns the column names if the first row is a header, or null if it contains an offset. */
function columnsOf(first: Row | undefined): readonly string[] | null {
  // Kafka's tool names the offset column NEW-OFFSET in its own table.
  const names = first?.cells.map((cell) => cell.toLowerCase().replace(/^new-/, '')) ?? []
  return ['topic', 'partition', 'offset'].every((name) => names.includes(name)) ? names : null
}

function offsetOf({ cells, line }: Row, named: readonly string[] | null) {
  const columns = named ?? (cells.length === COLUMNS.length ? COLUMNS : COLUMNS.slice(1))
  const cell = (name: string): string | null => cells[columns.indexOf(name)] ?? null
  const [topic, partition, offset] = [cell('topic'), cell('partition'), cell('offset')]
  const isWhole = topic !== null && topic !== '' && partition !== null && offset !== null
  if (!isWhole || cells.length > columns.length)
    throw new UsageError(
      `Line ${line}: "${cells.join(',')}" is not topic,partition,offset or group,topic,partition,offset`,
    )
  if (!TOPIC_NAME.test(topic)) throw new UsageError(`Line ${line}: "${topic}" is not a topic name`)
  const hasTimes = columns.includes(NEXT_TIME) && columns.includes(LAST_TIME)
  const timeIn = (name: string): number | null => (cell(name) ? wholeAt(line, cell(name)!) : null)
  const times = hasTimes ? { nextMs: timeIn(NEXT_TIME), lastMs: timeIn(LAST_TIME) } : null
  return {
    group: cell('group'),
    topic,
    partition: wholeAt(line, partition),
    offset: wholeAt(line, offset),
    times,
    line,
  }
}

/** Parses an integer cell. It also accepts `12.0`, as written by tools that use floating-point numbers. */
function wholeAt(line: number, text: string): number {
  try {
    return parseWhole(text.replace(/^(\d+)\.0$/, '$1'), { min: 0 })
  } catch (error) {
    const advice = 'write the number in full, without an exponent or separators'
    throw new UsageError(`Line ${line}: ${(error as Error).message}: ${advice}`)
  }
}

function rejectDuplicates(
  offsets: readonly (Pick<GivenOffset, 'topic' | 'partition'> & { readonly line: number })[],
): void {
  const lines = new Map<string, number>()
  for (const { topic, partition, line } of offsets) {
    const key = `${topic}-${partition}`
    const before = lines.get(key)
    if (before !== undefined) throw new UsageError(`Line ${line}: "${key}" already has an offset on line ${before}`)
    lines.set(key, line)
  }
}

interface Row {
  /** The trimmed cells, without trailing empty cells. */
  readonly cells: readonly string[]
  /** The line where the row begins, counted from 1. */
  readonly line: number
}

/**
 * Parses CSV text (RFC 4180) into rows of uninterpreted cells, and skips empty rows. Cells may be quoted, and are
 * separated by commas, semicolons or tabs, depending on the locale of the spreadsheet. The first separator outside
 * quotation marks determines the separator for the whole text. Throws UsageError if a quotation mark is not closed.
 */
function parseRows(text: string): Row[] {
  const separator = separatorOf(text)
  const rows: Row[] = []
  let line = 1
  let cells: string[] = []
  let rowLine = 1
  // The pattern matches a cell and its terminator, which is a separator, the end of the line, or the end of the text.
  const pattern = new RegExp(
    `[^\\S\\r\\n${separator}]*(?:"((?:[^"]|"")*)"([^${separator}\\r\\n]*)|([^${separator}\\r\\n]*))(${separator}|\\r\\n|\\r|\\n|$)`,
    'gy',
  )
  for (let match = pattern.exec(text); match !== null; match = pattern.exec(text)) {
    const [whole, quoted, afterQuote = '', plain = '', end] = match
    if (plain.startsWith('"')) throw new UsageError(`Line ${line}: unterminated quoted field`)
    cells.push(quoted === undefined ? plain.trim() : quoted.replaceAll('""', '"') + afterQuote.trim())
    line += whole.match(/\r\n|\r|\n/g)?.length ?? 0
    if (end === separator) continue
    while (cells.at(-1) === '') cells.pop()
    if (cells.length > 0) rows.push({ cells, line: rowLine })
    if (end === '') break
    cells = []
    rowLine = line
  }
  return rows
}

function separatorOf(text: string): string {
  return /[,;\t]/.exec(text.replace(/"[^"]*"/g, ''))?.[0] ?? ','
}
