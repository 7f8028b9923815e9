/** The types that the rules of JSON Schema validation share. A subschema is compiled once into a function. */
import { isObject } from '@ottla/base'
import type { Draft } from '../json-definition/keywords.ts'
import type { JsonObject, JsonValue } from '../json-tree.ts'

/** Why a value is invalid, or the field or item that contains the invalid value. */
export type Failure = { readonly reason: string } | { readonly key: string | number; readonly inner: Failure }

/** The names of the fields, or the indexes of the items, that subschemas have evaluated. */
export type Evaluated = Set<string | number>

/**
 * Returns null for a valid value. `evaluated` is null unless an enclosing `unevaluatedProperties` or `unevaluatedItems`
 * needs it.
 */
export type Check<Value = unknown> = (value: Value, evaluated: Evaluated | null) => Failure | null

/** One subschema during compilation. */
export interface Keywords {
  readonly draft: Draft
  /**
   * Returns undefined if the keyword is absent, or unknown in the schema's draft. Throws FormatError if its value is
   * malformed.
   */
  get(keyword: string): JsonValue | undefined
  number(keyword: string): number | undefined
  /** Compiles a subschema. */
  compile(schema: JsonValue): Check
  pattern(source: string): { test(text: string): boolean }
}

export type Fields = Readonly<Record<string, unknown>>

/** Returns the check of a keyword whose value is one subschema, or null if the keyword is absent. */
export function subschemaCheck(keywords: Keywords, keyword: string): Check | null {
  const schema = keywords.get(keyword)
  return schema === undefined ? null : keywords.compile(schema)
}

export function entriesOf(keywords: Keywords, keyword: string): [string, JsonValue][] {
  return [...((keywords.get(keyword) as JsonObject | undefined) ?? [])]
}

export function assertion<Value>(reason: string, holds: (value: Value) => boolean): Check<Value> {
  const failure = { reason }
  return (value) => (holds(value) ? null : failure)
}

/** Combines the checks that are not null. Returns null if there are none. */
export function allOf<Value>(given: readonly (Check<Value> | null)[]): Check<Value> | null {
  const checks = given.filter((check) => check !== null)
  if (checks.length <= 1) return checks[0] ?? null
  return (value, evaluated) => {
    for (const check of checks) {
      const failure = check(value, evaluated)
      if (failure !== null) return failure
    }
    return null
  }
}

/** Returns the checks of `minItems` and `maxItems`, or of a similar pair. */
export function sizeChecks<Value>(
  keywords: Keywords,
  { suffix, unit, sizeOf }: { suffix: string; unit: string; sizeOf: (value: Value) => number },
): Check<Value> | null {
  const min = keywords.number(`min${suffix}`)
  const max = keywords.number(`max${suffix}`)
  return allOf<Value>([
    max === undefined ? null : assertion(`must NOT have more than ${max} ${unit}`, (value) => sizeOf(value) <= max),
    min === undefined ? null : assertion(`must NOT have fewer than ${min} ${unit}`, (value) => sizeOf(value) >= min),
  ])
}

/** Returns the same text for equal values, regardless of the order of their fields. */
export function canonicalJson(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(canonicalJson)}]`
  if (!isObject(value)) return JSON.stringify(value)
  const names = Object.keys(value).sort()
  return `{${names.map((name) => `${JSON.stringify(name)}:${canonicalJson(value[name])}`)}}`
}

export function unwrap(failure: Failure): { reason: string; path: (string | number)[] } {
  const path: (string | number)[] = []
  let last = failure
  for (; 'inner' in last; last = last.inner) path.push(last.key)
  return { reason: last.reason, path }
}
