/**
 * Generates schemas of the three formats, and records of them. Each has the field `note`. The bytes are written here,
 * from the specifications, so that they do not depend on the encoders that they test.
 */
import type { Random } from '@ottla/base'

export interface GeneratedSchema {
  readonly schemaType: 'AVRO' | 'PROTOBUF' | 'JSON'
  readonly schema: string
  /** Draws a record, and returns a function that gives its bytes after the schema id, with this note. */
  readonly record: () => (note: string) => Buffer
}

interface Type<Declaration> {
  readonly declared: Declaration
  readonly draw: () => Buffer
}

/** Each also looks like a value of another type. */
const TEXTS = ['', 'A', 'é😀\n', '0x01', 'QUJD', '19.90', 'NaN', '2026-05-01', '2026-05-01T12:00:00.000Z', 'string']
const MAP_KEYS = ['string', 'long', 'map', 'base64', 'a']
const LONGS = [0n, 20n, -1n, 1_777_636_800n, 2n ** 53n + 1n, -(2n ** 63n)]
const DOUBLES = [0.5, 20, -0, 19.9, 1e21, 2 ** 63, 1e-7, Number.POSITIVE_INFINITY]
const UNSCALED = ['00', '07c6', '07d0', 'ff', '0de0b6b3a7640001']
const BYTES = ['', 'ff01', '41', '30783031', '51554a44']

const hex = (text: string): Buffer => Buffer.from(text, 'hex')
const join = (...parts: Buffer[]): Buffer => Buffer.concat(parts)

function varint(value: bigint | number): Buffer {
  const rest = BigInt.asUintN(64, BigInt(value))
  return rest < 128n ? Buffer.of(Number(rest)) : join(Buffer.of(Number(rest & 127n) | 128), varint(rest >> 7n))
}

const zigzag = (value: bigint | number): Buffer => varint((BigInt(value) << 1n) ^ (BigInt(value) >> 63n))
const sized = (bytes: Buffer): Buffer => join(zigzag(bytes.length), bytes)
const double = (value: number): Buffer => Buffer.from(Float64Array.of(value).buffer)
const float = (value: number): Buffer => Buffer.from(Float32Array.of(value).buffer)
const tagged = (id: number, wire: number, bytes: Buffer): Buffer =>
  join(varint(id * 8 + wire), ...(wire === 2 ? [varint(bytes.length)] : []), bytes)

export class SchemaGenerator {
  readonly #random: Random
  #count = 0

  constructor(random: Random) {
    this.#random = random
  }

  avro(): GeneratedSchema {
    const { declared, draw } = this.#avroRecord(2, 6)
    const fields = [{ name: 'note', type: 'string' }, ...declared.fields]
    return {
      schemaType: 'AVRO',
      schema: JSON.stringify({ ...declared, fields }),
      record: () => withNote(draw(), (note) => sized(note)),
    }
  }

  protobuf(): GeneratedSchema {
    const imports = 'import "confluent/type/decimal.proto"; import "google/protobuf/timestamp.proto";'
    const { declared, draw } = this.#message(2, 6)
    return {
      schemaType: 'PROTOBUF',
      schema: `syntax = "proto3"; ${imports} message Row { enum E { A = 0; B = 1; } string note = 1; ${declared} }`,
      record: () => withNote(draw(), (note) => join(Buffer.of(0), tagged(1, 2, note))),
    }
  }

  json(): GeneratedSchema {
    const { declared, draw } = this.#jsonObject(2)
    const properties = { note: { type: 'string' }, all: declared }
    return {
      schemaType: 'JSON',
      schema: JSON.stringify({ type: 'object', properties, additionalProperties: false }),
      record: () => withNote(Buffer.from(`${draw()}}`), (note) => Buffer.from(`{"note":"${note}","all":`)),
    }
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#random.below(items.length)]!
  }

