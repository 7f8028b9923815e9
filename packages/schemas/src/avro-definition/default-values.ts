/**
 * Validates field defaults like Avro's Java implementation, which accepts any string for an enum or fixed type, and any
 * union branch.
 */
import { shortened, type WorkBudget } from '../bounded-work.ts'
import { isObject, JsonNumber, type JsonValue, printJson } from '../json-tree.ts'
import { type AvroRecord, describe, type Field, invalidAvro, type Name, type TypeUse } from './declared-types.ts'

export interface PlacedField {
  readonly field: Field
  readonly record: Name
  readonly path: string
}

const NOT_FINITE = /^[+-]?(NaN|Infinity)$/
const DECIMAL = /^([+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:[eE][+-]?\d+)?)[fFdD]?$/

/** The default of a float or double may be a string such as "NaN". Returns the string itself if it is not a number. */
export function floatingDefault(text: string): JsonValue {
  const trimmed = text.trim()
  const literal = NOT_FINITE.test(trimmed) ? trimmed : DECIMAL.exec(trimmed)?.[1]
  if (literal === undefined) return text
  const value = Number(literal)
  return new JsonNumber(Object.is(value, -0) ? '-0.0' : value.toExponential())
}

export function checkDefault({ field, record, path }: PlacedField, budget: WorkBudget): void {
  const check = new DefaultCheck(record, budget)
  if (check.matches(field.type, field.default) && check.obstacle === null) return
  const value = shortened(printJson(field.default!))
  const advice = field.default === null ? 'Add "null" to the type as a union branch' : 'Change the type'
  const mismatch = hasForwardType(field.type)
    ? 'needs a type that is defined later. Define the type at its first use'
    : `is not a value of the type ${describe(field.type)}. ${advice}, or change the default`
  throw invalidAvro(path, `the default ${value} ${check.obstacle ?? mismatch}`)
}

function hasForwardType(type: TypeUse): boolean {
  if (type.kind === 'union') return type.branches.some(hasForwardType)
  if ('element' in type) return hasForwardType(type.element)
  return type.kind === 'reference' && type.isForward && type.target!.kind !== 'record'
}

class DefaultCheck {
  /** The reason why Avro's Java implementation rejects the default, even though it may match the type. */
  obstacle: string | null = null
  readonly #record: Name
  readonly #budget: WorkBudget

  constructor(record: Name, budget: WorkBudget) {
    this.#record = record
    this.#budget = budget
  }

  matches(type: TypeUse, value: JsonValue | undefined): boolean {
    return value !== undefined && this.#budget.nested(() => this.#matches(type, value))
  }

  #matches(type: TypeUse, value: JsonValue): boolean {
    switch (type.kind) {
      case 'null':
        return value === null
      case 'boolean':
        return typeof value === 'boolean'
      case 'int':
      case 'long':
        return isInteger(value, type.kind === 'int' ? 32 : 64)
      case 'float':
      case 'double':
        return value instanceof JsonNumber
      case 'array':
        return Array.isArray(value) && value.every((item) => this.matches(type.element, item))
      case 'map':
        return isObject(value) && value.values().every((item) => this.matches(type.element, item))
      case 'union':
        return type.branches.some((branch) => this.matches(branch, value))
      case 'record':
        return this.#matchesRecord(type, value)
      case 'reference':
        // Avro's Java parser first validates the default against an empty record, its placeholder for a
        // forward-referenced type.
        return (!type.isForward || isObject(value)) && this.matches(type.target!, value)
      default:
        return typeof value === 'string'
    }
  }

  #matchesRecord({ name, fields }: AvroRecord, value: JsonValue): boolean {
    if (!isObject(value)) return false
    if (name.full === this.#record.full) {
      this.obstacle = 'contains the record that declares the field. Use null or an empty array as the default'
      return false
    }
    return fields.values().every((field) => {
      return this.matches(field.type, value.has(field.name) ? value.get(field.name) : field.default)
    })
  }
}

function isInteger(value: JsonValue, bits: number): boolean {
  if (!(value instanceof JsonNumber) || !/^-?\d+$/.test(value.text)) return false
  const integer = BigInt(value.text)
  return BigInt.asIntN(bits, integer) === integer
}
