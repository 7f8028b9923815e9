/**
 * Decodes Avro's binary encoding. A schema is compiled once into functions that each read one type. The writer schema
 * may differ from the reader schema: avro-match.ts resolves their types.
 *
 * The avsc library is not used: it allocates memory for as many items as a count declares, so a four-byte record can
 * crash it. The tests use its encoder.
 */
import { ByteReader, FormatError } from '../byte-reader.ts'
import { ByteWriter } from '../byte-writer.ts'
import { variableDecimal } from '../connect-types.ts'
import { integerFromBytes } from '../decimal-text.ts'
import { wholeDecimalOf, withoutPrefix } from '../legacy/prefixed-decimal.ts'
import { uuidText, type ValueMaker } from '../value-maker.ts'
import { defaultBytes } from './avro-defaults.ts'
import {
  branchFor,
  checkLogical,
  checkNames,
  checkRecordIsWanted,
  fieldPositions,
  hasSeveralRecords,
  PROMOTIONS,
} from './avro-match.ts'
import type {
  AvroField,
  AvroType,
  EnumType,
  PrimitiveKind,
  PrimitiveType,
  RecordType,
  UnionType,
} from './avro-schema.ts'

const BOOLEANS = [false, true]

export type Read<T> = (from: ByteReader) => T

export interface AvroMaker<T> extends ValueMaker<T> {
  /** Called once for each branch that has no name in its union. Returns what completes its values, if anything. */
  forBranch?(union: UnionType, index: number): ((value: T) => T) | null
}

/** `written` is the writer schema, and `wanted` the reader schema. Throws FormatError if they are incompatible. */
export function avroReader<T>(make: AvroMaker<T>, written: AvroType, wanted: AvroType = written): Read<T> {
  return topLevelReader(make, { written, wanted })
}

/** Like `avroReader`, with the application's choice of `decimalPrefix`. */
export function topLevelReader<T>(
  make: ValueMaker<T>,
  { written, wanted, decimalPrefix }: { written: AvroType; wanted: AvroType; decimalPrefix?: boolean | undefined },
): Read<T> {
  const read = nestedReader(make, written, wanted)
  if (written.kind !== 'bytes') return read
  // Confluent's serializers omit the length prefix if the top-level type is `bytes`, with or without a logical type.
  if (wanted.kind === 'bytes' && wanted.logical === null && written.logical === null)
    return (from) => make.bytes(from.take(from.left))
  const decimal = wholeDecimalOf(written, decimalPrefix)
  return (from) => {
    const stored = from.take(from.left)
    const bytes = decimal === null ? stored : withoutPrefix(stored, decimal)
    const to = new ByteWriter()
    to.zigzag(bytes.length)
    to.bytes(bytes)
    return read(new ByteReader(to.take()))
  }
}

/** Like `avroReader`, but for a value inside another value, where `bytes` always have a length prefix. */
export function nestedReader<T>(make: ValueMaker<T>, written: AvroType, wanted: AvroType = written): Read<T> {
  return new Compiler(make).read(written, wanted)
}

class Compiler<T> {
  readonly #make: AvroMaker<T>
  /** Record readers by writer type, then by reader type. */
  readonly #records = new Map<AvroType, Map<AvroType, { read: Read<T> | null }>>()

  constructor(make: AvroMaker<T>) {
    this.#make = make
  }

  read(written: AvroType, wanted: AvroType): Read<T> {
    if (written.kind === 'union') return this.#fromUnion(written, wanted)
    if (wanted.kind === 'union') return this.#intoUnion(written, wanted)
    if (written.kind === 'record' && wanted.kind === 'record') return this.#knownRecord(written, wanted)
    if (written.kind === 'array' && wanted.kind === 'array') return this.#list(this.read(written.items, wanted.items))
    if (written.kind === 'map' && wanted.kind === 'map') return this.#map(this.read(written.values, wanted.values))
    if (written.kind === 'enum' && wanted.kind === 'enum') return this.#symbol(written, wanted)
    if (written.kind === 'fixed' && wanted.kind === 'fixed') {
      checkNames(written, wanted)
      checkLogical(written, wanted)
      const { size } = written
      if (size !== wanted.size)
        throw new FormatError(
          `${wanted.name} has size ${wanted.size} in the reader schema, but ${size} in the writer schema`,
        )
      return this.#bytes(wanted, () => size)
    }
    return this.#primitive(written as PrimitiveType, wanted as PrimitiveType)
  }

