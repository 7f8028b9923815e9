/**
 * Encodes JSON with a registered schema. It accepts all that the schema decoders print, and stores the same values for
 * it. Numbers keep as much precision as the format allows.
 */
import { type JsonInput, parseExact, type RegisteredSchema, type SchemaKind, withId } from '@ottla/schemas'
import { type BytesForm, type DateFormat, jsonBytesReader, numberTimes } from '@ottla/schemas/text'

const { rawJSON } = JSON as unknown as { rawJSON: (text: string) => unknown }

const FORMS = 'raw for text, base64, hex, escaped or octal'

/** The names by which an error refers to the user's options. An option that the user lacks has none. */
export interface OptionNames {
  readonly protobufJson: string
  readonly message: string
  readonly bytes?: string
  readonly dateFormat?: string
}

export interface JsonForm {
  /** Selects a Protobuf message. Without it, a value must fit the first one, and no other. */
  readonly message?: string | undefined
  /** Whether the JSON for a Protobuf schema is that of Protobuf's libraries, in which bytes are base64. */
  readonly protobufJson?: boolean | undefined
  /** How the strings in bytes fields are written. Default: like `0x01ff`. */
  readonly bytes?: BytesForm | undefined
  /** The unit of the numbers in fields of dates and timestamps. Default: that of the field. */
  readonly dateFormat?: DateFormat | undefined
  /** Whether the caller builds the values from cells, and passes their parts through `convert`. */
  readonly isBuilt?: boolean | undefined
  readonly optionNames: OptionNames
}

export interface JsonEncoder {
  /** Parses JSON without losing digits that the schema type can store. Throws SyntaxError or RangeError. */
  parse(json: string): unknown
  /** Set with `isBuilt`, for a Protobuf schema. Converts a parsed value from ProtoJSON. */
  readonly convert: ((value: unknown) => unknown) | undefined
  /** Returns the schema id and the value. Throws FormatError if the value does not match the schema. */
  encode(value: unknown): Buffer
}

/** Rejects if the schema cannot be compiled, or lacks the message. */
export async function jsonEncoder(
  schema: RegisteredSchema & { readonly id: number },
  { message, protobufJson = false, bytes, dateFormat, isBuilt = false, optionNames }: JsonForm,
): Promise<JsonEncoder> {
  const isProtobuf = schema.type === 'PROTOBUF'
  if (message !== undefined && !isProtobuf)
    throw new RangeError(`it is not Protobuf, so it has no message "${message}"`)
  const advice = [
    isProtobuf ? `. For the JSON of Protobuf's libraries, use ${optionNames.protobufJson}` : '',
    optionNames.bytes === undefined ? '' : `. Or name its form with ${optionNames.bytes}: ${FORMS}`,
  ]
  const input = {
    bytesOf: jsonBytesReader(isProtobuf && protobufJson ? 'base64' : bytes, advice.join('')),
    timeOf: numberTimes(dateFormat, optionNames.dateFormat),
    isProtoJson: protobufJson && !isBuilt,
    optionNames,
  }
  const { messageIndexes, encode } = (await kindOf(schema.type, { message: message ?? null, input })).writer(schema)
  const readers = isProtobuf && isBuilt ? await import('@ottla/schemas/protobuf-json') : undefined
  return {
    parse: schema.type === 'JSON' ? parseVerbatim : parseExact,
    convert: readers?.protobufJsonReader(schema, { message: message ?? null, bytesOf: input.bytesOf }),
    encode: (value) => withId(schema.id, messageIndexes, encode(value)),
  }
}

async function kindOf(type: string, given: { message: string | null; input: JsonInput }): Promise<SchemaKind> {
  const options = { ...given, wanted: null, longs: 'number' } as const
  if (type === 'AVRO') return new (await import('@ottla/schemas/avro')).AvroKind(options)
  if (type === 'JSON') return new (await import('@ottla/schemas/json')).JsonKind(options)
  if (type === 'PROTOBUF') return new (await import('@ottla/schemas/protobuf')).ProtobufKind(options)
  throw new RangeError(`schemas of type ${type} are not supported`)
}

/** Parses JSON so that each number is later serialized exactly as it was written. */
function parseVerbatim(json: string): unknown {
  if (Number.isFinite(Number(json)) && String(Number(json)) === json) return Number(json)
  return JSON.parse(json, (_name, value: unknown, { source = '' }: { source?: string } = {}) =>
    typeof value === 'number' && String(value) !== source ? rawJSON(source) : value,
  )
}
