/** The checks of `ottla setup install` before a host's first start. None of them changes anything. */
import { join } from 'node:path'
import { isAddress, parseProperties } from '@ottla/base'
import { isLoopback } from '@ottla/config'
import { tlsOf, UNTRUSTED } from './certificates.ts'
import { hasEtcdData } from './etcd-data.ts'
import { RESPONSE_MS_MAX } from './etcd-members.ts'
import { type Certificates, certificateNamesOf, type HostFile, PORTS } from './host-file.ts'
import type { BrokerView, Machine, Target } from './machine.ts'
import type { Service } from './services.ts'
import { ETCD_DATA, isEtcdMember, peerUrlOf } from './system-files.ts'

interface Inspected extends Target {
  readonly ottla: Service
  readonly etcd: Service
  /** Whether no earlier run has written a file. */
  readonly isFirstRun: boolean
  /** The answer of another host's broker. */
  readonly running: BrokerView | undefined
}

export const DATA = '/var/lib/ottla'
/** An earlier unit has kept the data here. */
const PRIVATE_DATA = '/var/lib/private/ottla'
const IDENTITY = `${DATA}-identity`
/** The broker writes this file when it first joins its cluster. */
export const CLUSTER_ID_FILE = `${IDENTITY}/cluster.id`
const FREE_BYTES_MIN = 2 ** 30
const CLOCK_SKEW_SECONDS_MAX = 30
/** The address of the etcd that Debian's package starts. */
const PACKAGED_ETCD = `http://127.0.0.1:${PORTS.etcdClients}`
/** The state of a listening socket in /proc/net/tcp. */
const LISTEN = '0A'

const CLOUD_INIT = '/etc/cloud/cloud.cfg'
const CLOUD_USER_DATA = '/var/lib/cloud/instance/cloud-config.txt'
const CLOUD_PAGE = 'docs/operate/cloud-machines.md'

const addingName = ({ host }: HostFile, name: string) =>
  `ottla setup update DIRECTORY --names ${host.name}=${[...host.names, name]}`
const unresolved = (name: string) => `The name ${name} does not resolve. Add it to DNS or to /etc/hosts`
const foreign = (path: string) =>
  `${path} has data that may belong to another cluster or broker. If nothing needs it, move it away`

/** Throws with all problems. Each check returns its problems, and reports what is only a warning itself. */
export async function checkHost(host: Inspected): Promise<void> {
  const own = await checkOwnName(host)
  const checks = [
    checkOtherNames,
    checkServices,
    checkPorts,
    checkDisk,
    checkData,
    checkOtherHosts,
    checkNtp,
    checkSourceAddress,
    checkCloudInit,
  ]
  // With another host's file, the other findings would only mislead.
  const problems = own.length > 0 ? own : (await Promise.all(checks.map((check) => check(host)))).flat()
  if (problems.length > 0) throw new Error(problems.join('\n'))
}

/** Throws if there is data below the root, because a later run takes all data below a marker for its own. */
export function checkStaging({ machine, root }: Target): void {
  for (const path of [DATA, PRIVATE_DATA, IDENTITY, ETCD_DATA].map((path) => join(root, path)))
    if (hasData(machine, path)) throw new Error(foreign(path))
}

async function checkOwnName({ machine, file }: Inspected): Promise<string[]> {
  const { name, names } = file.host
  const addresses = await machine.resolve(name)
  if (addresses.length === 0) return [unresolved(name)]
  const loopback = addresses.find(isLoopback)
  if (loopback !== undefined)
    return [`${name} resolves to ${loopback}, which other hosts cannot reach. Correct that line of /etc/hosts`]
  const isLocal = (address: string) => !isLoopback(address) && machine.addresses().includes(address)
  if ((await addressesOf(machine, [name, ...names])).some(isLocal)) return []
  const ifNat = `If NAT leads that address here, add this machine's own: ${addingName(file, 'ADDRESS')}`
  return [
    `This file is for ${name}, but ${addresses[0]} is not an address of this machine. Use this host's file. ${ifNat}`,
  ]
}

