/** protoc's rules for the members of messages and enums: numbers, ranges, reserved names, oneofs and JSON names. */
import { isFieldSet } from '@bufbuild/protobuf'
import { EnumOptionsSchema } from '@bufbuild/protobuf/wkt'
import { quoted } from '../../bounded-work.ts'
import { hasLegacyJson, isClosed } from './features.ts'
import { defaultJsonName, FIELD_NUMBER_MAX, has, INT32_MAX, Label } from './source-file.ts'
import { type Declared, IDENTIFIER, reject, type Symbols, warn } from './symbols.ts'

/** A range that includes both bounds. */
export interface NumberRange {
  readonly start: number
  readonly last: number
  readonly kind: 'reserved' | 'extension'
}
type TypeDeclaration = Declared<'message'> | Declared<'enum'>

export function checkMessage(message: Declared<'message'>, symbols: Symbols): void {
  const { proto, file } = message
  const isMessageSet = proto.options?.messageSetWireFormat === true
  if (file.proto.syntax === 'proto3' && (proto.extensionRange.length > 0 || isMessageSet)) {
    reject(message, 'proto3 has no extension ranges or message sets. Use google.protobuf.Any')
  }
  if (isMessageSet && proto.field.length > 0)
    reject(message, 'a message set can have only extensions. Remove its fields')
  for (const range of rangesOf(message)) {
    const max = range.kind === 'reserved' || isMessageSet ? INT32_MAX : FIELD_NUMBER_MAX
    if (range.start < 1 || range.last > max)
      reject(message, `${describe(range)} must be within 1 to ${FIELD_NUMBER_MAX}`)
  }
  checkReserved(message, symbols)
  const numbers = new Map<number, string>()
  for (const field of proto.field) {
    const other = numbers.get(field.number)
    if (other !== undefined)
      reject(symbols.of(field), `the field ${other} also has the number ${field.number}. Use a free number`)
    if (field.extendee !== '') reject(symbols.of(field), 'only an extension can have an extendee')
    numbers.set(field.number, field.name)
  }
  checkOneofs(message, symbols)
  if (!proto.options?.deprecatedLegacyJsonFieldConflicts) checkJsonNames(message, symbols)
}

export function checkEnum(type: Declared<'enum'>, symbols: Symbols): void {
  const { value: values, options } = type.proto
  if (values.length === 0) reject(type, 'an enum needs at least one value')
  if (!isClosed(type) && values[0]!.number !== 0) {
    warn(type, 'the first value of an open enum must be 0. Add a first value such as UNSPECIFIED = 0')
  }
  checkReserved(type, symbols)
  const numbers = new Map<number, string>()
  const names = new Set<string>()
  for (const value of values) {
    if (names.has(value.name)) reject(symbols.of(value), 'another value of the enum has this name. Rename one of them')
    names.add(value.name)
    const other = numbers.get(value.number)
    if (other !== undefined && !options?.allowAlias) {
      warn(
        symbols.of(value),
        `${other} also has the number ${value.number}. Use a free number, or set the option allow_alias`,
      )
    }
    numbers.set(value.number, value.name)
  }
  if (
    options !== undefined &&
    isFieldSet(options, EnumOptionsSchema.field.allowAlias) &&
    numbers.size === values.length
  ) {
    warn(type, 'the enum has no aliases. Remove the option allow_alias')
  }
  if (!(options?.deprecatedLegacyJsonFieldConflicts && type.file.proto.syntax === '')) checkValueNames(type, symbols)
}

/** The reserved and extension ranges, in ascending order. */
export function rangesOf({ kind, proto }: TypeDeclaration): NumberRange[] {
  const excess = kind === 'message' ? 1 : 0
  return [
    ...proto.reservedRange.map(({ start, end }) => ({ start, last: end - excess, kind: 'reserved' }) as const),
    ...(kind === 'message' ? proto.extensionRange : []).map(
      ({ start, end }) => ({ start, last: end - 1, kind: 'extension' }) as const,
    ),
  ].sort((a, b) => a.start - b.start)
}

export function rangeWith(sorted: readonly NumberRange[], number: number): NumberRange | undefined {
  let [low, high] = [0, sorted.length]
  while (low < high) {
    const middle = (low + high) >>> 1
    if (sorted[middle]!.last < number) low = middle + 1
    else high = middle
  }
  const range = sorted[low]
  return range !== undefined && range.start <= number ? range : undefined
}

