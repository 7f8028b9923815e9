/** Applies the options of `ottla setup update` to the description of a cluster. It is pure, and throws SetupError. */
import { errorMessageOf, isAddress, propertiesText } from '@ottla/base'
import { HOST_PORT_STEP, isEveryAddress, isSecret } from '@ottla/config'
import { AGREED_SETTINGS, checkSettingsOf, comparable, isFixed, OF_ONE_HOST } from './broker-settings.ts'
import { type Cluster, type Host, isHostName, PORTS } from './host-file.ts'
import { SetupError } from './setup-error.ts'
import { BROKER_JAAS, ownSettings, saslUserIn, serverProperties, settingsIn } from './system-files.ts'

type Pairs = readonly (readonly [name: string, value: string])[]

export interface Changes {
  readonly set?: Pairs
  readonly unset?: readonly string[]
  /** A properties file, such as a host's server.properties. Unlike `set`, it may have secrets. */
  readonly imported?: { readonly name: string; readonly text: string }
  /** The directory's earlier descriptions, whose values a host may still have. */
  readonly earlier?: readonly Cluster[]
  /** The only host for which `set`, `unset` and `imported` are meant. */
  readonly host?: string
  /** For each host, all its further names, with commas. */
  readonly names?: Pairs
  /** For each host, NAME[:PORT], or nothing. */
  readonly outside?: Pairs
  readonly adminPassword?: string
  /** Receives what the operator should know about a change that is accepted. */
  readonly note?: (text: string) => void
}

const PORT_MAX = 65_535
const PORT_RULE = `Each further broker of a host adds ${HOST_PORT_STEP} to its port`

export function withChanges(before: Cluster, changes: Changes): Cluster {
  const { set = [], unset = [], imported, adminPassword } = changes
  const only = changes.host === undefined ? null : hostNamed(before, changes.host).name
  if (only !== null && set.length + unset.length === 0 && imported === undefined)
    throw new SetupError('--host needs --set, --unset or --import')
  let cluster = withAddresses(before, changes)
  if (adminPassword !== undefined)
    cluster = { ...cluster, passwords: { ...cluster.passwords, admin: storable(adminPassword) } }
  if (imported !== undefined) cluster = withImport(cluster, { ...changes, ...imported, only })
  const names = set.map(([name]) => name.trim())
  for (const name of unset) {
    if (names.includes(name)) throw new SetupError(`${name} is in both --set and --unset`)
    checkIsSet(cluster, { name, only })
    cluster = withSetting(cluster, { name, value: null, only })
  }
  for (const [spaced, value] of set) {
    const name = spaced.trim()
    checkSettable(cluster, { name, value, only })
    cluster = withSetting(cluster, { name, value, only })
    for (const host of only === null ? cluster.hosts.filter((host) => has(host, name)) : [])
      changes.note?.(`${host.name} keeps its own ${name}. To remove that, pass: --host ${host.name} --unset ${name}`)
  }
  for (const host of cluster.hosts) checkSettingsOf({ cluster, host }, names)
  checkOutside(cluster)
  return cluster
}

export function hostNamed({ hosts }: Cluster, name: string): Host {
  const host = hosts.find((host) => host.name === name.trim().toLowerCase())
  if (host === undefined) throw new SetupError(`The cluster has no host ${name}`)
  return host
}

export function withHost(cluster: Cluster, name: string, fields: Partial<Host>): Cluster {
  return { ...cluster, hosts: cluster.hosts.map((host) => (host.name === name ? { ...host, ...fields } : host)) }
}

interface Setting {
  readonly name: string
  /** The host, or null for all. */
  readonly only: string | null
}

function withSetting(cluster: Cluster, { name, value, only }: Setting & { value: string | null }): Cluster {
  if (only !== null && value !== null && AGREED_SETTINGS.includes(name))
    throw new SetupError(`${name} must be the same on all hosts: omit --host`)
  const map = settingsIn((only === null ? cluster : hostNamed(cluster, only)).settings.join('\n'))
  if (value === null) map.delete(name)
  else map.set(name, value)
  const settings = Array.from(map, ([name, value]) => propertiesText({ [name]: value }).trimEnd())
  return only === null ? { ...cluster, settings } : withHost(cluster, only, { settings })
}

