/** The validation keywords that apply subschemas to the value itself. */
import type { JsonValue } from '../json-tree.ts'
import {
  allOf,
  assertion,
  type Check,
  type Evaluated,
  type Failure,
  type Keywords,
  subschemaCheck,
} from './validation.ts'

export function combinatorChecks(keywords: Keywords): Check | null {
  const [any, one, all] = ['anyOf', 'oneOf', 'allOf'].map((keyword) =>
    (keywords.get(keyword) as JsonValue[] | undefined)?.map((schema) => keywords.compile(schema)),
  )
  const not = subschemaCheck(keywords, 'not')
  return allOf([
    not && assertion('must NOT be valid', (value) => not(value, null) !== null),
    any ? unionCheck(any, 'anyOf') : null,
    one ? unionCheck(one, 'oneOf') : null,
    ...(all ?? []),
    conditionCheck(keywords),
  ])
}

/**
 * If no branch matches, reports the one that failed deepest in the value, because it is most likely the intended one.
 */
function unionCheck(branches: readonly Check[], keyword: 'anyOf' | 'oneOf'): Check {
  const mismatch = { reason: `must match ${keyword === 'anyOf' ? 'a' : 'exactly one'} schema in ${keyword}` }
  return (value, evaluated) => {
    let matches = 0
    let deepest: Failure | null = null
    for (const branch of branches) {
      const failure = attempt(branch, value, evaluated)
      if (failure !== null) deepest = deepest === null || isDeeper(failure, deepest) ? failure : deepest
      else if (keyword === 'anyOf' && evaluated === null) return null
      else if (++matches > 1 && keyword === 'oneOf') return mismatch
    }
    return matches > 0 ? null : (deepest ?? mismatch)
  }
}

function isDeeper(failure: Failure, other: Failure): boolean {
  return 'inner' in failure && (!('inner' in other) || isDeeper(failure.inner, other.inner))
}

function conditionCheck(keywords: Keywords): Check | null {
  const test = subschemaCheck(keywords, 'if')
  if (test === null) return null
  const [whenTrue, whenFalse] = [subschemaCheck(keywords, 'then'), subschemaCheck(keywords, 'else')]
  return (value, evaluated) =>
    (attempt(test, value, evaluated) === null ? whenTrue : whenFalse)?.(value, evaluated) ?? null
}

/** Runs a subschema that may fail. It has evaluated nothing unless it succeeds. */
function attempt(check: Check, value: unknown, evaluated: Evaluated | null): Failure | null {
  if (evaluated === null) return check(value, null)
  const own: Evaluated = new Set()
  const failure = check(value, own)
  if (failure === null) for (const key of own) evaluated.add(key)
  return failure
}
