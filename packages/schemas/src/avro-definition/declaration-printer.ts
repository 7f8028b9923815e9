/**
 * Prints an Avro schema byte for byte as Java's `Schema.toString` does, because Confluent's registry stores and hashes
 * that text.
 */
import { quoted, type WorkBudget } from '../bounded-work.ts'
import { JsonNumber, type JsonObject, type JsonValue, printJson, sortKeys } from '../json-tree.ts'
import { type Field, invalidAvro, type Name, type Named, PRIMITIVES, resolve, type TypeUse } from './declared-types.ts'

export interface PrinterOptions {
  /** The full names of the types that referenced schemas define, which are printed as names. */
  readonly referenced: readonly string[]
  /** Whether to sort aliases, properties and the keys of defaults. */
  readonly isNormalized: boolean
  readonly budget: WorkBudget
}

type Entry = readonly [string, JsonValue | undefined]

const TYPE_KEYWORDS: readonly string[] = [...PRIMITIVES, 'record', 'enum', 'array', 'map', 'union', 'fixed']

export function printSchema(root: TypeUse, options: PrinterOptions): string {
  return printJson(new Printer(options).type(root, ''), { printNumber })
}

/**
 * Returns the same string for declarations that Avro's Java implementation treats as equal. Omits docs, aliases and
 * nested declarations.
 */
export function printShape(type: Named, budget: WorkBudget): string {
  function shapeOf(use: TypeUse): JsonValue {
    if ('name' in use) return use.name.full
    if (use.kind === 'union') return use.branches.map(shapeOf)
    return [use.kind, use.properties, 'element' in use ? shapeOf(use.element) : null]
  }
  function fieldShape({ name, type, order, properties, default: value }: Field): JsonValue {
    return [name, shapeOf(type), order, properties, value === undefined ? [] : [value]]
  }
  const fields = type.kind === 'record' ? Array.from(type.fields.values(), fieldShape) : []
  const body = type.kind === 'enum' ? [...type.symbols] : type.kind === 'fixed' ? String(type.size) : fields
  const shape = printJson(sortKeys([type.kind, type.properties, body]), { printNumber })
  budget.spendOnScan(shape.length)
  return shape
}

class Printer {
  readonly #options: PrinterOptions
  readonly #printed: Set<string>

  constructor(options: PrinterOptions) {
    this.#options = options
    this.#printed = new Set(options.referenced)
  }

  type(use: TypeUse, namespace: string): JsonValue {
    const type = resolve(use)
    return this.#options.budget.nested(() => {
      if (type.kind === 'union') return type.branches.map((branch) => this.type(branch, namespace))
      if ('name' in type) return this.#named(type, namespace)
      const entries: Entry[] = [['type', type.kind]]
      if ('element' in type)
        entries.push([type.kind === 'map' ? 'values' : 'items', this.type(type.element, namespace)])
      else if (type.properties.size === 0) return type.kind
      return objectOf([...entries, ...this.#properties(type.properties)])
    })
  }

  #named(type: Named, enclosing: string): JsonValue {
    const { simple, namespace, full } = type.name
    if (this.#printed.has(full)) return relativeName(type.name, enclosing)
    this.#printed.add(full)
    const aliases = this.#options.isNormalized
      ? type.aliases.toSorted((a, b) => (a.full < b.full ? -1 : 1))
      : type.aliases
    return objectOf([
      ['type', type.kind === 'record' && type.isError ? 'error' : type.kind],
      ['name', simple],
      ['namespace', namespace === enclosing ? undefined : namespace],
      ['doc', type.doc],
      ...this.#body(type),
      ...this.#properties(type.properties),
      ['aliases', aliases.length === 0 ? undefined : aliases.map((alias) => relativeName(alias, namespace))],
    ])
  }

  #body(type: Named): Entry[] {
    if (type.kind === 'fixed') return [['size', new JsonNumber(String(type.size))]]
    if (type.kind === 'record')
      return [['fields', Array.from(type.fields.values(), (field) => this.#field(field, type.name.namespace))]]
    return [
      ['symbols', [...type.symbols]],
      ['default', type.default],
    ]
  }

  #field(field: Field, namespace: string): JsonValue {
    const { isNormalized } = this.#options
    const aliases = isNormalized ? field.aliases.toSorted() : [...field.aliases]
    return objectOf([
      ['name', field.name],
      ['type', this.type(field.type, namespace)],
      ['doc', field.doc],
      ['default', isNormalized && field.default !== undefined ? sortKeys(field.default) : field.default],
      ['order', field.order === 'ascending' ? undefined : field.order],
      ['aliases', aliases.length === 0 ? undefined : aliases],
      ...this.#properties(field.properties),
    ])
  }

  #properties(properties: JsonObject): JsonObject {
    return this.#options.isNormalized ? (sortKeys(properties) as JsonObject) : properties
  }
}

function relativeName({ simple, namespace, full }: Name, enclosing: string): string {
  return namespace === enclosing && !TYPE_KEYWORDS.includes(simple) ? simple : full
}

function objectOf(entries: readonly Entry[]): JsonObject {
  return new Map(entries.filter((entry): entry is [string, JsonValue] => entry[1] !== undefined))
}

/** Avro's Java implementation preserves the digits of integers, and prints other numbers with `Double.toString`. */
function printNumber({ text, isIntegral }: JsonNumber): string {
  if (/^-?(NaN|Infinity)$/.test(text)) return `"${text}"`
  if (isIntegral) return text
  const value = Number(text)
  if (!Number.isFinite(value)) throw invalidAvro('', `the number ${quoted(text)} exceeds the range of a double`)
  if (value === 0) return Object.is(value, -0) ? '-0.0' : '0.0'
  if (Math.abs(value) >= 1e-3 && Math.abs(value) < 1e7) return withFraction(String(value))
  if (Math.abs(value) === Number.MIN_VALUE) return `${value < 0 ? '-' : ''}4.9E-324`
  const [digits, exponent] = value.toExponential().split('e')
  return `${withFraction(digits!)}E${Number(exponent)}`
}

function withFraction(digits: string): string {
  return digits.includes('.') ? digits : `${digits}.0`
}