  /** A writer branch that does not match the reader type causes an error only when a value of that branch is read. */
  #fromUnion(written: UnionType, wanted: AvroType): Read<T> {
    const readers = written.branches.map((branch, index): Read<T> => {
      if (written === wanted) return this.#branch(written, index)
      try {
        if (branch.kind === 'record' && hasSeveralRecords(written)) checkRecordIsWanted(branch, wanted)
        return this.read(branch, wanted)
      } catch (error) {
        return failing(error)
      }
    })
    return (from) => oneOf(readers, Number(from.zigzag()))(from)
  }

  #branch(union: UnionType, index: number): Read<T> {
    const [branch, name] = [union.branches[index]!, union.names[index]!]
    const read = this.read(branch, branch)
    const complete = name === null ? this.#make.forBranch?.(union, index) : null
    return complete == null ? this.#named(read, name) : (from) => complete(read(from))
  }

  #intoUnion(written: AvroType, wanted: UnionType): Read<T> {
    const index = branchFor(written, wanted)
    if (index < 0) throw new FormatError(`no union branch matches ${'name' in written ? written.name : written.kind}`)
    return this.#named(this.read(written, wanted.branches[index]!), wanted.names[index]!)
  }

  #named(read: Read<T>, name: string | null): Read<T> {
    const make = this.#make
    return name === null ? read : (from) => make.named(name, read(from))
  }

  /** A record may be recursive, so its reader is used before it is complete. */
  #knownRecord(written: RecordType, wanted: RecordType): Read<T> {
    const readers = this.#records.get(written) ?? new Map<AvroType, { read: Read<T> | null }>()
    this.#records.set(written, readers)
    const known = readers.get(wanted)
    if (known !== undefined) return known.read ?? ((from) => known.read!(from))
    const entry: { read: Read<T> | null } = { read: null }
    readers.set(wanted, entry)
    try {
      entry.read = this.#record(written, wanted)
    } catch (error) {
      // A union defers the error, so other fields may still use this entry.
      entry.read = failing(error)
      throw error
    }
    return entry.read
  }

  #record(written: RecordType, wanted: RecordType): Read<T> {
    if (written.isDecimal && wanted.isDecimal) return this.#variableDecimal()
    const make = this.#make.record(wanted.fields.map(({ name }) => name))
    const positions = fieldPositions(written, wanted)
    const steps = written.fields.map(({ type }, index): Read<T | undefined> => {
      const field = wanted.fields[positions[index]!]
      return field === undefined ? avroSkipper(type) : this.#forField(field).read(type, field.type)
    })
    const missing = wanted.fields.flatMap((field, position) =>
      positions.includes(position) ? [] : [{ position, read: this.#default(field, wanted) }],
    )
    const { length } = wanted.fields
    return (from) => {
      from.enter()
      const values = new Array<T>(length)
      for (let i = 0; i < steps.length; i++) {
        const value = steps[i]!(from)
        const position = positions[i]!
        if (position >= 0) values[position] = value as T
      }
      for (const { position, read } of missing) values[position] = read()
      from.leave()
      return make(values)
    }
  }

  #forField({ name }: AvroField): Compiler<T> {
    const make = this.#make.forField?.(name) ?? null
    return make === null ? this : new Compiler(make)
  }

  #variableDecimal(): Read<T> {
    return (from) => {
      const scale = Number(from.zigzag())
      return variableDecimal(this.#make, from.take(Number(from.zigzag())), scale)
    }
  }

  /** Each record gets its own copy of the default, because the application may mutate it. */
  #default(field: AvroField, { name }: RecordType): () => T {
    if (field.default === undefined) {
      throw new FormatError(`the field "${field.name}" of ${name} is missing from the writer schema and has no default`)
    }
    const bytes = defaultBytes(field)
    const read = this.#forField(field).read(field.type, field.type)
    return () => read(new ByteReader(bytes))
  }

  #list(read: Read<T>): Read<T> {
    const make = this.#make
    return (from) => {
      const items: T[] = []
      forItems(from, () => items.push(read(from)))
      return make.list(items)
    }
  }

  #map(read: Read<T>): Read<T> {
    const make = this.#make
    return (from) => {
      const names: string[] = []
      const values: T[] = []
      forItems(from, () => {
        names.push(from.validText(Number(from.zigzag())))
        values.push(read(from))
      })
      return make.map(names, values)
    }
  }

  #symbol(written: EnumType, wanted: EnumType): Read<T> {
    const make = this.#make
    checkNames(written, wanted)
    return (from) => {
      const symbol = oneOf(written.symbols, Number(from.zigzag()))
      if (wanted.symbols.includes(symbol)) return make.string(symbol)
      if (wanted.default !== null) return make.string(wanted.default)
      throw new FormatError(`${wanted.name} has no symbol "${symbol}"`)
    }
  }

  #primitive(written: PrimitiveType, wanted: PrimitiveType): Read<T> {
    const make = this.#make
    if (!(PROMOTIONS[written.kind] ?? [written.kind]).includes(wanted.kind)) {
      throw new FormatError(`the writer schema has ${written.kind}, but the reader schema has ${wanted.kind}`)
    }
    checkLogical(written, wanted)
    const { temporal } = wanted
    if (temporal !== undefined && make.temporal !== undefined) {
      if (wanted.kind === 'long') return (from) => make.temporal!(String(from.zigzag()), temporal)
      return (from) => make.temporal!(from.validText(Number(from.zigzag())), temporal)
    }
    switch (wanted.kind) {
      case 'null':
        return () => make.null
      case 'boolean':
        return (from) => make.boolean(oneOf(BOOLEANS, from.byte()))
      case 'int':
      case 'long':
        return this.#integer(wanted)
      case 'float':
      case 'double':
        return this.#number(written.kind, wanted.kind)
      case 'bytes':
        return this.#bytes(wanted, (from) => Number(from.zigzag()))
      default:
        return (from) => make.string(from.validText(Number(from.zigzag())))
    }
  }

  #integer({ kind, logical }: PrimitiveType): Read<T> {
    const make = this.#make
    if (logical?.as === 'time') return (from) => make.time(from.zigzag(), logical.time)
    const bits = kind === 'int' ? 32 : 64
    return (from) => make.integer(from.zigzag(), bits)
  }

  #number(written: PrimitiveKind, wanted: 'float' | 'double'): Read<T> {
    const make = this.#make
    // A float that is promoted to a double is still decoded as a float, so that it gains no spurious digits.
    if (written === 'float') return (from) => make.float(from.float())
    if (written === 'double') return (from) => make.double(from.double())
    return (from) => {
      const integer = from.zigzag()
      const number = wanted === 'float' ? Math.fround(Number(integer)) : Number(integer)
      if (BigInt(number) !== BigInt(integer))
        throw new FormatError(`the written value ${integer} is out of range for ${wanted}`)
      return make[wanted](number)
    }
  }

  #bytes({ logical }: Pick<PrimitiveType, 'logical'>, length: (from: ByteReader) => number): Read<T> {
    const make = this.#make
    if (logical?.as === 'uuid') return (from) => make.string(uuidText(from.take(length(from))))
    if (logical?.as === 'decimal')
      return (from) => make.decimal(integerFromBytes(from.take(length(from))), logical.scale)
    return (from) => make.bytes(from.take(length(from)))
  }
}

