/**
 * Makes a new operator's directory from what root can read on the hosts. It has no CA's key, which no host has, so a
 * rotation must follow before a certificate can be issued.
 */
import { join } from 'node:path'
import { HOST_ID_STEP } from '@ottla/config'
import { allOf, certificatesIn, tlsOf } from './certificates.ts'
import { withImport } from './cluster-changes.ts'
import {
  type Certificates,
  type Cluster,
  DATABASE_FILES,
  FORMAT,
  type Host,
  type HostFile,
  PLAIN_HOST,
  PORTS,
  parseHostFile,
  revisionOf,
  SETTINGS_DIRECTORY,
} from './host-file.ts'
import { isOfCluster, readRecord } from './host-record.ts'
import type { AskBroker, Machine } from './machine.ts'
import { HOSTS_MIN } from './new-cluster.ts'
import { OperatorDirectory } from './operator-directory.ts'
import { without } from './rotation-rules.ts'
import { SetupError } from './setup-error.ts'
import { BROKER_SETTINGS, MARKER, settingsIn } from './system-files.ts'

/** Returns the file that this host has installed last. */
export async function exportHost(machine: Machine, askBroker: AskBroker): Promise<HostFile> {
  if (!machine.isRoot) throw new SetupError('Run this command as root', 'not-root')
  const recorded = readRecord(machine)?.file
  if (recorded !== undefined) return recorded
  const file = fromSystemFiles(machine)
  const { cluster, host, listener } = file
  // Only the brokers know the ids of the other hosts, one of which may be dead.
  const credentials = {
    mechanism: 'SCRAM-SHA-256',
    username: cluster.brokerUser,
    password: cluster.passwords.broker,
  } as const
  const answer = await askBroker(`${host.name}:${PORTS.clients}`, { login: credentials, tls: tlsOf(listener) })
  const others = (answer.type === 'answered' ? answer.brokers : [])
    .filter(({ nodeId }) => nodeId < HOST_ID_STEP && nodeId !== host.nodeId)
    .map(({ host, nodeId, rack = null }) => ({ name: host, nodeId, rack, ...PLAIN_HOST }))
  return { ...file, cluster: { ...cluster, hosts: [host, ...others] } }
}

/** A host that Ottla 1.1.0 has installed has no record of its file. */
function fromSystemFiles(machine: Machine): HostFile {
  const read = (path: string): string => {
    const text = machine.read(path)
    if (text !== null) return text
    throw new SetupError(
      `${path} does not exist. Run this command on a host that "ottla setup" has installed`,
      'missing-file',
    )
  }
  const [id = '', name = ''] = read(MARKER).trim().split(' ')
  const text = read(BROKER_SETTINGS)
  const settings = settingsIn(text)
  const store = settings.get('metadata.store')?.trim() ?? ''
  const endpoints = /^etcds:\/\/([^/]+)/.exec(store)?.[1]?.split(',')
  const files = Object.entries(DATABASE_FILES).flatMap(([option, file]) => {
    const content = machine.read(`${SETTINGS_DIRECTORY}/${file}`)
    return content === null ? [] : [[option, content]]
  })
  const admin = /name=admin,password=(.*)\]/.exec(read(`${SETTINGS_DIRECTORY}/users.scram`))?.[1]
  if (admin === undefined) throw new SetupError(`${SETTINGS_DIRECTORY}/users.scram lacks the user admin`)
  const pairAt = (prefix: string): Certificates => {
    const all = certificatesIn(read(`${SETTINGS_DIRECTORY}/${prefix}ca.pem`))
    // Beside the set-up's CA, any other is a hand edit.
    const own = allOf(all).filter((one) => isOfCluster(`${one}`, { cluster: { id } }))
    return { ca: own.join('') || all, identity: read(`${SETTINGS_DIRECTORY}/${prefix}broker.pem`) }
  }
  const listener = pairAt('')
  const hasCompanyCa = !isOfCluster(listener.ca, { cluster: { id } })
  const host = {
    name,
    nodeId: Number(settings.get('node.id')),
    rack: settings.get('broker.rack')?.trim() ?? null,
    ...PLAIN_HOST,
  }
  const plain: Cluster = {
    format: FORMAT,
    id,
    hosts: [host],
    etcdMembers: endpoints?.map((endpoint) => endpoint.replace(/:\d+$/, '')) ?? [],
    postgres: endpoints === undefined ? { url: store, files: Object.fromEntries(files) } : null,
    hasCompanyCa,
    settings: [],
    brokerUser: 'broker',
    formerBrokerUsers: [],
    passwords: { admin, broker: '' },
    history: [],
    origin: null,
  }
  const cluster = withImport(plain, { name: BROKER_SETTINGS, text })
  return {
    cluster,
    host: cluster.hosts[0]!,
    listener,
    etcd: hasCompanyCa && endpoints !== undefined ? pairAt('etcd-') : null,
  }
}