  #some<Item>(countMax: number, make: () => Item): Item[] {
    return Array.from({ length: this.#random.below(countMax + 1) }, make)
  }

  #avroRecord(depth: number, fieldCount = 2): Type<{ type: string; name: string; fields: object[] }> {
    const types = Array.from({ length: fieldCount }, () => this.#avroType(depth - 1))
    const fields = types.map(({ declared }, i) => ({ name: ['string', 'base64'][i] ?? `f${i}`, type: declared }))
    return {
      declared: { type: 'record', name: `shop.R${++this.#count}`, fields },
      draw: () => join(...types.map(({ draw }) => draw())),
    }
  }

  #avroType(depth: number): Type<unknown> {
    if (this.#random.below(3) === 0) return this.#avroBranch(depth)
    const nameOf = ({ declared }: Type<unknown>): unknown => Object(declared).name ?? Object(declared).type ?? declared
    const drawn = [this.#avroBranch(depth), ...this.#some(4, () => this.#avroBranch(depth))]
    const branches = [...new Map(drawn.map((type) => [nameOf(type), type])).values()]
    return {
      declared: branches.map(({ declared }) => declared),
      draw: () => {
        const index = this.#random.below(branches.length)
        return join(zigzag(index), branches[index]!.draw())
      },
    }
  }

  #avroBranch(depth: number): Type<unknown> {
    const of = (declared: unknown, draw: () => Buffer): Type<unknown> => ({ declared, draw })
    const text = (texts: readonly string[]) => sized(Buffer.from(this.#pick(texts)))
    const name = `shop.T${++this.#count}`
    const scalars = [
      of('null', () => join()),
      of('boolean', () => Buffer.of(this.#random.below(2))),
      of('int', () => zigzag(this.#pick([0, 20, -(2 ** 31)]))),
      of('long', () => zigzag(this.#pick(LONGS))),
      of('float', () => float(this.#pick(DOUBLES))),
      of('double', () => double(this.#pick(DOUBLES))),
      of('string', () => text(TEXTS)),
      of('bytes', () => sized(hex(this.#pick(BYTES)))),
      of({ type: 'fixed', name, size: 2 }, () => hex(this.#pick(['ff01', '4142']))),
      of({ type: 'enum', name, symbols: ['A', 'NaN'] }, () => zigzag(this.#random.below(2))),
      of({ type: 'int', logicalType: 'date' }, () => zigzag(this.#pick([0, 20_574]))),
      of({ type: 'long', logicalType: 'timestamp-millis' }, () =>
        zigzag(this.#pick([1_777_636_800, 1_777_636_800_000])),
      ),
      of({ type: 'string', logicalType: 'uuid' }, () => text(['6ba7b810-9dad-11d1-80b4-00c04fd430c8'])),
      of({ type: 'bytes', logicalType: 'decimal', precision: 20, scale: this.#pick([0, 2, 9]) }, () =>
        sized(hex(this.#pick(UNSCALED))),
      ),
    ]
    if (depth <= 0 || this.#random.below(3) > 0) return this.#pick(scalars)
    const item = this.#avroType(depth - 1)
    const block = (items: Buffer[]) => join(...(items.length === 0 ? [] : [zigzag(items.length)]), ...items, zigzag(0))
    return this.#pick([
      this.#avroRecord(depth, 1 + this.#random.below(2)),
      of({ type: 'array', items: item.declared }, () => block(this.#some(2, item.draw))),
      of({ type: 'map', values: item.declared }, () => block(this.#some(1, () => join(text(MAP_KEYS), item.draw())))),
    ])
  }

  /** Returns the body of a message. Its records may end with fields that it lacks. */
  #message(depth: number, fieldCount = 2): Type<string> {
    const fields = Array.from({ length: fieldCount }, (_, i) => this.#field(i + 2, depth))
    const unknown = () => this.#pick([tagged(90, 0, varint(7)), tagged(91, 2, hex('ff')), tagged(92, 1, double(1))])
    return {
      declared: fields.map(({ declared }) => declared).join(' '),
      draw: () => join(...fields.map(({ draw }) => draw()), ...this.#some(1, unknown)),
    }
  }

  #field(id: number, depth: number): Type<string> {
    const inner = depth > 0 && this.#random.below(5) === 0 ? this.#message(depth - 1) : null
    const name = `M${++this.#count}`
    const scalars: [type: string, wire: number, draw: () => Buffer][] = [
      ['bool', 0, () => varint(this.#random.below(2))],
      ['int64', 0, () => varint(this.#pick(LONGS))],
      ['uint64', 0, () => varint(this.#pick(LONGS))],
      ['sint32', 0, () => zigzag(this.#pick([0, -20]))],
      ['E', 0, () => varint(this.#pick([0, 1, 7]))],
      ['double', 1, () => double(this.#pick(DOUBLES))],
      ['float', 5, () => float(this.#pick(DOUBLES))],
      ['string', 2, () => Buffer.from(this.#pick(TEXTS))],
      ['bytes', 2, () => hex(this.#pick(BYTES))],
      ['google.protobuf.Timestamp', 2, () => join(tagged(1, 0, varint(1_777_636_800)), tagged(2, 0, varint(5)))],
      ['confluent.type.Decimal', 2, () => this.#decimal()],
      ['confluent.type.Decimal', 2, () => this.#decimal()],
    ]
    const [type, wire, draw] = inner === null ? this.#pick(scalars) : ([name, 2, inner.draw] as const)
    const field = (declared: string, draw: () => Buffer): Type<string> => ({
      declared: `${inner === null ? '' : `message ${name} { ${inner.declared} } `}${declared} f_${id} = ${id};`,
      draw,
    })
    const packed = (items: Buffer[]) => (items.length === 0 ? join() : tagged(id, 2, join(...items)))
    const each = (countMax: number) => join(...this.#some(countMax, () => tagged(id, wire, draw())))
    const entry = () => tagged(id, 2, join(tagged(1, 2, Buffer.from(this.#pick(MAP_KEYS))), tagged(2, wire, draw())))
    const implicit = (bytes: Buffer) => (bytes.every((byte) => byte === 0) ? join() : tagged(id, wire, bytes))
    return this.#pick([
      field(type, () => implicit(draw())),
      field(`optional ${type}`, () => each(1)),
      field(`repeated ${type}`, () => (wire === 2 ? each(2) : packed(this.#some(2, draw)))),
      field(`map<string, ${type}>`, () => join(...this.#some(1, entry))),
    ])
  }

  #decimal(): Buffer {
    const unlessZero = (id: number, value: number) => (value === 0 ? join() : tagged(id, 0, varint(value)))
    const [precision, scale] = [this.#pick([0, 4, 20]), this.#pick([0, 2, 9, -2])]
    return join(tagged(1, 2, hex(this.#pick(UNSCALED))), unlessZero(2, precision), unlessZero(3, scale))
  }

  #jsonObject(depth: number): Type<object> {
    const members = ['base64', 'string', 'a'].map((name) => [name, this.#jsonType(depth - 1)] as const)
    return {
      declared: {
        type: 'object',
        properties: Object.fromEntries(members.map(([name, type]) => [name, type.declared])),
      },
      draw: () => Buffer.from(`{${members.map(([name, { draw }]) => `"${name}":${draw()}`)}}`),
    }
  }

  #jsonType(depth: number): Type<object> {
    const of = (declared: object, texts: readonly string[]) => ({
      declared,
      draw: () => Buffer.from(this.#pick(texts)),
    })
    const strings = TEXTS.map((text) => JSON.stringify(text))
    const item = this.#pick([
      of({ type: 'number' }, ['19.90', '20.0', '1e2', '-0', '0.12345678901234567890123']),
      of({ type: 'integer' }, LONGS.map(String)),
      of({ type: ['string', 'null'] }, ['null', ...strings]),
      ...(depth > 0 ? [this.#jsonObject(depth)] : []),
    ])
    const list = { type: 'array', items: item.declared }
    return this.#pick([item, { declared: list, draw: () => Buffer.from(`[${this.#some(2, item.draw)}]`) }])
  }
}

function withNote(rest: Buffer, start: (note: Buffer) => Buffer): (note: string) => Buffer {
  return (note) => join(start(Buffer.from(note)), rest)
}
