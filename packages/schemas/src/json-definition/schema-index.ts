/**
 * Finds the schema that a URI identifies, by reference name, `$id`, anchor and JSON pointer. All documents are indexed
 * before the first lookup, so the result does not depend on the order of keys or references unless different schemas
 * claim one URI.
 */
import { shortened, type WorkBudget } from '../bounded-work.ts'
import { isObject, type JsonObject, type JsonValue, printJson, sortKeys } from '../json-tree.ts'
import { type Draft, draftOf, formOf, isSchema } from './keywords.ts'
import { childPath } from './subschema.ts'

/** The scope of a document, or of a subschema with its own `$id`. */
export interface Resource {
  /**
   * The base URI, and a second one if validators disagree: the specification resolves the relative `$id` of a document
   * against its reference name, whereas ajv ignores the name.
   */
  readonly uris: readonly string[]
  readonly draft: Draft
  /** The schemas that claim each anchor. The empty anchor is the resource itself. */
  readonly anchors: Map<string, LocatedSchema[]>
}

export interface LocatedSchema {
  readonly json: JsonValue
  readonly path: string
  readonly resource: Resource
}

/** The base of a schema without `$id`. */
const DEFAULT_BASE = 'registry:/'
const DATA_KEYWORDS = new Set(['const', 'enum', 'default', 'examples'])
const MAP_KEYWORDS = new Set('properties patternProperties definitions $defs dependencies dependentSchemas'.split(' '))

export class SchemaIndex {
  readonly #budget: WorkBudget
  readonly #isAmbiguityAllowed: boolean
  /** The schemas that claim each URI, by their `$id` or reference name. */
  readonly #claims = new Map<string, LocatedSchema[]>()
  readonly #resources = new Map<JsonValue, Resource>()

  constructor(budget: WorkBudget, { isAmbiguityAllowed }: { isAmbiguityAllowed: boolean }) {
    this.#budget = budget
    this.#isAmbiguityAllowed = isAmbiguityAllowed
  }

  /** `draft` applies unless the document declares its own. */
  add(json: JsonValue, { name, path, draft }: { name: string; path: string; draft: Draft }): LocatedSchema {
    const uri = uriOfReference(name)
    const hasId = idOf(json, declaredDraft(json) ?? draft) !== ''
    const located = this.#open(json, path, { uris: hasId ? [uri, DEFAULT_BASE] : [uri], draft })
    claim(this.#claims, uri, located)
    this.#scan(located)
    return located
  }

  /**
   * Returns the resource that contains a schema. Falls back to `around` for a schema that is not indexed, such as one
   * inside a default value.
   */
  resourceOf(json: JsonObject, around: Resource): Resource {
    return this.#resources.get(json) ?? around
  }

  find(target: string, base: Resource): Lookup {
    const address = withoutFragment(target)
    const document = address === '' ? this.#choose(base.anchors.get('')!) : this.#findResource(address, base)
    if (document.kind !== 'found') return document
    const fragment = fragmentOf(target)
    if (fragment.startsWith('/')) return follow(fragment, document.located)
    return this.#choose(document.located.resource.anchors.get(fragment) ?? [])
  }

  /** A schema reference is usually named after the literal value of the `$ref`, regardless of the base URI. */
  #findResource(address: string, base: Resource): Lookup {
    const candidates: LocatedSchema[] = []
    for (const uri of this.#absolute(address, base)) {
      const claims = this.#claims.get(uri) ?? this.#claims.get(uriOfReference(address))
      if (claims === undefined) continue
      const lookup = this.#choose(claims)
      if (lookup.kind !== 'found') return lookup
      if (lookup.located !== candidates[0]) candidates.unshift(lookup.located)
    }
    return candidates.length === 0 ? { kind: 'unknown', address } : this.#choose(candidates)
  }

  /**
   * Selects one of the schemas that claim a URI. Equal schemas are deduplicated, so that they are compared only once.
   */
  #choose(claims: LocatedSchema[]): Lookup {
    const located = claims.at(-1)
    if (located === undefined) return { kind: 'missing' }
    if (claims.length > 1 && !this.#isAmbiguityAllowed) {
      const meaning = this.#meaningOf(located)
      const other = claims.find((one) => this.#meaningOf(one) !== meaning)
      if (other !== undefined) return { kind: 'ambiguous', paths: [other.path, located.path] }
      claims.splice(0, claims.length - 1)
    }
    return { kind: 'found', located }
  }

