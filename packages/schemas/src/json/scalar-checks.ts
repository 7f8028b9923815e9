/** The validation keywords that have no subschemas: types, constants, and the limits of numbers and strings. */
import { isObject } from '@ottla/base'
import { decimalOf, isMultiple } from '../json-definition/decimal.ts'
import { type JsonValue, printJson } from '../json-tree.ts'
import { allOf, assertion, type Check, canonicalJson, type Keywords, sizeChecks } from './validation.ts'

/** Above this quotient, every double is an integer that says nothing about the remainder. */
const QUOTIENT_MAX = 1e21
const SHOWN_VALUES_MAX = 50

const TYPES: Readonly<Record<string, (value: unknown) => boolean>> = {
  null: (value) => value === null,
  boolean: (value) => typeof value === 'boolean',
  integer: Number.isInteger,
  number: (value) => typeof value === 'number',
  string: (value) => typeof value === 'string',
  array: Array.isArray,
  object: isObject,
}

/** OpenAPI's `nullable` is in no draft, but the registry's compatibility check applies it. */
export function typeCheck(keywords: Keywords): Check | null {
  const type = keywords.get('type')
  if (type === undefined) return null
  const names = [type].flat() as string[]
  const tests = [...names, ...(keywords.get('nullable') === true ? ['null'] : [])].map((name) => TYPES[name]!)
  return assertion(`must be ${names}`, tests.length === 1 ? tests[0]! : (value) => tests.some((test) => test(value)))
}

export function constantChecks(keywords: Keywords): Check | null {
  const constant = keywords.get('const')
  const values = keywords.get('enum') as JsonValue[] | undefined
  const shown = (values ?? []).slice(0, SHOWN_VALUES_MAX).map((one) => (typeof one === 'string' ? one : printJson(one)))
  const allowed = shown.join(', ') + (shown.length < (values ?? []).length ? ', …' : '')
  return allOf([
    constant === undefined ? null : assertion('must be equal to constant', membership([constant])),
    values === undefined
      ? null
      : assertion(`must be equal to one of the allowed values: ${allowed}`, membership(values)),
  ])
}

function membership(allowed: readonly JsonValue[]): (value: unknown) => boolean {
  const values = allowed.map((one): unknown => JSON.parse(printJson(one)))
  const scalars = new Set(values.filter((one) => !isComposite(one)))
  const composites = new Set(values.filter(isComposite).map(canonicalJson))
  return (value) =>
    isComposite(value) ? composites.size > 0 && composites.has(canonicalJson(value)) : scalars.has(value)
}

function isComposite(value: unknown): boolean {
  return typeof value === 'object' && value !== null
}

export function numberChecks(keywords: Keywords): Check<number> | null {
  const limit = (keyword: string, sign: '<' | '<=' | '>' | '>='): Check<number> | null => {
    const bound = keywords.number(keyword)
    if (bound === undefined) return null
    const isUpper = sign.startsWith('<')
    const isInclusive = sign.endsWith('=')
    return assertion(`must be ${sign} ${bound}`, (value) => (value === bound ? isInclusive : value < bound === isUpper))
  }
  const factor = keywords.number('multipleOf')
  return allOf([
    // In draft 4, the exclusive keywords are flags of the inclusive ones.
    limit('maximum', keywords.get('exclusiveMaximum') === true ? '<' : '<='),
    limit('minimum', keywords.get('exclusiveMinimum') === true ? '>' : '>='),
    limit('exclusiveMaximum', '<'),
    limit('exclusiveMinimum', '>'),
    factor === undefined ? null : assertion(`must be multiple of ${factor}`, (value) => isFactor(factor, value)),
  ])
}

/**
 * Validators divide either doubles or decimals, and only as a decimal is 19.99 a multiple of 0.01. Both results are
 * accepted, so that the records of any producer can be read.
 */
function isFactor(factor: number, value: number): boolean {
  const quotient = value / factor
  if (Number.isInteger(quotient) && Math.abs(quotient) < QUOTIENT_MAX) return true
  return isMultiple(decimalOf({ text: String(value) }), decimalOf({ text: String(factor) }))
}

export function stringChecks(keywords: Keywords): Check<string> | null {
  const pattern = keywords.get('pattern') as string | undefined
  return allOf([
    sizeChecks(keywords, { suffix: 'Length', unit: 'characters', sizeOf: codePointCount }),
    pattern === undefined ? null : assertion(`must match pattern "${pattern}"`, keywords.pattern(pattern).test),
  ])
}

function codePointCount(text: string): number {
  let count = 0
  for (let at = 0; at < text.length; count++) at += text.codePointAt(at)! > 0xffff ? 2 : 1
  return count
}