function failing(error: unknown): Read<never> {
  return () => {
    throw error
  }
}

function oneOf<Item>(all: readonly Item[], index: number): Item {
  const found = all[index]
  if (found === undefined) throw new FormatError(`the schema has no union branch or enum symbol ${index}`)
  return found
}

/** Items come in blocks, each preceded by a count. A negative count is followed by the block's size in bytes. */
function forItems(from: ByteReader, read: () => void): void {
  from.enter()
  for (;;) {
    const count = Number(from.zigzag())
    if (count === 0) break
    if (count < 0) from.zigzag()
    for (let left = from.expect(Math.abs(count)); left > 0; left--) read()
  }
  from.leave()
}

type Skip = (from: ByteReader) => undefined

/** Skips values that the reader schema does not need. */
function avroSkipper(type: AvroType, records: Map<RecordType, { skip: Skip | null }> = new Map()): Skip {
  switch (type.kind) {
    case 'null':
      return () => undefined
    case 'boolean':
      return (from) => void from.skip(1)
    case 'int':
    case 'long':
    case 'enum':
      return (from) => void from.zigzag()
    case 'float':
      return (from) => void from.skip(4)
    case 'double':
      return (from) => void from.skip(8)
    case 'fixed':
      return (from) => void from.skip(type.size)
    case 'bytes':
    case 'string':
      return skipBytes
    case 'array':
      return skipItems(avroSkipper(type.items, records))
    case 'map':
      return skipEntries(avroSkipper(type.values, records))
    case 'union':
      return skipOneOf(type.branches.map((branch) => avroSkipper(branch, records)))
    case 'record':
      return skipRecord(type, records)
  }
}

function skipBytes(from: ByteReader): undefined {
  from.skip(Number(from.zigzag()))
}

function skipEntries(skip: Skip): Skip {
  return skipItems((from) => {
    skipBytes(from)
    skip(from)
  })
}

function skipItems(skip: Skip): Skip {
  return (from) => {
    from.enter()
    for (let count = Number(from.zigzag()); count !== 0; count = Number(from.zigzag())) {
      // The block declares its size.
      if (count < 0) from.skip(Number(from.zigzag()))
      else for (let left = from.expect(count); left > 0; left--) skip(from)
    }
    from.leave()
  }
}

function skipOneOf(branches: readonly Skip[]): Skip {
  return (from) => {
    const index = Number(from.zigzag())
    const skip = branches[index]
    if (skip === undefined) throw new FormatError(`the schema has no union branch or enum symbol ${index}`)
    skip(from)
  }
}

/** Caches the skip function of each record type before it is complete, because a record may be recursive. */
function skipRecord(type: RecordType, records: Map<RecordType, { skip: Skip | null }>): Skip {
  const known = records.get(type)
  if (known !== undefined) return (from) => known.skip!(from)
  const entry: { skip: Skip | null } = { skip: null }
  records.set(type, entry)
  const fields = type.fields.map((field) => avroSkipper(field.type, records))
  entry.skip = (from) => {
    from.enter()
    for (const skip of fields) skip(from)
    from.leave()
  }
  return entry.skip
}
