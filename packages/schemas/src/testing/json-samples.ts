/**
 * Generates random JSON Schemas, mutations of them, and documents that often satisfy them. Small value sets make
 * boundary cases common.
 */
import type { Random } from '@ottla/base'

type Json = unknown
export type SampleSchema = Record<string, Json>

export const DRAFT_2020 = 'https://json-schema.org/draft/2020-12/schema'

const TYPES = ['null', 'boolean', 'integer', 'number', 'string', 'array', 'object', 'object']
const NAMES = ['a', 'b', 'ab', 'c']
const PATTERNS = ['^a', 'b$', '^b', '^[ab]*$']
const NUMBERS = [-2, -0.5, 0, 1, 1.5, 2, 3, 4, 6]
const STRINGS = ['', 'a', 'b', 'ab', 'ba', 'abc', '😀']
const VALUES: readonly Json[] = [null, true, false, ...NUMBERS, ...STRINGS, [], [1, 1], ['a'], {}, { a: 1 }, { b: 'a' }]
const KEYWORDS_BY_TYPE: Readonly<Record<string, string>> = {
  integer: 'minimum maximum exclusiveMinimum exclusiveMaximum multipleOf enum',
  number: 'minimum maximum exclusiveMinimum exclusiveMaximum multipleOf',
  string: 'minLength maxLength pattern enum default',
  array: 'items items tuple minItems maxItems uniqueItems contains maxContains unevaluatedItems',
  object:
    'properties required additionalProperties additionalProperties patternProperties minProperties maxProperties ' +
    'propertyNames dependencies unevaluatedProperties',
}
const GENERAL_KEYWORDS = 'type anyOf anyOf oneOf oneOf allOf not if enum const $ref'.split(' ')

export class JsonSamples {
  readonly #random: Random
  #isModern = false

  constructor(random: Random) {
    this.#random = random
  }

