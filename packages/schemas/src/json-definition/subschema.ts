/**
 * A JSON Schema as a graph of subschemas, in a draft-independent form. It contains the assertions, but no annotations
 * except `default` and the types of Kafka Connect.
 */
import { shortened, type WorkBudget } from '../bounded-work.ts'
import { InvalidSchemaError } from '../definition.ts'
import { isObject, JsonNumber, type JsonValue } from '../json-tree.ts'
import { type Decimal, decimalOf, isMultiple, ONE, valueKey } from './decimal.ts'

/** The kinds partition all JSON values. The type `number` is `integer` and `fraction` together. */
export const KINDS = ['null', 'boolean', 'integer', 'fraction', 'string', 'array', 'object'] as const
export type Kind = (typeof KINDS)[number]

/** What a limit applies to: a number itself, or the size of a string, array or object. */
export type Measure = 'number' | 'string' | 'array' | 'object'

export interface Limit {
  readonly keyword: string
  readonly measure: Measure
  /** 1 for a lower limit, −1 for an upper limit. */
  readonly direction: 1 | -1
  readonly value: Decimal
  readonly isExclusive: boolean
}

/** A type of Kafka Connect: what it stands for, such as `timestamp-micros`, and its width. */
export interface ConnectType {
  readonly meaning: string | null
  readonly bits?: number | undefined
}

export interface Subschema {
  /**
   * A JSON pointer as a URI fragment. If the subschema is in a referenced schema, it is prefixed with the reference
   * name.
   */
  readonly path: string
  /**
   * The assertions that are not subschemas. Two subschemas are equivalent if their signatures are equal and all their
   * children are equivalent.
   */
  signature: string
  children: Subschema[]
  kinds: readonly Kind[]
  /** The values of `enum` or `const`, by `valueKey`. */
  values?: ReadonlyMap<string, JsonValue>
  /**
   * Whether the other assertions fully describe the single allowed value, as in a subschema from `subschemaOfValue`.
   */
  describesValue?: boolean
  hasDefault?: boolean
  connect?: ConnectType | undefined
  limits: Limit[]
  multipleOf?: Decimal
  pattern?: string

  prefixItems?: readonly Subschema[]
  items?: Subschema
  uniqueItems?: boolean
  contains?: { readonly schema: Subschema; readonly min: number; readonly max: number }
  unevaluatedItems?: Subschema

  properties?: ReadonlyMap<string, Subschema>
  patternProperties?: ReadonlyMap<string, Subschema>
  additionalProperties?: Subschema
  unevaluatedProperties?: Subschema
  propertyNames?: Subschema
  required?: ReadonlySet<string>
  /** The subschemas that the whole object must satisfy if it has the named property. */
  dependencies?: readonly (readonly [name: string, schema: Subschema])[]

  /** The subschemas that must all apply, including the target of `$ref`. */
  allOf: Subschema[]
  anyOf?: readonly Subschema[]
  oneOf?: readonly Subschema[]
  not?: Subschema
  condition?: { readonly test: Subschema; readonly whenTrue: Subschema; readonly whenFalse: Subschema }
  /**
   * Approximations of `unevaluatedProperties` and `unevaluatedItems`. They may be stricter than the keywords, so they
   * apply only to a reader schema.
   */
  stricter?: Subschema[]
  /** A keyword whose meaning is not analyzed. */
  opaque?: string
}

export function newSubschema(path: string, assertions: Partial<Subschema> = {}): Subschema {
  return { path, signature: '', children: [], kinds: KINDS, limits: [], allOf: [], ...assertions }
}

/** Returns the subschema that accepts only this value. */
export function subschemaOfValue(value: JsonValue, budget: WorkBudget): Subschema {
  const key = valueKey(value)
  budget.spend(key.length)
  const schema = newSubschema('#', {
    signature: `value ${key}`,
    describesValue: true,
    kinds: [kindOf(value)],
    values: new Map([[key, value]]),
  })
  if (value instanceof JsonNumber) schema.limits = exactly('number', decimalOf(value))
  else if (typeof value === 'string') schema.limits = exactSize('string', [...value].length)
  else if (Array.isArray(value)) {
    schema.limits = exactSize('array', value.length)
    schema.prefixItems = value.map((item) => subschemaOfValue(item, budget))
    schema.uniqueItems = new Set(schema.prefixItems.map(({ signature }) => signature)).size === value.length
  } else if (isObject(value)) {
    schema.limits = exactSize('object', value.size)
    schema.properties = new Map(Array.from(value, ([name, item]) => [name, subschemaOfValue(item, budget)]))
    schema.required = new Set(value.keys())
    schema.additionalProperties = newSubschema('#', { signature: 'false', kinds: [] })
  }
  return schema
}

export function kindOf(value: JsonValue): Kind {
  if (value === null) return 'null'
  if (value instanceof JsonNumber) return isMultiple(decimalOf(value), ONE) ? 'integer' : 'fraction'
  if (typeof value === 'object') return Array.isArray(value) ? 'array' : 'object'
  return typeof value === 'string' ? 'string' : 'boolean'
}

/** Returns the subschemas that apply to the same value as `schema` does, in some or all cases. */
export function appliedInPlace(schema: Subschema): Subschema[] {
  const { allOf, anyOf = [], oneOf = [], not, condition = {}, dependencies = [] } = schema
  const conditional = [...Object.values<Subschema>(condition), ...dependencies.map(([, dependent]) => dependent)]
  return [...allOf, ...anyOf, ...oneOf, ...(not === undefined ? [] : [not]), ...conditional]
}

export function childPath(path: string, key: string | number): string {
  return `${path}/${shortened(String(key)).replaceAll('~', '~0').replaceAll('/', '~1')}`
}

export function invalidJsonSchema(path: string, reason: string): InvalidSchemaError {
  return new InvalidSchemaError(`Invalid JSON Schema at ${path}: ${reason}`)
}

function exactSize(measure: Measure, size: number): Limit[] {
  return exactly(measure, { digits: BigInt(size), exponent: 0 })
}

function exactly(measure: Measure, value: Decimal): Limit[] {
  return ([1, -1] as const).map((direction) => ({ keyword: 'const', measure, direction, value, isExclusive: false }))
}
