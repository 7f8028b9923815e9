/**
 * Prints a linked descriptor as `.proto` text, in the layout of Confluent's registry. Compiling the text gives the same
 * descriptor. In particular, each message keeps its index, because records identify their type by it.
 */
import type { Message } from '@bufbuild/protobuf'
import * as wkt from '@bufbuild/protobuf/wkt'
import type { CompiledSchema } from './compiler.ts'
import { stringLiteral } from './literals.ts'
import { optionTexts, uninterpretedText } from './option-printer.ts'
import {
  containerOf,
  defaultJsonName,
  FIELD_NUMBER_MAX,
  has,
  INT32_MAX,
  keywordOf,
  Label,
  oneofIndexOf,
  Type,
} from './source-file.ts'

export interface PrintStyle {
  readonly names: 'written' | 'full'
  /**
   * Returns true for a map entry that is printed as `map<K, V>`. Other entries are printed as messages with the option
   * `map_entry`.
   */
  readonly isImplied: (entry: wkt.DescriptorProto, outer: wkt.DescriptorProto) => boolean
  /** Whether to omit everything that generated code does not contain or depend on. */
  readonly runtimeOnly: boolean
}

/** A statement in a file or message. */
interface Statement {
  readonly section: 'fields' | 'oneof' | 'types' | 'extend'
  readonly lines: readonly string[]
  /** The messages that the statement declares. */
  readonly declares: readonly wkt.DescriptorProto[]
}

export function printFile(schema: CompiledSchema, style: PrintStyle): string {
  return `${new Printer(schema, style).file(schema.file.proto).join('\n')}\n`
}

class Printer {
  readonly #schema: CompiledSchema
  readonly #style: PrintStyle
  readonly #syntax: string

  constructor(schema: CompiledSchema, style: PrintStyle) {
    this.#schema = schema
    this.#style = style
    this.#syntax = schema.file.proto.syntax || 'proto2'
  }

