/**
 * Replaces the values in the settings of a broker that `config.providers` looks up. In Kafka a text stays as it is if its value cannot be
 * found, and would then be a password that everybody can guess. Here it stops the start.
 */
import {
  ConfigProviders,
  PropertiesError,
  type Property,
  ProviderSettingsError,
  type ProviderSources,
  parseProperties,
  variablesIn,
} from '@ottla/base'
import { ConfigError, type ConfigFile, type ConfigSources } from './load.ts'

type Given = Pick<ConfigSources, 'files'> & { readonly settings?: { readonly [name: string]: string } }
type Texts = ReadonlyMap<string, string>

const PROVIDERS = 'config.providers'

/** The same files and settings with the values that they name. Throws ConfigError. */
export function withProvidedValues<T extends Given>(given: T, sources: ProviderSources): T {
  const { files = [], settings = {} } = given
  const ofFiles = new Map(files.flatMap(({ text }) => entriesOf(text)))
  const ofSettings = new Map(Object.entries(settings))
  const all = new Map([...ofFiles, ...ofSettings])
  const providers = providersOf(all, sources)
  if (providers.names.length === 0) return given
  const problems: string[] = []
  const places = new Map(files.flatMap(placesOf))
  const changed = (texts: Texts): [string, string][] =>
    [...texts].flatMap(([name, text]): [string, string][] => {
      // The last value counts, and only that has to be found.
      if (all.get(name) !== text || variablesIn(text, providers.names).length === 0) return []
      const place = texts === ofFiles ? places.get(name)! : ''
      return [[name, providers.provided(text, { setting: `${name}${place}`, problems })]]
    })
  const [found, foundSettings] = [changed(ofFiles), changed(ofSettings)]
  if (problems.length > 0) throw new ConfigError(problems)
  // Values of files stay values of a file: what is given in another way wins over them.
  const more =
    found.length === 0 ? [] : [{ name: PROVIDERS, text: found.map(propertyOf).join(''), replacesValues: true as const }]
  return { ...given, files: [...files, ...more], settings: { ...settings, ...Object.fromEntries(foundSettings) } }
}

function placesOf({ name, text }: ConfigFile): [string, string][] {
  return propertiesOf(text).map(({ key, line }) => [key, ` (${name}, line ${line})`])
}

function entriesOf(text: string): [string, string][] {
  return propertiesOf(text).map(({ key, value }) => [key, value])
}

/** Of a file that cannot be parsed, the start tells what is wrong. */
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
