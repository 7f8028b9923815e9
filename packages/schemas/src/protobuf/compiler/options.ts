/**
 * Interprets the option statements of a file, and stores them in its descriptor. Custom options become unknown fields
 * of the options messages. They are interpreted in a second pass, because their types depend on standard options such
 * as `features`. As in Confluent's registry, a statement that cannot be interpreted stays in the text only, unless it
 * affects the encoding.
 */
import { type DescMessage, fromBinary, type Message, mergeFromBinary, toBinary } from '@bufbuild/protobuf'
import { type ReflectMessage, reflect } from '@bufbuild/protobuf/reflect'
import { fromText } from '@bufbuild/protobuf/txtpb'
import { BinaryWriter, WireType } from '@bufbuild/protobuf/wire'
import * as wkt from '@bufbuild/protobuf/wkt'
import { getOrInsert } from '@ottla/base'
import { quoted } from '../../bounded-work.ts'
import { InvalidSchemaError } from '../../definition.ts'
import { isDelimited } from './features.ts'
import { describeEnum, describeType, scalarOf } from './literals.ts'
import type { OptionTypes } from './option-types.ts'
import { addWarning, keywordOf, Label, type Literal, type OptionStatement, Type } from './source-file.ts'
import { type Declaration, type Declared, type DeclaredFile, nameOf, type Scope, type Symbols } from './symbols.ts'
import { positionOf } from './tokens.ts'

type OwnerKind = Declaration['kind'] | 'range'

/** The standard options that determine how records are encoded. */
const ENCODING_OPTIONS = ['features', 'map_entry', 'message_set_wire_format', 'packed']

class OptionError extends Error {
  override readonly name = 'OptionError'
}

const Target = wkt.FieldOptions_OptionTargetType

/** The options message of each kind of element, and the value of `targets` that allows an option on it. */
const OWNERS: Readonly<Record<OwnerKind, { schema: DescMessage; target: wkt.FieldOptions_OptionTargetType }>> = {
  package: { schema: wkt.FileOptionsSchema, target: Target.TARGET_TYPE_FILE },
  message: { schema: wkt.MessageOptionsSchema, target: Target.TARGET_TYPE_MESSAGE },
  range: { schema: wkt.ExtensionRangeOptionsSchema, target: Target.TARGET_TYPE_EXTENSION_RANGE },
  field: { schema: wkt.FieldOptionsSchema, target: Target.TARGET_TYPE_FIELD },
  oneof: { schema: wkt.OneofOptionsSchema, target: Target.TARGET_TYPE_ONEOF },
  enum: { schema: wkt.EnumOptionsSchema, target: Target.TARGET_TYPE_ENUM },
  'enum value': { schema: wkt.EnumValueOptionsSchema, target: Target.TARGET_TYPE_ENUM_ENTRY },
  service: { schema: wkt.ServiceOptionsSchema, target: Target.TARGET_TYPE_SERVICE },
  method: { schema: wkt.MethodOptionsSchema, target: Target.TARGET_TYPE_METHOD },
}

/** An element that can have options. */
export interface OptionOwner {
  readonly kind: OwnerKind
  readonly proto: { options?: (Message & { features?: wkt.FeatureSet | undefined }) | undefined }
  /** The scope in which the names of custom options are resolved. */
  readonly parent: Scope
}

export interface OptionContext {
  readonly file: DeclaredFile
  readonly symbols: Symbols
  /** The declarations of descriptor.proto, which a file does not have to import. */
  readonly standard: Symbols
  readonly optionTypes: OptionTypes
}

export function optionOwners(file: DeclaredFile): OptionOwner[] {
  const ranges = file.declarations.flatMap(({ kind, proto, parent }) =>
    kind === 'message' ? proto.extensionRange.map((range) => ({ kind: 'range', proto: range, parent }) as const) : [],
  )
  return [{ kind: 'package', proto: file.proto, parent: file.scope }, ...file.declarations, ...ranges]
}

export function optionsSchemaOf(options: Message): DescMessage {
  return Object.values(OWNERS).find(({ schema }) => schema.typeName === options.$typeName)!.schema
}

export function interpretOptions(pass: 'standard' | 'custom', context: OptionContext): void {
  for (const owner of optionOwners(context.file)) {
    const statements = context.file.options.get(owner.proto) ?? []
    const due = statements.filter(({ path }) => path.some((part) => part.startsWith('(')) === (pass === 'custom'))
    if (due.length === 0) continue
    const encoder = new OptionEncoder(owner, context)
    const bytes = Buffer.concat(due.flatMap((statement) => encoder.encode(statement) ?? []))
    if (bytes.length === 0) continue
    const { schema } = OWNERS[owner.kind]
    const { options } = owner.proto
    owner.proto.options = options === undefined ? fromBinary(schema, bytes) : mergeFromBinary(schema, options, bytes)
  }
}

/** Encodes the statements of one element as fields of its options message. */
class OptionEncoder {
  readonly #owner: OptionOwner
  readonly #context: OptionContext
  /** The field number paths of the options that have already been set. */
  readonly #assigned = new Set<string>()

  constructor(owner: OptionOwner, context: OptionContext) {
    this.#owner = owner
    this.#context = context
  }

