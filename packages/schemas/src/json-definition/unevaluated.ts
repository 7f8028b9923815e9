/**
 * Expresses `unevaluatedProperties` and `unevaluatedItems` as `additionalProperties` and `items` over everything that
 * the subschema and its `allOf` declare. That is exact unless other properties or items are evaluated conditionally, in
 * which case it is stricter.
 */
import type { WorkBudget } from '../bounded-work.ts'
import { appliedInPlace, newSubschema, type Subschema } from './subschema.ts'

export function replaceUnevaluated(schemas: readonly Subschema[], budget: WorkBudget): void {
  // All replacements are computed before any is added, so that they are not mistaken for declared properties or items.
  const replacements = schemas.flatMap((schema) => {
    if (schema.unevaluatedProperties === undefined && schema.unevaluatedItems === undefined) return []
    const parts = withAllOf([schema], budget)
    const isExact = parts.every((part) => {
      return !part.opaque && !part.contains && appliedInPlace(part).length === part.allOf.length
    })
    const assertions = { ...propertiesOf(schema, parts, budget), ...itemsOf(schema, parts, budget) }
    const standIn = newSubschema(schema.path, { ...assertions, signature: 'unevaluated', children: [schema] })
    return [{ schema, standIn, isExact }]
  })
  for (const { schema, standIn, isExact } of replacements) {
    if (isExact) schema.allOf.push(standIn)
    else schema.stricter = [standIn]
  }
}

/** Returns the subschemas and all that they include through `allOf` and `$ref`. */
export function withAllOf(schemas: readonly Subschema[], budget: WorkBudget): Subschema[] {
  const parts = new Set(schemas)
  for (const { allOf } of parts) {
    budget.spend(1 + allOf.length)
    for (const part of allOf) parts.add(part)
  }
  return [...parts]
}

function propertiesOf(schema: Subschema, parts: readonly Subschema[], budget: WorkBudget): Partial<Subschema> {
  const rest = schema.unevaluatedProperties
  const isEvaluated = parts.some((part) => part.additionalProperties || (part !== schema && part.unevaluatedProperties))
  if (rest === undefined || isEvaluated) return {}
  const anything = newSubschema(schema.path)
  const allowed = (keyword: 'properties' | 'patternProperties'): Map<string, Subschema> => {
    const names = parts.flatMap((part) => [...(part[keyword]?.keys() ?? [])])
    budget.spend(names.length)
    return new Map(names.map((name) => [name, anything]))
  }
  return {
    properties: allowed('properties'),
    patternProperties: allowed('patternProperties'),
    additionalProperties: rest,
  }
}

function itemsOf(schema: Subschema, parts: readonly Subschema[], budget: WorkBudget): Partial<Subschema> {
  const rest = schema.unevaluatedItems
  if (rest === undefined || parts.some((part) => part.items || (part !== schema && part.unevaluatedItems))) return {}
  const length = parts.reduce((longest, part) => Math.max(longest, part.prefixItems?.length ?? 0), 0)
  budget.spend(length)
  return { prefixItems: new Array<Subschema>(length).fill(newSubschema(schema.path)), items: rest }
}
