/**
 * Avro schema resolution: matches the types of a writer schema to those of a reader schema, as the specification
 * defines.
 */
import { FormatError } from '../byte-reader.ts'
import {
  type AvroType,
  type FixedType,
  type Logical,
  type PrimitiveKind,
  type PrimitiveType,
  type RecordType,
  shortName,
  type UnionType,
} from './avro-schema.ts'

/** The allowed type promotions. Other types are read only as themselves. */
export const PROMOTIONS: Readonly<Partial<Record<AvroType['kind'], readonly PrimitiveKind[]>>> = {
  int: ['int', 'long', 'float', 'double'],
  long: ['long', 'float', 'double'],
  float: ['float', 'double'],
  string: ['string', 'bytes'],
  bytes: ['bytes', 'string'],
}

interface Named {
  readonly name: string
  readonly aliases: readonly string[]
}

/** Returns, for each writer field, the index of the matching reader field, or −1 if there is none. */
export function fieldPositions(written: RecordType, wanted: RecordType): number[] {
  const positions = written.fields.map(({ name }) => wanted.fields.findIndex((field) => field.name === name))
  for (const [position, { aliases }] of wanted.fields.entries()) {
    if (positions.includes(position)) continue
    const index = written.fields.findIndex(({ name }, i) => positions[i]! < 0 && aliases.includes(name))
    if (index >= 0) positions[index] = position
  }
  return positions
}

/** Returns the reader branch for a writer type, preferring one of the same name, or −1 if none matches. */
export function branchFor(written: AvroType, wanted: UnionType): number {
  // Promotion to double is preferred to float, because a double represents more integers exactly.
  const promotions = (PROMOTIONS[written.kind] ?? []).toSorted((a, b) => Number(a === 'float') - Number(b === 'float'))
  const isSame = (branch: AvroType): boolean => branch.kind === written.kind
  const tests = [
    (branch: AvroType) => isSame(branch) && (!('name' in branch) || branch.name === (written as Named).name),
    (branch: AvroType) => isSame(branch) && hasName(written as Named, branch as Named),
    (branch: AvroType) => isSame(branch) && branch.kind === 'record' && !hasSeveralRecords(wanted),
    ...promotions.map((kind) => (branch: AvroType) => branch.kind === kind),
  ]
  for (const test of tests) {
    const index = wanted.branches.findIndex(test)
    if (index >= 0) return index
  }
  return -1
}

/**
 * Whether the union has several record types. The record name is then significant: `Refunded` must not be read as
 * `Paid`, even if they have the same fields.
 */
export function hasSeveralRecords({ branches }: UnionType): boolean {
  return branches.filter(({ kind }) => kind === 'record').length > 1
}

/** Throws FormatError unless the reader type is a record of the same name, or a union that contains one. */
export function checkRecordIsWanted(written: RecordType, wanted: AvroType): void {
  const candidates = wanted.kind === 'union' ? wanted.branches : [wanted]
  if (candidates.some((type) => type.kind === 'record' && hasName(written, type))) return
  throw new FormatError(
    `the writer schema has ${written.name}, but the reader schema has no record with this name at that position`,
  )
}

/**
 * Throws FormatError if the names of two enums or fixed types differ. As in Java, record names may differ if there is
 * only one candidate record.
 */
export function checkNames(written: Named, wanted: Named): void {
  if (!hasName(written, wanted))
    throw new FormatError(`the writer schema has ${written.name}, but the reader schema has ${wanted.name}`)
}

/** Throws FormatError if the same bytes have another meaning, such as an integer in another unit. */
export function checkLogical(written: PrimitiveType | FixedType, wanted: PrimitiveType | FixedType): void {
  const isDecimal = written.logical?.as === 'decimal' || wanted.logical?.as === 'decimal'
  // A logical type may be added or removed, but the bytes of a decimal are not a string.
  const isPlain = written.logical === null || wanted.logical === null
  if (isPlain && !(isDecimal && written.kind !== wanted.kind)) return
  const [before, after] = [written, wanted].map(({ kind, logical }) => (logical === null ? kind : meaningOf(logical)))
  if (before !== after) throw new FormatError(`the writer schema has ${before}, but the reader schema has ${after}`)
}

function meaningOf(logical: Logical): string {
  if (logical.as === 'decimal') return `a decimal with ${logical.scale} places`
  if (logical.as === 'uuid') return 'a UUID'
  const { of, digits } = logical.time
  return of === 'date' ? 'a date' : `a time (${of}) with ${digits} fractional digits`
}

function hasName(written: Named, wanted: Named): boolean {
  return [wanted.name, ...wanted.aliases].some((name) => shortName(name) === shortName(written.name))
}
