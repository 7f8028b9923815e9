/** Reads numbers as spreadsheets write them. All work is done on the digits, so nothing is rounded. */
import { TextError } from './text-error.ts'

export type DecimalMark = 'point' | 'comma'

export interface NumberText {
  /** The number in JSON's syntax. */
  readonly text: string
  /**
   * Without --decimal, what the cell says about the decimal mark. `1.209` and `1,209` are read as in English, which is
   * right only if another cell proves that the mark is a point.
   */
  readonly point: 'proven' | 'assumed' | null
}

const FORMS: Readonly<Record<DecimalMark, RegExp>> = { point: formOf('.', ','), comma: formOf(',', '.') }
const PLAIN = /^-?(0|[1-9]\d*)$/
const PLAIN_FRACTION = /^-?(0|[1-9]\d*)\.\d+$/
const AMBIGUOUS = /^[-+]?[1-9]\d{0,2}[.,]\d{3}$/
/** A larger exponent is kept, because only a floating-point number can have it. */
const SHIFT_DIGITS_MAX = 40
/** Excel saves a number with this many digits as `1.23457E+11`, without the others. */
const EXCEL_DIGITS = 12
/** How accounts and banks write a negative amount: `(3.25)` or `3.25-`. */
const NEGATIVE = /^\((.+)\)$|^(.+)-$/
const FULL_WIDTH = /[＋-９]/g

function formOf(mark: string, group: string): RegExp {
  const whole = String.raw`\d*|[1-9]\d{0,2}(?<group>[${group}\s'’])(?:\d{2,3}\k<group>)*\d{3}`
  return new RegExp(
    String.raw`^(?<sign>[-+]?)(?=[${mark}]?\d)(?<whole>${whole})(?:[${mark}](?<fraction>\d*))?(?:e(?<exponent>[-+]?\d{1,3}))?$`,
    'i',
  )
}

/** Throws TextError. `isExact`: the type has no rounding, as an id or an amount. */
export function readNumber(
  cell: string,
  { mark, isExact }: { mark: DecimalMark | undefined; isExact: boolean },
): NumberText {
  if (PLAIN.test(cell)) return { text: cell, point: null }
  if (mark !== 'comma' && PLAIN_FRACTION.test(cell) && !AMBIGUOUS.test(cell)) return { text: cell, point: 'proven' }
  const ascii = cell.replace('−', '-').replaceAll(FULL_WIDTH, (character) => character.normalize('NFKC'))
  const text = ascii.replace(NEGATIVE, '-$1$2')
  const parts = FORMS[mark ?? 'point'].exec(text)?.groups
  if (parts === undefined) throw notNumber(text, mark)
  const { sign, whole = '', fraction = '', exponent = '0' } = parts
  const digits = whole.replaceAll(/\D/g, '')
  const shift = Number(exponent)
  if (isExact && shift > fraction.length && digits.length + shift >= EXCEL_DIGITS)
    throw new TextError('may have lost digits in a spreadsheet. Format the column as text, and export it again')
  const isFar = Math.abs(shift) > SHIFT_DIGITS_MAX
  const number = shifted(digits + fraction, digits.length + (isFar ? 0 : shift)) + (isFar ? `e${shift}` : '')
  const point = mark !== undefined || !/[.,]/.test(text) ? null : AMBIGUOUS.test(text) ? 'assumed' : 'proven'
  return { text: sign === '-' ? `-${number}` : number, point }
}

/** Puts the point after this many digits. */
function shifted(digits: string, point: number): string {
  if (point <= 0) return `0.${'0'.repeat(-point)}${digits}`
  const whole = digits
    .slice(0, point)
    .padEnd(point, '0')
    .replace(/^0+(?=\d)/, '')
  return point < digits.length ? `${whole}.${digits.slice(point)}` : whole
}

function notNumber(text: string, mark: DecimalMark | undefined): TextError {
  if (mark !== 'comma' && FORMS.comma.test(text))
    return new TextError(`is not a number with a decimal point. If the file has decimal commas, add --decimal comma`)
  if (mark === 'comma' && FORMS.point.test(text)) return new TextError('is not a number with a decimal comma')
  const example = mark === 'comma' ? '-1209,49' : '-1209.49'
  // Spreadsheets write errors such as #DIV/0!.
  const remedy = /^(?!#).*\d/.test(text)
    ? 'Export the column without units or currency signs, or load it as text'
    : 'If it means that there is no value, name it with --null-marker'
  return new TextError(`is not a number like ${example}. ${remedy}`)
}
