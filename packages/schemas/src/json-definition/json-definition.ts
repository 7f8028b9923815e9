/** Implements the registry's operations on a JSON Schema: validation, printing and compatibility checks. */
import { assert } from '@ottla/base'
import { checkWithinBudget, mergeFindings, parseReference, quoted, WorkBudget } from '../bounded-work.ts'
import {
  type CompatibilityOptions,
  type Finding,
  InvalidSchemaError,
  type ParseOptions,
  type ReferencedSchema,
  type SchemaDefinition,
} from '../definition.ts'
import { isObject, type JsonValue, printJson, readJson, sortKeys } from '../json-tree.ts'
import { decimalOf, printDecimal } from './decimal.ts'
import { JsonComparison } from './json-compatibility.ts'
import type { Draft } from './keywords.ts'
import { checkMeanings } from './meaning-rules.ts'
import { SchemaGraph } from './schema-graph.ts'
import { declaredDraft, uriOfReference } from './schema-index.ts'
import type { Subschema } from './subschema.ts'

export function parseJsonDefinition(
  text: string,
  references: readonly ReferencedSchema[],
  { isStored = false }: ParseOptions = {},
): SchemaDefinition {
  if (!isStored) checkDistinctUris(references)
  const budget = new WorkBudget('Validating the schema')
  const graph = new SchemaGraph(budget, { isStored })
  const json = readJson(text)
  // Validators apply the draft of the schema to its references that declare none, so newer keywords are assertions
  // there too.
  const draft = Math.max(declaredDraft(json) ?? 7, 7) as Draft
  for (const reference of references)
    parseReference(reference, budget, () => graph.add(readJson(reference.text), reference.name, draft))
  const root = graph.add(json, '', draft)
  graph.link(root)
  return new JsonDefinition(json, root, graph)
}

/**
 * `a.json` and `./a.json` are the same URI. Only one of their schemas would apply, and validators differ in which one.
 */
function checkDistinctUris(references: readonly ReferencedSchema[]): void {
  const byUri = new Map<string, ReferencedSchema>()
  for (const reference of references) {
    const uri = uriOfReference(reference.name)
    const other = byUri.get(uri) ?? reference
    if (other.text !== reference.text) {
      const names = `${quoted(other.name)} and ${quoted(reference.name)}`
      throw new InvalidSchemaError(
        `The references ${names} use the same URI for different schemas. Refer to the same version in both`,
      )
    }
    byUri.set(uri, reference)
  }
}

class JsonDefinition implements SchemaDefinition {
  readonly type = 'JSON'
  readonly text: string
  readonly warnings = []
  readonly #root: Subschema
  readonly #hasConnectTypes: boolean

  constructor(json: JsonValue, root: Subschema, { hasConnectTypes }: SchemaGraph) {
    this.text = printJson(json, { printNumber: (number) => printDecimal(decimalOf(number)) })
    // Printing can lengthen a number or raise its exponent, and the stored text must also be within the parser's
    // limits.
    readJson(this.text)
    this.#root = root
    this.#hasConnectTypes = hasConnectTypes
  }

  normalizedText(): string {
    return printJson(sortKeys(readJson(this.text)))
  }

  identity(): string {
    return this.text
  }

  lookupKey(): string {
    return this.text
  }

  topLevelFields(): string[] {
    const json = readJson(this.text)
    const properties = isObject(json) ? json.get('properties') : undefined
    return isObject(properties) ? [...properties.keys()] : []
  }

  format(): string {
    return this.text
  }

  checkCanRead(writer: SchemaDefinition, options: CompatibilityOptions): Finding[] {
    assert(writer instanceof JsonDefinition, 'the writer must be a JSON Schema')
    return checkWithinBudget((budget) => {
      const comparison = new JsonComparison(budget, options)
      const meanings =
        this.#hasConnectTypes || writer.#hasConnectTypes ? checkMeanings(this.#root, writer.#root, budget) : []
      return mergeFindings([meanings, comparison.compare(this.#root, comparison.written([writer.#root]))])
    })
  }
}
