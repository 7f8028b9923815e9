/**
 * The encoding of values in stores and repartition topics: JSON, extended so that a restored value equals the cached
 * one.
 *
 * A value that JSON would change is written as `{"$":[tag, content]}`:
 *
 *     tag        content
 *     number     "NaN", "Infinity" or "-Infinity"
 *     bigint     decimal text
 *     undefined  none
 *     date       ms since the Unix epoch
 *     bytes      base64; decoded as a Buffer
 *     map, set   an array of entries or members
 *     object     the entries of an object that has a property named "$"
 *     bare       the entries of an object without a prototype, in which "constructor" is an ordinary name
 *     spilled    the fields of a SpilledWatermark
 *
 * Instances of other classes are rejected, because they would lose their methods at the next restart.
 */
import { isBytes, isMap, isSet } from '@ottla/base'
import { dateOf, msOfDate } from '@ottla/base/time'

const TAG = '$'
const TAG_START = '{"$":'
/** The maximum nesting depth. A value that is nested more deeply is probably circular. */
const DEPTH_MAX = 500
const SCALAR_LENGTH = 8

type Fields = Record<string, unknown>

/**
 * The stored watermark of an operator that has spilled entries in `section` of its store. Releases up to 0.7.0 would
 * overlook those entries. They read the watermark before any record, and fail at its unknown tag.
 */
export class SpilledWatermark {
  readonly timeMs: number
  readonly section: string

  constructor(timeMs: number, section: string) {
    this.timeMs = timeMs
    this.section = section
  }
}

/** Throws TypeError for a value that cannot be restored. */
export function encodeValue(value: unknown): string {
  return JSON.stringify(isJson(value, 0) ? value : tagged(value, 0))
}

/** Also decodes a JSON array whose elements were encoded separately. */
export function decodeValue(text: string): unknown {
  const value: unknown = JSON.parse(text)
  return text.includes(TAG_START) ? untagged(value) : value
}

/**
 * A small Buffer or substring can keep a whole record or fetch response in memory, so a value that may contain one is
 * rebuilt from its encoding. `text` is the encoding of the value.
 */
export function detachValue(value: unknown, text: string): unknown {
  return text.includes('"') ? decodeValue(text) : value
}

/**
 * Values that share an entry of a store get separate entries beyond this estimated length. Even if each character takes
 * six bytes, the entry then fits into a record.
 */
export const SHARED_LENGTH_MAX = 64 * 1024

/** Estimates the length of a value's encoding, for much less than the cost of encoding it. */
export function estimatedLength(value: unknown, depth = 0): number {
  if (typeof value === 'string') return value.length + 3
  if (typeof value !== 'object' || value === null) return SCALAR_LENGTH
  checkDepth(depth)
  let length = SCALAR_LENGTH
  if (isPlainObject(value)) for (const name in value) length += name.length + estimatedLength(value[name], depth + 1)
  else if (Array.isArray(value) || isMap(value) || isSet(value))
    for (const one of value) length += estimatedLength(one, depth + 1)
  else if (isBytes(value)) length += value.length
  return length
}

/**
 * A deep copy of typed arrays and of all types that can be stored. Instances of other classes, including subclasses,
 * are shared.
 */
export function copyValue(value: unknown, depth = 0): unknown {
  if (typeof value !== 'object' || value === null) return value
  checkDepth(depth)
  if (isPlainObject(value)) {
    const copy: Fields =
      Object.getPrototypeOf(value) === null ? Object.assign(Object.create(null), value) : { ...value }
    for (const name in copy) if (typeof copy[name] === 'object') copy[name] = copyValue(copy[name], depth + 1)
    return copy
  }
  // This `slice` method accepts any typed array. Buffer's own `slice` would return a view instead of a copy.
  if (ArrayBuffer.isView(value) && !(value instanceof DataView)) return Uint8Array.prototype.slice.call(value)
  if (isOfSubclass(value)) return value
  const inner = (one: unknown): unknown => copyValue(one, depth + 1)
  // The match of a regular expression is an array with named properties.
  if (Array.isArray(value)) return 'groups' in value ? Object.assign([], inner({ ...value })) : value.map(inner)
  if (isMap(value)) return new Map(Array.from(value, ([key, one]) => [inner(key), inner(one)]))
  if (isSet(value)) return new Set(Array.from(value, inner))
  const timeMs = msOfDate(value)
  return timeMs === null ? value : dateOf(timeMs)
}