  /** The same text has another meaning under another base URI or draft. */
  #meaningOf({ json, resource }: LocatedSchema): string {
    const text = `${resource.uris} ${resource.draft} ${printJson(sortKeys(json))}`
    this.#budget.spendOnScan(text.length)
    return text
  }

  #open(json: JsonValue, path: string, around: Pick<Resource, 'uris' | 'draft'>): LocatedSchema {
    const draft = declaredDraft(json) ?? around.draft
    const uris = this.#absolute(withoutFragment(idOf(json, draft)), around)
    const located: LocatedSchema = { json, path, resource: { uris, draft, anchors: new Map() } }
    claim(located.resource.anchors, '', located)
    for (const uri of uris) claim(this.#claims, uri, located)
    return located
  }

  /** Like ajv, also scans unknown keywords, such as OpenAPI's `components`, because a pointer can lead into them. */
  #scan(located: LocatedSchema): void {
    const { json, path, resource } = located
    if (!isObject(json)) return
    this.#resources.set(json, resource)
    for (const anchor of anchorsOf(json, resource.draft)) claim(resource.anchors, anchor, located)
    for (const [keyword, value] of json) {
      if (DATA_KEYWORDS.has(keyword)) continue
      if (Array.isArray(value) || (isObject(value) && MAP_KEYWORDS.has(keyword))) {
        const parent = childPath(path, keyword)
        for (const [key, child] of value.entries()) this.#scanChild(child, `${key}`, { path: parent, resource })
      } else this.#scanChild(value, keyword, located)
    }
  }

  #scanChild(json: JsonValue, key: string, { path: parent, resource }: Omit<LocatedSchema, 'json'>): void {
    if (!isObject(json)) return
    const path = childPath(parent, key)
    const hasId = withoutFragment(idOf(json, declaredDraft(json) ?? resource.draft)) !== ''
    this.#scan(hasId ? this.#open(json, path, resource) : { json, path, resource })
  }

  #absolute(address: string, { uris }: Pick<Resource, 'uris'>): string[] {
    for (const uri of uris) this.#budget.spendOnScan(uri.length)
    return [...new Set(uris.map((uri) => absoluteUri(address, uri)))]
  }
}

/** `unknown`: no document has the address. `missing`: the document has no schema at the fragment. */
export type Lookup =
  | { readonly kind: 'found'; readonly located: LocatedSchema }
  | { readonly kind: 'unknown'; readonly address: string }
  | { readonly kind: 'missing' }
  | { readonly kind: 'ambiguous'; readonly paths: readonly [string, string] }

function claim(claims: Map<string, LocatedSchema[]>, key: string, located: LocatedSchema): void {
  const known = claims.get(key)
  if (known === undefined) claims.set(key, [located])
  else if (known.at(-1) !== located) known.push(located)
}

function follow(pointer: string, { json: document, path, resource }: LocatedSchema): Lookup {
  let json: JsonValue | undefined = document
  for (const token of pointer.split('/').slice(1)) {
    const key = token.replaceAll('~1', '/').replaceAll('~0', '~')
    if (Array.isArray(json)) json = /^\d+$/.test(key) ? json[Number(key)] : undefined
    else json = isObject(json) ? json.get(key) : undefined
  }
  if (!isSchema(json)) return { kind: 'missing' }
  return { kind: 'found', located: { json: json!, path: path + shortened(pointer), resource } }
}

export function declaredDraft(json: JsonValue): Draft | undefined {
  const declared = isObject(json) ? json.get('$schema') : undefined
  return typeof declared === 'string' ? draftOf(declared) : undefined
}

function idOf(json: JsonValue, draft: Draft): string {
  const id = isObject(json) ? ((draft === 4 ? json.get('id') : undefined) ?? json.get('$id')) : undefined
  return typeof id === 'string' ? id : ''
}

function anchorsOf(json: JsonObject, draft: Draft): string[] {
  const keywords = ['$anchor', '$dynamicAnchor'].filter((keyword) => formOf(keyword, draft) !== undefined)
  const names = [fragmentOf(idOf(json, draft)), ...keywords.map((keyword) => json.get(keyword))]
  return names.filter((name): name is string => typeof name === 'string' && name !== '')
}

export function uriOfReference(name: string): string {
  return absoluteUri(withoutFragment(name), DEFAULT_BASE)
}

/** A relative address within a URN is resolved like a reference name. A malformed address is returned unchanged. */
function absoluteUri(address: string, base: string): string {
  return address === '' ? base : (URL.parse(address, base)?.href ?? URL.parse(address, DEFAULT_BASE)?.href ?? address)
}

function withoutFragment(uri: string): string {
  return uri.split('#', 1)[0]!
}

export function fragmentOf(uri: string): string {
  const fragment = uri.slice(withoutFragment(uri).length + 1)
  try {
    return decodeURIComponent(fragment)
  } catch {
    // Generators often leave a "%" in a name unescaped.
    return fragment
  }
}
