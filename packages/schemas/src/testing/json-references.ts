/**
 * Tests the resolution of `$ref` against ajv and Ottla's client, with random documents whose reference names, `$id`s
 * and anchors often collide. Each subschema accepts its own number, so the accepted numbers identify the targets of the
 * references.
 */
import { type Random, seededRandom } from '@ottla/base'
import { Ajv } from 'ajv'
import { Ajv2020 } from 'ajv/dist/2020.js'
import { JsonKind } from '../json/json-kind.ts'
import { InvalidSchemaError, parseDefinition, type SchemaDefinition } from '../parse-definition.ts'
import { ValueError } from '../value-error.ts'
import { DRAFT_2020 } from './json-samples.ts'

type Schema = Record<string, unknown>

interface Bundle {
  readonly root: Schema
  readonly references: readonly (readonly [name: string, schema: Schema])[]
}

export interface ResolutionReport {
  /** The number of schemas that the registry rejects, that only Ottla's client rejects, and that both accept. */
  readonly counts: { rejected: number; unsupported: number; compared: number }
  readonly counterexamples: string[]
}

const NAMES = ['a.json', 'b.json', './a.json', 'd/a.json', 'd/b.json', 'https://h.test/a.json', 'urn:x:a']
const IDS = [...NAMES, '../a.json', 'https://h.test/d/b.json']
const FRAGMENTS = ['', '#m', '#n', '#/$defs/x', '#/$defs/y', '#/$defs/x/$defs/y', '#/other', '#/$defs/x/other']
const LINK_ATTEMPTS_MAX = 30

export function checkResolution(count: number, seed: string): ResolutionReport {
  const report: ResolutionReport = { counts: { rejected: 0, unsupported: 0, compared: 0 }, counterexamples: [] }
  const random = seededRandom(seed)
  for (let done = 0; done < count; done++) {
    const { bundle, documents } = new BundleGenerator(random).generate()
    const accepted = acceptedByRegistry(bundle, documents)
    // Normalization reorders keys and references, and must not change the meaning of a schema.
    const reordered = acceptedByRegistry(reversed(bundle), documents)
    const [ajv, client] = [acceptedByAjv, acceptedByClient].map((run) => accepted && run(bundle, documents))
    report.counts[accepted === null ? 'rejected' : client === null ? 'unsupported' : 'compared']++
    // The client supports at least the schemas that ajv supports.
    const validated = ajv === null ? [client ?? accepted] : [ajv, client]
    if ([reordered, ...validated].every((result) => result === accepted)) continue
    const results = `registry ${accepted}, reordered ${reordered}, ajv ${ajv}, client ${client}`
    report.counterexamples.push(`${JSON.stringify(bundle)}\n${results}`)
  }
  return report
}

class BundleGenerator {
  readonly #random: Random
  readonly #isModern: boolean
  readonly #schemas: Schema[] = []

  constructor(random: Random) {
    this.#random = random
    this.#isModern = random.below(2) === 0
  }

  generate(): { bundle: Bundle; documents: unknown[] } {
    const names = new Set([0, 1, 2].map(() => this.#pick(NAMES)))
    const root = { ...(this.#isModern && { $schema: DRAFT_2020 }), ...this.#schema(2) }
    const bundle = { root, references: Array.from(names, (name) => [name, this.#schema(2)] as const) }
    // Most random references are unresolvable, so each is regenerated until it resolves. The first is added to the root
    // schema.
    for (const from of [this.#schemas[0]!, ...this.#schemas.filter(() => this.#random.below(3) === 0)])
      this.#link(from['anyOf'] as Schema[], bundle)
    return { bundle, documents: this.#schemas.flatMap((_, number) => [number, [number]]) }
  }

  #schema(depth: number): Schema {
    const number = this.#schemas.length
    // Draft 7 ignores `prefixItems`.
    const own = this.#random.below(10) === 0 ? { type: 'array', prefixItems: [{ const: number }] } : { const: number }
    const schema: Schema = { anyOf: [own] }
    this.#schemas.push(schema)
    const anchor = this.#pick(['m', 'n'])
    const choice = this.#random.below(8)
    if (choice < 2) schema['$id'] = this.#pick(IDS)
    if (choice === 2) Object.assign(schema, this.#isModern ? { $anchor: anchor } : { $id: `#${anchor}` })
    if (depth === 0) return schema
    const names = ['x', 'y'].filter(() => this.#random.below(3) === 0)
    schema['$defs'] = Object.fromEntries(names.map((name) => [name, this.#schema(depth - 1)]))
    // A pointer may also lead into an unknown keyword, such as OpenAPI's `components`.
    if (this.#random.below(4) === 0) schema['other'] = this.#schema(depth - 1)
    return schema
  }

  #link(branches: Schema[], bundle: Bundle): void {
    for (let attempt = 0; attempt < LINK_ATTEMPTS_MAX; attempt++) {
      const address = this.#pick(['', this.#pick(IDS), this.#pick(bundle.references)[0]])
      branches.push({ $ref: address + this.#pick(FRAGMENTS) || '#' })
      if (parse(bundle, { isStored: true }) !== null) return
      branches.pop()
    }
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#random.below(items.length)]!
  }
}

function parse({ root, references }: Bundle, options: { isStored: boolean }): SchemaDefinition | null {
  try {
    return parseDefinition('JSON', JSON.stringify(root), textsOf(references), options)
  } catch (error) {
    if (error instanceof InvalidSchemaError) return null
    throw error
  }
}

/** A schema accepts a document if it can read the schema that allows only this document. */
function acceptedByRegistry(bundle: Bundle, documents: readonly unknown[]): string | null {
  const reader = parse(bundle, { isStored: false })
  if (reader === null) return null
  const writerOf = (document: unknown) => parseDefinition('JSON', JSON.stringify({ const: document }))
  return JSON.stringify(
    documents.filter((one) => reader.checkCanRead(writerOf(one), { policy: 'STRICT' }).length === 0),
  )
}

function acceptedByAjv({ root, references }: Bundle, documents: readonly unknown[]): string | null {
  const options = { strict: false, meta: false, validateSchema: false, code: { optimize: false } }
  const ajv = root['$schema'] === DRAFT_2020 ? new Ajv2020(options) : new Ajv(options)
  try {
    for (const [name, schema] of references) ajv.addSchema(schema, name)
    const validate = ajv.compile(root)
    return JSON.stringify(documents.filter((one) => validate(one)))
  } catch {
    return null
  }
}

function acceptedByClient({ root, references }: Bundle, documents: readonly unknown[]): string | null {
  const schema = { type: 'JSON', text: JSON.stringify(root), references: textsOf(references) }
  try {
    const { encode } = new JsonKind({ wanted: null, longs: 'number', message: null }).writer(schema)
    return JSON.stringify(documents.filter((document) => isEncodable(() => encode(document))))
  } catch {
    return null
  }
}

function isEncodable(encode: () => unknown): boolean {
  try {
    encode()
    return true
  } catch (error) {
    if (error instanceof ValueError) return false
    throw error
  }
}

function textsOf(references: Bundle['references']): { name: string; text: string }[] {
  return references.map(([name, schema]) => ({ name, text: JSON.stringify(schema) }))
}

function reversed({ root, references }: Bundle): Bundle {
  const reverseKeys = (_: string, value: unknown): unknown =>
    typeof value !== 'object' || Array.isArray(value) ? value : Object.fromEntries(Object.entries(value!).reverse())
  return JSON.parse(JSON.stringify({ root, references: references.toReversed() }, reverseKeys))
}
