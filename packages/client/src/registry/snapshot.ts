/** Copies a value that is encoded later than it is given: until then, the program may change it. */
import { dateOf, msOfDate } from '@ottla/base/time/iso-time.ts'
import { isInstance, tagOf } from './exact-values.ts'

/** Deeper parts are not copied. */
const DEPTH_MAX = 100

/** A value of `JSON.rawJSON` is immutable, and its copy would be an ordinary object. */
const { isRawJSON } = JSON as { isRawJSON?: (value: unknown) => boolean }

export function snapshot(value: unknown): unknown {
  return copyOf(value, new Map(), 0)
}

/** Each object is copied once: with references back to a parent, the number of paths grows exponentially. */
function copyOf(value: unknown, copies: Map<object, object>, depth: number): unknown {
  if (typeof value !== 'object' || value === null || depth > DEPTH_MAX) return value
  if (value instanceof Uint8Array) return Uint8Array.prototype.slice.call(value)
  const timeMs = msOfDate(value)
  if (timeMs !== null) return copyOfDate(value, timeMs)
  if (hasHiddenToJson(value)) return value
  const known = copies.get(value)
  if (known !== undefined) return known
  if (Array.isArray(value)) {
    const items: unknown[] = []
    copies.set(value, items)
    for (const item of value) items.push(copyOf(item, copies, depth + 1))
    return items
  }
  if (isRawJSON?.(value) || (isInstance(value) && mayHideContent(value))) return value
  const copy: object = isInstance(value) ? Object.create(Object.getPrototypeOf(value)) : {}
  copies.set(value, copy)
  for (const [name, part] of Object.entries(value))
    Object.defineProperty(copy, name, { value: copyOf(part, copies, depth + 1), enumerable: true })
  return copy
}

/** A Date of a subclass, or with its own `toJSON`, may be encoded differently than a plain one. */
function copyOfDate(date: object, timeMs: number): object {
  const copy = dateOf(timeMs)
  return Object.getPrototypeOf(date) === Object.getPrototypeOf(copy) && !Object.hasOwn(date, 'toJSON') ? copy : date
}

/** A copy has only the items of an array, and only the enumerable properties of another object. */
function hasHiddenToJson(value: object): boolean {
  return 'toJSON' in value && (Array.isArray(value) || !Object.keys(value).includes('toJSON'))
}

/** Built-in classes, getters, `toJSON` and `then` may depend on private state, which a copy lacks. */
function mayHideContent(instance: object): boolean {
  if (tagOf(instance) !== 'Object' || 'toJSON' in instance || 'then' in instance) return true
  if (Object.getOwnPropertyNames(instance).length !== Object.keys(instance).length) return true
  for (let one = Object.getPrototypeOf(instance); Object.getPrototypeOf(one) !== null; one = Object.getPrototypeOf(one))
    if (Object.values(Object.getOwnPropertyDescriptors(one)).some(({ get }) => get !== undefined)) return true
  return false
}
