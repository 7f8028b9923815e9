/**
 * What the samples of all schema types share: their placeholders, and the bounds that keep a sample finite and short.
 * A function that generates a value returns undefined if there is none within these bounds.
 */
import { formatIsoTime } from '@ottla/base/time'
import type { StoredTime } from '../value-maker.ts'

export const NIL_UUID = '00000000-0000-0000-0000-000000000000'
/** The longest placeholder, in characters, bytes or items. */
export const LENGTH_MAX = 256

/** From this size on, a sample gets only the values that its schema requires. */
const OPTIONAL_VALUES_MAX = 500
const VALUES_MAX = 10_000
const DEPTH_MAX = 100

export class Sampling {
  readonly times: Readonly<Record<StoredTime['of'], string>>
  /** The types of the enclosing values. */
  readonly #open = new Set<object>()
  #count = 0

  constructor(nowMs: number) {
    const local = formatIsoTime(nowMs).slice(0, 19)
    this.times = { instant: `${local}Z`, local, date: local.slice(0, 10), clock: local.slice(11) }
  }

  /** Generates a value, unless it would be nested in a value of its own type. */
  value(type: object, generate: () => unknown): unknown {
    if (++this.#count > VALUES_MAX || this.#open.has(type) || this.#open.size >= DEPTH_MAX) return undefined
    this.#open.add(type)
    const value = generate()
    this.#open.delete(type)
    return value
  }

  optional(generate: () => unknown): unknown {
    return this.#count > OPTIONAL_VALUES_MAX ? undefined : generate()
  }
}

/** Returns undefined if a required field has no value, and omits any other field without one. */
export function objectOf(fields: readonly { name: string; value: unknown; isRequired: boolean }[]): object | undefined {
  if (fields.some(({ value, isRequired }) => isRequired && value === undefined)) return undefined
  return Object.fromEntries(fields.map(({ name, value }) => [name, value]))
}

export function listOf(item: unknown): unknown[] {
  return item === undefined ? [] : [item]
}
