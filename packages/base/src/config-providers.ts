/**
 * Resolves variables in settings, as Kafka's `config.providers` do, so that a configuration file need not contain
 * passwords:
 *
 *   ${file:/etc/ottla/users.properties:alice}   the value of `alice` in a properties file
 *   ${directory:/run/secrets:alice}             the content of the file `alice` in a directory
 *   ${env:ALICE}                                an environment variable
 */
import { isAbsolute, normalize, sep } from 'node:path'
import { JavaPatternError, javaPattern } from './java-pattern.ts'
import { parseProperties } from './properties.ts'
import { decodeProperties, decodeText } from './text-file-decoding.ts'

export interface ProviderSources {
  /** Reads a file. Throws a descriptive error if the file cannot be read. */
  readonly readFile: (path: string) => Buffer
  readonly environment: { readonly [name: string]: string | undefined }
}

/** Thrown if the settings of a config provider are invalid. */
export class ProviderSettingsError extends Error {
  override readonly name = 'ProviderSettingsError'
}

/** Looks up the value of a variable. Returns null if there is none, and throws a descriptive error on failure. */
type Provider = (path: string, key: string) => string | null

/** Matches a variable, which consists of a provider name, an optional path, and a key. */
const VARIABLE = /\$\{([^}]*?):(?:([^}]*?):)?([^}]*?)\}/g
const PROVIDERS = 'config.providers'

export class ConfigProviders {
  readonly #providers: ReadonlyMap<string, Provider>

  /**
   * `settings` contains `config.providers`, and each provider's settings under that prefix. Throws
   * ProviderSettingsError.
   */
  constructor(settings: ReadonlyMap<string, string>, sources: ProviderSources) {
    const names = listOf(settings.get(PROVIDERS))
    this.#providers = new Map(names.map((name) => [name, providerOf(name, settings, sources)]))
  }

  get names(): string[] {
    return [...this.#providers.keys()]
  }

  /**
   * Returns the text with its variables resolved. For each unresolved variable, adds a message that names the setting
   * to `problems`.
   */
  provided(text: string, { setting, problems }: { readonly setting: string; readonly problems: string[] }): string {
    return text.replace(VARIABLE, (variable, provider: string, path: string | undefined, key: string) => {
      const find = this.#providers.get(provider)
      if (find === undefined) return variable
      try {
        const value = find(path ?? '', key)
        if (value !== null) return value
        problems.push(`Cannot resolve ${variable} in ${setting}`)
      } catch (error) {
        problems.push(`Cannot resolve ${variable} in ${setting}: ${(error as Error).message}`)
      }
      return ''
    })
  }
}

/** Returns the variables in `text` that refer to one of the given providers. */
export function variablesIn(text: string, providers: readonly string[]): string[] {
  return Array.from(text.matchAll(VARIABLE))
    .filter(([, provider]) => providers.includes(provider!))
    .map(([variable]) => variable)
}

/** Whether the text contains a variable of any provider, except the given ones. */
export function namesProvider(text: string, { except = [] }: { readonly except?: readonly string[] } = {}): boolean {
  return text.matchAll(VARIABLE).some(([, provider]) => /^[\w.-]+$/.test(provider!) && !except.includes(provider!))
}

function listOf(text = ''): string[] {
  const items = text.split(',').map((item) => item.trim())
  return items.filter((item) => item !== '')
}

function providerOf(
  name: string,
  settings: ReadonlyMap<string, string>,
  { readFile, environment }: ProviderSources,
): Provider {
  const setting = (what: string): string | null => settings.get(`${PROVIDERS}.${name}.${what}`)?.trim() || null
  const className = setting('class')
  const allowed = (path: string): string => allowedPath(path, listOf(setting('param.allowed.paths') ?? ''))
  switch (className?.slice(className.lastIndexOf('.') + 1)) {
    case 'FileConfigProvider':
      return (path, key) => {
        const entries = parseProperties(decodeProperties(readFile(allowed(path)), path))
        return entries.findLast((one) => one.key === key)?.value ?? null
      }
    case 'DirectoryConfigProvider':
      return (path, key) => {
        if (key.includes('/') || key.includes(sep)) throw new Error('the file name must not contain a directory')
        const file = `${allowed(path)}/${key}`
        return decodeText(readFile(file), file).replace(/\r?\n$/, '')
      }
    case 'EnvVarConfigProvider': {
      const pattern = allowedNames(setting('param.allowlist.pattern') ?? '.*', `${PROVIDERS}.${name}`)
      return (_, key) => (pattern.test(key) ? (environment[key] ?? null) : null)
    }
    default:
      return () => {
        const known = 'the supported providers are FileConfigProvider, DirectoryConfigProvider and EnvVarConfigProvider'
        throw new Error(`${PROVIDERS}.${name}.class=${className ?? ''} is not supported; ${known}`)
      }
  }
}

function allowedNames(pattern: string, provider: string): RegExp {
  try {
    return javaPattern(pattern, { isWhole: true })
  } catch (error) {
    if (!(error instanceof JavaPatternError)) throw error
    throw new ProviderSettingsError(`Cannot use ${provider}.param.allowlist.pattern: ${error.message}`)
  }
}

function allowedPath(path: string, allowed: readonly string[]): string {
  const whole = normalize(path)
  const isAllowed = allowed.some((one) => isAbsolute(one) && `${whole}${sep}`.startsWith(`${normalize(one)}${sep}`))
  if (allowed.length > 0 && !isAllowed) throw new Error('the path is not in allowed.paths')
  return whole
}
