/** Reads a Kafka client properties file. As in Kafka, `config.providers` resolves references to external values. */
import {
  type ConfigProviders,
  decodeAscii,
  decodeProperties,
  errorMessageOf,
  parseProperties,
  readSmallFile,
} from '@ottla/base'
import { UsageError } from '../arguments/arguments.ts'
import type { CommandContext } from '../context.ts'
import { isOfLibrdkafka, translated, withWrittenNames } from './librdkafka-names.ts'

type Entry = ReturnType<typeof parseProperties>[number]

export interface ClientProperties {
  /**
   * Returns a setting by Java's name, which the file may also have under librdkafka's. Throws UsageError if the value
   * cannot be resolved. Values are resolved only on access, because an application's file may contain unrelated
   * settings that cannot be resolved here.
   */
  get(name: string): string | undefined
  /** Like `get`, but does not resolve references to external values. */
  peek(name: string): string | undefined
  keys(): Iterable<string>
  /** The settings as they are written, including repeated names. */
  readonly entries: readonly Entry[]
  /** Rewrites an error message about Java's settings with the names that the file uses. */
  inWrittenNames(message: string): string
}

export interface PropertiesFile {
  readonly path: string
  readonly values: ClientProperties
}

/**
 * Reads the properties file, if there is one, and applies the overrides. Rejects with UsageError if it cannot be read.
 */
export async function clientProperties(
  context: CommandContext,
  path: string | null,
  { overrides = [] }: { readonly overrides?: readonly (readonly [string, string])[] } = {},
): Promise<ClientProperties> {
  const { disk, environment = {} } = context
  const entries = path === null ? [] : entriesOf(disk, path)
  const source = path ?? 'the options'
  const values = new Map([...entries.map(({ key, value }) => [key, value] as const), ...overrides])
  const readText = (file: string): string => decodeAscii(readSmallFile(disk, file))
  const namesIn = (directory: string): string[] | null => {
    try {
      // A removed certificate often leaves a dangling link.
      return disk.list(directory).flatMap(({ name }) => (disk.exists(`${directory}/${name}`) ? [name] : []))
    } catch {
      // Reading it as a file reports the reason.
      return null
    }
  }
  const written = (name: string): string | undefined => values.get(name)
  const resolvedBy = (get: typeof written): ClientProperties => ({
    get: (name) => translated(name, { get, readText, namesIn }),
    peek: (name) => translated(name, { get: written, readText, namesIn }),
    keys: () => values.keys(),
    entries,
    inWrittenNames: (message) => withWrittenNames(message, written),
  })
  if (!values.has('config.providers')) return resolvedBy(written)
  const base = await import('@ottla/base')
  try {
    const providers = new base.ConfigProviders(values, { readFile: (file) => readSmallFile(disk, file), environment })
    return resolvedBy((name) => provided(providers, name, { text: values.get(name), path: source }))
  } catch (error) {
    if (!(error instanceof base.ProviderSettingsError)) throw error
    throw new UsageError(`${error.message} (${source})`)
  }
}

function provided(
  providers: ConfigProviders,
  name: string,
  { text, path }: { readonly text: string | undefined; readonly path: string },
): string | undefined {
  if (text === undefined) return undefined
  const problems: string[] = []
  const value = providers.provided(text, { setting: `${name} (${path})`, problems })
  if (problems.length > 0) throw new UsageError(problems.join('\n'))
  return value
}

function entriesOf(disk: CommandContext['disk'], path: string): Entry[] {
  try {
    // Doubling the backslashes in librdkafka's settings makes the parser keep them. Inline PEM may continue on the next
    // line.
    const text = decodeProperties(readSmallFile(disk, path), 'the file').replaceAll(
      /^[ \t]*([\w.]+)[ \t]*=.*$/gm,
      (line, name: string) => (isOfLibrdkafka(name) && !name.endsWith('.pem') ? line.replaceAll('\\', '\\\\') : line),
    )
    return parseProperties(text).map((entry) => ({ ...entry, value: entry.value.trim() }))
  } catch (error) {
    throw new UsageError(`Cannot read the client settings in ${path}: ${errorMessageOf(error)}`)
  }
}
