/**
 * Resolves `config.providers` variables in a broker's settings. Kafka leaves an unresolved variable as literal text,
 * which could become a password that anyone can guess. Ottla fails to start instead.
 */
import {
  ConfigProviders,
  namesProvider,
  PropertiesError,
  type Property,
  ProviderSettingsError,
  type ProviderSources,
  parseProperties,
  variablesIn,
} from '@ottla/base'
import type { BrokerConfig } from './broker-config.ts'
import { PREFIX } from './listener-settings.ts'
import { ConfigError, type ConfigFile, type ConfigSources } from './load.ts'

type Given = Pick<ConfigSources, 'files'> & { readonly settings?: { readonly [name: string]: string } }
type Texts = ReadonlyMap<string, string>

const PROVIDERS = 'config.providers'

/** Returns the same files and settings with their variables resolved. Throws ConfigError. */
export function withProvidedValues<T extends Given>(given: T, sources: ProviderSources): T {
  const { files = [], settings = {} } = given
  const ofFiles = new Map(files.flatMap(({ text }) => entriesOf(text)))
  const ofSettings = new Map(Object.entries(settings))
  const all = new Map([...ofFiles, ...ofSettings])
  const providers = providersOf(all, sources)
  if (providers.names.length === 0) return given
  const problems: string[] = []
  const origins = new Map(files.flatMap(originsOf))
  const changed = (texts: Texts): [string, string][] =>
    [...texts].flatMap(([name, text]): [string, string][] => {
      // Only the last value of a setting takes effect, so earlier values need not be resolved.
      if (all.get(name) !== text || variablesIn(text, providers.names).length === 0) return []
      const origin = texts === ofFiles ? origins.get(name)! : ''
      return [[name, providers.provided(text, { setting: `${name}${origin}`, problems })]]
    })
  const [found, foundSettings] = [changed(ofFiles), changed(ofSettings)]
  if (problems.length > 0) throw new ConfigError(problems)
  // Values that are resolved from a file's variables retain file-level precedence, so that other sources still override
  // them.
  const more =
    found.length === 0 ? [] : [{ name: PROVIDERS, text: found.map(propertyOf).join(''), replacesValues: true as const }]
  return { ...given, files: [...files, ...more], settings: { ...settings, ...Object.fromEntries(foundSettings) } }
}

/** The dynamic settings of a listener that are read together. */
export interface ListenerSecrets {
  readonly listener: string
  readonly layer: 'ssl' | 'sasl'
}

/** Returns the resolved values of those dynamic settings that have variables. Throws ConfigError. */
export function providedSecrets(
  config: BrokerConfig,
  { listener, layer }: ListenerSecrets,
  sources: ProviderSources,
): Texts {
  const prefix = `${PREFIX}${listener.toLowerCase()}.`
  const stored = [...(config.hasDynamicListeners ? config.storedListenerSettings : [])].filter(
    ([name, text]) =>
      name.startsWith(prefix) && name.startsWith(`${prefix}ssl.`) === (layer === 'ssl') && namesProvider(text),
  )
  if (stored.length === 0) return new Map()
  const providers = providersOf(config.providerSettings, sources)
  const problems = stored
    .filter(([, text]) => namesProvider(text, { except: providers.names }))
    .map(([name]) => `${name} refers to a provider that is not in ${PROVIDERS} of the broker's file`)
  const values = new Map(stored.map(([setting, text]) => [setting, providers.provided(text, { setting, problems })]))
  if (problems.length > 0) throw new ConfigError(problems)
  return values
}

function originsOf({ name, text }: ConfigFile): [string, string][] {
  return propertiesOf(text).map(({ key, line }) => [key, ` (${name}, line ${line})`])
}

function entriesOf(text: string): [string, string][] {
  return propertiesOf(text).map(({ key, value }) => [key, value])
}

/**
 * Parses a properties file. Syntax errors are ignored here, because they are reported when the configuration is loaded.
 */
function propertiesOf(text: string): readonly Property[] {
  try {
    return parseProperties(text)
  } catch (error) {
    if (!(error instanceof PropertiesError)) throw error
    return []
  }
}

function providersOf(all: Texts, sources: ProviderSources): ConfigProviders {
  try {
    return new ConfigProviders(all, sources)
  } catch (error) {
    if (!(error instanceof ProviderSettingsError)) throw error
    throw new ConfigError([error.message])
  }
}

function propertyOf([name, value]: readonly [string, string]): string {
  const escapes: Readonly<Record<string, string>> = { '\\': '\\\\', '\n': '\\n', '\r': '\\r', '\t': '\\t', '\f': '\\f' }
  return `${name}=${value.replace(/[\\\n\r\t\f]/g, (character) => escapes[character]!).replace(/^ /, '\\ ')}\n`
}
