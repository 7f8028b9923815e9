/** Encodes and decodes Avro values whose schemas are in a schema registry. */
import type { ByteReader } from '../byte-reader.ts'
import { ByteWriter } from '../byte-writer.ts'
import { plainValuesOf } from '../plain-values.ts'
import type { RegisteredSchema } from '../schema-kind.ts'
import {
  compiled,
  type Decode,
  type KindOptions,
  NO_PLACE,
  type SchemaKind,
  type SchemaWriter,
} from '../schema-kind.ts'
import { avroReader, nestedReader } from './avro-reader.ts'
import { type AvroType, parseAvro } from './avro-schema.ts'
import { avroWriter, nestedWriter } from './avro-writer.ts'

export class AvroKind implements SchemaKind {
  readonly type = 'AVRO'
  readonly #options: KindOptions
  readonly #wanted: AvroType | null

  constructor(options: KindOptions) {
    this.#options = options
    this.#wanted = options.wanted === null ? null : this.#typeOf(options.wanted)
  }

  writer(schema: RegisteredSchema): SchemaWriter {
    const type = this.#typeOf(schema)
    const write = (this.#isPrefixed(type) ? nestedWriter : avroWriter)(type, this.#options.input)
    const to = new ByteWriter()
    const encode = (value: unknown): Buffer => {
      to.reset()
      write(to, value)
      return to.take()
    }
    return { recordName: 'name' in type ? type.name : null, place: NO_PLACE, encode }
  }

  reader(written: RegisteredSchema): Decode {
    const type = compiled(() => this.#typeOf(written))
    const read = (this.#isPrefixed(type) ? nestedReader : avroReader)(
      plainValuesOf(this.#options),
      type,
      this.#wanted ?? type,
    )
    return (_head: ByteReader, body: ByteReader) => {
      const value = read(body)
      body.end()
      return value
    }
  }

  #isPrefixed(type: AvroType): boolean {
    return this.#options.decimalPrefix === true && type.kind === 'bytes' && type.logical !== null
  }

  /** JSON input is what `ottla consume --decode` prints, which has Connect's types converted. */
  #typeOf({ text, references }: RegisteredSchema): AvroType {
    const { connectTypes = this.#options.input === 'json' } = this.#options
    const texts = references.map((reference) => reference.text)
    return parseAvro(text, texts, { connectTypes })
  }
}
