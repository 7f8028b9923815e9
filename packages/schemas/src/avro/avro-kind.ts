/** Encodes and decodes Avro values whose schemas are in a schema registry. */
import type { ByteReader } from '../byte-reader.ts'
import { ByteWriter } from '../byte-writer.ts'
import { PREFIX_PROPERTY, wholeDecimalOf } from '../legacy/prefixed-decimal.ts'
import { plainValuesOf } from '../plain-values.ts'
import type { RegisteredSchema } from '../schema-kind.ts'
import {
  compiled,
  type Decode,
  type KindOptions,
  NO_MESSAGE_INDEXES,
  type SchemaKind,
  type SchemaWriter,
} from '../schema-kind.ts'
import { topLevelReader } from './avro-reader.ts'
import { type AvroType, parseAvro, readJson } from './avro-schema.ts'
import { avroWriter } from './avro-writer.ts'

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
    const write = avroWriter(type, this.#options.input, this.#options.decimalPrefix)
    const to = new ByteWriter()
    const encode = (value: unknown): Buffer => {
      to.reset()
      write(to, value)
      return to.take()
    }
    return { recordName: 'name' in type ? type.name : null, messageIndexes: NO_MESSAGE_INDEXES, encode }
  }

  reader(written: RegisteredSchema): Decode {
    const type = compiled(() => this.#typeOf(written))
    const { decimalPrefix } = this.#options
    const read = topLevelReader(plainValuesOf(this.#options), {
      written: type,
      wanted: this.#wanted ?? type,
      decimalPrefix,
    })
    return (_head: ByteReader, body: ByteReader) => {
      const value = read(body)
      body.end()
      return value
    }
  }

  /**
   * A decimal whose form nobody has stated is registered with that of Confluent's serializers, so that its readers need
   * no option.
   */
  textForNewSubject(schema: RegisteredSchema): string | null {
    const decimal = wholeDecimalOf(this.#typeOf(schema), this.#options.decimalPrefix)
    if (decimal === null || decimal.hasPrefix !== undefined) return null
    return JSON.stringify({ ...(readJson(schema.text) as object), [PREFIX_PROPERTY]: false })
  }

  /** JSON input is what `ottla consume --decode` prints, which has Connect's types converted. */
  #typeOf({ text, references }: RegisteredSchema): AvroType {
    const { connectTypes = (this.#options.input ?? 'values') !== 'values' } = this.#options
    const texts = references.map((reference) => reference.text)
    return parseAvro(text, texts, { connectTypes })
  }
}
