/**
 * Validates values against a JSON Schema of any draft from 4 to 2020-12. It shares the index of URIs and the table of
 * keywords with the registry, so both give a schema the same meaning. As in the registry's checks, the keywords next to
 * a `$ref` apply in all drafts, and `format` is an annotation.
 *
 * ajv is not used: it gives wrong results for `unevaluatedProperties`, `unevaluatedItems` and `$dynamicRef`, and for
 * fields that are named like members of `Object`. The other validators on npm match patterns by backtracking.
 */
import { getOrInsert, isObject as isFields } from '@ottla/base'
import { quoted, shortened, WorkBudget } from '../bounded-work.ts'
import { FormatError } from '../byte-reader.ts'
import { type Draft, formOf, isSchema } from '../json-definition/keywords.ts'
import {
  declaredDraft,
  fragmentOf,
  type LocatedSchema,
  type Resource,
  SchemaIndex,
} from '../json-definition/schema-index.ts'
import { isObject, JsonNumber, type JsonObject, type JsonValue, printJson, readJson } from '../json-tree.ts'
import type { RegisteredSchema } from '../schema-kind.ts'
import { ValueError } from '../value-error.ts'
import { combinatorChecks } from './combinator-checks.ts'
import { arrayChecks, objectChecks, withUnevaluated } from './container-checks.ts'
import { type LinearPattern, linearPattern } from './linear-pattern.ts'
import { metaSchemas } from './meta-schemas.ts'
import { constantChecks, numberChecks, stringChecks, typeCheck } from './scalar-checks.ts'
import { allOf, type Check, type Keywords, unwrap } from './validation.ts'

const ACCEPT: Check = () => null
const REJECT: Check = () => ({ reason: 'is not allowed by the schema' })

/** Values that a meta-schema forbids, but other registries accept, and whose meaning is clear. */
const TOLERATED = new Map<string, (value: JsonValue) => boolean>([
  ['enum', Array.isArray],
  ['required', (value: JsonValue) => Array.isArray(value) && value.every((name) => typeof name === 'string')],
  ['pattern', (value: JsonValue) => typeof value === 'string'],
  ['patternProperties', isObject],
])

export class JsonValidator {
  readonly #index = new SchemaIndex(new WorkBudget('Compiling the schema'), { isAmbiguityAllowed: true })
  readonly #checks = new Map<JsonObject, Check>()
  /** The subschemas that are still to be compiled. A queue keeps long chains of `$ref` off the stack. */
  readonly #pending = new Set<() => void>()
  readonly #patterns = new Map<string, LinearPattern>()
  /** The resources that the running validation has entered, outermost first. */
  readonly #dynamicScope: Resource[] = []
  readonly #root: Check
  /** The schema's `title`, or null. */
  readonly title: string | null

