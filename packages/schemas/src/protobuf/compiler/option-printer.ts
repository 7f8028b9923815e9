/** Prints the options of an element as `name = value`, in the order of their field numbers. */
import { isUtf8 } from 'node:buffer'
import {
  type DescExtension,
  type DescField,
  type DescMessage,
  fromBinary,
  getExtension,
  type Message,
  type UnknownField,
} from '@bufbuild/protobuf'
import { isReflectMessage, type ReflectMessage, reflect } from '@bufbuild/protobuf/reflect'
import { toText } from '@bufbuild/protobuf/txtpb'
import { BinaryReader, WireType } from '@bufbuild/protobuf/wire'
import * as wkt from '@bufbuild/protobuf/wkt'
import { InvalidSchemaError } from '../../definition.ts'
import type { CompiledSchema } from './compiler.ts'
import { literalText, type Scalar } from './literals.ts'
import { optionsSchemaOf } from './options.ts'
import { type OptionStatement, Type } from './source-file.ts'

/**
 * The lowest field number of a custom option. Lower numbers belong to standard options, which are dropped if
 * descriptor.proto no longer declares them.
 */
const CUSTOM_NUMBER_MIN = 1000

interface Context {
  readonly schema: CompiledSchema
  /** Omits the options with source retention, which generated code does not have. */
  readonly runtimeOnly: boolean
}

export function optionTexts(options: Message | undefined, context: Context): string[] {
  if (options === undefined) return []
  try {
    return assignments(optionsSchemaOf(options), { ...context, message: options })
  } catch (error) {
    if (error instanceof InvalidSchemaError) throw error
    throw new InvalidSchemaError(`A custom option has an invalid value: ${(error as Error).message}`, { cause: error })
  }
}

/** Prints a statement that could not be interpreted as it was written, apart from whitespace and escapes. */
export function uninterpretedText({ path, value }: OptionStatement): string {
  const name = path.join('.')
  if (value.kind === 'aggregate') return `${name} = ${value.text === '' ? '{}' : `{ ${value.text.trim()} }`}`
  if (value.kind !== 'string') return `${name} = ${value.isNegative ? '-' : ''}${value.text}`
  const { bytes } = value
  return `${name} = ${isUtf8(bytes) ? literalText(bytes.toString(), Type.STRING) : literalText(bytes, Type.BYTES)}`
}

function assignments(type: DescMessage, context: Context & { message: Message }): string[] {
  const { message, schema, runtimeOnly } = context
  const reflected = reflect(type, message)
  const standard = reflected.sortedFields.filter((field) => reflected.isSet(field))
  const unknown = Map.groupBy(message.$unknown ?? [], ({ no }) => no)
  const numbers = [...unknown.keys()].filter((number) => number >= CUSTOM_NUMBER_MIN).sort((a, b) => a - b)
  const custom = numbers.map((number) => extensionOf(type, { number, schema }))
  return [...standard, ...custom].flatMap((field) => {
    const isSourceOnly = field.proto.options?.retention === wkt.FieldOptions_OptionRetention.RETENTION_SOURCE
    if (runtimeOnly && isSourceOnly) return []
    const name = field.kind === 'field' ? field.name : `(${schema.symbols.shortened(`.${field.typeName}`)})`
    const value: unknown =
      field.kind === 'field'
        ? Reflect.get(message, field.localName)
        : extensionValue(field, { fields: unknown.get(field.number)!, schema })
    const values: unknown[] = Array.isArray(value) ? value : [value]
    // Some parsers recognize features only in the form `features.name = value`.
    if (field.fieldKind === 'message' && (name === 'features' || type.typeName === wkt.FeatureSetSchema.typeName)) {
      return assignments(field.message, { ...context, message: values[0] as Message }).map((text) => `${name}.${text}`)
    }
    return values.map((one) => `${name} = ${valueText(field, { value: one, schema })}`)
  })
}

function extensionOf(type: DescMessage, { number, schema }: { number: number; schema: CompiledSchema }): DescExtension {
  const extension = schema.optionTypes(0).getExtensionFor(type, number)
  if (extension !== undefined) return extension
  throw new InvalidSchemaError(
    `No import declares the custom option ${number} of ${type.typeName}. Import its file, and add a reference`,
  )
}

/** `getExtension` converts some well-known messages to plain values, so messages are decoded here. */
function extensionValue(
  extension: DescExtension,
  { fields, schema }: { fields: UnknownField[]; schema: CompiledSchema },
): unknown {
  const type = extension.message
  // The number of nested messages is estimated from the size.
  if (type !== undefined) for (const { data } of fields) schema.optionTypes(1 + data.length / 8)
  if (type === undefined || fields[0]!.wireType !== WireType.LengthDelimited) {
    return getExtension({ $typeName: extension.extendee.typeName, $unknown: fields }, extension)
  }
  const parts = fields.map(({ data }) => new BinaryReader(data).bytes())
  return (extension.fieldKind === 'list' ? parts : [Buffer.concat(parts)]).map((bytes) => fromBinary(type, bytes))
}

function valueText(
  field: DescField | DescExtension,
  { value, schema }: { value: unknown; schema: CompiledSchema },
): string {
  if (field.enum !== undefined) return field.enum.value[value as number]?.name ?? String(value)
  if (field.message === undefined) return literalText(value as Scalar, field.proto.type)
  sortMaps(reflect(field.message, value as Message))
  const lines = toText(field.message, value as Message, { registry: schema.optionTypes(0) })
    .trim()
    .split('\n')
  return lines[0] === '' ? '{}' : `{ ${lines.map((line) => line.trim()).join(' ')} }`
}

/** Sorts the entries of maps, because code generators write them in an arbitrary order. */
function sortMaps(message: ReflectMessage): void {
  for (const field of message.fields.filter((one) => message.isSet(one))) {
    if (field.fieldKind === 'message') sortMaps(message.get(field))
    if (field.fieldKind !== 'list' && field.fieldKind !== 'map') continue
    for (const item of message.get(field).values()) if (isReflectMessage(item)) sortMaps(item)
    if (field.fieldKind === 'list') continue
    const map = message.get(field)
    const entries = [...map].sort(([a], [b]) => (String(a) < String(b) ? -1 : 1))
    map.clear()
    for (const [key, value] of entries) map.set(key, value)
  }
}
