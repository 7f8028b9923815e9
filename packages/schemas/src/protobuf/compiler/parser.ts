/**
 * Parses `.proto` text into a descriptor with the layout that protoc produces. It checks only the grammar: type names
 * stay as written, and options and defaults stay literals.
 */
import { isUtf8 } from 'node:buffer'
import { create } from '@bufbuild/protobuf'
import * as wkt from '@bufbuild/protobuf/wkt'
import { getOrInsert } from '@ottla/base'
import { quoted } from '../../bounded-work.ts'
import { parseOption, parseOptionList } from './option-parser.ts'
import {
  type Container,
  containerOf,
  entryNameOf,
  FIELD_NUMBER_MAX,
  INT32_MAX,
  keywordOf,
  Label,
  MESSAGE_DEPTH_MAX,
  type OptionStatement,
  type SourceFile,
  sourceFile,
  Type,
} from './source-file.ts'
import { Tokens } from './tokens.ts'

const SCALARS: ReadonlyMap<string, Type> = new Map(
  wkt.FieldDescriptorProto_TypeSchema.values
    .map(({ number }) => [keywordOf(number), number] as const)
    .filter(([, type]) => type !== Type.MESSAGE && type !== Type.ENUM),
)
const LABELS: ReadonlyMap<string, Label> = new Map([
  ['optional', Label.OPTIONAL],
  ['required', Label.REQUIRED],
  ['repeated', Label.REPEATED],
])
const EDITIONS: ReadonlyMap<string, wkt.Edition> = new Map([
  ['2023', wkt.Edition.EDITION_2023],
  ['2024', wkt.Edition.EDITION_2024],
])
/** The end of a range that is written as `max`. Its value depends on an option, which may follow the range. */
const OPEN_END = -1
/** The maximum number of ranges in a statement with options, because each range gets its own copy of the options. */
const RANGES_WITH_OPTIONS_MAX = 10

/** Where a field is declared. */
type Membership = { readonly oneofIndex?: number; readonly extendee?: string }

export function parseProto(text: string): SourceFile {
  return new Parser(text).parse()
}

class Parser {
  readonly #tokens: Tokens
  readonly #file: SourceFile
  readonly #proto = create(wkt.FileDescriptorProtoSchema)
  #depth = 0

  constructor(text: string) {
    this.#tokens = new Tokens(text)
    this.#file = sourceFile(this.#proto, text)
  }

  parse(): SourceFile {
    const tokens = this.#tokens
    if (tokens.isAt('syntax') || tokens.isAt('edition')) this.#syntax()
    const container = containerOf(this.#proto)
    while (tokens.current.kind !== 'end') {
      if (tokens.accept(';') || this.#option(this.#proto) || this.#declaration(container)) continue
      if (tokens.accept('import')) this.#import()
      else if (tokens.accept('package')) this.#package()
      else if (tokens.accept('service')) this.#proto.service.push(this.#service())
      else tokens.unexpected('"message", "enum", "service", "extend", "import", "package" or "option"')
    }
    return this.#file
  }

  get #hasEdition(): boolean {
    return this.#proto.syntax === 'editions'
  }

  #syntax(): void {
    const tokens = this.#tokens
    const { text: keyword, offset } = tokens.next()
    tokens.expect('=')
    const name = tokens.string(`the ${keyword} in quotes`)
    tokens.expect(';')
    if (keyword === 'edition') {
      this.#proto.syntax = 'editions'
      this.#proto.edition =
        EDITIONS.get(name) ?? tokens.fail(`the edition ${quoted(name)} is unknown. Use "2023" or "2024"`, offset)
    } else if (name === 'proto3') this.#proto.syntax = name
    else if (name !== 'proto2') tokens.fail(`the syntax ${quoted(name)} is unknown. Use "proto2" or "proto3"`, offset)
  }

  #import(): void {
    const [tokens, proto] = [this.#tokens, this.#proto]
    const is2024 = proto.edition >= wkt.Edition.EDITION_2024
    if (is2024 && tokens.accept('option')) proto.optionDependency.push(tokens.string('a file name in quotes'))
    else {
      if (proto.optionDependency.length > 0) tokens.fail('move this import before the option imports')
      if (tokens.accept('public')) proto.publicDependency.push(proto.dependency.length)
      else if (!is2024 && tokens.accept('weak')) proto.weakDependency.push(proto.dependency.length)
      proto.dependency.push(tokens.string('a file name in quotes'))
    }
    tokens.expect(';')
  }

  #package(): void {
    const tokens = this.#tokens
    if (this.#proto.package !== '') tokens.fail('a file can have only one package. Remove this one')
    if (tokens.isAt('.')) tokens.unexpected('a package name')
    this.#proto.package = tokens.dottedName('a package name')
    tokens.expect(';')
  }