  /** Returns null if the statement stays uninterpreted. */
  encode(statement: OptionStatement): Uint8Array | null {
    try {
      return this.#encode(statement)
    } catch (error) {
      if (!(error instanceof OptionError)) throw error
      const { file } = this.#context
      const { path, offset } = statement
      const message = (): string =>
        `${positionOf(file.text, offset)}, option ${quoted(path.join('.'))}: ${error.message}`
      if (ENCODING_OPTIONS.includes(path[0]!)) throw new InvalidSchemaError(message())
      addWarning(file, message)
      getOrInsert(file.uninterpreted, this.#owner.proto, () => []).push(statement)
      return null
    }
  }

  #encode(statement: OptionStatement): Uint8Array {
    const path = this.#resolvePath(statement)
    const leaf = path.at(-1)!
    let key = ''
    for (const field of path) {
      key += `.${field.proto.number}`
      if (field === leaf && field.proto.label !== Label.REPEATED && this.#assigned.has(key)) {
        this.#fail('the option is set twice. Remove one')
      }
      this.#assigned.add(key)
    }
    const isMessage = leaf.proto.type === Type.MESSAGE || leaf.proto.type === Type.GROUP
    const value = isMessage
      ? this.#nested(leaf, this.#aggregate(leaf.proto, statement.value, key))
      : this.#scalar(leaf.proto, statement.value)
    return path.slice(0, -1).reduceRight((bytes, field) => this.#nested(field, bytes), value)
  }

  #resolvePath(statement: OptionStatement): Declared<'field'>[] {
    const { schema, target } = OWNERS[this.#owner.kind]
    const path: Declared<'field'>[] = []
    for (const part of statement.path) {
      const outer = path.at(-1)?.proto
      if (
        outer !== undefined &&
        (outer.label === Label.REPEATED || outer.typeName === '' || outer.type === Type.ENUM)
      ) {
        this.#fail(`${outer.name} is not a single message, so it must be set as a whole`)
      }
      const field = this.#member(outer?.typeName ?? `.${schema.typeName}`, part)
      const targets = field.proto.options?.targets ?? []
      if (targets.length > 0 && !targets.includes(target)) {
        this.#fail(`its targets do not include ${Target[target]}. Move the option to another element`)
      }
      path.push(field)
    }
    return path
  }

  #member(typeName: string, part: string): Declared<'field'> {
    const { symbols, standard, file } = this.#context
    if (!part.startsWith('(')) {
      const field = symbols.find(`${typeName}.${part}`) ?? standard.find(`${typeName}.${part}`)
      if (field?.kind === 'field' && field.proto.extendee === '' && part !== 'uninterpreted_option') return field
      this.#fail(
        `${typeName.slice(1)} has no field ${quoted(part)}. Check the spelling; a custom option needs parentheses`,
      )
    }
    const found = symbols.resolve(part.slice(1, -1), { scope: this.#owner.parent, file, typesOnly: false })
    if (typeof found === 'string') this.#fail(found)
    if (found.kind === 'field' && found.proto.extendee === typeName) return found
    return this.#fail(`${nameOf(found)} is not an extension of ${typeName.slice(1)}`)
  }

  #aggregate({ typeName }: wkt.FieldDescriptorProto, value: Literal, key: string): Uint8Array {
    if (value.kind !== 'aggregate') this.#fail('the value must be a message, such as { name: "value" }')
    const registry = this.#context.optionTypes(value.text.split(/[{<]/).length)
    const schema = registry.getMessage(typeName.slice(1))!
    try {
      const message = fromText(schema, value.text, { registry })
      this.#markAssigned(reflect(schema, message), key)
      return toBinary(schema, message)
    } catch (error) {
      return this.#fail(`the value is not a valid ${schema.typeName}: ${(error as Error).message}`)
    }
  }

  #markAssigned(message: ReflectMessage, key: string): void {
    for (const field of message.fields.filter((one) => message.isSet(one))) {
      this.#assigned.add(`${key}.${field.number}`)
      if (field.fieldKind === 'message') this.#markAssigned(message.get(field), `${key}.${field.number}`)
    }
  }

  #scalar(field: wkt.FieldDescriptorProto, literal: Literal): Uint8Array {
    const { symbols, standard } = this.#context
    const type = symbols.enumOf(field) ?? standard.enumOf(field)
    const writer = new BinaryWriter().tag(field.number, wireTypeOf(field.type))
    if (type !== null) {
      const value = symbols.valueIn(type, literal.kind === 'identifier' && !literal.isNegative ? literal.text : '')
      return writer.int32(value?.number ?? this.#fail(`the value must be ${describeEnum(type.proto)}`)).finish()
    }
    const value = scalarOf(literal, field.type) ?? this.#fail(`the value must be ${describeType(field.type)}`)
    // The writer has a method for each scalar type, named after the type.
    const keyword = keywordOf(field.type) as 'int32'
    return writer[keyword]((keyword.endsWith('32') ? Number(value) : value) as number).finish()
  }

  #nested(field: Declared<'field'>, bytes: Uint8Array): Uint8Array {
    const { number } = field.proto
    const writer = new BinaryWriter()
    if (!isDelimited(field)) return writer.tag(number, WireType.LengthDelimited).bytes(bytes).finish()
    return writer.tag(number, WireType.StartGroup).raw(bytes).tag(number, WireType.EndGroup).finish()
  }

  #fail(message: string): never {
    throw new OptionError(message)
  }
}

function wireTypeOf(type: Type): WireType {
  if (type === Type.STRING || type === Type.BYTES) return WireType.LengthDelimited
  if (type === Type.DOUBLE || type === Type.FIXED64 || type === Type.SFIXED64) return WireType.Bit64
  return type === Type.FLOAT || type === Type.FIXED32 || type === Type.SFIXED32 ? WireType.Bit32 : WireType.Varint
}
