/**
 * protoc's rules for a single field: its number, label, type and standard options, and the rules for maps and
 * extensions.
 */
import { isFieldSet } from '@bufbuild/protobuf'
import * as wkt from '@bufbuild/protobuf/wkt'
import { hasImplicitPresence, isClosed, isRequired } from './features.ts'
import { defaultJsonName, entryNameOf, FIELD_NUMBER_MAX, has, Label, oneofIndexOf, Type } from './source-file.ts'
import { type Declared, nameOf, outerMessage, reject, type Symbols, warn } from './symbols.ts'

type Field = Declared<'field'>

const INVALID_KEYS: readonly Type[] = [Type.FLOAT, Type.DOUBLE, Type.BYTES, Type.MESSAGE, Type.GROUP, Type.ENUM]
const UNPACKABLE: readonly Type[] = [Type.STRING, Type.BYTES, Type.MESSAGE, Type.GROUP]
const LONGS: readonly Type[] = [Type.INT64, Type.UINT64, Type.SINT64, Type.FIXED64, Type.SFIXED64]

export function checkField(field: Field, symbols: Symbols): void {
  const { syntax } = field.file.proto
  const fault =
    numberFault(field.proto) ??
    (syntax === 'proto3' ? proto3Fault(field) : null) ??
    (syntax === 'editions' ? (editionFault(field, symbols) ?? featureFault(field, symbols)) : null) ??
    nestedTypeFault(field, symbols) ??
    (field.proto.extendee === '' ? null : extensionFault(field, symbols))
  if (fault !== null) reject(field, fault)
  const flaw = reservedNumberFlaw(field.proto) ?? optionFlaw(field.proto) ?? closedEnumFlaw(field, symbols)
  if (flaw !== null) warn(field, flaw)
}

/** An extension's field number is limited by the extension ranges of the message that it extends. */
function numberFault({ number, extendee }: wkt.FieldDescriptorProto): string | null {
  if (number < 1 || (number > FIELD_NUMBER_MAX && extendee === '')) {
    return `the number ${number} is out of range. Use a number from 1 to ${FIELD_NUMBER_MAX}`
  }
  return null
}

function reservedNumberFlaw({ number }: wkt.FieldDescriptorProto): string | null {
  return number >= 19_000 && number <= 19_999
    ? 'Protobuf reserves the numbers 19000 to 19999. Use another number'
    : null
}

function optionFlaw(field: wkt.FieldDescriptorProto): string | null {
  const { options, type } = field
  if (field.jsonName.includes('\0')) return 'a JSON name cannot contain a null character'
  if (options?.packed && !isPackable(field))
    return 'only repeated numbers, booleans and enums can be packed. Remove the option'
  if ((options?.lazy || options?.unverifiedLazy) && type !== Type.MESSAGE)
    return 'only a message can be lazy. Remove the option'
  return options?.jstype && !LONGS.includes(type) ? 'only a 64-bit integer can have a jstype. Remove the option' : null
}

function isPackable({ label, type }: wkt.FieldDescriptorProto): boolean {
  return label === Label.REPEATED && !UNPACKABLE.includes(type)
}

function proto3Fault({ proto }: Field): string | null {
  if (proto.label === Label.REQUIRED) return 'proto3 has no required fields. Remove "required"'
  if (has(proto, 'defaultValue')) return 'proto3 has no explicit defaults. Remove the default'
  if (proto.type === Type.GROUP) return 'proto3 has no groups. Use a nested message'
  if (proto.extendee !== '' && !/^\.google\.protobuf\.(\w+Options|FeatureSet)$/.test(proto.extendee)) {
    return 'proto3 allows extensions only as custom options. Use google.protobuf.Any'
  }
  return null
}

function closedEnumFlaw({ proto, file }: Field, symbols: Symbols): string | null {
  const type = symbols.enumOf(proto)
  return file.proto.syntax === 'proto3' && type !== null && isClosed(type)
    ? `proto3 cannot use the closed enum ${nameOf(type)}. Declare the enum in a proto3 file`
    : null
}