  /** Parses a message, an enum or an `extend` block. Returns false if none starts here. */
  #declaration(container: Container): boolean {
    const tokens = this.#tokens
    const visibility = this.#visibility()
    if (tokens.accept('message')) {
      const message = this.#named(create(wkt.DescriptorProtoSchema, visibility), 'a message name')
      container.messages.push(message)
      this.#messageBody(message)
    } else if (tokens.accept('enum')) {
      container.enums.push(this.#enum(create(wkt.EnumDescriptorProtoSchema, visibility)))
    } else if (tokens.accept('extend')) {
      const extendee = tokens.dottedName('a message name')
      tokens.expect('{')
      do container.extensions.push(this.#field(container, { extendee }))
      while (!tokens.accept('}'))
    } else return false
    return true
  }

  #visibility(): { visibility?: wkt.SymbolVisibility } {
    const tokens = this.#tokens
    if (this.#proto.edition < wkt.Edition.EDITION_2024 || !(tokens.isAt('export') || tokens.isAt('local'))) return {}
    const isLocal = tokens.next().text === 'local'
    if (!tokens.isAt('message') && !tokens.isAt('enum')) tokens.unexpected('"message" or "enum"')
    return { visibility: isLocal ? wkt.SymbolVisibility.VISIBILITY_LOCAL : wkt.SymbolVisibility.VISIBILITY_EXPORT }
  }

  #messageBody(message: wkt.DescriptorProto): void {
    const tokens = this.#tokens
    if (++this.#depth > MESSAGE_DEPTH_MAX)
      tokens.fail(`messages can be nested at most ${MESSAGE_DEPTH_MAX} levels deep`)
    const container = containerOf(message)
    this.#block(message, () => {
      if (this.#declaration(container)) return
      if (tokens.accept('oneof')) this.#oneof(message)
      else if (tokens.accept('extensions')) this.#extensionRanges(message)
      else if (!tokens.accept('reserved')) message.field.push(this.#field(container, {}))
      else if (!this.#reservedNames(message.reservedName)) {
        for (const range of this.#messageRanges()) {
          message.reservedRange.push(create(wkt.DescriptorProto_ReservedRangeSchema, range))
        }
        tokens.expect(';')
      }
    })
    this.#depth--
    this.#closeRanges(message)
    addSyntheticOneofs(message)
  }

  #closeRanges(message: wkt.DescriptorProto): void {
    const isMessageSet = this.#file.options
      .get(message)
      ?.some(({ path, value }) => path[0] === 'message_set_wire_format' && 'text' in value && value.text === 'true')
    for (const range of [...message.extensionRange, ...message.reservedRange]) {
      if (range.end === OPEN_END) range.end = isMessageSet ? INT32_MAX : FIELD_NUMBER_MAX + 1
    }
  }

  #oneof(message: wkt.DescriptorProto): void {
    const oneof = this.#named(create(wkt.OneofDescriptorProtoSchema), 'a oneof name')
    const oneofIndex = message.oneofDecl.push(oneof) - 1
    this.#tokens.expect('{')
    while (!this.#tokens.accept('}')) {
      if (!this.#option(oneof)) message.field.push(this.#field(containerOf(message), { oneofIndex }))
    }
  }

