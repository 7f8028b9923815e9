/** Converts Avro and Protobuf values to JSON text that DuckDB can cast losslessly to the column types. */

import {
  decimalText,
  FormatError,
  isInRange,
  type StoredTime,
  type Temporal,
  timeText,
  type ValueMaker,
} from '@ottla/schemas'
import { numberJson } from '@ottla/schemas/display'
import { type Digits, decimalDigits, KIND, type Shape, widen } from '../columns/shape.ts'

/**
 * A decoded value. A string is JSON text. Decimals and truncated times are kept apart, because they affect their
 * column.
 */
export type Decoded =
  | string
  | readonly Decoded[]
  | Members
  | { readonly is: 'decimal'; readonly text: string; readonly digits: Digits; readonly needed: Digits }
  | { readonly is: 'truncated'; readonly text: string }

/** A record, message or map. */
export interface Members {
  readonly is: 'members'
  readonly names: readonly string[]
  readonly values: readonly Decoded[]
}

const NEEDS_ESCAPE = /[^ !#-[\]-\ud7ff]/
/** The range of a 64-bit nanosecond timestamp, before and after the Unix epoch. */
const NANOS_MAX = 9.2e18
const ISO_INTERVAL =
  /^P(?:(?<years>-?\d+)Y)?(?:(?<months>-?\d+)M)?(?:(?<days>-?\d+)D)?(?:T(?:(?<hours>-?\d+)H)?(?:(?<minutes>-?\d+)M)?(?:(?<seconds>-?[\d.]+)S)?)?$/

export function stringJson(text: string): string {
  return NEEDS_ESCAPE.test(text) ? JSON.stringify(text.toWellFormed()) : `"${text}"`
}

export function decodedValues({ keepsNanos }: { readonly keepsNanos: boolean }): ValueMaker<Decoded> {
  return {
    null: 'null',
    boolean: String,
    integer: (value) => `${value}`,
    float: numberJson,
    double: numberJson,
    bytes: (value) => `"${value.toString('latin1').replace(/[^ !#-[\]-~]/g, byteEscape)}"`,
    string: stringJson,
    decimal: decimalOf,
    time: (value, time) => timeOf(value, time, keepsNanos),
    temporal: (text, type) => stringJson(temporalText(text, type)),
    list: (items) => items,
    map: (names, values) => ({ is: 'members', names, values }),
    record: (names) => (values) => ({ is: 'members', names, values }),
    named: (type, value) => ({ is: 'members', names: [type], values: [value] }),
  }
}

/** Parses JSON text without rounding its numbers. Returns invalid text as a string. */
export function decodedJson(json: string): Decoded {
  const revive = (_name: string, value: unknown, context?: { source?: string }): Decoded => {
    if (typeof value === 'string') return stringJson(value)
    if (value === null || typeof value !== 'object') return context!.source!
    return Array.isArray(value) ? value : { is: 'members', names: Object.keys(value), values: Object.values(value) }
  }
  try {
    return JSON.parse(json, revive)
  } catch {
    return stringJson(json)
  }
}

/** Returns the JSON text of a value, and adds to `shape` what its schema does not tell. */
export function jsonOf(value: Decoded, shape: Shape | null): string {
  if (typeof value === 'string') return value
  if (!('is' in value)) {
    const items = shape?.items() ?? null
    return `[${value.map((item) => jsonOf(item, items)).join(',')}]`
  }
  if (value.is === 'members') return membersJson(value, shape)
  if (shape !== null && value.is === 'decimal') {
    widen(shape.digits, value.digits)
    widen(shape.needed, value.needed)
  } else if (shape !== null) shape.hasLostNanos = true
  return `"${value.text}"`
}

function membersJson({ names, values }: Members, shape: Shape | null): string {
  const entries = shape !== null && shape.kinds & KIND.map ? shape.items() : null
  let text = '{'
  for (let i = 0; i < names.length; i++) {
    const field = shape?.fields.get(names[i]!)
    const member = (field?.label ?? `${stringJson(names[i]!)}:`) + jsonOf(values[i]!, field?.shape ?? entries)
    text += i === 0 ? member : `,${member}`
  }
  return `${text}}`
}

/** DuckDB's notation for a byte of a BLOB. */
function byteEscape(character: string): string {
  return `\\\\x${character.charCodeAt(0).toString(16).padStart(2, '0')}`
}

function decimalOf(unscaled: bigint, scale: number): Decoded {
  const text = decimalText(unscaled, scale)
  return { is: 'decimal', text, ...decimalDigits(text) }
}

function timeOf(value: number | bigint, time: StoredTime, keepsNanos: boolean): Decoded {
  if (!isInRange(value, time)) throw new FormatError('a date or time is out of range')
  const text = timeText(value, time).replace('+', '')
  if (time.digits < 9 || !text.includes('.')) return `"${text}"`
  if (!keepsNanos) return /000Z?$/.test(text) ? `"${text}"` : { is: 'truncated', text }
  if (Math.abs(Number(value)) > NANOS_MAX) throw new FormatError('a time is out of range for nanoseconds')
  return `"${text}"`
}

/** Converts the text to DuckDB's notation. DuckDB fails the query if it is invalid. */
function temporalText(text: string, type: Temporal): string {
  if (type === 'microseconds') return `${text} microseconds`
  if (type !== 'interval') return text.replace(/^\+/, '').replace(/Z$/, type === 'date' ? '' : '+00')
  const parts = ISO_INTERVAL.exec(text)?.groups ?? {}
  const units = Object.entries(parts).flatMap(([unit, count]) => (count === undefined ? [] : `${count} ${unit}`))
  return units.length === 0 ? text : units.join(' ')
}