/** Completes a directory that has only the exported files. A host that has none gets its file from the rotation. */
export function recoverDirectory(machine: Machine, path: string): HostFile[] {
  const directory = new OperatorDirectory(machine, path)
  const names = machine.list(path).toSorted()
  if (names.includes('cluster.json'))
    throw new SetupError(
      `${path} already has cluster.json, and nothing was changed. Use a new directory`,
      'existing-file',
    )
  const exported = names
    .filter((name) => name.endsWith('.host'))
    .map((name) => {
      const text = directory.required(name)
      if (text === '')
        throw new SetupError(`${join(path, name)} is empty. Export it again, or delete it if its host is dead`)
      return parseHostFile(text, join(path, name))
    })
  if (exported.length === 0)
    throw new SetupError(`${path} has no file HOST.host. Write each host's with "ottla setup export"`, 'missing-file')
  const cluster = clusterOf(exported)
  // The hosts may be in the middle of a rotation.
  const union = (cas: readonly string[]) => cas.reduce((all, ca) => all + without(ca, all), '')
  const ca = union(exported.map(({ listener }) => listener.ca))
  const etcdCa = union(exported.flatMap(({ etcd }) => etcd?.ca ?? []))
  const hostFiles = cluster.hosts.flatMap((host): HostFile[] => {
    const file = exported.find((one) => one.host.name === host.name)
    if (file === undefined) return []
    return [{ cluster, host, listener: { ...file.listener, ca }, etcd: file.etcd && { ...file.etcd, ca: etcdCa } }]
  })
  const files = { 'ca.pem': ca, ...(etcdCa !== '' && { 'etcd-ca.pem': etcdCa }) }
  return directory.commit({ cluster, ca, authority: null, hostFiles: new Map() }, { cluster, hostFiles, files })
}

/** The newest revision counts. Without any, a setting that not all hosts have stays a hand edit. */
function clusterOf(exported: readonly HostFile[]): Cluster {
  const { cluster: newest, host } = exported.toSorted((a, b) => revisionOf(b.cluster) - revisionOf(a.cluster))[0]!
  for (const { cluster, host: other } of exported) {
    if (cluster.id !== newest.id) throw new SetupError(`${host.name} and ${other.name} belong to different clusters`)
    if (cluster.history.some(({ id }, index) => id !== newest.history[index]!.id))
      throw new SetupError(
        `${host.name} and ${other.name} have files from different copies of the directory. Delete one`,
      )
  }
  if (revisionOf(newest) > 0) return newest
  const all = [...exported.flatMap(({ cluster }) => cluster.hosts), ...exported.map((file) => file.host)]
  const hosts = [...new Map(all.map((one): [number, Host] => [one.nodeId, one])).values()].sort(
    (a, b) => a.nodeId - b.nodeId,
  )
  if (hosts.length < HOSTS_MIN || !newest.etcdMembers.every((member) => hosts.some(({ name }) => name === member)))
    throw new SetupError(
      'The files do not name all hosts. Export the other hosts too, or start the brokers and export again',
    )
  const settings = newest.settings.filter((line) => exported.every(({ cluster }) => cluster.settings.includes(line)))
  return { ...newest, hosts, settings }
}