  #field(container: Container, membership: Membership): wkt.FieldDescriptorProto {
    const tokens = this.#tokens
    const field = create(wkt.FieldDescriptorProtoSchema, membership)
    const { offset } = tokens.current
    const label = LABELS.get(tokens.current.text)
    if (label !== undefined) tokens.next()
    const isMap = tokens.isAt('map') && tokens.following.text === '<'
    const fault = this.#labelFault(label, { ...membership, isMap })
    if (fault !== null) tokens.fail(fault, offset)
    field.label = isMap ? Label.REPEATED : (label ?? Label.OPTIONAL)
    if (label === Label.OPTIONAL && this.#proto.syntax === 'proto3') field.proto3Optional = true
    const entryFields = isMap ? this.#entryFields() : null
    if (!isMap) Object.assign(field, this.#type())
    this.#named(field, 'a field name')
    tokens.expect('=')
    field.number = tokens.integer('a field number')
    this.#fieldOptions(field)
    if (entryFields !== null) container.messages.push(this.#entry(field, entryFields))
    if (field.type === Type.GROUP) this.#group(field, container)
    else tokens.expect(';')
    return field
  }

  #labelFault(
    label: Label | undefined,
    { oneofIndex, extendee, isMap }: Membership & { isMap: boolean },
  ): string | null {
    const isInOneof = oneofIndex !== undefined
    if (isMap && (isInOneof || extendee !== undefined)) {
      return `a map cannot be ${isInOneof ? 'in a oneof' : 'an extension'}. Wrap the map in a message`
    }
    if (isMap || isInOneof) {
      return label === undefined
        ? null
        : `a ${isMap ? 'map' : 'field in a oneof'} cannot have a label. Remove the label`
    }
    if (label === undefined) {
      const isValid = this.#proto.syntax !== '' || this.#tokens.current.kind === 'end'
      return isValid
        ? null
        : 'a proto2 field needs "optional", "required" or "repeated". Add one, or start the file with syntax = "proto3";'
    }
    return this.#hasEdition && label !== Label.REPEATED
      ? 'editions have no "optional" or "required". Remove the label, and set features.field_presence'
      : null
  }

  #type(): { type: Type } | { typeName: string } {
    const type = SCALARS.get(this.#tokens.current.text)
    if (type === undefined) return { typeName: this.#tokens.dottedName('a type or "}"') }
    this.#tokens.next()
    return { type }
  }

  #entryFields(): wkt.FieldDescriptorProto[] {
    this.#tokens.expect('map')
    const fields = ['key', 'value'].map((name, index) => {
      this.#tokens.expect(index === 0 ? '<' : ',')
      const { offset } = this.#tokens.current
      const field = create(wkt.FieldDescriptorProtoSchema, {
        name,
        number: index + 1,
        label: Label.OPTIONAL,
        ...this.#type(),
      })
      this.#file.offsets.set(field, offset)
      return field
    })
    this.#tokens.expect('>')
    return fields
  }

  #entry(map: wkt.FieldDescriptorProto, fields: wkt.FieldDescriptorProto[]): wkt.DescriptorProto {
    const entry = create(wkt.DescriptorProtoSchema, {
      name: entryNameOf(map.name),
      field: fields,
      options: { mapEntry: true },
    })
    map.typeName = entry.name
    this.#file.impliedEntries.add(entry)
    this.#file.offsets.set(entry, this.#file.offsets.get(map)!)
    const features = this.#file.options.get(map)?.filter(({ path }) => path[0] === 'features') ?? []
    for (const field of fields) this.#addOptions(field, features)
    return entry
  }

