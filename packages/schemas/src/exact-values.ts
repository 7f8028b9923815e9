/**
 * Validation shared by the encoders of all formats. Each check rejects values that would decode to a different value.
 */
import { ValueError, wrongType } from './value-error.ts'

export type Properties = Readonly<Record<string, unknown>>

/** These built-in types store their content internally rather than in properties. */
const CONTAINERS = new Set(['Array', 'Map', 'Set', 'Date', 'Error', 'String'])

/**
 * The name of a built-in class, or a `Symbol.toStringTag`. `Object` for other objects. Unlike `instanceof`, it works
 * across realms.
 */
export function tagOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice('[object '.length, -1)
}

/**
 * Whether a value stores its content in properties. A Map, URL, iterator or promise does not, so its content would be
 * lost.
 */
export function hasProperties(value: unknown): value is Properties {
  if (typeof value !== 'object' || value === null) return false
  if (Object.getPrototypeOf(value) === Object.prototype) return true
  const tag = tagOf(value)
  if (CONTAINERS.has(tag) || ArrayBuffer.isView(value) || typeof (value as Properties)['then'] === 'function')
    return false
  // An application's own class may also have a tag or an iterator, so any object with enumerable properties is
  // accepted.
  return (tag === 'Object' && !(Symbol.iterator in value)) || Object.keys(value).length > 0
}

/** False for an object literal of any realm, and for an object without a prototype. */
export function isInstance(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value)
  return prototype !== null && Object.getPrototypeOf(prototype) !== null
}

/** UTF-8 cannot encode a lone surrogate, which `slice` leaves when it splits an emoji. */
export function utf8Text(value: unknown): string {
  if (typeof value !== 'string') throw wrongType('a string', value)
  if (!value.isWellFormed()) throw new ValueError('the string has a lone surrogate, which UTF-8 cannot encode')
  return value
}

/**
 * Rounding to a float's 24 bits of precision is accepted, but a number that would overflow to infinity or underflow to
 * zero is rejected.
 */
export function float32(value: unknown): number {
  if (typeof value !== 'number') throw wrongType('a number', value)
  const rounded = Math.fround(value)
  const isLost = Number.isFinite(value) && value !== 0 && (rounded === 0 || !Number.isFinite(rounded))
  if (isLost) throw wrongType('a 32-bit float', value)
  return value
}
