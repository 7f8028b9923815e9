/**
 * Adds the declarations of one `.proto` file to a protobufjs root. The text is read by the registry's parser, so that
 * the client can use every file that the registry accepts. Only the options that affect the encoding or the names are
 * kept.
 */
import {
  type DescriptorProto,
  Edition,
  type EnumDescriptorProto,
  type FieldDescriptorProto,
} from '@bufbuild/protobuf/wkt'
import protobuf, { type ReflectionObject } from 'protobufjs'
import { FormatError } from '../byte-reader.ts'
import { type Container, containerOf, has, keywordOf, Label, type SourceFile, Type } from './compiler/source-file.ts'
import type { FileImports } from './protobuf-types.ts'

export interface AddedFile {
  readonly imports: FileImports
  /** The top-level messages, in declaration order. */
  readonly messages: readonly protobuf.Type[]
}

interface Options {
  [name: string]: unknown
  readonly features: Record<string, string>
}

const FLAGS: readonly string[] = ['packed', 'map_entry']
/** Matches the standard features in `features = { … }`. Those of a language are in nested braces. */
const FEATURE = /\b(field_presence|enum_type|repeated_field_encoding|message_encoding)\s*:\s*(\w+)/g

/** Throws if a name is declared twice, or cannot be represented. */
export function addFile(root: protobuf.Root, file: SourceFile, filename: string): AddedFile {
  const { package: packageName, syntax, edition, dependency, publicDependency } = file.proto
  const builder = new Builder(file, filename)
  const namespace = packageName === '' ? root : root.define(packageName.split('.').map(usableName))
  const { features } = builder.options(file.proto)
  const declared = builder.declarations(containerOf(file.proto))
  for (const object of declared) {
    // protobufjs has no object for a file, so each top-level declaration carries the file's edition and features.
    const _edition = syntax === 'editions' ? Edition[edition].replace('EDITION_', '') : syntax || 'proto2'
    const options = { ...object.options, features: { ...features, ...object.options?.['features'] } }
    namespace.add(Object.assign(object, { _edition, options }))
  }
  return {
    imports: { all: dependency, public: publicDependency.map((index) => dependency[index]!) },
    messages: declared.filter((object) => object instanceof protobuf.Type),
  }
}

class Builder {
  readonly #file: SourceFile
  readonly #filename: string

  constructor(file: SourceFile, filename: string) {
    this.#file = file
    this.#filename = filename
  }

  declarations({ messages, enums, extensions }: Container): ReflectionObject[] {
    return [
      ...messages.filter((message) => !this.#file.impliedEntries.has(message)).map((one) => this.#message(one)),
      ...enums.map((type) => this.#enum(type)),
      ...extensions.map((field) => this.#field(field)),
    ]
  }

  options(element: object): Options {
    const options: Options = { features: {} }
    for (const { path, value } of this.#file.options.get(element) ?? []) {
      if (!('text' in value)) continue
      const [name, feature] = path
      if (FLAGS.includes(name!)) options[name!] = value.text === 'true'
      if (name !== 'features' || path.length > 2) continue
      const text = feature === undefined ? value.text : `${feature}: ${value.text}`
      for (const [, key, setting] of text.matchAll(FEATURE)) options.features[key!] = setting!
    }
    return options
  }

  #message(message: DescriptorProto): protobuf.Type {
    const type = this.#inFile(new protobuf.Type(usableName(message.name), this.options(message)))
    const entries = message.nestedType.filter((nested) => this.#file.impliedEntries.has(nested))
    const entryOf = new Map(entries.map((entry) => [this.#file.offsets.get(entry), entry]))
    const oneofs = message.oneofDecl.map((oneof) => new protobuf.OneOf(usableName(oneof.name), this.options(oneof)))
    for (const object of [...this.declarations(containerOf(message)), ...oneofs]) type.add(object)
    for (const declared of message.field) {
      const entry = entryOf.get(this.#file.offsets.get(declared))
      const field = entry === undefined ? this.#field(declared) : this.#map(declared, entry)
      type.add(field)
      if (has(declared, 'oneofIndex')) oneofs[declared.oneofIndex]!.add(field)
    }
    return type
  }

  #field(declared: FieldDescriptorProto): protobuf.Field {
    const { name, number, label, type, typeName, extendee } = declared
    const options = this.options(declared)
    if (type === Type.GROUP) options.features['message_encoding'] = 'DELIMITED'
    // As in protobufjs, the field of the group `OrderLine` is `orderLine`.
    const key = type === Type.GROUP ? typeName[0]!.toLowerCase() + typeName.slice(1) : usableName(name)
    const rule = Label[label].toLowerCase()
    return this.#named(
      new protobuf.Field(key, number, typeOf(declared), rule, extendee || undefined, options),
      declared,
    )
  }

  #map(declared: FieldDescriptorProto, { field: [key, value] }: DescriptorProto): protobuf.Field {
    const field = new protobuf.MapField(usableName(declared.name), declared.number, typeOf(key!), typeOf(value!))
    return this.#named(field as unknown as protobuf.Field, declared)
  }

  #named(field: protobuf.Field, declared: FieldDescriptorProto): protobuf.Field {
    const jsonName = has(declared, 'jsonName') ? declared.jsonName : undefined
    return Object.assign(this.#inFile(field), { protoName: declared.name, jsonName })
  }

  #enum(declared: EnumDescriptorProto): protobuf.Enum {
    const type = new protobuf.Enum(usableName(declared.name), {}, { ...this.options(declared), allow_alias: true })
    for (const { name, number } of declared.value) type.add(usableName(name), number)
    return this.#inFile(type)
  }

  #inFile<Declared extends ReflectionObject>(object: Declared): Declared {
    object.filename = this.#filename
    return object
  }
}

function typeOf({ type, typeName }: FieldDescriptorProto): string {
  return typeName === '' ? keywordOf(type) : typeName
}

/** protobufjs would silently omit a declaration of this name. */
function usableName(name: string): string {
  if (name === '__proto__') throw new FormatError('the name __proto__ cannot be used in JavaScript. Rename it')
  return name
}