  #group(field: wkt.FieldDescriptorProto, container: Container): void {
    const offset = this.#file.offsets.get(field)!
    if (!/^[A-Z]/.test(field.name)) this.#tokens.fail('the name of a group must start with a capital letter', offset)
    const group = create(wkt.DescriptorProtoSchema, { name: field.name })
    this.#file.offsets.set(group, offset)
    container.messages.push(group)
    field.typeName = group.name
    field.name = group.name.toLowerCase()
    this.#messageBody(group)
  }

  /** `default` and `json_name` have the syntax of options, but are properties of the field. */
  #fieldOptions(field: wkt.FieldDescriptorProto): void {
    const seen = new Set<string>()
    for (const option of parseOptionList(this.#tokens)) {
      const { path, value, offset } = option
      const name = path.join('.')
      if (name !== 'default' && name !== 'json_name') this.#addOptions(field, [option])
      else if (seen.has(name)) this.#tokens.fail(`${name} is set twice. Remove one`, offset)
      else if (name === 'default') this.#file.defaults.set(field, value)
      else if (value.kind === 'string' && isUtf8(value.bytes)) field.jsonName = value.bytes.toString()
      else this.#tokens.fail('json_name must be a UTF-8 string in quotes', offset)
      seen.add(name)
    }
  }

  #extensionRanges(message: wkt.DescriptorProto): void {
    const ranges = this.#messageRanges()
    const options = parseOptionList(this.#tokens)
    if (options.length > 0 && ranges.length > RANGES_WITH_OPTIONS_MAX) {
      this.#tokens.fail(`a statement with options can have at most ${RANGES_WITH_OPTIONS_MAX} ranges. Split it`)
    }
    this.#tokens.expect(';')
    for (const bounds of ranges) {
      const range = create(wkt.DescriptorProto_ExtensionRangeSchema, bounds)
      message.extensionRange.push(range)
      if (options.length > 0) this.#file.options.set(range, options)
    }
  }

  /** In a message descriptor, the end of a range is exclusive. */
  #messageRanges(): { start: number; end: number }[] {
    return this.#ranges().map(({ start, last }) => {
      if (start < 0 || (last !== null && (last < 0 || last === INT32_MAX))) {
        this.#tokens.fail(`a range of field numbers must be within 1 to ${FIELD_NUMBER_MAX}`)
      }
      return { start, end: last === null ? OPEN_END : last + 1 }
    })
  }

  /** `last` is null for `max`. */
  #ranges(): { start: number; last: number | null }[] {
    const tokens = this.#tokens
    const ranges = []
    do {
      const start = tokens.integer(`a number, or a name ${this.#hasEdition ? 'without' : 'in'} quotes`)
      if (tokens.accept('to')) ranges.push({ start, last: tokens.accept('max') ? null : tokens.integer('a number') })
      else ranges.push({ start, last: start })
    } while (tokens.accept(','))
    return ranges
  }

  /** Returns false if the statement reserves numbers. */
  #reservedNames(names: string[]): boolean {
    const tokens = this.#tokens
    if (tokens.current.kind !== (this.#hasEdition ? 'identifier' : 'string')) return false
    do names.push(this.#hasEdition ? tokens.identifier('a name') : tokens.string('a name in quotes'))
    while (tokens.accept(','))
    tokens.expect(';')
    return true
  }

  #enum(type: wkt.EnumDescriptorProto): wkt.EnumDescriptorProto {
    const tokens = this.#tokens
    this.#block(this.#named(type, 'an enum name'), () => {
      if (!tokens.accept('reserved')) type.value.push(this.#enumValue())
      else if (!this.#reservedNames(type.reservedName)) {
        for (const { start, last } of this.#ranges()) {
          type.reservedRange.push(
            create(wkt.EnumDescriptorProto_EnumReservedRangeSchema, { start, end: last ?? INT32_MAX }),
          )
        }
        tokens.expect(';')
      }
    })
    return type
  }

  #enumValue(): wkt.EnumValueDescriptorProto {
    const value = this.#named(create(wkt.EnumValueDescriptorProtoSchema), 'an enum value or "}"')
    this.#tokens.expect('=')
    value.number = this.#tokens.integer('the number of an enum value')
    this.#addOptions(value, parseOptionList(this.#tokens))
    this.#tokens.expect(';')
    return value
  }

  #service(): wkt.ServiceDescriptorProto {
    const service = this.#named(create(wkt.ServiceDescriptorProtoSchema), 'a service name')
    this.#block(service, () => service.method.push(this.#method()))
    return service
  }

  #method(): wkt.MethodDescriptorProto {
    const tokens = this.#tokens
    tokens.expect('rpc')
    const method = this.#named(create(wkt.MethodDescriptorProtoSchema), 'a method name')
    tokens.expect('(')
    if (tokens.accept('stream')) method.clientStreaming = true
    method.inputType = tokens.dottedName('a message name')
    for (const text of [')', 'returns', '(']) tokens.expect(text)
    if (tokens.accept('stream')) method.serverStreaming = true
    method.outputType = tokens.dottedName('a message name')
    tokens.expect(')')
    if (tokens.isAt('{')) {
      method.options = create(wkt.MethodOptionsSchema)
      this.#block(method, () => tokens.unexpected('"option" or "}"'))
    } else tokens.expect(';')
    return method
  }

  /** Parses statements in braces. `statement` parses those that are neither empty nor options. */
  #block(owner: object, statement: () => void): void {
    const tokens = this.#tokens
    tokens.expect('{')
    while (!tokens.accept('}')) if (!tokens.accept(';') && !this.#option(owner)) statement()
  }

  #option(owner: object): boolean {
    if (!this.#tokens.accept('option')) return false
    this.#addOptions(owner, [parseOption(this.#tokens)])
    this.#tokens.expect(';')
    return true
  }

  #addOptions(owner: object, options: readonly OptionStatement[]): void {
    for (const option of options) getOrInsert(this.#file.options, owner, () => []).push(option)
  }

  #named<T extends { name: string }>(element: T, what: string): T {
    this.#file.offsets.set(element, this.#tokens.current.offset)
    element.name = this.#tokens.identifier(what)
    return element
  }
}

/** Each proto3 `optional` field is the only member of a oneof, which follows the declared oneofs. */
function addSyntheticOneofs(message: wkt.DescriptorProto): void {
  const names = new Set([...message.field, ...message.oneofDecl].map(({ name }) => name))
  // Fields with duplicate names are rejected later. Skipping them here keeps the search for an unused name short.
  const optional = new Map(
    message.field.filter(({ proto3Optional }) => proto3Optional).map((field) => [field.name, field]),
  )
  for (const field of optional.values()) {
    let name = field.name.startsWith('_') ? field.name : `_${field.name}`
    while (names.has(name)) name = `X${name}`
    names.add(name)
    field.oneofIndex = message.oneofDecl.push(create(wkt.OneofDescriptorProtoSchema, { name })) - 1
  }
}
