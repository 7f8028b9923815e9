/**
 * Describes what the fields of a schema take, in the same terms for every schema type. A caller that has only text,
 * such as the cells of a CSV file, converts it with `TextReader`.
 */
import type { StoredTime } from '../value-maker.ts'

/**
 * `symbol`: a string without surrounding spaces, such as a UUID or a member of an enum. `number`: a JSON number that
 * keeps its digits. `decimal`: a number as a string. A time is ISO 8601 text. `json`: anything else, such as a list.
 */
export type FieldKind =
  | ('text' | 'symbol' | 'boolean' | 'null' | 'json')
  | ('integer' | 'float' | 'double' | 'number' | 'decimal')
  | StoredTime['of']

export interface FieldType {
  readonly kind: FieldKind
  /** How the lack of a value is written. Undefined if the field needs a value. */
  readonly none?: 'null' | 'absent' | undefined
  /** The maximum number of decimal places, of a decimal or of a time's seconds. */
  readonly scale?: number
  /** Whether the text stands for bytes. */
  readonly isBytes?: boolean
  /** Whether the field takes other types besides text. */
  readonly isMixed?: boolean
  /** How Avro stores a time. */
  readonly time?: StoredTime
  /** The types within a list, a map or a record. It is a function because a type may be recursive. */
  readonly parts?: () => { readonly items: FieldType } | RecordFields
}

export interface NamedField extends FieldType {
  /** The field's name, and the other names that the schema gives it. */
  readonly names: readonly [string, ...string[]]
}

export interface RecordFields {
  readonly fields: readonly NamedField[]
  /** The type of any other field, if the schema allows those. */
  readonly others?: FieldType | undefined
}

const NUMBERS: ReadonlySet<FieldKind> = new Set(['integer', 'float', 'double', 'number'])

export const NULL: FieldType = { kind: 'null', none: 'null' }

/** Returns the type of a union. Text stays text if a branch allows that. */
export function unionOf(branches: readonly FieldType[]): FieldType {
  const none = branches.some((branch) => branch.none === 'null') ? 'null' : undefined
  const present = branches.filter(({ kind }) => kind !== 'null')
  if (present.length === 0) return NULL
  if (present.length === 1) return { ...present[0]!, none }
  const kinds = [...new Set(present.map(({ kind }) => kind))]
  const texts = present.filter(({ kind }) => kind === 'text')
  const isMixed = kinds.length > 1 || texts.some((text) => text.isMixed)
  if (texts.length > 0) return { kind: 'text', none, isMixed, isBytes: texts.every((text) => text.isBytes) }
  if (kinds.length === 1) return { kind: kinds[0]!, none }
  return { kind: kinds.every((kind) => NUMBERS.has(kind)) ? 'number' : 'json', none }
}

/** Returns a function that calls `make` on its first call, and then returns the same result. */
export function once<T extends object>(make: () => T): () => T {
  let made: T | undefined
  return () => {
    made ??= make()
    return made
  }
}
