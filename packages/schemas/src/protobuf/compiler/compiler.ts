/** Compiles a schema, given as `.proto` text or as a base64 descriptor, together with the files that it imports. */
import { create, createFileRegistry, createRegistry, fromBinary, type Registry } from '@bufbuild/protobuf'
import * as wkt from '@bufbuild/protobuf/wkt'
import { InvalidSchemaError, type ReferencedSchema } from '../../definition.ts'
import { wellKnownText } from '../well-known-texts.ts'
import { link, type WrittenNames } from './linker.ts'
import { interpretOptions, type OptionContext } from './options.ts'
import { parseProto } from './parser.ts'
import { type SourceFile, sourceFile } from './source-file.ts'
import { type DeclaredFile, Symbols } from './symbols.ts'
import { quoted } from './tokens.ts'
import { validate } from './validation.ts'

export interface CompiledSchema {
  readonly file: DeclaredFile
  readonly symbols: Symbols
  readonly writtenNames: WrittenNames
  /** Returns the types of custom options. The registry is built on first use. */
  readonly registry: () => Registry
}

const SCHEMA_LENGTH_MAX = 1024 * 1024
/** The bound for a schema together with the references that it imports. */
const TOTAL_LENGTH_MAX = 4 * SCHEMA_LENGTH_MAX
const IMPORT_DEPTH_MAX = 100
const FILES_MAX = 1000
/** The name that Confluent's registry gives a schema's own file. */
const FILE_NAME = 'default'

const DESCRIPTOR = wkt.file_google_protobuf_descriptor
const GOOGLE_FILES: ReadonlyMap<string, wkt.FileDescriptorProto> = new Map(
  [
    DESCRIPTOR,
    wkt.file_google_protobuf_any,
    wkt.file_google_protobuf_api,
    wkt.file_google_protobuf_cpp_features,
    wkt.file_google_protobuf_duration,
    wkt.file_google_protobuf_empty,
    wkt.file_google_protobuf_field_mask,
    wkt.file_google_protobuf_go_features,
    wkt.file_google_protobuf_java_features,
    wkt.file_google_protobuf_source_context,
    wkt.file_google_protobuf_struct,
    wkt.file_google_protobuf_timestamp,
    wkt.file_google_protobuf_type,
    wkt.file_google_protobuf_wrappers,
    wkt.file_google_protobuf_compiler_plugin,
  ].map(({ proto }) => [proto.name, proto]),
)
const STANDARD_TYPES = createRegistry(DESCRIPTOR)
const STANDARD_SYMBOLS = standardSymbols()

/** Throws InvalidSchemaError if the schema breaks a rule of protoc or exceeds a bound. */
export function compile(text: string, references: readonly ReferencedSchema[]): CompiledSchema {
  return new Compilation(references).compile(text)
}

/** Valid text always has a brace or a semicolon, which base64 lacks. */
function isDescriptor(text: string): boolean {
  return /^[A-Za-z\d][A-Za-z\d+/\r\n]*={0,2}$/.test(text.trim())
}

class Compilation {
  readonly #references: ReadonlyMap<string, string>
  readonly #symbols = new Symbols()
  /** The imported files, dependencies first. */
  readonly #files = new Map<string, DeclaredFile>()
  /** For each imported file, the files that importing it makes visible. */
  readonly #exported = new Map<string, ReadonlySet<DeclaredFile>>()
  readonly #importPath: string[] = []
  #length = 0

  constructor(references: readonly ReferencedSchema[]) {
    this.#references = new Map(references.map(({ name, text }) => [name, text]))
  }