  file(proto: wkt.FileDescriptorProto): string[] {
    const header =
      this.#syntax === 'editions'
        ? `edition = "${wkt.Edition[proto.edition].slice(-4)}";`
        : `syntax = "${this.#syntax}";`
    const [publics, weaks] = [new Set(proto.publicDependency), new Set(proto.weakDependency)]
    const modifier = (index: number): string => (publics.has(index) ? 'public ' : weaks.has(index) ? 'weak ' : '')
    return paragraphs([
      proto.package === '' ? [header] : [header, `package ${proto.package};`],
      [
        ...proto.dependency.map((name, index) => `import ${modifier(index)}${stringLiteral(name)};`),
        ...proto.optionDependency.map((name) => `import option ${stringLiteral(name)};`),
      ],
      this.#optionLines(proto),
      this.#members(proto, []),
      proto.service.flatMap((service) => this.#service(service)),
    ])
  }

  #message(message: wkt.DescriptorProto, head = `${visibilityOf(message)}message ${message.name}`): string[] {
    const ranges = message.reservedRange.map(({ start, end }) =>
      rangeText(start, { last: end - 1, max: this.#numberMax(message) }),
    )
    const extensions = message.extensionRange.map((range) => {
      const bounds = rangeText(range.start, { last: range.end - 1, max: this.#numberMax(message) })
      return `extensions ${bounds}${bracketed(this.#options(range))};`
    })
    const members = this.#members(message, this.#fields(message))
    return block(
      head,
      paragraphs([this.#reserved(ranges, message.reservedName), this.#optionLines(message), members, extensions]),
    )
  }

  #numberMax({ options }: wkt.DescriptorProto): number {
    return options?.messageSetWireFormat ? INT32_MAX - 1 : FIELD_NUMBER_MAX
  }

  /**
   * A map or group field implicitly declares a message at its own position, so the statements are merged in an order
   * that preserves message indexes.
   */
  #members(container: wkt.FileDescriptorProto | wkt.DescriptorProto, fields: readonly Statement[]): string[] {
    const { messages, enums, extensions } = containerOf(container)
    const indexes = new Map(messages.map((message, index) => [message, index]))
    const extend = this.#extendBlocks(extensions)
    const implied = new Set([...fields, ...extend].flatMap(({ declares }) => declares))
    const ranked: { statement: Statement; rank: number }[] = []
    let rank = -1
    for (const statement of fields) {
      rank = indexes.get(statement.declares[0]!) ?? rank
      ranked.push({ statement, rank })
    }
    for (const [message, index] of indexes) {
      if (!implied.has(message))
        ranked.push({ statement: { section: 'types', lines: this.#message(message), declares: [] }, rank: index })
    }
    rank = messages.length
    for (const type of enums)
      ranked.push({ statement: { section: 'types', lines: this.#enum(type), declares: [] }, rank })
    const extendRanks = extend.toReversed().map(({ declares }) => (rank = indexes.get(declares[0]!) ?? rank))
    for (const statement of extend) ranked.push({ statement, rank: extendRanks.pop()! })
    const statements = ranked.sort((a, b) => a.rank - b.rank).map(({ statement }) => statement)
    return statements.flatMap(({ section, lines }, index) =>
      index > 0 && statements[index - 1]!.section !== section ? ['', ...lines] : lines,
    )
  }

  #fields(message: wkt.DescriptorProto): Statement[] {
    const oneofs = Map.groupBy(message.field, oneofIndexOf)
    return message.field.flatMap((field) => {
      const index = oneofIndexOf(field)
      if (index < 0) return [this.#field(field, message)]
      if (oneofs.get(index)![0] !== field) return []
      const oneof = message.oneofDecl[index]!
      const members = oneofs.get(index)!.map((member) => this.#field(member, message))
      const body = paragraphs([this.#optionLines(oneof), members.flatMap(({ lines }) => lines)])
      return [
        {
          section: 'oneof',
          lines: block(`oneof ${oneof.name}`, body),
          declares: members.flatMap(({ declares }) => declares),
        },
      ]
    })
  }

  /**
   * Adjacent extensions of one message share a block. A group starts a block, because other messages may precede it.
   */
  #extendBlocks(extensions: readonly wkt.FieldDescriptorProto[]): Statement[] {
    const runs: wkt.FieldDescriptorProto[][] = []
    for (const field of extensions) {
      if (runs.at(-1)?.[0]?.extendee === field.extendee && field.type !== Type.GROUP) runs.at(-1)!.push(field)
      else runs.push([field])
    }
    return runs.map((run) => {
      const members = run.map((field) => this.#field(field, null))
      const lines = block(
        `extend ${this.#name(run[0]!, run[0]!.extendee)}`,
        members.flatMap((member) => member.lines),
      )
      return { section: 'extend', lines, declares: members[0]!.declares }
    })
  }

  #field(field: wkt.FieldDescriptorProto, outer: wkt.DescriptorProto | null): Statement {
    const { symbols } = this.#schema
    const tail = ` = ${field.number}${bracketed([...pseudoOptions(field), ...this.#options(field)])}`
    const entry = symbols.entryOf(field)
    if (entry !== null && this.#style.isImplied(entry, outer!)) {
      const types = entry.field.map((one) => this.#type(one)).join(', ')
      return { section: 'fields', lines: [`map<${types}> ${field.name}${tail};`], declares: [entry] }
    }
    const isBare =
      field.label === Label.OPTIONAL && (this.#syntax === 'proto2' ? oneofIndexOf(field) >= 0 : !field.proto3Optional)
    const label = isBare ? '' : `${Label[field.label].toLowerCase()} `
    if (field.type !== Type.GROUP)
      return { section: 'fields', lines: [`${label}${this.#type(field)} ${field.name}${tail};`], declares: [] }
    const group = symbols.messageOf(field)!.proto
    return { section: 'fields', lines: this.#message(group, `${label}group ${group.name}${tail}`), declares: [group] }
  }

  #type(field: wkt.FieldDescriptorProto): string {
    return field.typeName === '' ? keywordOf(field.type) : this.#name(field, field.typeName)
  }

  #name(user: object, fullName: string): string {
    const written = this.#style.names === 'written' ? this.#schema.writtenNames.get(user)?.get(fullName) : undefined
    return written ?? fullName
  }

  #enum(type: wkt.EnumDescriptorProto): string[] {
    const ranges = type.reservedRange.map(({ start, end }) => rangeText(start, { last: end, max: INT32_MAX }))
    const values = type.value.map((value) => `${value.name} = ${value.number}${bracketed(this.#options(value))};`)
    return block(
      `${visibilityOf(type)}enum ${type.name}`,
      paragraphs([this.#reserved(ranges, type.reservedName), [...this.#optionLines(type), ...values]]),
    )
  }

  #reserved(ranges: readonly string[], names: readonly string[]): string[] {
    const texts = this.#syntax === 'editions' ? names : names.map(stringLiteral)
    return [ranges, texts].filter(({ length }) => length > 0).map((items) => `reserved ${items.join(', ')};`)
  }

  #service(service: wkt.ServiceDescriptorProto): string[] {
    const methods = service.method.flatMap((method) => {
      const input = `${method.clientStreaming ? 'stream ' : ''}${this.#name(method, method.inputType)}`
      const output = `${method.serverStreaming ? 'stream ' : ''}${this.#name(method, method.outputType)}`
      const head = `rpc ${method.name} (${input}) returns (${output})`
      const options = this.#optionLines(method)
      const hasBody = options.length > 0 || (!this.#style.runtimeOnly && method.options !== undefined)
      return hasBody ? block(head, options) : [`${head};`]
    })
    return block(`service ${service.name}`, paragraphs([this.#optionLines(service), methods]))
  }

  #optionLines(owner: { options?: Message | undefined }): string[] {
    return this.#options(owner).map((text) => `option ${text};`)
  }

  #options(owner: { options?: Message | undefined }): string[] {
    return [
      ...optionTexts(owner.options, { schema: this.#schema, runtimeOnly: this.#style.runtimeOnly }),
      ...(this.#schema.file.uninterpreted.get(owner) ?? []).map(uninterpretedText),
    ]
  }
}

function pseudoOptions(field: wkt.FieldDescriptorProto): string[] {
  const { type, defaultValue, jsonName } = field
  const value =
    type === Type.BYTES ? `"${defaultValue}"` : type === Type.STRING ? stringLiteral(defaultValue) : defaultValue
  return [
    ...(has(field, 'defaultValue') ? [`default = ${value}`] : []),
    ...(jsonName === defaultJsonName(field.name) ? [] : [`json_name = ${stringLiteral(jsonName)}`]),
  ]
}

function visibilityOf({ visibility }: { visibility: wkt.SymbolVisibility }): string {
  if (visibility === wkt.SymbolVisibility.VISIBILITY_UNSET) return ''
  return visibility === wkt.SymbolVisibility.VISIBILITY_LOCAL ? 'local ' : 'export '
}

function rangeText(start: number, { last, max }: { last: number; max: number }): string {
  return start === last ? `${start}` : `${start} to ${last === max ? 'max' : last}`
}

function bracketed(options: readonly string[]): string {
  return options.length === 0 ? '' : ` [${options.join(', ')}]`
}

function block(head: string, body: readonly string[]): string[] {
  return body.length === 0 ? [`${head} {}`] : [`${head} {`, ...body.map((line) => line && `  ${line}`), '}']
}

/** Separates the non-empty parts with blank lines. */
function paragraphs(parts: readonly (readonly string[])[]): string[] {
  return parts.filter(({ length }) => length > 0).flatMap((lines, index) => (index === 0 ? lines : ['', ...lines]))
}
