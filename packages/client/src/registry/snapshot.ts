/** Copies a value that is encoded later than it is given: until then, the program may change it. */
import { dateOf, msOfDate } from '@ottla/base/time/iso-time.ts'
import { isInstance } from './exact-values.ts'

/** Deeper parts, and those of classes, are not copied: nobody can copy what a class hides. */
const DEPTH_MAX = 100

/** A value of `JSON.rawJSON` is immutable, and its copy would be an ordinary object. */
const { isRawJSON } = JSON as { isRawJSON?: (value: unknown) => boolean }

export function snapshot(value: unknown, depth = 0): unknown {
  if (typeof value !== 'object' || value === null || depth > DEPTH_MAX) return value
  if (Array.isArray(value)) return value.map((item) => snapshot(item, depth + 1))
  if (value instanceof Uint8Array) return Uint8Array.prototype.slice.call(value)
  const timeMs = msOfDate(value)
  if (timeMs !== null) return dateOf(timeMs)
  if (isInstance(value) || isRawJSON?.(value)) return value
  return Object.fromEntries(Object.entries(value).map(([name, part]) => [name, snapshot(part, depth + 1)]))
}
