/**
 * Completes a file's descriptor as protoc does: type names become full names, and fields get their type, JSON name and
 * default.
 */
import type { FieldDescriptorProto } from '@bufbuild/protobuf/wkt'
import { quoted } from '../../bounded-work.ts'
import { defaultText, describeEnum, describeType, scalarOf } from './literals.ts'
import { defaultJsonName, has, Label, type Literal, Type } from './source-file.ts'
import { type Declaration, type Declared, type DeclaredFile, nameOf, reject, type Symbols } from './symbols.ts'
import { unescaped } from './tokens.ts'

/** For each field and method, maps the full names of its types to the names as written in the source. */
export type WrittenNames = Map<object, Map<string, string>>

export function link(file: DeclaredFile, symbols: Symbols): WrittenNames {
  const written: WrittenNames = new Map()
  for (const declaration of file.declarations) {
    if (declaration.kind !== 'field' && declaration.kind !== 'method') continue
    const names = new Map<string, string>()
    written.set(declaration.proto, names)
    const resolve = (name: string, typesOnly: boolean): Declaration => {
      const found = symbols.resolve(name, { scope: declaration.parent, file, typesOnly })
      if (typeof found === 'string') reject(declaration, `the type ${found}`)
      if (!typesOnly && found.kind !== 'message') reject(declaration, `${nameOf(found)} must be a message`)
      names.set(found.fullName, name)
      return found
    }
    if (declaration.kind === 'method') {
      declaration.proto.inputType = resolve(declaration.proto.inputType, false).fullName
      declaration.proto.outputType = resolve(declaration.proto.outputType, false).fullName
      continue
    }
    const field = declaration.proto
    if (field.extendee !== '') field.extendee = resolve(field.extendee, false).fullName
    if (field.typeName !== '') setType(declaration, resolve(field.typeName, true))
    else if (!has(field, 'type') || [Type.MESSAGE, Type.GROUP, Type.ENUM].includes(field.type)) {
      reject(declaration, 'the field has no type')
    }
    if (!has(field, 'jsonName')) field.jsonName = defaultJsonName(field.name)
    const literal = file.defaults.get(field) ?? descriptorDefault(field)
    if (literal !== null) field.defaultValue = checkedDefault(declaration, { literal, symbols })
  }
  return written
}

function setType(declaration: Declared<'field'>, type: Declaration): void {
  const field = declaration.proto
  if (type.kind !== 'message' && type.kind !== 'enum')
    reject(declaration, `${nameOf(type)} must be a message or an enum`)
  field.typeName = type.fullName
  if (type.kind === 'enum' || field.type !== Type.GROUP) field.type = type.kind === 'enum' ? Type.ENUM : Type.MESSAGE
}

/** Converts the default of a field from its descriptor form to the literal that `.proto` text would contain. */
function descriptorDefault(field: FieldDescriptorProto): Literal | null {
  if (!has(field, 'defaultValue')) return null
  const { type, defaultValue } = field
  const bytes = type === Type.BYTES ? unescaped(defaultValue) : Buffer.from(defaultValue)
  if (bytes !== null && (type === Type.STRING || type === Type.BYTES)) return { kind: 'string', bytes }
  const text = defaultValue.replace(/^-/, '')
  const kind = /^(0|[1-9]\d*)$/.test(text)
    ? 'integer'
    : /^\d+(\.\d*)?(e[+-]?\d+)?$/i.test(text)
      ? 'float'
      : 'identifier'
  return { kind, text, isNegative: text !== defaultValue }
}

function checkedDefault(
  declaration: Declared<'field'>,
  { literal, symbols }: { literal: Literal; symbols: Symbols },
): string {
  const field = declaration.proto
  if (field.label === Label.REPEATED || symbols.messageOf(field) !== null) {
    reject(declaration, 'a repeated field or a message cannot have a default. Remove the default')
  }
  const type = symbols.enumOf(field)
  if (type === null) {
    const value = scalarOf(literal, field.type)
    return value === null
      ? reject(declaration, `the default must be ${describeType(field.type)}`)
      : defaultText(value, field.type)
  }
  const name = literal.kind === 'identifier' && !literal.isNegative ? literal.text : ''
  if (symbols.valueIn(type, name) !== undefined) return name
  return reject(declaration, `the default ${name && `${quoted(name)} `}must be ${describeEnum(type.proto)}`)
}
