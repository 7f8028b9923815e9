/** The rules for types, enum values, limits, patterns and arrays. */
import { errorAt, mergeFindings, quoted, shortened } from '../bounded-work.ts'
import { JsonNumber, printJson } from '../json-tree.ts'
import type { Context, Findings, Written } from './comparison-context.ts'
import { decimalOf, isMultiple, ONE, printDecimal } from './decimal.ts'
import { itemCountMax, keepsLimit, measureOf } from './limits.ts'
import type { Subschema } from './subschema.ts'

export function checkType(reader: Subschema, written: Written, context: Context): Findings {
  if (reader.values !== undefined) return checkValues(reader, written, context)
  const missing = written.kinds.filter((kind) => !reader.kinds.includes(kind))
  if (missing.length === 0) return []
  const types = missing.map((kind) => (kind === 'fraction' ? 'number' : kind)).join(', ')
  const message = `The reader rejects values of type ${types}, which the writer allows. Extend "type", or add a new property instead`
  return [errorAt(reader.path, 'TYPE_NARROWED', message)]
}

function checkValues({ path, values }: Subschema, { parts, kinds }: Written, context: Context): Findings {
  const listed = context.conjunctions.valuesOf(parts)
  if (listed !== null) {
    const missing = listed.find(([key]) => !values!.has(key))
    if (missing === undefined) return []
    const message = `The reader rejects the writer's value ${shortened(printJson(missing[1]))}. Add it to "enum"`
    return [errorAt(path, 'ENUM_NARROWED', message)]
  }
  const hasBooleans = values!.has('true') && values!.has('false')
  if (kinds.every((kind) => (kind === 'null' && values!.has('null')) || (kind === 'boolean' && hasBooleans))) return []
  return [
    errorAt(
      path,
      'ENUM_ADDED',
      'The reader restricts the value to a fixed set, but the writer does not. Remove "enum" or "const"',
    ),
  ]
}

export function checkLimits({ path, limits }: Subschema, { parts, kinds }: Written): Findings {
  return limits.flatMap((limit) => {
    if (kinds.every((kind) => measureOf(kind) !== limit.measure || keepsLimit(parts, kind, limit))) return []
    const problem = `The reader's "${limit.keyword}" of ${shortened(printDecimal(limit.value))} rejects values that the writer allows`
    return [errorAt(path, 'LIMIT_NARROWED', `${problem}. Relax or remove the limit`)]
  })
}

export function checkMultiple({ path, multipleOf }: Subschema, { parts, kinds }: Written): Findings {
  if (multipleOf === undefined || !kinds.some((kind) => measureOf(kind) === 'number')) return []
  const isSatisfied = parts.some((part) => {
    const [value] = part.values?.size === 1 ? part.values.values() : []
    const factor = value instanceof JsonNumber ? decimalOf(value) : part.multipleOf
    return factor !== undefined && isMultiple(factor, multipleOf)
  })
  if (isSatisfied || (!kinds.includes('fraction') && isMultiple(ONE, multipleOf))) return []
  const message = `The reader's "multipleOf" rejects numbers that the writer allows. Remove it, or use a divisor of the writer's "multipleOf"`
  return [errorAt(path, 'MULTIPLE_OF_CHANGED', message)]
}

export function checkPattern({ path, pattern }: Subschema, { parts, kinds }: Written, context: Context): Findings {
  if (pattern === undefined || !kinds.includes('string') || parts.some((part) => part.pattern === pattern)) return []
  const { conjunctions } = context
  const values = conjunctions.valuesOf(parts)
  if (values?.every(([, value]) => typeof value !== 'string' || conjunctions.matches(pattern, value))) return []
  const problem = `The writer schema does not enforce the reader's pattern ${quoted(pattern)}`
  const advice = 'Remove the pattern, or keep the writer\'s pattern as a branch of "anyOf"'
  return [errorAt(path, 'PATTERN_CHANGED', `${problem}. ${advice}`)]
}

export function checkArray(reader: Subschema, written: Written, context: Context): Findings {
  if (!written.kinds.includes('array')) return []
  const { parts } = written
  const isUnique = !reader.uniqueItems || parts.some((part) => part.uniqueItems) || itemCountMax(parts) < 2
  const message = 'The reader requires unique items, but the writer does not. Remove "uniqueItems"'
  return mergeFindings([
    isUnique ? [] : [errorAt(reader.path, 'UNIQUE_ITEMS_ADDED', message)],
    checkItems(reader, parts, context),
    checkContains(reader, parts, context),
  ])
}

function checkItems(reader: Subschema, parts: readonly Subschema[], context: Context): Findings {
  if (reader.items === undefined && reader.prefixItems === undefined) return []
  const prefixLength = [reader, ...parts].reduce((most, part) => Math.max(most, part.prefixItems?.length ?? 0), 0)
  // All items after the longest prefix have the same subschemas, so it suffices to check one of them.
  const results = Array.from({ length: Math.min(prefixLength + 1, itemCountMax(parts)) }, (_, index) => {
    context.budget.spend(parts.length)
    const [wanted] = itemSchemas([reader], index)
    if (wanted === undefined) return []
    const findings = context.compare(wanted, context.written(itemSchemas(parts, index)))
    if (findings.length === 0 || wanted.kinds.length > 0) return findings
    const message = `The reader rejects an item at index ${index}, but the writer allows one. Allow this item in the reader schema`
    return [errorAt(wanted.path, 'ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL', message)]
  })
  return mergeFindings(results)
}

function itemSchemas(parts: readonly Subschema[], index: number): Subschema[] {
  return parts.flatMap(({ prefixItems, items }) => prefixItems?.[index] ?? items ?? [])
}

function checkContains({ path, contains }: Subschema, parts: readonly Subschema[], context: Context): Findings {
  if (contains === undefined) return []
  const isSatisfied = parts.some(({ contains: given }) => {
    if (given === undefined || given.min < contains.min || given.max > contains.max) return false
    // A more permissive subschema matches more items, so the number of matches may exceed `maxContains`.
    if (contains.max !== Infinity) return context.equivalence.isSame(contains.schema, given.schema)
    return context.compare(contains.schema, context.written([given.schema])).length === 0
  })
  const message = `The reader's "contains" rejects arrays that the writer allows. Relax or remove it`
  return isSatisfied ? [] : [errorAt(path, 'CONTAINS_NARROWED', message)]
}
