/** The settings of the container image while they are derived from its variables and mounted files. */
import { errorMessageOf } from '@ottla/base'
import { type Listener, resolveListeners } from '../listeners.ts'
import { BROKER_KEYS } from '../tables.ts'
import { items } from '../values.ts'

export interface ImageSources {
  readonly environment: { readonly [name: string]: string | undefined }
  /** The settings of the properties files, which variables override. */
  readonly ofFiles: { readonly [key: string]: string }
  /** The settings of the command line, which override variables. */
  readonly ofArguments: { readonly [key: string]: string }
  readonly foreignSettings: readonly string[]
  readonly hostName: string
  readonly exists: (path: string) => boolean
  readonly readText: (path: string) => string
}

export class Draft {
  readonly sources: ImageSources
  readonly settings: Record<string, string> = {}
  /** Users in the format of `--add-scram`. */
  readonly scramUsers: string[] = []
  /** The reasons why the broker must not start. They never contain the value of a variable. */
  readonly problems: string[] = []
  readonly warnings: string[] = []
  /** The variables that have been read, although they name no setting. */
  readonly used = new Set<string>()

  constructor(sources: ImageSources) {
    this.sources = sources
  }

  get values(): ReadonlyMap<string, string> {
    return new Map(Object.entries({ ...this.sources.ofFiles, ...this.settings, ...this.sources.ofArguments }))
  }

  /** The valid listeners. The others are reported when the configuration is loaded. */
  get listeners(): Listener[] {
    return resolveListeners({ values: this.values, hostName: this.sources.hostName }, [])
  }

  /** Each enabled mechanism of each SASL listener, with the name of its JAAS setting. */
  get mechanisms(): { listener: string; mechanism: string; key: string }[] {
    const { values } = this
    const setting = 'sasl.enabled.mechanisms'
    const withSasl = this.listeners.filter(({ securityProtocol }) => securityProtocol.startsWith('SASL'))
    return withSasl.flatMap(({ name: listener }) => {
      const prefix = `listener.name.${listener.toLowerCase()}.`
      const enabled = values.get(prefix + setting) ?? values.get(setting) ?? BROKER_KEYS.get(setting)!.defaultValue!
      return items(enabled).map((mechanism) => {
        return { listener, mechanism, key: `${prefix}${mechanism.toLowerCase()}.sasl.jaas.config` }
      })
    })
  }

  /** A derived value never replaces one that the user has set. If it comes from a variable, that is reported. */
  setDefault(key: string, value: string | undefined, { from = '' } = {}): void {
    if (value === undefined) return
    const own = this.values.get(key)
    if (own === undefined) this.settings[key] = value
    else if (own !== value && from !== '' && this.variable(from)) this.warnings.push(`${from} is overridden by ${key}`)
  }

  /**
   * Returns a variable that is not empty, or the contents of the file that NAME_FILE names, as for Docker's secrets.
   */
  variable(name: string): string | undefined {
    const { environment } = this.sources
    this.used.add(name).add(`${name}_FILE`)
    const path = environment[`${name}_FILE`]
    return (path ? this.read(path)?.replace(/[\r\n]+$/, '') : environment[name]) || undefined
  }

  read(path: string, failures = this.problems): string | undefined {
    try {
      return this.sources.readText(path)
    } catch (error) {
      failures.push(errorMessageOf(error))
      return undefined
    }
  }
}
