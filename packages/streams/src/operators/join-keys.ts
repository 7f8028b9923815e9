/**
 * Stops a join whose keys cannot match: the two sides have keys of different types, or a table's records have none. The
 * tasks of an instance share what they have seen. One key of the same type on both sides ends the check.
 */

import { inspect, types } from 'node:util'
import { isBytes } from '@ottla/base'
import { canonicalText, keyOf, PAGE_ENTRIES, prefixRange } from '../encoding/keys.ts'
import type { ReadonlyStore } from '../topology.ts'
import { withRemedy } from './errors.ts'
import { KEYLESS_KEY, ROWS } from './tables.ts'

/** Each side remembers this many keys. */
const SAMPLED_KEYS_MAX = 2 * PAGE_ENTRIES
/** One odd key, such as a placeholder for a missing one, does not show the type of its side. */
const TELLING_KEYS_MIN = 2

export type JoinSide = 0 | 1

export interface JoinedTable {
  readonly name: string
  readonly store: ReadonlyStore
  /** Whether its keys are those of a topic's records. A key function may return null on purpose. */
  readonly hasRecordKeys: boolean
}

export class JoinKeys {
  readonly #name: string
  /** The types of each side's keys, and some of the keys, by their text. */
  readonly #sides = [0, 1].map(() => ({ types: new Set<string>(), keys: new Map<string, unknown>() }))
  /** The partitions of the tables whose keys have been added. */
  readonly #sampled = new WeakSet<ReadonlyStore>()
  #canMatch = false

  constructor(name: string) {
    this.#name = name
  }

  /** Called for each key that reaches the join. */
  check(side: JoinSide, key: unknown): void {
    if (this.#canMatch || key === null) return
    const text = this.#add(side, key)
    const [own, { keys }] = [this.#sides[side]!, this.#sides[1 - side]!]
    if (this.#canMatch || !(keys.has(text) || Math.min(own.keys.size, keys.size) >= TELLING_KEYS_MIN)) return
    const other = keys.get(text) ?? keys.values().next().value
    const [left, right] = (side === 0 ? [key, other] : [other, key]).map((one) => `${typeOf(one)} ${inspect(one)}`)
    throw withRemedy(
      new TypeError(
        `The join "${this.#name}" cannot match, because its keys have different types: the ${left} on the left, and the ${right} on the right`,
      ),
      'Convert the key of one side in "on" or keyBy(), for example with String() or Number()',
    )
  }

  /** Called for each key that is looked up in a table on the right side, which has read its backlog. */
  checkLookup(key: unknown, table: JoinedTable): void {
    if (this.#canMatch) return
    this.sample(1, table)
    this.check(0, key)
    this.checkHasKeys(1, table)
  }

  /** Adds the first and the last stored keys. Strings sort after the other types. */
  sample(side: JoinSide, { store }: JoinedTable): void {
    if (this.#canMatch || this.#sampled.has(store)) return
    for (const isReverse of [false, true]) {
      for (const [key] of store.range({ ...prefixRange(ROWS), limit: PAGE_ENTRIES / 10, isReverse })) {
        this.#sampled.add(store)
        this.#add(side, keyOf(key.slice(ROWS.length)))
      }
    }
  }

  /** Whether only the other side has had keys. */
  lacksKeys(side: JoinSide): boolean {
    return this.#sides[side]!.keys.size === 0 && this.#sides[1 - side]!.keys.size > 0
  }

  /** Throws if the other side has keys, while all records of the table lack one. It must have read its backlog. */
  checkHasKeys(side: JoinSide, { name, store, hasRecordKeys }: JoinedTable): void {
    if (!hasRecordKeys || !this.lacksKeys(side) || store.get(KEYLESS_KEY) === undefined) return
    throw withRemedy(
      new Error(`The join "${this.#name}" cannot match, because the records of the table "${name}" have no keys`),
      'Produce them with keys, for example with "ottla produce --key-field", or make the table with stream().keyBy().toTable(), and reset the application',
    )
  }

  #add(side: JoinSide, key: unknown): string {
    const own = this.#sides[side]!
    const [type, text] = [typeOf(key), textOf(key)]
    own.types.add(type)
    if (own.keys.size < SAMPLED_KEYS_MAX) own.keys.set(text, key)
    this.#canMatch ||= this.#sides[1 - side]!.types.has(type)
    return text
  }
}

/** JSON gives a bigint only for an integer that a number cannot hold, so both occur among the ids of one topic. */
function typeOf(key: unknown): string {
  if (typeof key === 'bigint') return Number.isSafeInteger(Number(key)) ? 'bigint' : 'number'
  if (typeof key !== 'object') return typeof key
  return isBytes(key) ? 'bytes' : types.isDate(key) ? 'Date' : Array.isArray(key) ? 'array' : 'object'
}

/** The text that a key of another type would have if it meant the same. */
function textOf(key: unknown): string {
  if (typeof key !== 'object') return String(key)
  return isBytes(key)
    ? Buffer.from(key as Uint8Array).toString()
    : types.isDate(key)
      ? key.toJSON()
      : canonicalText(key)
}
