/** Converts the cells of a column to the JSON of its field's type. */
import { InputError } from '@ottla/insight/record-json'
import type { FieldKind, FieldType } from '@ottla/schemas/field-types'
import { CellError } from './cell-error.ts'
import { type Header, shown, type Warn } from './header.ts'
import { type DecimalMark, readNumber } from './numbers.ts'
import type { Row } from './rows.ts'
import { type TimeOptions, TimeReader } from './times.ts'

export interface CellOptions extends TimeOptions {
  readonly decimal?: DecimalMark | undefined
  readonly nullMarker?: string | undefined
  readonly trim?: boolean | undefined
}

export interface Column {
  readonly index: number
  readonly name: string
  /** `any` is the kind of --time-fields. */
  readonly type: Omit<FieldType, 'kind'> & { readonly kind: FieldKind | 'any' }
  /** Whether an empty cell is the empty string, although the field can be null. */
  readonly keepsEmpty?: boolean
  /** The columns that have the same `scope` have the same decimal mark. */
  readonly scope: number
}

/** Testing for these characters is much faster than `JSON.stringify`. */
const NEEDS_ESCAPE = /[^ !#-[\]-\uffff]/
const TRUE = /^(true|t|yes|y|1)$/i
const FALSE = /^(false|f|no|n|0)$/i

export class CellReader {
  readonly #options: CellOptions
  readonly #warn: Warn
  readonly #times: TimeReader
  /** For each scope: that its decimal mark is a point, or else the error of the first cell that depends on that. */
  readonly #points = new Map<number, 'proven' | InputError>()

  constructor(options: CellOptions, warn: Warn) {
    this.#options = options
    this.#warn = warn
    this.#times = new TimeReader(options)
  }

  /** Returns undefined if the field is to be omitted. Throws InputError. */
  jsonOf(row: Row, column: Column, header: Header): string | undefined {
    const { cells, line } = row
    const cell = cells[column.index]!
    const { kind, none } = column.type
    const trimmed = cell.trim()
    try {
      const isMarked = trimmed === this.#options.nullMarker
      const text = kind === 'text' && this.#options.trim !== true ? cell : trimmed
      if (!isMarked && text !== '') {
        if (text !== trimmed) this.#warnOfSpaces(line, column)
        return this.#converted(text, { column, line })
      }
      if (!isMarked && kind === 'text' && (none === undefined || column.keepsEmpty === true)) return '""'
      if (none === undefined)
        throw new CellError('is no value, but the schema requires one. Fill the cell, or make the field optional')
      return none === 'null' ? 'null' : undefined
    } catch (error) {
      if (!(error instanceof CellError)) throw error
      throw cellError(error.message + header.adviceFor(row), { cell, column, line })
    }
  }

  /** Throws InputError if a number such as `1.209` has been read, and no other has shown what its mark means. */
  checkDecimalMarks(): void {
    for (const state of this.#points.values()) if (state !== 'proven') throw state
  }

  #converted(text: string, place: { column: Column; line: number }): string {
    const { kind, scale } = place.column.type
    switch (kind) {
      case 'text':
      case 'symbol':
        return NEEDS_ESCAPE.test(text) ? JSON.stringify(text) : `"${text}"`
      case 'boolean':
        if (TRUE.test(text) || FALSE.test(text)) return String(TRUE.test(text))
        throw new CellError('is neither true nor false')
      case 'null':
      case 'json':
        return checkedJson(text)
      case 'decimal':
        return `"${withinScale(this.#number(text, place), scale)}"`
      case 'integer':
        return wholeNumber(this.#number(text, place))
      case 'number':
        return this.#number(text, place)
      case 'float':
      case 'double':
        return nonFinite(text) ?? floatingPoint(this.#number(text, place), kind)
      default:
        return `"${withinScale(this.#times.read(text, kind), scale)}"`
    }
  }

  #number(cell: string, { column, line }: { column: Column; line: number }): string {
    const { scope, type } = column
    const isExact = type.kind === 'integer' || type.kind === 'decimal'
    const { text, point } = readNumber(cell, { mark: this.#options.decimal, isExact })
    if (point === 'proven') this.#points.set(scope, point)
    if (point !== 'assumed' || this.#points.has(scope)) return text
    const reason = 'may have a decimal mark or a thousands separator. Add --decimal point or --decimal comma'
    // If the English reading does not fit the type, a message about its decimal places would hide the remedy.
    if (cell.includes('.') && (type.kind === 'integer' || (type.scale ?? 3) < 3)) throw new CellError(reason)
    this.#points.set(scope, cellError(reason, { cell, column, line }))
    return text
  }

  #warnOfSpaces(line: number, { name }: Column): void {
    this.#warn(
      'spaces',
      `Line ${line}: the spaces around the text in column ${shown(name)} are kept. To remove them, add --trim`,
    )
  }
}

function cellError(reason: string, { cell, column, line }: { cell: string; column: Column; line: number }): InputError {
  return new InputError(
    line,
    `${cell.trim() === '' ? 'the empty cell' : shown(cell)} in column ${shown(column.name)} ${reason}`,
  )
}

function checkedJson(text: string): string {
  try {
    JSON.parse(text)
  } catch {
    throw new CellError('is not JSON, which its field needs')
  }
  // In valid JSON, a line break is only whitespace.
  return text.replaceAll(/[\r\n]/g, ' ')
}

function withinScale(text: string, scale: number | undefined): string {
  const places = /\.(\d*[1-9])/.exec(text)?.[1]?.length ?? 0
  if (scale !== undefined && places > scale)
    throw new CellError(`has more than the ${scale} decimal places of its field`)
  return text
}

function wholeNumber(text: string): string {
  const whole = text.replace(/\.0+$/, '')
  if (/[.e]/.test(whole)) throw new CellError('is not a whole number')
  return whole === '-0' ? '0' : whole
}

function nonFinite(text: string): string | null {
  const [, sign, name] = /^([-+]?)(nan|inf|infinity)$/i.exec(text) ?? []
  if (name === undefined) return null
  return name.toLowerCase() === 'nan' ? '"NaN"' : sign === '-' ? '"-Infinity"' : '"Infinity"'
}

/** A fraction is rounded to the type's precision. A whole number may be an id, so it must be exact. */
function floatingPoint(text: string, kind: 'float' | 'double'): string {
  const stored = kind === 'float' ? Math.fround(Number(text)) : Number(text)
  const isLost = !Number.isFinite(stored) || (stored === 0 && /^[^e]*[1-9]/.test(text))
  if (isLost || (/^-?\d+$/.test(text) && !hasDigits(stored, text))) throw new CellError(`does not fit into a ${kind}`)
  return text
}

/** Zeros at the end only give the magnitude, as in 1e23, which no double equals. */
function hasDigits(stored: number, whole: string): boolean {
  const digits = whole.replaceAll(/^-|(?<=[1-9])0+$/g, '')
  return stored.toExponential(Math.min(digits.length - 1, 100)).replaceAll(/[-.]|e.*/g, '') === digits
}
