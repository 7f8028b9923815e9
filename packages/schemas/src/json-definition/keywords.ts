/**
 * The keywords of each draft, and the form that the meta-schema requires of their values. Unknown keywords are
 * annotations.
 */
import { isObject, JsonNumber, type JsonValue } from '../json-tree.ts'
import { decimalOf, valueKey } from './decimal.ts'
import { kindOf } from './subschema.ts'

export type Draft = 4 | 6 | 7 | 2019 | 2020

export interface Form {
  /** Completes the sentence "The keyword must be …". */
  readonly description: string
  readonly isValid: (value: JsonValue) => boolean
}

export const PATTERN_LENGTH_MAX = 4_000

const TYPES: readonly JsonValue[] = ['null', 'boolean', 'integer', 'number', 'string', 'array', 'object']
const DRAFTS: readonly (readonly [string, Draft])[] = [
  ['draft-04', 4],
  ['draft-06', 6],
  ['2019-09', 2019],
  ['2020-12', 2020],
]

const ANY = form('any value', () => true)
const TEXT = form('a string', (value) => typeof value === 'string')
const FLAG = form('true or false', (value) => typeof value === 'boolean')
const NUMBER = form('a number', (value) => value instanceof JsonNumber)
const LIST = form('an array', Array.isArray)
const COUNT = form('an integer of at least 0', (value) => kindOf(value) === 'integer' && signOf(value) >= 0)
const SCHEMA = form('a schema (an object or a boolean)', isSchema)
const SCHEMAS = form('an array of one or more schemas', isSchemaList)
const SCHEMA_MAP = form('an object whose values are schemas', (value) => isMapOf(value, isSchema))
const PATTERN = `a valid regular expression of at most ${PATTERN_LENGTH_MAX} characters`

/** Validators apply the keywords of drafts 6 and 7 to older drafts too, so these keywords are common to all drafts. */
const COMMON: ReadonlyMap<string, Form> = new Map([
  ...each('$schema $id $ref $comment title description format contentMediaType contentEncoding', TEXT),
  ...each('uniqueItems readOnly writeOnly', FLAG),
  ...each('minimum maximum exclusiveMinimum exclusiveMaximum', NUMBER),
  ...each('minLength maxLength minItems maxItems minProperties maxProperties', COUNT),
  ...each('additionalItems additionalProperties contains propertyNames not if then else', SCHEMA),
  ...each('allOf anyOf oneOf', SCHEMAS),
  ...each('properties definitions $defs', SCHEMA_MAP),
  ...each('const default nullable', ANY),
  ['examples', LIST],
  ['type', form(`one of ${TYPES.join(', ')}, or an array of distinct ones`, isType)],
  ['enum', form('an array of one or more distinct values', (value) => isDistinctList(value) && value.length > 0)],
  ['multipleOf', form('a number above 0', (value) => signOf(value) > 0)],
  ['pattern', form(PATTERN, isPattern)],
  ['items', form('a schema or an array of schemas', (value) => isSchema(value) || isSchemaList(value))],
  ['required', form('an array of distinct property names, next to "properties"', isNameList)],
  [
    'patternProperties',
    form(`an object of schemas in which each key is ${PATTERN}`, (value) => {
      return isObject(value) && isMapOf(value, isSchema) && value.keys().every(isPattern)
    }),
  ],
  [
    'dependencies',
    form('an object of schemas or arrays of names', (value) =>
      isMapOf(value, (one) => isSchema(one) || isNameList(one)),
    ),
  ],
])

const SINCE_2019 = [
  ...each('unevaluatedItems unevaluatedProperties', SCHEMA),
  ...each('minContains maxContains', COUNT),
  ...each('$anchor $recursiveRef', TEXT),
  ['deprecated', FLAG],
  ['dependentSchemas', SCHEMA_MAP],
  ['dependentRequired', form('an object of arrays of distinct names', (value) => isMapOf(value, isNameList))],
] as const

const BY_DRAFT: Readonly<Partial<Record<Draft, ReadonlyMap<string, Form>>>> = {
  4: new Map([...each('exclusiveMinimum exclusiveMaximum', FLAG), ['id', TEXT], ['examples', ANY]]),
  2019: new Map([...SINCE_2019, ['$recursiveAnchor', FLAG]]),
  2020: new Map([
    ...SINCE_2019,
    ...each('$dynamicAnchor $dynamicRef', TEXT),
    ['prefixItems', SCHEMAS],
    ['items', form('a schema. Draft 2020-12 has "prefixItems" for an array of schemas', isSchema)],
  ]),
}

/** Draft 7 is the default, as in Confluent's registry and serializers. */
export function draftOf(uri: string): Draft {
  return DRAFTS.find(([name]) => uri.includes(name))?.[1] ?? 7
}

export function formOf(keyword: string, draft: Draft): Form | undefined {
  return BY_DRAFT[draft]?.get(keyword) ?? COMMON.get(keyword)
}

export function isSchema(value: JsonValue | undefined): boolean {
  return typeof value === 'boolean' || isObject(value)
}

function form(description: string, isValid: Form['isValid']): Form {
  return { description, isValid }
}

function each(keywords: string, shared: Form): (readonly [string, Form])[] {
  return keywords.split(' ').map((keyword) => [keyword, shared])
}

function signOf(value: JsonValue): number {
  return value instanceof JsonNumber ? Math.sign(Number(decimalOf(value).digits)) : Number.NaN
}

function isSchemaList(value: JsonValue): boolean {
  return Array.isArray(value) && value.length > 0 && value.every(isSchema)
}

function isMapOf(value: JsonValue, isValid: Form['isValid']): boolean {
  return isObject(value) && value.values().every(isValid)
}

function isDistinctList(value: JsonValue): value is JsonValue[] {
  return Array.isArray(value) && new Set(value.map(valueKey)).size === value.length
}

function isNameList(value: JsonValue): boolean {
  return isDistinctList(value) && value.every((name) => typeof name === 'string')
}

function isType(value: JsonValue): boolean {
  const types = Array.isArray(value) ? value : [value]
  return types.length > 0 && isDistinctList(types) && types.every((type) => TYPES.includes(type))
}

/** The pattern is only parsed. A leading group of flags, such as `(?i)`, is valid in Java, Go and Python. */
function isPattern(value: JsonValue): boolean {
  if (typeof value !== 'string' || value.length > PATTERN_LENGTH_MAX) return false
  // Parsing a Unicode class loads its table, which is slow.
  const source = value.replace(/^\(\?[ims]+\)/, '').replaceAll(/\\p\{[\w=]+\}/gi, '\\w')
  return ['', 'u'].some((flags) => {
    try {
      return new RegExp(source, flags) instanceof RegExp
    } catch {
      return false
    }
  })
}