function describe({ kind, start, last }: NumberRange): string {
  return `the ${kind} range ${start === last ? start : `${start} to ${last}`}`
}

function checkReserved(type: TypeDeclaration, symbols: Symbols): void {
  const ranges = rangesOf(type)
  for (const [index, range] of ranges.entries()) {
    const before = ranges[index - 1]
    if (range.last < range.start) reject(type, `${describe(range)} ends before it starts. Swap its bounds`)
    if (before !== undefined && before.last >= range.start) {
      warn(type, `${describe(range)} overlaps ${describe(before)}. Change one of them`)
    }
  }
  const names = new Set<string>()
  for (const name of type.proto.reservedName) {
    if (names.has(name)) warn(type, `the name ${quoted(name)} is reserved twice. Remove one`)
    if (type.file.proto.syntax === 'editions' && !IDENTIFIER.test(name))
      reject(type, `the reserved name ${quoted(name)} is invalid`)
    names.add(name)
  }
  for (const member of type.kind === 'message' ? type.proto.field : type.proto.value) {
    const range = rangeWith(ranges, member.number)
    if (range !== undefined)
      warn(symbols.of(member), `the number ${member.number} is in ${describe(range)}. Use another number`)
    if (names.has(member.name)) warn(symbols.of(member), 'the name is reserved. Use another name')
  }
}

function checkOneofs({ proto }: Declared<'message'>, symbols: Symbols): void {
  const members = Map.groupBy(
    proto.field.filter((field) => has(field, 'oneofIndex')),
    ({ oneofIndex }) => oneofIndex,
  )
  for (const [index, fields] of members) {
    for (const field of fields) {
      if (proto.oneofDecl[index] === undefined)
        reject(symbols.of(field), `the message has no oneof with the index ${index}`)
      if (field.label !== Label.OPTIONAL || (field.proto3Optional && fields.length > 1)) {
        reject(symbols.of(field), 'a field in a oneof cannot have a label. Remove the label')
      }
    }
  }
  for (const [index, oneof] of proto.oneofDecl.entries()) {
    if (!members.has(index)) warn(symbols.of(oneof), 'a oneof needs at least one field')
  }
}

/**
 * Default JSON names must be distinct even if `json_name` overrides them. Legacy messages only need distinct custom
 * names.
 */
function checkJsonNames(message: Declared<'message'>, symbols: Symbols): void {
  const isLegacy = hasLegacyJson(message)
  for (const usesCustom of [false, true]) {
    const seen = new Map<string, { name: string; isCustom: boolean }>()
    for (const field of message.proto.field) {
      const isCustom = usesCustom && field.jsonName !== defaultJsonName(field.name)
      const jsonName = isCustom ? field.jsonName : defaultJsonName(field.name)
      if (jsonName.startsWith('[') && jsonName.endsWith(']')) {
        warn(symbols.of(field), 'a JSON name in brackets denotes an extension. Remove the brackets')
      }
      const other = seen.get(jsonName)
      if (other === undefined) seen.set(jsonName, { name: field.name, isCustom })
      else if (!isLegacy || (isCustom && other.isCustom)) {
        warn(
          symbols.of(field),
          `the field ${other.name} also has the JSON name ${quoted(jsonName)}. Rename one of them`,
        )
      }
    }
  }
}

/** Code generators remove the enum's name from the start of a value, and convert the rest to PascalCase. */
function checkValueNames({ proto }: Declared<'enum'>, symbols: Symbols): void {
  const prefix = new RegExp(`^_*${[...proto.name.replaceAll('_', '')].map((letter) => `${letter}_*`).join('')}`, 'i')
  const seen = new Map<string, { name: string; number: number }>()
  for (const value of proto.value) {
    const generated = defaultJsonName(`_${(value.name.replace(prefix, '') || value.name).toLowerCase()}`)
    const other = seen.get(generated)
    if (other === undefined) seen.set(generated, value)
    else if (other.number !== value.number) {
      warn(
        symbols.of(value),
        `the name equals ${other.name} if case and the enum's name are ignored. Rename one of them`,
      )
    }
  }
}