/** Whether the class of a value extends a class other than `Object`, in any realm. */
export function isOfSubclass(value: unknown): boolean {
  return !isPlainObject(Object.getPrototypeOf(value))
}

function checkDepth(depth: number): void {
  if (depth > DEPTH_MAX) throw new TypeError(`A value is circular, or nested more than ${DEPTH_MAX} levels deep`)
}

export function isPlainObject(value: unknown): value is Fields {
  if (typeof value !== 'object' || value === null) return false
  const prototype: unknown = Object.getPrototypeOf(value)
  // The last condition accepts plain objects from another realm, such as a Jest sandbox.
  return prototype === Object.prototype || prototype === null || Object.getPrototypeOf(prototype) === null
}

function isJson(value: unknown, depth: number): boolean {
  if (typeof value === 'string' || typeof value === 'boolean' || value === null) return true
  if (typeof value === 'number') return Number.isFinite(value)
  if (depth > DEPTH_MAX) return false
  if (Array.isArray(value)) {
    // The prototype of an ordinary array is itself an array.
    if (!Array.isArray(Object.getPrototypeOf(value))) return false
    for (let index = 0; index < value.length; index++) if (!isJson(value[index], depth + 1)) return false
    return true
  }
  if (!isPlainObject(value) || Object.getPrototypeOf(value) === null) return false
  for (const name in value) if (name === TAG || !isJson(value[name], depth + 1)) return false
  return true
}

function tagged(value: unknown, depth: number): unknown {
  checkDepth(depth)
  const inner = (one: unknown): unknown => tagged(one, depth + 1)
  if (typeof value === 'string' || typeof value === 'boolean' || value === null) return value
  if (typeof value === 'number') return Number.isFinite(value) ? value : { [TAG]: ['number', String(value)] }
  if (typeof value === 'bigint') return { [TAG]: ['bigint', String(value)] }
  if (value === undefined) return { [TAG]: ['undefined'] }
  if (msOfDate(value) !== null) return { [TAG]: ['date', msOfDate(value)] }
  if (isBytes(value)) return { [TAG]: ['bytes', Buffer.from(value).toString('base64')] }
  if (!isPlainObject(value) && isOfSubclass(value)) throw unsupported(value)
  if (Array.isArray(value)) return Array.from(value, inner)
  if (isMap(value)) return { [TAG]: ['map', Array.from(value, inner)] }
  if (isSet(value)) return { [TAG]: ['set', Array.from(value, inner)] }
  if (value instanceof SpilledWatermark) return { [TAG]: ['spilled', inner([value.timeMs, value.section])] }
  if (!isPlainObject(value)) throw unsupported(value)
  const entries = Object.entries(value).map(([name, one]) => [name, inner(one)])
  if (Object.getPrototypeOf(value) === null) return { [TAG]: ['bare', entries] }
  return Object.hasOwn(value, TAG) ? { [TAG]: ['object', entries] } : Object.fromEntries(entries)
}

function unsupported(value: unknown): TypeError {
  const what = typeof value === 'object' ? `An instance of ${value?.constructor?.name}` : `A ${typeof value}`
  return new TypeError(
    `${what} cannot be stored: use plain objects, arrays, primitives, a valid Date, Buffer, Map or Set`,
  )
}

function untagged(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value
  if (Array.isArray(value)) return value.map(untagged)
  const fields = value as Fields
  if (!Object.hasOwn(fields, TAG)) {
    for (const name in fields) fields[name] = untagged(fields[name])
    return fields
  }
  const [tag, content] = untagged(fields[TAG]) as [string, never]
  if (tag === 'number') return Number(content)
  if (tag === 'bigint') return BigInt(content)
  if (tag === 'undefined') return undefined
  if (tag === 'date') return dateOf(content)
  // `Buffer.from` would allocate from the pool, so a small cached value could keep a whole slab in memory.
  if (tag === 'bytes') return Buffer.alloc(Buffer.byteLength(content, 'base64'), content, 'base64')
  if (tag === 'map') return new Map(content)
  if (tag === 'set') return new Set(content)
  if (tag === 'object') return Object.fromEntries(content)
  if (tag === 'bare') return Object.setPrototypeOf(Object.fromEntries(content), null)
  if (tag === 'spilled') return new SpilledWatermark(content[0], content[1])
  throw new TypeError(`A stored value has the unknown tag "${tag}": a newer version of Ottla may have written it`)
}
