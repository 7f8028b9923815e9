/** Adds, removes and renames the hosts of a cluster's description. It is pure, and throws SetupError. */
import { hostNamed, withHost } from './cluster-changes.ts'
import type { Cluster, Host } from './host-file.ts'
import { HOSTS_MIN, hostsOf } from './new-cluster.ts'
import { SetupError } from './setup-error.ts'

export interface HostChanges {
  /** With commas. */
  readonly removeHosts?: string
  /** A machine with another name or address takes the id of a dead one, and its place in etcd. */
  readonly replaceHost?: readonly [dead: string, next: string]
}

/** A host that the description already lists keeps its id. */
export function withAddedHosts(
  before: Cluster,
  { list, racks }: { readonly list: string; readonly racks?: string },
): { cluster: Cluster; added: Host[] } {
  const hasRacks = before.hosts.some(({ rack }) => rack !== null)
  if (hasRacks !== (racks !== undefined))
    throw new SetupError(hasRacks ? 'This cluster has racks: pass --racks' : 'This cluster has no racks')
  const firstId = Math.max(...before.hosts.map(({ nodeId }) => nodeId)) + 1
  const known = (host: Host): Host => before.hosts.find(({ name }) => name === host.name) ?? host
  const added = hostsOf(list, { racks, firstId }).map(known)
  return { cluster: { ...before, hosts: [...new Set([...before.hosts, ...added])] }, added }
}

export function withHostChanges(before: Cluster, { removeHosts, replaceHost }: HostChanges): Cluster {
  const removed = removeHosts?.split(',').map((name) => hostNamed(before, name)) ?? []
  const member = removed.find(({ name }) => before.etcdMembers.includes(name))
  if (member !== undefined)
    throw new SetupError(`${member.name} runs etcd, so another machine must take its place: see --replace-host`)
  const cluster = { ...before, hosts: before.hosts.filter((host) => !removed.includes(host)) }
  if (removed.length > 0 && cluster.hosts.length < HOSTS_MIN)
    throw new SetupError(`A cluster needs at least ${HOSTS_MIN} hosts, so that it can lose one`)
  return replaceHost === undefined ? cluster : withReplacedHost(cluster, replaceHost)
}

function withReplacedHost(before: Cluster, [deadName, nextName]: NonNullable<HostChanges['replaceHost']>): Cluster {
  const dead = hostNamed(before, deadName)
  const [next, ...more] = hostsOf(nextName, { racks: undefined, firstId: dead.nodeId })
  const { name } = next!
  if (more.length > 0) throw new SetupError('--replace-host needs OLD=NEW, with one host on each side')
  if (before.hosts.some((host) => host.name === name)) throw new SetupError(`The cluster already has a host ${name}`)
  // A name in etcd must lead to one host only.
  const hosts = before.hosts.map((host) => ({ ...host, formerNames: host.formerNames.filter((one) => one !== name) }))
  const etcdMembers = before.etcdMembers.map((member) => (member === dead.name ? name : member))
  const formerNames = [...dead.formerNames.filter((one) => one !== name), dead.name]
  return withHost({ ...before, hosts, etcdMembers }, dead.name, { name, formerNames })
}
