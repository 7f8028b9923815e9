/** The rules for the broker settings in a cluster's description. */
import { errorMessageOf } from '@ottla/base'
import { BROKER_KEYS, type BrokerConfig, canonical, items, loadConfig } from '@ottla/config'
import type { HostFile } from './host-file.ts'
import { SetupError } from './setup-error.ts'
import { ownSettings, serverProperties } from './system-files.ts'

type Described = Pick<HostFile, 'cluster' | 'host'>

/** A broker with another value would expose data that the others protect, or reject clients that they accept. */
export const AGREED_SETTINGS: readonly string[] = [
  'authorizer.class.name',
  'super.users',
  'allow.everyone.if.no.acl.found',
  'sasl.enabled.mechanisms',
  ...BROKER_KEYS.keys().filter((name) => name.startsWith('audit.')),
]
/** Their values name a host or its place. */
export const OF_ONE_HOST: readonly string[] = ['advertised.listeners', 'broker.rack']
/** The unit's own arguments would override these settings. */
const SET_BY_UNIT = ['log.dirs', 'log.dir', 'cluster.id.file']
/** The operator may add items to these lists of the installation, but must keep its own. */
const LISTS = [
  'listeners',
  'advertised.listeners',
  'listener.security.protocol.map',
  'sasl.enabled.mechanisms',
  'super.users',
]

/** Whether only the installation decides this setting. */
export function isFixed(name: string, file: Described): boolean {
  if (SET_BY_UNIT.includes(name)) return true
  return Object.hasOwn(ownSettings(file), name) && !LISTS.includes(name) && name !== 'min.insync.replicas'
}

/** Returns a text that is equal for all spellings of a value, and for the default if there is no value. */
export function comparable(name: string, value: string | null | undefined): string {
  const key = BROKER_KEYS.get(name)
  const text = (value ?? key?.defaultValue ?? '').trim()
  if (key?.type === 'list' || name === 'super.users') return itemsOf(name, text).toSorted().join()
  return key === undefined ? text : canonical(key, text)
}

function itemsOf(name: string, text: string): string[] {
  return [...new Set(items(name === 'super.users' ? text.replaceAll(';', ',') : text))].filter((item) => item !== '')
}

/** Returns a further problem of settings with which a broker would start. */
type Check = (config: BrokerConfig, ignored: readonly { key: string; reason: string }[]) => string | null

/** Returns why a broker would not start with this file, or null. */
export function settingsProblem(file: { name: string; text: string }, check?: Check) {
  try {
    const { config, ignored } = loadConfig({ files: [file] })
    return check?.(config, ignored) ?? null
  } catch (error) {
    return errorMessageOf(error)
  }
}

/** Throws SetupError unless the host's broker would start, use the settings in `names`, and serve the installation. */
export function checkSettingsOf(file: Described, names: readonly string[]): void {
  const own = ownSettings(file)
  const check: Check = (config, ignored) => {
    const useless = ignored.find(({ key }) => names.includes(key))
    if (useless !== undefined) return `A broker would ignore ${useless.key}: ${useless.reason}`
    for (const name of LISTS) {
      const lost = itemsOf(name, own[name] ?? '').find((item) => !itemsOf(name, config.text(name) ?? '').includes(item))
      if (lost !== undefined) return `On ${file.host.name}, ${name} must keep ${lost}`
    }
    return null
  }
  const problem = settingsProblem({ name: `the settings of ${file.host.name}`, text: serverProperties(file) }, check)
  if (problem !== null) throw new SetupError(problem.replaceAll(/, line \d+\)/g, ')'))
}
