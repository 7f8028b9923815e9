/** Implements the registry's operations on an Avro schema: validation, printing and compatibility checks. */
import { assert } from '@ottla/base'
import { checkWithinBudget, parseReference, WorkBudget } from '../bounded-work.ts'
import {
  type CompatibilityOptions,
  type Finding,
  InvalidSchemaError,
  type ParseOptions,
  type ReferencedSchema,
  type SchemaDefinition,
} from '../definition.ts'
import { readJson } from '../json-tree.ts'
import { checkAvro } from './avro-compatibility.ts'
import { DeclarationParser } from './declaration-parser.ts'
import { printSchema } from './declaration-printer.ts'
import { resolve, type TypeUse } from './declared-types.ts'
import { checkDefault } from './default-values.ts'

export function parseAvroDefinition(
  text: string,
  references: readonly ReferencedSchema[],
  { isStored = false }: ParseOptions = {},
): SchemaDefinition {
  const budget = new WorkBudget('Validating the schema')
  const parser = new DeclarationParser(budget)
  const referenced = references.flatMap((reference) => {
    const { root } = parseReference(reference, budget, () =>
      parser.parse(readJson(reference.text), { checksNames: false }),
    )
    return 'name' in root ? [root.name.full] : []
  })
  const { root, fields } = parser.parse(readJson(text), { checksNames: !isStored })
  if (!isStored) for (const field of fields) checkDefault(field, budget)
  return new AvroDefinition(root, referenced)
}

class AvroDefinition implements SchemaDefinition {
  readonly type = 'AVRO'
  readonly text: string
  readonly warnings = []
  readonly #root: TypeUse
  readonly #referenced: readonly string[]

  constructor(root: TypeUse, referenced: readonly string[]) {
    this.#root = root
    this.#referenced = referenced
    this.text = this.#print(referenced, false)
  }

  normalizedText(): string {
    return this.#print(this.#referenced, true)
  }

  identity(): string {
    return this.text
  }

  lookupKey(): string {
    try {
      return this.#print([], true)
    } catch (error) {
      if (!(error instanceof InvalidSchemaError)) throw error
      // The inlined form exceeds a bound, so no request can contain it.
      return this.normalizedText()
    }
  }

  topLevelFields(): string[] {
    const type = resolve(this.#root)
    return type.kind === 'record' ? [...type.fields.keys()] : []
  }

  /** `resolved` inlines the types of referenced schemas. */
  format(name: string): string {
    return name.toLowerCase() === 'resolved' ? this.#print([], false) : this.text
  }

  checkCanRead(writer: SchemaDefinition, { isForward = false }: CompatibilityOptions): Finding[] {
    assert(writer instanceof AvroDefinition, 'the writer must be an Avro schema')
    return checkWithinBudget((budget) => checkAvro(this.#root, writer.#root, { budget, isForward }))
  }

  #print(referenced: readonly string[], isNormalized: boolean): string {
    return printSchema(this.#root, { referenced, isNormalized, budget: new WorkBudget('Printing the schema') })
  }
}