  /** The second schema is a mutation of the first. Both use the same draft, either 7 or 2020-12. */
  pair(): [SampleSchema, SampleSchema] {
    this.#isModern = this.#random.below(2) === 0
    const draft = this.#isModern ? { $schema: DRAFT_2020 } : {}
    const first = { ...draft, ...this.#schema(3), $defs: { shared: this.#typed('object', 2) } }
    const second = structuredClone(first)
    const { $defs, ...body } = second
    // A change of an unused definition would be trivially compatible.
    const unused = JSON.stringify(body).includes('$ref') ? [] : subschemasOf($defs.shared)
    for (let count = 1 + this.#random.below(2); count > 0; count--)
      this.#mutate(this.#pick(subschemasOf(second).filter((schema) => !unused.includes(schema))))
    return [first, second]
  }

  /** The document satisfies only some keywords of the schema, so the caller must validate it. */
  document(schema: Json, root: SampleSchema, depth = 4): Json {
    if (typeof schema !== 'object' || depth === 0 || this.#random.below(12) === 0) return this.#pick(VALUES)
    const given = schema as SampleSchema
    if ('const' in given) return given['const']
    if (given['enum']) return this.#pick(given['enum'] as Json[])
    const applied = ['anyOf', 'oneOf', 'allOf', 'then', 'else'].flatMap((keyword) => given[keyword] ?? [])
    if (given['$ref']) applied.push((root['$defs'] as SampleSchema)['shared']!)
    if (applied.length > 0 && this.#random.below(3) > 0) return this.document(this.#pick(applied), root, depth - 1)
    const type = this.#pick([given['type'] ?? TYPES].flat())
    const part = (inner: Json): Json => this.document(inner, root, depth - 1)
    if (type === 'array') {
      const tuple = [given['prefixItems'], given['items']].find(Array.isArray) ?? []
      const rest = given['additionalItems'] ?? given['items'] ?? given['contains']
      return Array.from({ length: this.#random.below(4) }, (_, index) => part(tuple[index] ?? rest))
    }
    if (type !== 'object')
      return this.#pick(type === 'string' ? STRINGS : type === 'null' || type === 'boolean' ? VALUES : NUMBERS)
    const properties = (given['properties'] ?? {}) as SampleSchema
    const names = [...NAMES, 'z'].filter((name) => this.#random.float() < (name in properties ? 0.7 : 0.15))
    const present = [...names, ...((given['required'] ?? []) as string[])]
    return Object.fromEntries(present.map((name) => [name, part(properties[name] ?? given['additionalProperties'])]))
  }

  #schema(depth: number): SampleSchema {
    if (depth > 0 && this.#random.below(4) === 0) return this.#keyword(this.#pick(GENERAL_KEYWORDS), depth)
    return this.#typed(this.#pick(depth > 0 ? TYPES : TYPES.slice(0, 5)), depth)
  }

  #typed(type: string, depth: number): SampleSchema {
    const schema = { type, ...(type === 'object' ? this.#keyword('properties', depth) : {}) }
    for (let count = this.#random.below(3); count > 0; count--) this.#addKeyword(schema, depth)
    return schema
  }

  #addKeyword(schema: SampleSchema, depth: number): void {
    const specific = KEYWORDS_BY_TYPE[String(schema['type'])]?.split(' ')
    if (specific === undefined && depth === 0) return
    const isGeneral = specific === undefined || (depth > 0 && this.#random.below(5) === 0)
    Object.assign(schema, this.#keyword(this.#pick(isGeneral ? GENERAL_KEYWORDS : specific), depth))
  }

  #keyword(keyword: string, depth: number): SampleSchema {
    const inner = (): SampleSchema => this.#schema(Math.max(0, depth - 1))
    const innerOrFlag = (): Json => (this.#random.below(2) === 0 ? this.#random.below(5) === 0 : inner())
    const some = <Item>(items: readonly Item[]): Item[] => [...new Set([0, 1, 2].map(() => this.#pick(items)))]
    if (keyword === 'tuple') {
      const [prefix, rest] = this.#isModern ? ['prefixItems', 'items'] : ['items', 'additionalItems']
      return { [prefix]: [inner(), inner()], [rest]: innerOrFlag() }
    }
    if (keyword === 'if') return Object.fromEntries(['if', 'then', 'else'].map((name) => [name, inner()]))
    const makers: readonly (readonly [RegExp, () => Json])[] = [
      [/imum$/, () => this.#pick(NUMBERS)],
      [/^(min|max)/, () => 1 + this.#random.below(3)],
      [/^multipleOf/, () => this.#pick([0.5, 1, 2, 3, 4])],
      [/Of$/, () => some([0, 1, 2]).map(inner)],
      [/^(additional|unevaluated)/, innerOrFlag],
      [/^type/, () => some(TYPES)],
      [/^enum/, () => some(this.#pick([VALUES, STRINGS, NUMBERS]))],
      [/^(const|default)/, () => this.#pick(VALUES)],
      [/^pattern$/, () => this.#pick(PATTERNS)],
      [/^uniqueItems/, () => true],
      [/^required/, () => some(NAMES).slice(1)],
      [/^properties/, () => Object.fromEntries(some(NAMES).map((name) => [name, inner()]))],
      [/^patternProperties/, () => ({ [this.#pick(PATTERNS)]: inner() })],
      [/^propertyNames/, () => this.#typed('string', 0)],
      [/^dependencies/, () => ({ [this.#pick(NAMES)]: this.#pick([some(NAMES), this.#typed('object', 0)]) })],
      [/^\$ref/, () => '#/$defs/shared'],
    ]
    const make = makers.find(([pattern]) => pattern.test(keyword))?.[1] ?? inner
    return { [keyword]: structuredClone(make()) }
  }

  #mutate(schema: SampleSchema): void {
    const keyword = this.#pick([...Object.keys(schema).filter((key) => !/^\$(schema|defs)/.test(key)), 'type'])
    const value = schema[keyword]
    const choice = this.#random.below(5)
    if (choice === 0) delete schema[keyword]
    else if (choice === 1) this.#addKeyword(schema, 1)
    else if (choice === 2 && /^(any|one|all)Of$/.test(keyword))
      schema[keyword] = [this.#schema(1), ...(value as Json[])]
    else if (choice === 2 && keyword === 'properties') Object.assign(value!, { [this.#pick(NAMES)]: this.#schema(1) })
    else if (choice === 3 && Array.isArray(value) && value.length > 1) value.pop()
    else if (choice === 3 && keyword === 'properties') delete (value as SampleSchema)[this.#pick(NAMES)]
    else Object.assign(schema, this.#keyword(keyword === 'prefixItems' ? 'tuple' : keyword, 1))
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#random.below(items.length)]!
  }
}

export function subschemasOf(schema: Json): SampleSchema[] {
  if (typeof schema !== 'object' || schema === null) return []
  if (Array.isArray(schema)) return schema.flatMap(subschemasOf)
  const children = Object.entries(schema).flatMap(([keyword, value]) => {
    if (/^(enum|const|default)$/.test(keyword)) return []
    return /^(properties|patternProperties|dependencies|\$defs)$/.test(keyword) ? Object.values(value) : [value]
  })
  return [schema as SampleSchema, ...children.flatMap(subschemasOf)]
}