function editionFault(field: Field, symbols: Symbols): string | null {
  const { proto } = field
  const isSet = (name: 'packed' | 'ctype'): boolean =>
    proto.options !== undefined && isFieldSet(proto.options, wkt.FieldOptionsSchema.field[name])
  if (proto.type === Type.GROUP)
    return 'editions have no groups. Use a message with features.message_encoding = DELIMITED'
  if (isSet('packed')) return 'editions have no option packed. Set features.repeated_field_encoding'
  if (isSet('ctype') && field.file.proto.edition >= wkt.Edition.EDITION_2024) {
    return 'edition 2024 has no option ctype. Set features.(pb.cpp).string_type'
  }
  if (!hasImplicitPresence(field)) return null
  if (has(proto, 'defaultValue')) return 'a field with implicit presence cannot have a default. Remove the default'
  const type = symbols.enumOf(proto)
  return type !== null && isClosed(type)
    ? 'a closed enum needs explicit presence. Set features.field_presence = EXPLICIT'
    : null
}

function featureFault(field: Field, symbols: Symbols): string | null {
  const { proto } = field
  const features = proto.options?.features
  // The key and value of a map get copies of the map's features, whether they apply or not.
  if (features === undefined || outerMessage(field)?.proto.options?.mapEntry) return null
  const entry = symbols.entryOf(proto)
  const isRepeated = proto.label === Label.REPEATED
  if (features.fieldPresence && (isRepeated || oneofIndexOf(proto) >= 0 || proto.extendee !== '')) {
    return 'a repeated field, a field in a oneof, or an extension cannot set features.field_presence. Remove the option'
  }
  if (features.fieldPresence === wkt.FeatureSet_FieldPresence.IMPLICIT && proto.type === Type.MESSAGE) {
    return 'a message cannot have implicit presence. Remove the option'
  }
  const isPacked = features.repeatedFieldEncoding === wkt.FeatureSet_RepeatedFieldEncoding.PACKED
  if (features.repeatedFieldEncoding && !(isPacked ? isPackable(proto) : isRepeated)) {
    return 'this value of features.repeated_field_encoding does not apply to the field. Remove the option'
  }
  if (features.utf8Validation && !(entry?.field ?? [proto]).some(({ type }) => type === Type.STRING)) {
    return 'only a string can set features.utf8_validation. Remove the option'
  }
  const isMessage = proto.type === Type.MESSAGE && entry === null
  return features.messageEncoding && !isMessage
    ? 'only a message can set features.message_encoding. Remove the option'
    : null
}

/**
 * The message type of a group or map entry is declared in the same scope as its field, and is named after the field.
 */
function nestedTypeFault({ proto, parent }: Field, symbols: Symbols): string | null {
  const type = symbols.messageOf(proto)
  if (type === null) return null
  const { name, field: fields, options } = type.proto
  if (proto.type === Type.GROUP && (type.parent !== parent || name.toLowerCase() !== proto.name)) {
    return 'the message of a group must be declared beside the field, and have its name'
  }
  if (!options?.mapEntry) return null
  const shape = fields.map((one) => `${Label[one.label]} ${one.name} ${one.number}`).join()
  const extras = [
    type.proto.nestedType,
    type.proto.enumType,
    type.proto.extension,
    type.proto.extensionRange,
    type.proto.oneofDecl,
  ]
  const isOwn =
    proto.label === Label.REPEATED &&
    proto.extendee === '' &&
    type.parent === parent &&
    name === entryNameOf(proto.name)
  if (!isOwn || shape !== 'OPTIONAL key 1,OPTIONAL value 2' || extras.some(({ length }) => length > 0)) {
    return `${nameOf(type)} is not a valid map entry for this field. Use map<KeyType, ValueType>`
  }
  if (INVALID_KEYS.includes(fields[0]!.type)) return 'the key of a map must be an integer, a bool or a string'
  const first = symbols.enumOf(fields[1]!)?.proto.value[0]
  return first?.number ? 'an enum in a map must have 0 as its first value' : null
}

function extensionFault(field: Field, symbols: Symbols): string | null {
  const { proto } = field
  if (isRequired(field)) return 'an extension cannot be required. Make it optional'
  if (proto.jsonName !== defaultJsonName(proto.name)) return 'an extension cannot have a json_name. Remove the option'
  const { options } = (symbols.find(proto.extendee) as Declared<'message'>).proto
  const isSingleMessage = proto.label === Label.OPTIONAL && proto.type === Type.MESSAGE
  return options?.messageSetWireFormat && !isSingleMessage
    ? 'an extension of a message set must be an optional message'
    : null
}
