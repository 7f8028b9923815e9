/**
 * An Avro schema as it was declared, including the docs and properties that the codec's type model (`../avro`) omits.
 */
import { shortened } from '../bounded-work.ts'
import { InvalidSchemaError } from '../definition.ts'
import type { JsonObject, JsonValue } from '../json-tree.ts'

export const PRIMITIVES = ['null', 'boolean', 'int', 'long', 'float', 'double', 'bytes', 'string'] as const

export interface Name {
  readonly simple: string
  /** Empty for the null namespace. */
  readonly namespace: string
  readonly full: string
}

export interface Primitive {
  readonly kind: (typeof PRIMITIVES)[number]
  readonly properties: JsonObject
}

export interface Collection {
  readonly kind: 'array' | 'map'
  readonly element: TypeUse
  readonly properties: JsonObject
}

export interface Union {
  readonly kind: 'union'
  readonly branches: readonly TypeUse[]
}

export interface Declaration {
  readonly name: Name
  readonly aliases: readonly Name[]
  readonly doc: string | undefined
  readonly properties: JsonObject
}

export interface Fixed extends Declaration {
  readonly kind: 'fixed'
  readonly size: number
}

export interface Enum extends Declaration {
  readonly kind: 'enum'
  readonly symbols: ReadonlySet<string>
  readonly default: string | undefined
}

export interface AvroRecord extends Declaration {
  readonly kind: 'record'
  readonly isError: boolean
  readonly fields: ReadonlyMap<string, Field>
}

export interface Field {
  readonly name: string
  readonly type: TypeUse
  readonly doc: string | undefined
  readonly default: JsonValue | undefined
  readonly order: string
  readonly aliases: readonly string[]
  readonly properties: JsonObject
}

/** A reference to a named type. */
export interface Reference {
  readonly kind: 'reference'
  readonly name: Name
  /** Whether this is a forward reference: the type's declaration was incomplete or had not started at this point. */
  readonly isForward: boolean
  /** The referenced type, which is null only while the schema is being parsed. */
  target: Named | null
}

export type Named = Fixed | Enum | AvroRecord
export type DeclaredType = Primitive | Collection | Union | Named
export type TypeUse = DeclaredType | Reference

export function resolve(type: TypeUse): DeclaredType {
  return type.kind === 'reference' ? type.target! : type
}

export function isPrimitive(name: string): name is Primitive['kind'] {
  return (PRIMITIVES as readonly string[]).includes(name)
}

/** Describes a type for use in an error message. */
export function describe(use: TypeUse): string {
  const type = resolve(use)
  if (type.kind !== 'union') return 'name' in type ? `${type.kind} ${shortened(type.name.full)}` : type.kind
  return `[${shortened(type.branches.slice(0, 10).map(describe).join(', '))}]`
}

/** `path` is the name of a type, followed by field names. */
export function invalidAvro(path: string, reason: string): InvalidSchemaError {
  return new InvalidSchemaError(`Invalid Avro schema${path === '' ? '' : ` at ${path}`}: ${reason}`)
}
