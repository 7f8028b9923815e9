/** Reads a schema file, with the files that it imports. */
import { dirname, extname, join } from 'node:path'
import { decodeText, readWhole, withLineFeeds } from '@ottla/base'
import { referencedSubject, type SchemaReference, type Submission } from '@ottla/client/registry'
import { importsToReference, type SchemaType } from '@ottla/schemas/definition'
import { UsageError } from '../arguments/arguments.ts'
import type { CommandContext } from '../context.ts'
import { CommandError, NotFoundError } from '../exit-codes.ts'
import type { RegistryAccess } from './registry-access.ts'
import { parseSubjectVersion, versionPath } from './subjects.ts'

/** Enough for the longest valid schema in any encoding. */
const SCHEMA_FILE_BYTES_MAX = 8 * 1024 * 1024

export interface FileOptions {
  readonly type?: 'avro' | 'json' | 'protobuf'
  readonly reference?: readonly string[]
  readonly protoPath?: readonly string[]
  readonly normalize?: boolean
}

export interface SchemaFile {
  /** The file's path, as written in the import statement or on the command line. */
  readonly name: string
  /** The subject of an imported file is its import path, in the context of the main subject. */
  readonly subject: string
  readonly type: SchemaType
  readonly text: string
  /** The registered schemas that the file uses. */
  readonly references: readonly SchemaReference[]
  /** The files that this file imports directly. */
  readonly imports: readonly SchemaFile[]
}

const TYPES: ReadonlyMap<string, SchemaType> = new Map([
  ['.avsc', 'AVRO'],
  ['.avro', 'AVRO'],
  ['.json', 'JSON'],
  ['.proto', 'PROTOBUF'],
])
/** The top-level Avro types that do not exist in JSON Schema. */
const AVRO_TYPES: readonly unknown[] = ['record', 'enum', 'fixed', 'map']

/** Returns each file once, in dependency order, with the given file last. */
export async function readSchemaFiles(
  context: CommandContext,
  { subject, file }: { readonly subject: string; readonly file: string },
  options: FileOptions & { readonly registry: RegistryAccess },
): Promise<SchemaFile[]> {
  const text = await readText(context, file)
  const type = typeOf(file, text, options)
  const references = await Promise.all(
    (options.reference ?? []).map((one) => referenceOf(one, subject, options.registry)),
  )
  if (type !== 'PROTOBUF') return [{ name: file, subject, type, text, references, imports: [] }]
  const directories = options.protoPath ?? [...new Set([dirname(file), '.'])]
  const files = new Map<string, SchemaFile>()
  const visit = async (name: string, source: string, importers: readonly string[]): Promise<SchemaFile> => {
    const names = importsOf(name, source)
    const imports: SchemaFile[] = []
    for (const imported of names.filter((one) => !references.some((given) => given.name === one))) {
      const path = [...importers, name]
      if (path.includes(imported))
        throw new CommandError(`The imports form a cycle: ${[...path, imported].join(' → ')}`)
      if (!files.has(imported))
        files.set(imported, await visit(imported, await readImport(context, imported, directories), path))
      imports.push(files.get(imported)!)
    }
    return {
      name,
      subject: referencedSubject(name, subject),
      type,
      text: source,
      references: references.filter((one) => names.includes(one.name)),
      imports,
    }
  }
  const main = await visit(file, text, [])
  return [...files.values(), { ...main, subject }]
}

/** Reads the file and normalizes its line endings, so that a checkout on Windows yields the same schema. */
async function readText({ streams }: CommandContext, path: string): Promise<string> {
  const bytes =
    path === '-'
      ? await readWhole(streams.input(), 'the input', SCHEMA_FILE_BYTES_MAX)
      : await streams.wholeFile(path, SCHEMA_FILE_BYTES_MAX)
  const text = withLineFeeds(decodeText(bytes, path === '-' ? 'the input' : path)).replaceAll('\r\n', '\n')
  if (text.trim() === '') throw new CommandError(`${path === '-' ? 'The input' : path} is empty`)
  return text
}

function typeOf(file: string, text: string, { type }: FileOptions): SchemaType {
  if (type !== undefined) return type.toUpperCase() as SchemaType
  const found = TYPES.get(extname(file).toLowerCase())
  if (found === undefined)
    throw new UsageError(`The schema type of "${file}" is unknown: specify --type avro, json or protobuf`)
  return found === 'JSON' && isAvro(text) ? 'AVRO' : found
}

/**
 * Detects an Avro schema, which is often stored in a `.json` file. Syntax errors are left for the registry to report.
 */
function isAvro(text: string): boolean {
  try {
    const schema = JSON.parse(text)
    return Array.isArray(schema) || AVRO_TYPES.includes(schema?.type)
  } catch {
    return false
  }
}

async function referenceOf(text: string, referrer: string, registry: RegistryAccess): Promise<SchemaReference> {
  const [, name, target] = /^([^=]+)=(.+)$/s.exec(text) ?? []
  if (name === undefined) throw new UsageError(`--reference "${text}" is not NAME=SUBJECT or NAME=SUBJECT@VERSION`)
  const wanted = parseSubjectVersion(target!)
  const { version } = await registry.requestObject({
    path: versionPath({ ...wanted, subject: referencedSubject(wanted.subject, referrer) }),
  })
  return { name, subject: wanted.subject, version: Number(version) }
}

function importsOf(name: string, text: string): string[] {
  try {
    return importsToReference(text)
  } catch (cause) {
    throw new CommandError(`${name}: ${(cause as Error).message}`, { cause })
  }
}

async function readImport(context: CommandContext, name: string, directories: readonly string[]): Promise<string> {
  // Reject absolute paths, "." and "..", as protoc does. Otherwise a schema could cause any local file to be sent to
  // the registry.
  if (name.split(/[\\/]/).some((part) => /^\.{0,2}$/.test(part)))
    throw new CommandError(`The import "${name}" must be a relative path without "." and ".."`)
  for (const directory of directories) {
    try {
      return await readText(context, join(directory, name))
    } catch (error) {
      if ((error as { code?: string }).code !== 'ENOENT') throw error
    }
  }
  throw new NotFoundError(
    `Cannot find the import "${name}" in ${directories.join(', ')}: specify --proto-path DIRECTORY, or --reference ${name}=SUBJECT`,
  )
}

/** Returns what is sent to the registry for a file. `versions` contains the registered version of each import. */
export function submissionOf(
  { subject, type, text, references, imports }: SchemaFile,
  {
    versions,
    normalize,
  }: { readonly versions: ReadonlyMap<SchemaFile, number>; readonly normalize: boolean | undefined },
): Submission {
  const imported = imports.map((one) => ({ name: one.name, subject: one.name, version: versions.get(one)! }))
  return { subject, type, text, references: [...references, ...imported], normalize }
}
