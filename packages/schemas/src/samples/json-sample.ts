/**
 * The sample of a JSON Schema. It follows `$ref`, `allOf`, `anyOf` and `oneOf`, prefers the schema's own examples, and
 * respects lower bounds. It ignores patterns and conditions, so the validator may still name a field to correct.
 */
import { WorkBudget } from '../bounded-work.ts'
import { DECIMAL, VARIABLE_DECIMAL } from '../connect-types.ts'
import type { Draft } from '../json-definition/keywords.ts'
import { declaredDraft, type Resource, SchemaIndex } from '../json-definition/schema-index.ts'
import { isObject, JsonNumber, type JsonObject, type JsonValue, readJson } from '../json-tree.ts'
import type { RegisteredSchema } from '../schema-kind.ts'
import { LENGTH_MAX, listOf, NIL_UUID, objectOf, type Sampling } from './sampling.ts'

interface Subschema<Json = JsonValue | undefined> {
  readonly json: Json
  readonly resource: Resource
}

/** The subschemas that one value must satisfy. */
type Parts = readonly Subschema<JsonObject>[]

const { rawJSON } = JSON as unknown as { rawJSON: (text: string) => unknown }
const FORMATS = new Map<unknown, string>([
  ['uuid', NIL_UUID],
  ['email', 'name@example.com'],
  ['uri', 'https://example.com/'],
  ['hostname', 'example.com'],
  ['ipv4', '192.0.2.1'],
  ['ipv6', '2001:db8::1'],
  ['duration', 'PT1S'],
])

export function jsonSample({ text, references }: RegisteredSchema, sampling: Sampling): unknown {
  const json = readJson(text)
  const draft = Math.max(declaredDraft(json) ?? 7, 7) as Draft
  const budget = new WorkBudget('Generating a sample')
  const index = new SchemaIndex(budget, { isAmbiguityAllowed: true })
  for (const { name, text: other } of references) index.add(readJson(other), { name, path: `${name}#`, draft })
  return new Generator(index, { sampling, budget }).value([index.add(json, { name: '', path: '#', draft })])
}

class Generator {
  readonly #index: SchemaIndex
  readonly #sampling: Sampling
  readonly #budget: WorkBudget

  constructor(index: SchemaIndex, { sampling, budget }: { sampling: Sampling; budget: WorkBudget }) {
    this.#index = index
    this.#sampling = sampling
    this.#budget = budget
  }

  value(schemas: readonly Subschema[]): unknown {
    if (schemas.some(({ json }) => json === false)) return undefined
    const parts = this.#partsOf(schemas, 0)
    const union = parts.map(({ json }) => choicesOf(json)).find((choices) => withoutNull(choices).length > 1)
    const value =
      union === undefined
        ? this.#unlessNested(parts)
        : this.#sampling.value(union, () => this.#firstChoice(schemas, union.length))
    return value === undefined && allowsNull(parts) ? null : value
  }

  /** A choice has no value if it requires the union again, as an operator of an expression does. */
  #firstChoice(schemas: readonly Subschema[], count: number): unknown {
    for (let choice = 0; choice < count; choice++) {
      const value = this.#unlessNested(this.#partsOf(schemas, choice))
      if (value !== undefined) return value
    }
    return undefined
  }

  #unlessNested(parts: Parts): unknown {
    // The part with the properties identifies a recursive type, however it is referred to.
    const identity = (parts.find(({ json }) => json.has('properties')) ?? parts[0])?.json ?? {}
    return this.#sampling.value(identity, () => this.#valueOf(parts))
  }

  #valueOf(parts: Parts): unknown {
    const fixed = parts.find(({ json }) => json.has('const'))?.json.get('const')
    if (fixed !== undefined) return plain(fixed)
    const given =
      itemsOf(keyword(parts, 'examples'))[0] ?? keyword(parts, 'default') ?? itemsOf(keyword(parts, 'enum'))[0]
    if (given !== undefined) return plain(given)
    const type = typeOf(parts)
    if (type === 'object') return this.#object(parts)
    if (type === 'array') return this.#array(parts)
    if (type === 'integer' || type === 'number') return numberOf(parts, type)
    return type === 'boolean' ? false : type === 'null' ? null : this.#string(parts)
  }

  #object(parts: Parts): unknown {
    const required = new Set(parts.flatMap(({ json }) => requiredBy(json)))
    // A value with the properties that two choices of `oneOf` require would match both.
    const exclusive = new Set(parts.flatMap(({ json }) => itemsOf(json.get('oneOf')).flatMap(requiredBy)))
    const declared = parts.flatMap(({ json, resource }) => {
      const properties = json.get('properties')
      return isObject(properties) ? Array.from(properties, ([name, one]) => ({ name, json: one, resource })) : []
    })
    this.#budget.spend(declared.length + required.size)
    const byName = Map.groupBy(declared, ({ name }) => name)
    const shown = [...byName.keys()].filter((name) => required.has(name) || !exclusive.has(name))
    const fields = [...new Set([...shown, ...required])].map((name) => {
      const generate = () => this.value(byName.get(name) ?? subschemas(parts, 'additionalProperties'))
      const isRequired = required.has(name)
      return { name, value: isRequired ? generate() : this.#sampling.optional(generate), isRequired }
    })
    return objectOf(fields)
  }

  #array(parts: Parts): unknown {
    const tuple = [...subschemas(parts, 'prefixItems'), ...subschemas(parts, 'items')].find(({ json }) =>
      Array.isArray(json),
    )
    const items = subschemas(parts, 'items')
    const count = Math.min(boundOf(parts, 'minItems') ?? 0, LENGTH_MAX)
    if (tuple === undefined && count === 0) return listOf(this.#sampling.optional(() => this.value(items)))
    const values =
      tuple === undefined
        ? Array.from({ length: count }, () => this.value(items))
        : itemsOf(tuple.json).map((json) => this.value([{ json, resource: tuple.resource }]))
    return values.includes(undefined) ? undefined : values
  }

  #string(parts: Parts): string {
    const { instant, date, clock } = this.#sampling.times
    const format = keyword(parts, 'format')
    const time = format === 'date-time' ? instant : format === 'date' ? date : format === 'time' ? `${clock}Z` : null
    if (keyword(parts, 'title') === DECIMAL) return '0'
    return (
      time ?? FORMATS.get(format) ?? 'a'.repeat(Math.min(Math.max(boundOf(parts, 'minLength') ?? 0, 0), LENGTH_MAX))
    )
  }

  /** Returns the schemas, those that they include, and of each union the choice with this index, or else its first. */
  #partsOf(schemas: readonly Subschema[], index: number): Parts {
    const found = new Map<JsonObject, Subschema<JsonObject>>()
    const pending = [...schemas]
    // The loop also visits the schemas that it adds.
    for (const { json, resource: around } of pending) {
      this.#budget.spend()
      if (!isObject(json) || found.has(json)) continue
      const resource = this.#index.resourceOf(json, around)
      found.set(json, { json, resource })
      const target = json.get('$ref')
      const lookup = typeof target === 'string' ? this.#index.find(target, resource) : null
      if (lookup?.kind === 'found') pending.push(lookup.located)
      const choices = withoutNull(choicesOf(json))
      const choice = choices[index] ?? choices[0]
      for (const one of [...itemsOf(json.get('allOf')), choice]) pending.push({ json: one, resource })
    }
    return [...found.values()]
  }
}

