/**
 * Describes what the fields of a schema take, in the same terms for every schema type. A caller that has only text,
 * such as the cells of a CSV file, builds from it the JSON that the encoders accept.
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
  if (kinds.length === 1) return { kind: kinds[0]!, none }
  if (kinds.includes('text')) return { kind: 'text', none }
  return { kind: kinds.every((kind) => NUMBERS.has(kind)) ? 'number' : 'json', none }
}
