/**
 * Validates a JSON Schema and its referenced schemas, and links their `$ref`s. A `$ref` is never fetched from the
 * network.
 */
import { quoted, shortened, type WorkBudget } from '../bounded-work.ts'
import { isObject, type JsonObject, type JsonValue, printJson } from '../json-tree.ts'
import { readAssertions } from './assertions.ts'
import { type Draft, formOf, isSchema } from './keywords.ts'
import { connectTypeOf } from './meaning-rules.ts'
import { fragmentOf, type Resource, SchemaIndex } from './schema-index.ts'
import { appliedInPlace, childPath, invalidJsonSchema, newSubschema, type Subschema } from './subschema.ts'
import { replaceUnevaluated } from './unevaluated.ts'

interface Link {
  readonly from: Subschema
  readonly keyword: string
  readonly target: string
  readonly resource: Resource
}

const LINK_KEYWORDS = ['$ref', '$recursiveRef', '$dynamicRef']
const META_SCHEMA = /^https?:\/\/json-schema\.org\/(draft-0[467]|draft\/(2019-09|2020-12))\/schema#?$/

export class SchemaGraph {
  hasConnectTypes = false
  readonly #budget: WorkBudget
  readonly #index: SchemaIndex
  readonly #subschemas = new Map<JsonObject, Subschema>()
  readonly #links: Link[] = []
  /** The subschemas, keyed by the value of `$dynamicAnchor`. `$recursiveAnchor` has the empty name. */
  readonly #dynamicAnchors = new Map<string, Subschema[]>()

  constructor(budget: WorkBudget, { isStored }: { isStored: boolean }) {
    this.#budget = budget
    this.#index = new SchemaIndex(budget, { isAmbiguityAllowed: isStored })
  }

  /**
   * `name` is the name of the reference, or empty for the schema itself. `draft` applies unless the document declares
   * its own.
   */
  add(json: JsonValue, name: string, draft: Draft): Subschema {
    const path = `${shortened(name)}#`
    if (!isSchema(json)) throw invalidJsonSchema(path, 'a schema must be an object or a boolean')
    return this.#read(json, path, this.#index.add(json, { name, path, draft }).resource)
  }

  /** Must be called once, after all documents are added. */
  link(root: Subschema): void {
    // Resolving a link may read more subschemas, and append their links.
    const targets: Subschema[] = []
    for (const link of this.#links) targets.push(this.#resolve(link))
    for (const [index, link] of this.#links.entries()) this.#attach(link, targets[index]!, root)
    const finished = new Map<Subschema, boolean>()
    for (const schema of this.#subschemas.values()) this.#checkProgress(schema, finished)
    replaceUnevaluated([...this.#subschemas.values()], this.#budget)
  }

  #read(json: JsonValue, path: string, around: Resource): Subschema {
    this.#budget.spend(10)
    if (!isObject(json)) return newSubschema(path, json === true ? {} : { signature: 'false', kinds: [] })
    const known = this.#subschemas.get(json)
    if (known !== undefined) return known
    const resource = this.#index.resourceOf(json, around)
    const keywords = validKeywords(json, path, resource.draft)
    const schema = newSubschema(path, { connect: connectTypeOf(json) })
    this.hasConnectTypes ||= schema.connect !== undefined
    this.#subschemas.set(json, schema)
    readAssertions(schema, keywords, (child, pathOfChild) => this.#read(child, pathOfChild, resource))
    this.#noteNames(schema, keywords, resource)
    for (const keyword of ['definitions', '$defs']) {
      for (const [name, child] of (keywords.get(keyword) as JsonObject | undefined) ?? [])
        this.#read(child, childPath(childPath(path, keyword), name), resource)
    }
    return schema
  }

  #noteNames(schema: Subschema, keywords: JsonObject, resource: Resource): void {
    const dynamic = keywords.get('$recursiveAnchor') === true ? '' : keywords.get('$dynamicAnchor')
    if (typeof dynamic === 'string') {
      if (!this.#dynamicAnchors.has(dynamic)) this.#dynamicAnchors.set(dynamic, [])
      this.#dynamicAnchors.get(dynamic)!.push(schema)
    }
    for (const keyword of LINK_KEYWORDS) {
      const target = keywords.get(keyword)
      if (typeof target === 'string') this.#links.push({ from: schema, keyword, target, resource })
    }
  }

  #resolve({ from, keyword, target, resource }: Link): Subschema {
    const lookup = this.#index.find(target, resource)
    if (lookup.kind === 'found') return this.#read(lookup.located.json, lookup.located.path, lookup.located.resource)
    const invalid = (problem: string): Error => invalidJsonSchema(from.path, `"${keyword}" points to ${problem}`)
    if (lookup.kind === 'missing')
      throw invalid(`${quoted(target)}, which is not a schema. Define a schema at that location`)
    if (lookup.kind === 'ambiguous') {
      // A compatibility check would ignore all of these schemas but one, and validators differ in which one they use.
      const pathList = lookup.paths.map((path) => quoted(path)).join(' and ')
      const advice = 'Give each schema its own "$id" or anchor, or refer to the same version in both'
      throw invalid(`${quoted(target)}, which identifies different schemas at ${pathList}. ${advice}`)
    }
    if (META_SCHEMA.test(target)) return newSubschema(from.path, { signature: target, opaque: keyword })
    const advice = `The registry does not fetch schemas: register it, and add a reference named ${quoted(lookup.address)}`
    throw invalid(`the unknown schema ${quoted(lookup.address)}. ${advice}`)
  }

  /**
   * If a dynamic reference matches several anchors, its target depends on the evaluation path, and therefore on the
   * whole schema.
   */
  #attach({ from, keyword, target }: Link, found: Subschema, root: Subschema): void {
    const candidates = keyword === '$ref' ? [] : (this.#dynamicAnchors.get(fragmentOf(target)) ?? [])
    this.#budget.spend(candidates.length)
    from.signature += keyword
    from.children = [...from.children, found]
    if (candidates.length < 2) from.allOf.push(found)
    else {
      from.opaque = keyword
      from.children = [...from.children, root, ...candidates]
    }
  }

  /** Rejects a cycle of references that never descends into the value, because validators do not terminate on it. */
  #checkProgress(schema: Subschema, finished: Map<Subschema, boolean>): void {
    if (finished.get(schema) === true) return
    if (finished.has(schema))
      throw invalidJsonSchema(
        schema.path,
        '"$ref" forms a cycle. Recursion is allowed only within a property or an array item',
      )
    finished.set(schema, false)
    for (const next of appliedInPlace(schema)) this.#budget.nested(() => this.#checkProgress(next, finished))
    finished.set(schema, true)
  }
}

function validKeywords(json: JsonObject, path: string, draft: Draft): JsonObject {
  const keywords = new Map<string, JsonValue>()
  for (const [keyword, value] of json) {
    const form = formOf(keyword, draft)
    if (form === undefined) continue
    if (!form.isValid(value))
      throw invalidJsonSchema(path, `"${keyword}" is ${shortened(printJson(value))}, but must be ${form.description}`)
    keywords.set(keyword, value)
  }
  return keywords
}