function has({ settings }: Cluster | Host, name: string): boolean {
  return settingsIn(settings.join('\n')).has(name)
}

function checkIsSet(cluster: Cluster, { name, only }: Setting): void {
  if (has(only === null ? cluster : hostNamed(cluster, only), name)) return
  const host = cluster.hosts.find((host) => has(host, name))
  if (has(cluster, name)) throw new SetupError(`${name} is set for all hosts: omit --host`)
  if (host !== undefined) throw new SetupError(`${name} is set for ${host.name}: pass --host ${host.name}`)
  throw new SetupError(`${name} is not set in this directory. To remove a hand edit, edit the file on the host`)
}

function checkSettable(cluster: Cluster, { name, value, only }: Setting & { value: string }): void {
  if (!isPlainName(name)) throw new SetupError('--set needs NAME=VALUE, with the name of one setting')
  if (isFixed(name, { cluster, host: only === null ? cluster.hosts[0]! : hostNamed(cluster, only) }))
    throw new SetupError(`--set cannot change ${name}, which the installation sets`)
  if (isSecret(name, value))
    throw new SetupError(
      `Other users can see a secret in --set. Put ${name} in a file, for "ottla setup update --import"`,
    )
}

/** A properties file ends a name at a space or a colon, and reads `#` as a comment. */
function isPlainName(name: string): boolean {
  return /^[^\s:=#!\\]+$/.test(name)
}

/** Takes each setting of the file that is a hand edit. The file's `node.id` says whose file it is. */
export function withImport(
  before: Cluster,
  {
    name: fileName,
    text,
    only = null,
    earlier = [],
    note,
  }: NonNullable<Changes['imported']> & Partial<Setting> & Pick<Changes, 'earlier' | 'note'>,
): Cluster {
  const found = importedSettings(fileName, text)
  const owner = ownerOf(before, { fileName, id: found.get('node.id')?.trim(), only })
  const file = { cluster: before, host: owner ?? before.hosts[0]! }
  const described = settingsIn(serverProperties(file))
  const given = [...earlier, before.origin ?? before].flatMap((cluster) =>
    cluster.hosts
      .filter(({ nodeId }) => nodeId === file.host.nodeId)
      .map((host) => settingsIn(serverProperties({ cluster, host }))),
  )
  let cluster = before
  for (const [name, value] of found) {
    const isSameAs = (settings: Map<string, string>) =>
      found.has('node.id') && settings.has(name) && meaningOf(name, value) === meaningOf(name, settings.get(name)!)
    if (isSameAs(described)) continue
    // The host has only not been given the later value yet.
    if (given.some(isSameAs)) {
      const advice = isFixed(name, file) ? '' : '. To go back to it, use --set'
      note?.(`${name} was not imported, because that is an earlier value of this directory${advice}`)
      continue
    }
    const credentials = name === BROKER_JAAS ? saslUserIn(value) : null
    if (credentials !== null) {
      const passwords = { ...cluster.passwords, broker: storable(credentials.password) }
      cluster = { ...cluster, brokerUser: storable(credentials.username), passwords }
    } else if (isFixed(name, file) || !isPlainName(name))
      note?.(`${name} was not imported, because the installation sets it. It stays a hand edit`)
    else {
      const isOwn = OF_ONE_HOST.includes(name) || (owner !== null && has(owner, name))
      const isShared = AGREED_SETTINGS.includes(name) && found.has('node.id')
      cluster = withSetting(cluster, {
        name,
        value,
        only: isShared ? null : (only ?? (isOwn ? (owner?.name ?? null) : null)),
      })
    }
  }
  for (const name of found.has('node.id') ? described.keys() : [])
    if (!found.has(name) && !Object.hasOwn(ownSettings(file), name))
      note?.(`${fileName} lacks ${name}, which stays set. To remove it, pass: --unset ${name}`)
  return cluster
}

function meaningOf(name: string, value: string): string {
  const credentials = name === BROKER_JAAS ? saslUserIn(value) : null
  return credentials === null ? comparable(name, value) : JSON.stringify(credentials)
}

function importedSettings(name: string, text: string): Map<string, string> {
  try {
    const settings = settingsIn(text)
    if (settings.size === 0) throw new Error('it has no settings')
    return settings
  } catch (error) {
    throw new SetupError(`Cannot import ${name}: ${errorMessageOf(error)}`)
  }
}

function ownerOf(
  cluster: Cluster,
  { fileName, id, only }: { fileName: string; id: string | undefined; only: string | null },
) {
  const named = only === null ? null : hostNamed(cluster, only)
  if (id === undefined) return named
  const owner = cluster.hosts.find(({ nodeId }) => `${nodeId}` === id)
  if (owner !== undefined && (named ?? owner) === owner) return owner
  throw new SetupError(`${fileName} has node.id=${id}, which is not the id of ${only ?? 'any host of this cluster'}`)
}

/** The file of the first users has no escapes. */
function storable(text: string): string {
  if (/^[^"\\\p{Cc}]+$/u.test(text)) return text
  throw new SetupError('A user or password in this directory must not be empty, or have a double quote or a backslash')
}

function withAddresses(before: Cluster, { names = [], outside = [] }: Changes): Cluster {
  let cluster = before
  for (const [option, pairs] of Object.entries({ names, outside })) {
    const hosts = pairs.map(([host]) => hostNamed(before, host).name)
    const twice = hosts.find((host, index) => hosts.indexOf(host) !== index)
    if (twice !== undefined) throw new SetupError(`--${option} names ${twice} twice`)
    for (const [index, [, value]] of pairs.entries()) {
      const text = value.trim().toLowerCase()
      cluster = withHost(
        cluster,
        hosts[index]!,
        option === 'names' ? { names: namesIn(text) } : { outside: outsideIn(text) },
      )
    }
  }
  return cluster
}

function namesIn(list: string): string[] {
  const names = list === '' ? [] : list.split(',').map((name) => name.trim())
  const wrong = names.find((name) => !(isHostName(name) || isAddress(name)) || isEveryAddress(name))
  if (wrong !== undefined) throw new SetupError(`"${wrong}" in --names is not a host name or an address. Give no port`)
  return [...new Set(names)]
}

function outsideIn(text: string): Host['outside'] {
  if (text === '') return null
  const [, name, port = PORTS.outside] = /^([^:]*)(?::([1-9]\d*))?$/.exec(text) ?? []
  if (!isHostName(name) || isEveryAddress(name) || Number(port) > PORT_MAX)
    throw new SetupError(`"${text}" in --outside is not NAME or NAME:PORT, with a host name or an IPv4 address`)
  return { name, port: Number(port) }
}

/** A client must reach every broker, each at an address of its own. */
function checkOutside(cluster: Cluster): void {
  if (cluster.hosts.every(({ outside }) => outside === null)) return
  const addresses = cluster.hosts.flatMap((host) => {
    const { name, outside } = host
    if (outside === null) throw new SetupError(`Outside clients must reach all hosts: pass --outside ${name}=ADDRESS`)
    const length = Number(settingsIn(serverProperties({ cluster, host })).get('brokers.per.host') ?? 1)
    if (outside.port + (length - 1) * HOST_PORT_STEP > PORT_MAX)
      throw new SetupError(`The outside port of ${name} is too high for ${length} brokers. ${PORT_RULE}`)
    return Array.from({ length }, (_, slot) => `${outside.name}:${outside.port + slot * HOST_PORT_STEP}`)
  })
  const twice = addresses.find((address, index) => addresses.indexOf(address) !== index)
  if (twice !== undefined) throw new SetupError(`Two brokers would have the outside address ${twice}. ${PORT_RULE}`)
}
