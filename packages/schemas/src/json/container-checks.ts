/** The validation keywords of arrays and objects. */
import type { JsonValue } from '../json-tree.ts'
import {
  allOf,
  assertion,
  type Check,
  canonicalJson,
  entriesOf,
  type Failure,
  type Fields,
  type Keywords,
  sizeChecks,
  subschemaCheck,
} from './validation.ts'

type Items = readonly unknown[]

/** Validates one field or item. */
type MemberCheck = (key: string | number, value: unknown) => Failure | null

export function arrayChecks(keywords: Keywords): Check<Items> | null {
  const areUnique = (items: Items): boolean => new Set(items.map(canonicalJson)).size === items.length
  return allOf<Items>([
    sizeChecks(keywords, { suffix: 'Items', unit: 'items', sizeOf: (items) => items.length }),
    itemsCheck(keywords),
    containsCheck(keywords),
    keywords.get('uniqueItems') === true ? assertion('must have no duplicate items (uniqueItems)', areUnique) : null,
  ])
}

/** Before draft 2020-12, a tuple is an array in `items`, and `additionalItems` describes the rest. */
function itemsCheck(keywords: Keywords): Check<Items> | null {
  const items = keywords.get('items')
  const [tuple = [], rest] = Array.isArray(items)
    ? [items, keywords.get('additionalItems')]
    : [keywords.get('prefixItems') as JsonValue[] | undefined, items]
  if (tuple.length === 0 && rest === undefined) return null
  const checks = tuple.map((schema) => keywords.compile(schema))
  const restCheck = rest === undefined ? undefined : keywords.compile(rest)
  const tooLong = { reason: `must NOT have more than ${tuple.length} items` }
  return (value, evaluated) => {
    if (rest === false && value.length > tuple.length) return tooLong
    for (let key = 0; key < value.length; key++) {
      const check = checks[key] ?? restCheck
      if (check === undefined) break
      const inner = check(value[key], null)
      if (inner !== null) return { key, inner }
      evaluated?.add(key)
    }
    return null
  }
}

function containsCheck(keywords: Keywords): Check<Items> | null {
  const check = subschemaCheck(keywords, 'contains')
  if (check === null) return null
  const [min = 1, max = Infinity] = [keywords.number('minContains'), keywords.number('maxContains')]
  const failure = {
    reason: `must contain at least ${min}${max < Infinity ? ` and no more than ${max}` : ''} valid item(s)`,
  }
  // Only since draft 2020-12 does `contains` count for `unevaluatedItems`.
  const evaluates = keywords.draft === 2020
  return (value, evaluated) => {
    let count = 0
    for (const [key, item] of value.entries()) {
      if (check(item, null) !== null) continue
      count++
      if (evaluates) evaluated?.add(key)
    }
    return count >= min && count <= max ? null : failure
  }
}

export function objectChecks(keywords: Keywords): Check<Fields> | null {
  const dependencies = ['dependencies', 'dependentRequired', 'dependentSchemas'].flatMap((keyword) =>
    entriesOf(keywords, keyword).map(([name, needed]): Check<Fields> | null => {
      const check = Array.isArray(needed)
        ? requiredCheck(needed, (other) => `must have property ${other} when property ${name} is present`)
        : keywords.compile(needed)
      return check && ((value, evaluated) => (Object.hasOwn(value, name) ? check(value, evaluated) : null))
    }),
  )
  const required = (keywords.get('required') as JsonValue[] | undefined) ?? []
  return allOf<Fields>([
    sizeChecks(keywords, { suffix: 'Properties', unit: 'properties', sizeOf: (value) => Object.keys(value).length }),
    requiredCheck(required, (name) => `must have required property '${name}'`),
    namesCheck(keywords),
    ...dependencies,
    propertiesCheck(keywords),
  ])
}

function requiredCheck(names: readonly JsonValue[], reasonOf: (name: string) => string): Check<Fields> | null {
  if (names.length === 0) return null
  return (value) => {
    for (const name of names as string[]) if (!Object.hasOwn(value, name)) return { reason: reasonOf(name) }
    return null
  }
}

function namesCheck(keywords: Keywords): Check<Fields> | null {
  const check = subschemaCheck(keywords, 'propertyNames')
  if (check === null) return null
  return (value) => {
    for (const name of Object.keys(value)) {
      const failure = check(name, null)
      if (failure !== null && 'reason' in failure) return { reason: `the name "${name}" ${failure.reason}` }
    }
    return null
  }
}

function propertiesCheck(keywords: Keywords): Check<Fields> | null {
  const named = new Map(entriesOf(keywords, 'properties').map(([name, schema]) => [name, keywords.compile(schema)]))
  const patterns = entriesOf(keywords, 'patternProperties').map(([source, schema]) => ({
    pattern: keywords.pattern(source),
    check: keywords.compile(schema),
  }))
  const additional = otherMembersCheck(keywords, 'additionalProperties')
  if (named.size === 0 && patterns.length === 0 && additional === null) return null
  return (value, evaluated) => {
    for (const key of Object.keys(value)) {
      const own = named.get(key)
      let isKnown = own !== undefined
      let inner = own?.(value[key], null) ?? null
      for (const { pattern, check } of patterns) {
        if (inner !== null || !pattern.test(key)) continue
        isKnown = true
        inner = check(value[key], null)
      }
      if (inner !== null) return { key, inner }
      const failure = isKnown ? null : (additional?.(key, value[key]) ?? null)
      if (failure !== null) return failure
      if (isKnown || additional !== null) evaluated?.add(key)
    }
    return null
  }
}

/** The check of the fields or items that no other keyword describes. */
function otherMembersCheck(keywords: Keywords, keyword: string): MemberCheck | null {
  const check = subschemaCheck(keywords, keyword)
  if (check === null) return null
  if (keywords.get(keyword) === false) {
    return (key) => ({ reason: `the schema has no ${typeof key === 'string' ? `field "${key}"` : `item ${key}`}` })
  }
  return (key, value) => {
    const inner = check(value, null)
    return inner && { key, inner }
  }
}

/** Adds `unevaluatedProperties` and `unevaluatedItems` to the check of all other keywords of their subschema. */
export function withUnevaluated(keywords: Keywords, check: Check): Check {
  const [fields, items] = ['Properties', 'Items'].map((name) => otherMembersCheck(keywords, `unevaluated${name}`))
  if (!fields && !items) return check
  return (value, outer) => {
    const remaining = typeof value !== 'object' || value === null ? null : Array.isArray(value) ? items : fields
    if (!remaining) return check(value, outer)
    const evaluated = new Set<string | number>()
    let failure = check(value, evaluated)
    for (const [key, member] of Array.isArray(value) ? value.entries() : Object.entries(value as Fields)) {
      if (!evaluated.has(key)) failure ??= remaining(key, member)
      outer?.add(key)
    }
    return failure
  }
}