  compile(text: string): CompiledSchema {
    const file = this.#declare(this.#read(text, FILE_NAME))
    const symbols = this.#symbols
    const writtenNames = this.#link(file)
    validate(file, symbols)
    let types: Registry | undefined
    const registry = (): Registry => (types ??= registryOf([...this.#files.values(), file]))
    interpretOptions('custom', { ...this.#standardContext(file), registry })
    return { file, symbols, writtenNames, registry }
  }

  #read(text: string, name: string): SourceFile {
    checkLength(text)
    this.#length += text.length
    if (this.#length > TOTAL_LENGTH_MAX) {
      throw new InvalidSchemaError(
        `The schema and its imports have more than ${TOTAL_LENGTH_MAX} characters. Import fewer files`,
      )
    }
    if (text.trim() === '')
      throw new InvalidSchemaError('The schema is empty. Send .proto text or a base64 FileDescriptorProto')
    const file = isDescriptor(text) ? sourceFile(decodeDescriptor(text)) : parseProto(text)
    file.proto.name = name
    return file
  }

  #declare(source: SourceFile): DeclaredFile {
    const { dependency, optionDependency } = source.proto
    const names = new Set<string>()
    const imports = new Set<DeclaredFile>()
    for (const name of [...dependency, ...optionDependency]) {
      if (names.has(name)) throw new InvalidSchemaError(`The file ${quoted(name)} is imported twice. Remove one import`)
      names.add(name)
      for (const file of this.#exported.get(name) ?? this.#import(name)) imports.add(file)
    }
    return this.#symbols.declare(source, imports)
  }

  /** A reference was validated when it was registered, so it is only linked here. */
  #import(name: string): ReadonlySet<DeclaredFile> {
    const path = this.#importPath
    if (path.includes(name))
      throw new InvalidSchemaError(`The file ${quoted(name)} imports itself. Remove an import of the cycle`)
    if (path.push(name) > IMPORT_DEPTH_MAX || this.#files.size >= FILES_MAX) {
      throw new InvalidSchemaError(
        `A schema can import at most ${FILES_MAX} files, through at most ${IMPORT_DEPTH_MAX} levels`,
      )
    }
    // The option types are those of the built-in descriptor.proto, so a reference cannot replace that file.
    const text = name === DESCRIPTOR.proto.name ? null : (this.#references.get(name) ?? wellKnownText(name))
    const builtIn = GOOGLE_FILES.get(name)
    if (text === null && builtIn === undefined) {
      throw new InvalidSchemaError(
        `The import ${quoted(name)} is unknown. Register that file, and add a reference with this name`,
      )
    }
    const file = this.#declare(text === null ? sourceFile(builtIn!) : inImport(name, () => this.#read(text, name)))
    if (text !== null) inImport(name, () => this.#link(file))
    path.pop()
    const { dependency, publicDependency } = file.proto
    const exported = new Set([
      file,
      ...publicDependency.flatMap((index) => [...this.#exported.get(dependency[index]!)!]),
    ])
    this.#files.set(name, file)
    this.#exported.set(name, exported)
    return exported
  }

  #link(file: DeclaredFile): WrittenNames {
    const writtenNames = link(file, this.#symbols)
    interpretOptions('standard', this.#standardContext(file))
    return writtenNames
  }

  #standardContext(file: DeclaredFile): OptionContext {
    return { file, symbols: this.#symbols, standard: STANDARD_SYMBOLS, registry: () => STANDARD_TYPES }
  }
}

export function checkLength(text: string): void {
  if (text.length <= SCHEMA_LENGTH_MAX) return
  throw new InvalidSchemaError(
    `The schema has ${text.length} characters, and the limit is ${SCHEMA_LENGTH_MAX}. Split it into files with references`,
  )
}

function inImport<T>(name: string, step: () => T): T {
  try {
    return step()
  } catch (error) {
    if (!(error instanceof InvalidSchemaError)) throw error
    throw new InvalidSchemaError(`The import ${quoted(name)} is invalid. ${error.message}`, { cause: error })
  }
}

function decodeDescriptor(base64: string): wkt.FileDescriptorProto {
  const fail = (reason: string): never => {
    throw new InvalidSchemaError(`The schema is neither .proto text nor a valid base64 FileDescriptorProto: ${reason}`)
  }
  let proto: wkt.FileDescriptorProto
  try {
    proto = fromBinary(wkt.FileDescriptorProtoSchema, Buffer.from(base64, 'base64'))
  } catch (error) {
    return fail((error as Error).message)
  }
  if (proto.$unknown !== undefined || base64.trim().length < 4) fail('it has unknown fields')
  if (proto.syntax === 'proto2') proto.syntax = ''
  const editions = proto.syntax === 'editions' ? [wkt.Edition.EDITION_2023, wkt.Edition.EDITION_2024] : [0]
  if (!['', 'proto3', 'editions'].includes(proto.syntax) || !editions.includes(proto.edition)) {
    fail('only proto2, proto3, and the editions 2023 and 2024 are supported')
  }
  if (proto.publicDependency.some((index) => proto.dependency[index] === undefined))
    fail('a public import does not exist')
  proto.publicDependency = [...new Set(proto.publicDependency)]
  return proto
}

function registryOf(files: readonly DeclaredFile[]): Registry {
  try {
    return createFileRegistry(create(wkt.FileDescriptorSetSchema, { file: files.map(({ proto }) => proto) }))
  } catch (error) {
    throw new InvalidSchemaError(`The types of the custom options are invalid: ${(error as Error).message}`, {
      cause: error,
    })
  }
}

function standardSymbols(): Symbols {
  const symbols = new Symbols()
  symbols.declare(sourceFile(DESCRIPTOR.proto), [])
  return symbols
}
