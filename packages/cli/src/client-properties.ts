/** Reads a Kafka client properties file. As in Kafka, `config.providers` resolves references to external values. */
import { type ConfigProviders, decodeText, errorMessageOf, type Property, parseProperties } from '@ottla/base'
import { UsageError } from './arguments.ts'
import type { CommandContext } from './context.ts'

/**
 * `get` throws UsageError if the value cannot be resolved. Values are resolved only on access, because an application's file may contain
 * unrelated settings that cannot be resolved here.
 */
export type ClientProperties = Pick<ReadonlyMap<string, string>, 'get' | 'keys'>

/** Reads the properties file. Rejects with UsageError if it cannot be read. */
export async function clientProperties(context: CommandContext, path: string): Promise<ClientProperties> {
  const { disk, environment = {} } = context
  const values = new Map(propertiesOf(disk, path).map(({ key, value }) => [key, value.trim()]))
  if (!values.has('config.providers')) return values
  const base = await import('@ottla/base')
  const readFile = (file: string): string => decodeText(disk.readFile(file)).text
  try {
    const providers = new base.ConfigProviders(values, { readFile, environment })
    return { keys: () => values.keys(), get: (name) => provided(providers, name, { text: values.get(name), path }) }
  } catch (error) {
    if (!(error instanceof base.ProviderSettingsError)) throw error
    throw new UsageError(`${error.message} (${path})`)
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

function propertiesOf(disk: CommandContext['disk'], path: string): readonly Property[] {
  try {
    return parseProperties(decodeText(disk.readFile(path)).text)
  } catch (error) {
    throw new UsageError(`Cannot read the client settings in ${path}: ${errorMessageOf(error)}`)
  }
}
