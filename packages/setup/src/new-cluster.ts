/** Turns the options of `ottla setup create` into the description of a cluster. It writes nothing. */
import { errorMessageOf, systemRandom } from '@ottla/base'
import { HOST_ID_STEP, isEveryAddress, isLoopback, parseMetadataStore } from '@ottla/config'
import { certificatesIn } from './certificates.ts'
import { type Changes, withChanges } from './cluster-changes.ts'
import {
  type Cluster,
  DATABASE_FILES,
  FORMAT,
  type Host,
  isHostName,
  PLAIN_HOST,
  SETTINGS_DIRECTORY,
} from './host-file.ts'
import type { Machine } from './machine.ts'
import { SetupError } from './setup-error.ts'

export interface ClusterOptions extends Pick<Changes, 'set' | 'names' | 'outside'> {
  readonly racks?: string
  readonly postgres?: string
  readonly certificates?: string
}

/** Fewer hosts cannot lose one and keep two replicas. It is also the size of etcd. */
export const HOSTS_MIN = 3
const PASSWORD_BYTES = 24
const ID_BYTES = 8

/** Throws SetupError. */
export function newCluster(machine: Machine, names: string, options: ClusterOptions): Cluster {
  const hosts = hostsOf(names, { racks: options.racks, firstId: 1 })
  if (hosts.length < HOSTS_MIN)
    throw new SetupError(`A cluster needs at least ${HOSTS_MIN} hosts, so that it can lose one`)
  const cluster: Cluster = {
    format: FORMAT,
    id: random(ID_BYTES),
    hosts,
    etcdMembers: options.postgres === undefined ? acrossRacks(hosts).slice(0, HOSTS_MIN) : [],
    postgres: options.postgres === undefined ? null : databaseOf(machine, options.postgres),
    hasCompanyCa: options.certificates !== undefined,
    settings: [],
    brokerUser: 'broker',
    formerBrokerUsers: [],
    passwords: newPasswords(),
    history: [],
    origin: null,
  }
  return revised(withChanges(cluster, options), null)
}

/** Appends a revision to the history. */
export function revised(cluster: Cluster, earlierSettings: readonly string[] | null): Cluster {
  return { ...cluster, history: [...cluster.history, { id: random(ID_BYTES), earlierSettings }] }
}

export function newPasswords(): Cluster['passwords'] {
  return { admin: random(PASSWORD_BYTES), broker: random(PASSWORD_BYTES) }
}

export function random(bytes: number): string {
  return systemRandom.bytes(bytes).toString('hex')
}

/** Numbers the hosts of a comma-separated list from `firstId`. Throws SetupError. */
export function hostsOf(list: string, { racks, firstId }: { racks: string | undefined; firstId: number }): Host[] {
  const itemsOf = (text: string): string[] => text.split(',').map((item) => item.trim())
  const names = itemsOf(list.toLowerCase())
  const rackNames = racks === undefined ? null : itemsOf(racks)
  if (firstId + names.length > HOST_ID_STEP) throw new SetupError(`A cluster has at most ${HOST_ID_STEP - 1} hosts`)
  if (rackNames !== null && (rackNames.length !== names.length || rackNames.includes('')))
    throw new SetupError(`--racks needs one name for each of the ${names.length} hosts`)
  return names.map((name, index) => {
    if (!isHostName(name))
      throw new SetupError(`"${name}" is not a host name or an IPv4 address. Give no port, and use a name for IPv6`)
    if (isLoopback(name) || isEveryAddress(name)) throw new SetupError(`Other machines cannot reach a host at ${name}`)
    if (names.indexOf(name) !== index) throw new SetupError(`The host ${name} is listed twice`)
    return { name, nodeId: firstId + index, rack: rackNames?.[index] ?? null, ...PLAIN_HOST }
  })
}

/** Returns the first host of each rack, then the second of each, and so on. */
function acrossRacks(hosts: readonly Host[]): string[] {
  const placeInRack = (host: Host): number => hosts.filter(({ rack }) => rack === host.rack).indexOf(host)
  return hosts.toSorted((a, b) => placeInRack(a) - placeInRack(b)).map(({ name }) => name)
}

/** Reads the files that the URL names, and replaces their paths with those on a host. */
export function databaseOf(machine: Machine, url: string): NonNullable<Cluster['postgres']> {
  if (!/^postgres(ql)?:/.test(url)) throw new SetupError('Invalid --postgres: expected postgres://user@host/database')
  let location: ReturnType<typeof parseMetadataStore>
  try {
    location = parseMetadataStore(url)
  } catch (error) {
    throw new SetupError(`Invalid --postgres: ${errorMessageOf(error)}`)
  }
  if (location.type === 'postgres' && location.password !== null && 'text' in location.password)
    throw new SetupError('Other users can see a password in --postgres. Put it in a file, and add password-file=FILE')
  const files: Record<string, string> = {}
  const onHosts = url.replaceAll(/(?<=[?&])([\w-]+)=([^&]*)/g, (pair, option: string, value: string) => {
    if (!Object.hasOwn(DATABASE_FILES, option) || pair === 'sslrootcert=system') return pair
    const path = decodeURIComponent(value)
    const text = machine.read(path)
    if (text === null) throw new SetupError(`The file ${path} does not exist (${option} in --postgres)`, 'missing-file')
    files[option] = option === 'sslrootcert' ? certificatesIn(text) : text
    if (files[option].trim() === '')
      throw new SetupError(`The file ${path} is empty or invalid (${option} in --postgres)`)
    return `${option}=${SETTINGS_DIRECTORY}/${DATABASE_FILES[option]}`
  })
  return { url: onHosts, files }
}
