/**
 * Translates the validated keywords of one schema object into the assertions of a `Subschema`. References are resolved
 * elsewhere.
 */
import { isObject, JsonNumber, type JsonObject, type JsonValue } from '../json-tree.ts'
import { decimalOf, valueKey } from './decimal.ts'
import { childPath, KINDS, type Kind, kindOf, type Limit, newSubschema, type Subschema } from './subschema.ts'

export type ReadChild = (json: JsonValue, path: string) => Subschema

const LIMITS = [
  ['minimum', 'number', 1],
  ['maximum', 'number', -1],
  ['exclusiveMinimum', 'number', 1],
  ['exclusiveMaximum', 'number', -1],
  ['minLength', 'string', 1],
  ['maxLength', 'string', -1],
  ['minItems', 'array', 1],
  ['maxItems', 'array', -1],
  ['minProperties', 'object', 1],
  ['maxProperties', 'object', -1],
] as const
const PLAIN_ASSERTIONS = new Set([
  ...LIMITS.map(([keyword]) => keyword),
  ...'type nullable enum const multipleOf pattern uniqueItems minContains maxContains required'.split(' '),
])

/** `keywords` has only the keywords that the draft defines. */
export function readAssertions(schema: Subschema, keywords: JsonObject, readChild: ReadChild): void {
  new AssertionReader(schema, keywords, readChild).read()
}

class AssertionReader {
  readonly #schema: Subschema
  readonly #keywords: JsonObject
  readonly #readChild: ReadChild
  /** The location of each child, which is part of the signature. */
  readonly #childPointers: JsonValue[] = []

  constructor(schema: Subschema, keywords: JsonObject, readChild: ReadChild) {
    this.#schema = schema
    this.#keywords = keywords
    this.#readChild = readChild
  }

  read(): void {
    const keywords = this.#keywords
    const multipleOf = keywords.get('multipleOf')
    Object.assign(this.#schema, this.#values(), {
      hasDefault: keywords.has('default'),
      limits: this.#limits(),
      multipleOf: multipleOf instanceof JsonNumber ? decimalOf(multipleOf) : undefined,
      pattern: keywords.get('pattern'),
      ...this.#array(),
      ...this.#object(),
      ...this.#combinators(),
    })
    const plain = new Map([...keywords].filter(([keyword]) => PLAIN_ASSERTIONS.has(keyword)))
    if (plain.size + this.#childPointers.length > 0) this.#schema.signature = valueKey([plain, this.#childPointers])
  }

  #values(): Pick<Subschema, 'kinds' | 'values'> {
    const keywords = this.#keywords
    const types = [keywords.get('type') ?? []].flat()
    // OpenAPI's `nullable` is not in any draft, but ajv applies it.
    if (types.length > 0 && keywords.get('nullable') === true) types.push('null')
    const kinds = types.length === 0 ? KINDS : KINDS.filter((kind) => hasKind(types, kind))
    const constant = keywords.has('const') ? [keywords.get('const')!] : undefined
    const listed = (keywords.get('enum') as JsonValue[] | undefined) ?? constant
    if (listed === undefined) return { kinds }
    const only = constant?.map(valueKey)
    const entries = listed.map((value) => [valueKey(value), value] as const)
    const values = new Map(
      entries.filter(([key, value]) => kinds.includes(kindOf(value)) && only?.includes(key) !== false),
    )
    return { kinds: [...new Set(values.values().map(kindOf))], values }
  }

  #limits(): Limit[] {
    return LIMITS.flatMap(([keyword, measure, direction]) => {
      const value = this.#keywords.get(keyword)
      if (!(value instanceof JsonNumber)) return []
      // In draft 4, exclusiveMinimum and exclusiveMaximum are booleans that modify the limit.
      const flag = this.#keywords.get(direction === 1 ? 'exclusiveMinimum' : 'exclusiveMaximum')
      const isExclusive = keyword.startsWith('exclusive') || (measure === 'number' && flag === true)
      return [{ keyword, measure, direction, value: decimalOf(value), isExclusive }]
    })
  }

  #array(): object {
    const isTuple = Array.isArray(this.#keywords.get('items'))
    const schema = this.#one('contains')
    return {
      prefixItems: this.#list(isTuple ? 'items' : 'prefixItems'),
      items: this.#one(isTuple ? 'additionalItems' : 'items'),
      uniqueItems: this.#keywords.get('uniqueItems') === true,
      contains: schema && { schema, min: this.#count('minContains') ?? 1, max: this.#count('maxContains') ?? Infinity },
      unevaluatedItems: this.#one('unevaluatedItems'),
    }
  }

  #object(): object {
    const required = this.#keywords.get('required') as string[] | undefined
    const dependencies = ['dependencies', 'dependentSchemas', 'dependentRequired'].flatMap((keyword) => [
      ...(this.#map(keyword) ?? []),
    ])
    return {
      properties: this.#map('properties'),
      patternProperties: this.#map('patternProperties'),
      additionalProperties: this.#one('additionalProperties'),
      unevaluatedProperties: this.#one('unevaluatedProperties'),
      propertyNames: this.#one('propertyNames'),
      required: required && new Set(required),
      dependencies,
    }
  }

  #combinators(): object {
    const test = this.#one('if')
    const [whenTrue, whenFalse] = ['then', 'else'].map((keyword) => {
      return this.#one(keyword) ?? (test && newSubschema(childPath(this.#schema.path, keyword)))
    })
    return {
      allOf: this.#list('allOf') ?? [],
      anyOf: this.#list('anyOf'),
      oneOf: this.#list('oneOf'),
      not: this.#one('not'),
      condition: test && { test, whenTrue, whenFalse },
    }
  }

  #count(keyword: string): number | undefined {
    const value = this.#keywords.get(keyword)
    return value instanceof JsonNumber ? Number(value.text) : undefined
  }

  #one(keyword: string): Subschema | undefined {
    const json = this.#keywords.get(keyword)
    return json === undefined ? undefined : this.#child(json, [keyword])
  }

  #list(keyword: string): Subschema[] | undefined {
    const json = this.#keywords.get(keyword)
    return Array.isArray(json) ? json.map((item, index) => this.#child(item, [keyword, String(index)])) : undefined
  }

  /** An array of names, as in `dependentRequired`, is read as a schema that requires them. */
  #map(keyword: string): Map<string, Subschema> | undefined {
    const json = this.#keywords.get(keyword)
    if (!isObject(json)) return undefined
    const entries = [...json.keys()].sort().map((name) => {
      const item = json.get(name)!
      return [name, this.#child(Array.isArray(item) ? new Map([['required', item]]) : item, [keyword, name])] as const
    })
    return new Map(entries)
  }

  #child(json: JsonValue, childPointer: string[]): Subschema {
    const child = this.#readChild(json, childPointer.reduce(childPath, this.#schema.path))
    this.#childPointers.push(childPointer)
    this.#schema.children.push(child)
    return child
  }
}

function hasKind(types: readonly JsonValue[], kind: Kind): boolean {
  return types.includes(kind) || ((kind === 'integer' || kind === 'fraction') && types.includes('number'))
}