/** etcd accepts a peer only from an address that the peer's certificate names. */
async function checkSourceAddress({ machine, file }: Inspected): Promise<string[]> {
  if (!isEtcdMember(file)) return []
  const named = await addressesOf(machine, certificateNamesOf(file.host))
  for (const peer of file.cluster.etcdMembers.filter((name) => name !== file.host.name)) {
    const sources = await Promise.all((await machine.resolve(peer)).map((address) => machine.sourceAddress(address)))
    const source = sources.find((address) => address !== null)
    if (source === undefined || sources.some((address) => named.includes(address!))) continue
    const problem = `This machine connects to ${peer} from ${source}, which its certificate lacks, so etcd would reject it`
    return [`${problem}. Add that address: ${addingName(file, source)}`]
  }
  return []
}

async function checkCloudInit(host: Inspected): Promise<string[]> {
  const { machine, file } = host
  const hosts = machine.read('/etc/hosts') ?? ''
  const further = machine.list(`${CLOUD_INIT}.d`).filter((name) => name.endsWith('.cfg'))
  const paths = [CLOUD_INIT, ...further.toSorted().map((name) => `${CLOUD_INIT}.d/${name}`), CLOUD_USER_DATA]
  const values = paths.flatMap((path) => machine.read(path)?.match(/(?<=^manage_etc_hosts: *["']?)\w+/m) ?? [])
  // cloud-init's template names the option, wherever it was set.
  const isManaged = values.length === 0 ? hosts.includes('manage_etc_hosts') : !/^(false|no|off)$/i.test(values.at(-1)!)
  if (!isManaged || file.cluster.hosts.every(({ name }) => isAddress(name))) return []
  const advice = `Set "manage_etc_hosts: false" in the machine's user data, or see ${CLOUD_PAGE}`
  return warning(
    host,
    `cloud-init will rewrite /etc/hosts at the next boot, and the hosts may lose each other. ${advice}`,
  )
}

async function checkOtherNames(host: Inspected): Promise<string[]> {
  const check = async (name: string): Promise<string[]> => {
    if ((await host.machine.resolve(name)).length > 0) return []
    // A host without etcd may have been decommissioned.
    return host.file.cluster.etcdMembers.includes(name) ? [unresolved(name)] : warning(host, unresolved(name))
  }
  return (await Promise.all(othersOf(host.file).map(check))).flat()
}

async function checkServices({ machine, file, ottla, etcd, isFirstRun }: Inspected): Promise<string[]> {
  if (!ottla.isInstalled) return ["The service ottla is not installed. Install Ottla's package: deploy/README.md"]
  if (isFirstRun && ottla.isRunning) return ['The service ottla already runs, with other settings']
  if (!isEtcdMember(file)) return []
  if (!etcd.isInstalled) return ['etcd is not installed. On Debian: apt-get install etcd-server etcd-client']
  if (hasEtcdData(machine) || !etcd.isRunning) return []
  // Debian's package starts an empty etcd, which may be restarted with other settings unless somebody uses it.
  const body = JSON.stringify({ key: 'AA==', range_end: 'AA==', count_only: true })
  const request = { url: new URL(`${PACKAGED_ETCD}/v3/kv/range`), body, timeoutMs: RESPONSE_MS_MAX }
  const reply = await machine.http(request).catch(() => null)
  if (reply?.status === 200 && !/"count":"[1-9]/.test(reply.body)) return []
  return ['The service etcd already runs, and may be in use. If nothing needs it, run: systemctl stop etcd']
}

async function checkPorts({ machine, file, ottla, etcd }: Inspected): Promise<string[]> {
  const needed = [
    ...(ottla.isRunning ? [] : [PORTS.clients, PORTS.metrics, ...(file.host.outside ? [PORTS.outside] : [])]),
    ...(etcd.isRunning || !isEtcdMember(file) ? [] : [PORTS.etcdClients, PORTS.etcdPeers]),
  ]
  const taken = [...rowsOf(machine, '/proc/net/tcp'), ...rowsOf(machine, '/proc/net/tcp6')]
    .filter(([, , , state]) => state === LISTEN)
    .map(([, address]) => Number.parseInt(address!.split(':')[1]!, 16))
  return needed
    .filter((port) => taken.includes(port))
    .map((port) => `Port ${port} is in use. To find the program, run: ss -ltnp sport ${port}`)
}

async function checkDisk(host: Inspected): Promise<string[]> {
  const { machine } = host
  const mountOf = (table: string) => rowsOf(machine, table).findLast(([, path]) => path?.replace(/\/$/, '') === DATA)
  const mount = mountOf('/proc/self/mounts')
  if (mount === undefined && mountOf('/etc/fstab') !== undefined)
    return [`/etc/fstab lists ${DATA}, but it is not mounted. Run: mount ${DATA}`]
  if (mount?.[3]?.split(',').includes('ro')) return [`${DATA} is mounted read-only`]
  if (!hasData(machine, DATA) && machine.freeBytes(mount === undefined ? '/var/lib' : DATA) < FREE_BYTES_MIN)
    return [`The disk of ${DATA} has less than 1 GiB free`]
  return mount ? [] : warning(host, `No disk is mounted at ${DATA}, so the records share a disk with other files`)
}

/** A data disk may outlive its machine, so data of this very broker is accepted. */
async function checkData(host: Inspected): Promise<string[]> {
  const { machine, file, isFirstRun } = host
  if (!isFirstRun) return []
  if (isEtcdMember(file) && hasData(machine, ETCD_DATA)) return [foreign(ETCD_DATA)]
  const recorded = machine.read(CLUSTER_ID_FILE)?.trim()
  const directory = [DATA, PRIVATE_DATA].find((path) => hasData(machine, path))
  if (recorded === undefined && directory === undefined) return []
  const running = host.running?.clusterId
  if (running === undefined) warning(host, 'No other broker answers, so the cluster id is unknown')
  if (directory !== undefined) {
    const meta = parseProperties(machine.read(`${directory}/meta.properties`) ?? '')
    const setting = (name: string) => meta.find(({ key }) => key === name)?.value
    if (running === undefined || setting('cluster.id') !== running || setting('node.id') !== `${file.host.nodeId}`)
      return [foreign(directory)]
  }
  return recorded === undefined || recorded === running ? [] : [foreign(CLUSTER_ID_FILE)]
}

/** The hosts that already run show whether this file is of their cluster, and what time it is. */
async function checkOtherHosts({ machine, file }: Inspected): Promise<string[]> {
  const skews: number[] = []
  const untrusted = new Set<string>()
  const ask = async (url: URL, certificates: Certificates): Promise<void> => {
    const onHeaders = ({ date }: { date?: string | undefined }) =>
      skews.push(Math.abs(Date.parse(date!) - machine.clock.wallMs()))
    await machine
      .http({ url, tls: tlsOf(certificates), timeoutMs: RESPONSE_MS_MAX, onHeaders })
      .catch((error) => UNTRUSTED.test(error.code) && untrusted.add(url.hostname))
  }
  const members = othersOf(file).filter((name) => file.cluster.etcdMembers.includes(name))
  await Promise.all([
    ...othersOf(file).map((name) => ask(new URL(`https://${name}:${PORTS.clients}/live`), file.listener)),
    ...members.map((name) => ask(new URL(`${peerUrlOf(name)}/version`), file.etcd ?? file.listener)),
  ])
  const names = [...untrusted].toSorted().join(' and ')
  if (members.some((name) => untrusted.has(name)) || (untrusted.size > 0 && skews.length === 0))
    return [`This file is of another cluster: its CA has not issued the certificate of ${names}`]
  const seconds = Math.round(Math.min(...skews.filter(Number.isFinite)) / 1000)
  if (!Number.isFinite(seconds) || seconds <= CLOCK_SKEW_SECONDS_MAX) return []
  return [`This machine's clock differs from the other hosts' by ${seconds} s. Synchronize them with NTP`]
}

async function checkNtp(host: Inspected): Promise<string[]> {
  const { output } = await host.machine.run('timedatectl', ['show', '--property=NTPSynchronized', '--value'])
  return output === 'no' ? warning(host, 'The clock is not synchronized. Enable NTP: timedatectl set-ntp true') : []
}

function warning({ warn }: Target, text: string): [] {
  warn(`Warning: ${text}\n`)
  return []
}

async function addressesOf(machine: Machine, names: readonly string[]): Promise<string[]> {
  return (await Promise.all(names.map((name) => machine.resolve(name)))).flat()
}

export function othersOf({ cluster, host }: HostFile): string[] {
  return cluster.hosts.map(({ name }) => name).filter((name) => name !== host.name)
}

function hasData(machine: Machine, directory: string): boolean {
  return machine.list(directory).some((name) => name !== 'lost+found')
}

/** Returns the columns of each line that is no comment. */
function rowsOf(machine: Machine, path: string): string[][] {
  const lines = (machine.read(path) ?? '').split('\n').map((line) => line.trim())
  return lines.filter((line) => !line.startsWith('#')).map((line) => line.split(/\s+/))
}