function typeOf(parts: Parts): JsonValue {
  const names = parts.flatMap(({ json }) => json.get('type') ?? [])
  if (keyword(parts, 'title') === VARIABLE_DECIMAL) return 'integer'
  if (names.length > 0) return names.find((name) => name !== 'null') ?? 'null'
  if (parts.some(({ json }) => json.has('properties') || json.has('required'))) return 'object'
  return keyword(parts, 'items') === undefined ? 'string' : 'array'
}

/** Returns 0 if that is allowed, and otherwise the allowed number that is nearest to it. */
function numberOf(parts: Parts, type: 'integer' | 'number'): number {
  // In draft 4, `exclusiveMinimum: true` modifies `minimum`.
  const excluded = (name: string, bound: string) => boundOf(parts, keyword(parts, name) === true ? bound : name)
  const [above, below] = [excluded('exclusiveMinimum', 'minimum'), excluded('exclusiveMaximum', 'maximum')]
  const [least, most] = [
    boundOf(parts, 'minimum') ?? above ?? -Infinity,
    boundOf(parts, 'maximum') ?? below ?? Infinity,
  ]
  const step = boundOf(parts, 'multipleOf') ?? 1
  const nearest = least > 0 ? Math.ceil(least / step) * step : most < 0 ? Math.floor(most / step) * step : 0
  const value = nearest === above ? nearest + step : nearest === below ? nearest - step : nearest
  const fits = value >= least && value <= most && value !== above && value !== below
  return fits || type === 'integer' ? value : (least + most) / 2
}

function allowsNull(parts: Parts): boolean {
  return parts.some(({ json }) => itemsOf(json.get('type')).includes('null') || choicesOf(json).some(isNull))
}

function choicesOf(json: JsonObject): readonly JsonValue[] {
  return itemsOf(json.get('oneOf') ?? json.get('anyOf'))
}

function withoutNull(choices: readonly JsonValue[]): JsonValue[] {
  return choices.filter((one) => !isNull(one))
}

function requiredBy(json: JsonValue): string[] {
  return isObject(json) ? itemsOf(json.get('required')).map(String) : []
}

function isNull(json: JsonValue): boolean {
  return isObject(json) && json.get('type') === 'null'
}

function subschemas(parts: Parts, name: string): Subschema[] {
  return parts.filter(({ json }) => json.has(name)).map(({ json, resource }) => ({ json: json.get(name), resource }))
}

function keyword(parts: Parts, name: string): JsonValue | undefined {
  return subschemas(parts, name)[0]?.json
}

function boundOf(parts: Parts, name: string): number | undefined {
  const bound = keyword(parts, name)
  return bound instanceof JsonNumber ? Number(bound.text) : undefined
}

function itemsOf(value: JsonValue | undefined): readonly JsonValue[] {
  return Array.isArray(value) ? value : []
}

function plain(value: JsonValue): unknown {
  if (value instanceof JsonNumber) return rawJSON(value.text)
  if (Array.isArray(value)) return value.map(plain)
  return isObject(value) ? Object.fromEntries(Array.from(value, ([name, one]) => [name, plain(one)])) : value
}