  /** Throws an error that names the keyword or reference that cannot be used. */
  constructor({ text, references }: Pick<RegisteredSchema, 'text' | 'references'>) {
    const json = readJson(text)
    if (!isSchema(json)) throw new FormatError('the schema is not an object')
    const draft = Math.max(declaredDraft(json) ?? 7, 7) as Draft
    const needsMeta = [{ text }, ...references].some((one) => /"\$ref"\s*:\s*"[^"]*json-schema\.org/.test(one.text))
    for (const { name, text: other } of [...(needsMeta ? metaSchemas() : []), ...references]) {
      this.#index.add(readJson(other), { name, path: `${shortened(name)}#`, draft })
    }
    this.#root = this.#compileAll(this.#index.add(json, { name: '', path: '#', draft }))
    const title = isObject(json) ? json.get('title') : null
    this.title = typeof title === 'string' ? title : null
  }

  /** `value` is a result of `JSON.parse`. Throws ValueError. */
  check(value: unknown): void {
    this.#dynamicScope.length = 0
    let failure: ReturnType<Check>
    try {
      failure = this.#root(value, null)
    } catch (error) {
      if (!(error instanceof RangeError)) throw error
      throw new ValueError('the values are nested too deeply, or the "$ref"s of the schema form a cycle')
    }
    if (failure === null) return
    const { reason, path } = unwrap(failure)
    throw new ValueError(reason, path.map(String))
  }

  #compileAll(located: LocatedSchema): Check {
    const check = this.#enter(located, null)
    // A subschema stays in the queue until it is compiled, so that no value is validated without it after an error.
    for (const compile of this.#pending) {
      compile()
      this.#pending.delete(compile)
    }
    return check
  }

  /** Returns the check of a subschema, for a caller in the resource `from`. */
  #enter({ json, resource: around }: Omit<LocatedSchema, 'path'>, from: Resource | null): Check {
    if (typeof json === 'boolean') return json ? ACCEPT : REJECT
    if (!isObject(json)) throw new FormatError(`${shortened(printJson(json))} is not a schema`)
    const resource = this.#index.resourceOf(json, around)
    const check = getOrInsert(this.#checks, json, () => {
      let compiled = ACCEPT
      this.#pending.add(() => {
        compiled = this.#compile(json, resource)
      })
      return (value, evaluated) => compiled(value, evaluated)
    })
    if (resource === from) return check
    return (value, evaluated) => {
      this.#dynamicScope.push(resource)
      const failure = check(value, evaluated)
      this.#dynamicScope.pop()
      return failure
    }
  }

  #compile(json: JsonObject, resource: Resource): Check {
    const keywords = this.#keywordsOf(json, resource)
    const links = ['$ref', '$recursiveRef', '$dynamicRef'].map((keyword) => {
      const target = keywords.get(keyword)
      return typeof target === 'string' ? this.#link(keyword, target, resource) : null
    })
    const check = allOf([
      typeCheck(keywords),
      ...links,
      constantChecks(keywords),
      combinatorChecks(keywords),
      onlyFor((value) => typeof value === 'number', numberChecks(keywords)),
      onlyFor((value) => typeof value === 'string', stringChecks(keywords)),
      onlyFor(Array.isArray, arrayChecks(keywords)),
      onlyFor(isFields, objectChecks(keywords)),
    ])
    return withUnevaluated(keywords, check ?? ACCEPT)
  }

  #keywordsOf(json: JsonObject, resource: Resource): Keywords {
    const get = (keyword: string): JsonValue | undefined => {
      const value = json.get(keyword)
      const form = value === undefined ? undefined : formOf(keyword, resource.draft)
      if (value === undefined || form === undefined) return undefined
      if (TOLERATED.get(keyword)?.(value) || form.isValid(value)) return value
      throw new FormatError(`"${keyword}" is ${shortened(printJson(value))}, but must be ${form.description}`)
    }
    return {
      draft: resource.draft,
      get,
      number: (keyword) => {
        const value = get(keyword)
        return value instanceof JsonNumber ? Number(value.text) : undefined
      },
      compile: (schema) => this.#enter({ json: schema, resource }, resource),
      pattern: (source) => getOrInsert(this.#patterns, source, () => linearPattern(source)),
    }
  }

  /**
   * If the target of a dynamic reference has a dynamic anchor, the outermost resource with the same anchor replaces it.
   */
  #link(keyword: string, target: string, from: Resource): Check {
    const lookup = this.#index.find(target, from)
    if (lookup.kind !== 'found') {
      const advice = lookup.kind === 'unknown' ? '. Register that schema, and name it in "references"' : ''
      throw new FormatError(`"${keyword}" points to ${quoted(target)}, which is not a known schema${advice}`)
    }
    const direct = this.#enter(lookup.located, from)
    const name = fragmentOf(target)
    const isAnchor = ({ json }: LocatedSchema): boolean =>
      isObject(json) &&
      (keyword === '$dynamicRef' ? json.get('$dynamicAnchor') === name : json.get('$recursiveAnchor') === true)
    if (keyword === '$ref' || !isAnchor(lookup.located)) return direct
    const byResource = new Map<Resource, Check | null>()
    const anchoredIn = (resource: Resource): Check | null => {
      const located = resource.anchors.get(name)?.findLast(isAnchor)
      return located === undefined ? null : this.#compileAll(located)
    }
    return (value, evaluated) => {
      for (const resource of this.#dynamicScope) {
        if (!byResource.has(resource)) byResource.set(resource, anchoredIn(resource))
        const check = byResource.get(resource)
        if (check) return check(value, evaluated)
      }
      return direct(value, evaluated)
    }
  }
}

function onlyFor<Value>(applies: (value: unknown) => boolean, check: Check<Value> | null): Check | null {
  return check && ((value, evaluated) => (applies(value) ? check(value as Value, evaluated) : null))
}
