/** The checks of `ottla setup install` before a host's first start. None of them changes anything. */
import { parseProperties } from '@ottla/base'
import { isLoopback } from '@ottla/config'
import { tlsOf } from './certificates.ts'
import { RESPONSE_MS_MAX } from './etcd-members.ts'
import { type HostFile, PORTS } from './host-file.ts'
import type { Machine } from './machine.ts'
import type { Service } from './services.ts'
import { ETCD_DATA, isEtcdMember, peerUrlOf } from './system-files.ts'

export interface Finding {
  /** A problem prevents the installation, and a warning does not. */
  readonly kind: 'problem' | 'warning'
  readonly text: string
}

export interface Inspected {
  readonly machine: Machine
  readonly file: HostFile
  readonly ottla: Service
  readonly etcd: Service
  /** Whether no earlier run has written a file. */
  readonly isFirstRun: boolean
  /** Whether this host's member of etcd has ever started. */
  readonly hasMemberData: boolean
  readonly nowMs: () => number
  /** Asks the other brokers for Kafka's cluster id. Resolves with null if none answers. */
  readonly clusterId: () => Promise<string | null>
}

const DATA = '/var/lib/ottla'
/** An earlier unit has kept the data here. */
const PRIVATE_DATA = '/var/lib/private/ottla'
const IDENTITY = `${DATA}-identity`
/** The broker writes this file when it first joins its cluster. */
export const CLUSTER_ID_FILE = `${IDENTITY}/cluster.id`
export const DATA_DIRECTORIES = [DATA, PRIVATE_DATA, IDENTITY, ETCD_DATA]
const FREE_BYTES_MIN = 2 ** 30
const CLOCK_SKEW_MS_MAX = 30_000
/** The address of the etcd that Debian's package starts. */
const PACKAGED_ETCD = `http://127.0.0.1:${PORTS.etcdClients}`
const UNTRUSTED = /^(UNABLE_TO_(VERIFY_LEAF|GET_ISSUER)|(DEPTH_ZERO_)?SELF_SIGNED_CERT|CERT_SIGNATURE_FAILURE)/
/** The state of a listening socket in /proc/net/tcp. */
const LISTEN = '0A'

const problem = (text: string): Finding => ({ kind: 'problem', text })
const warning = (text: string): Finding => ({ kind: 'warning', text })

export async function checkHost(host: Inspected): Promise<Finding[]> {
  const own = await checkOwnName(host)
  // With another host's file, the other findings would only mislead.
  if (own.length > 0) return own
  const checks = [checkOtherNames, checkServices, checkPorts, checkDisk, checkData, checkOtherHosts, checkNtp]
  return (await Promise.all(checks.map((check) => check(host)))).flat()
}

async function checkOwnName({ machine, file }: Inspected): Promise<Finding[]> {
  const { name } = file.host
  const addresses = await machine.resolve(name)
  if (addresses.length === 0) return [problem(`The name ${name} does not resolve. Add it to DNS or to /etc/hosts`)]
  const loopback = addresses.find(isLoopback)
  if (loopback !== undefined)
    return [problem(`${name} resolves to ${loopback}, which other hosts cannot reach. Correct that line of /etc/hosts`)]
  if (addresses.some((address) => machine.addresses().includes(address))) return []
  return [
    problem(`This file is for ${name}, but ${addresses[0]} is not an address of this machine. Use this host's file`),
  ]
}

async function checkOtherNames({ machine, file }: Inspected): Promise<Finding[]> {
  const check = async (name: string): Promise<Finding[]> => {
    if ((await machine.resolve(name)).length > 0) return []
    // A host without etcd may have been decommissioned.
    const report = file.cluster.etcdMembers.includes(name) ? problem : warning
    return [report(`The name ${name} does not resolve. Add it to DNS or to /etc/hosts`)]
  }
  return (await Promise.all(othersOf(file).map(check))).flat()
}

async function checkServices({ machine, file, ottla, etcd, isFirstRun, hasMemberData }: Inspected): Promise<Finding[]> {
  if (!ottla.isInstalled)
    return [problem("The service ottla is not installed. Install Ottla's package: deploy/README.md")]
  if (isFirstRun && ottla.isRunning) return [problem('The service ottla already runs, with other settings')]
  if (!isEtcdMember(file)) return []
  if (!etcd.isInstalled) return [problem('etcd is not installed. On Debian: apt-get install etcd-server etcd-client')]
  if (hasMemberData || !etcd.isRunning) return []
  // Debian's package starts an empty etcd, which may be restarted with other settings unless somebody uses it.
  const body = JSON.stringify({ key: 'AA==', range_end: 'AA==', count_only: true })
  const request = { url: new URL(`${PACKAGED_ETCD}/v3/kv/range`), body, timeoutMs: RESPONSE_MS_MAX }
  const reply = await machine.http(request).catch(() => null)
  if (reply?.status === 200 && !/"count":"[1-9]/.test(reply.body)) return []
  return [problem('The service etcd already runs, and may be in use. If nothing needs it, run: systemctl stop etcd')]
}

async function checkPorts({ machine, file, ottla, etcd }: Inspected): Promise<Finding[]> {
  const needed = [
    ...(ottla.isRunning ? [] : [PORTS.clients, PORTS.metrics]),
    ...(etcd.isRunning || !isEtcdMember(file) ? [] : [PORTS.etcdClients, PORTS.etcdPeers]),
  ]
  const taken = [...rowsOf(machine, '/proc/net/tcp'), ...rowsOf(machine, '/proc/net/tcp6')]
    .filter(([, , , state]) => state === LISTEN)
    .map(([, address]) => Number.parseInt(address!.split(':')[1]!, 16))
  return needed
    .filter((port) => taken.includes(port))
    .map((port) => problem(`Port ${port} is in use. To find the program, run: ss -ltnp sport ${port}`))
}

async function checkDisk({ machine }: Inspected): Promise<Finding[]> {
  const mountOf = (table: string) => rowsOf(machine, table).findLast(([, path]) => path?.replace(/\/$/, '') === DATA)
  const mount = mountOf('/proc/self/mounts')
  if (mount === undefined && mountOf('/etc/fstab') !== undefined)
    return [problem(`/etc/fstab lists ${DATA}, but it is not mounted. Run: mount ${DATA}`)]
  if (mount?.[3]?.split(',').includes('ro')) return [problem(`${DATA} is mounted read-only`)]
  const isEmpty = dataIn(machine, DATA).length === 0
  if (isEmpty && machine.freeBytes(mount === undefined ? '/var/lib' : DATA) < FREE_BYTES_MIN)
    return [problem(`The disk of ${DATA} has less than 1 GiB free`)]
  return mount === undefined
    ? [warning(`No disk is mounted at ${DATA}, so the records share a disk with other files`)]
    : []
}

/** A data disk may outlive its machine, so data of this very broker is accepted. */
async function checkData({ machine, file, isFirstRun, clusterId }: Inspected): Promise<Finding[]> {
  if (!isFirstRun) return []
  const foreign = (path: string) => problem(foreignDataText(path))
  if (isEtcdMember(file) && dataIn(machine, ETCD_DATA).length > 0) return [foreign(ETCD_DATA)]
  const recorded = machine.read(CLUSTER_ID_FILE)?.trim()
  const directory = [DATA, PRIVATE_DATA].find((path) => dataIn(machine, path).length > 0)
  if (recorded === undefined && directory === undefined) return []
  const running = await clusterId()
  if (directory !== undefined) {
    const meta = parseProperties(machine.read(`${directory}/meta.properties`) ?? '')
    const setting = (name: string) => meta.find(({ key }) => key === name)?.value
    if (setting('cluster.id') !== running || setting('node.id') !== `${file.host.nodeId}`) return [foreign(directory)]
  }
  return recorded === undefined || recorded === running ? [] : [foreign(CLUSTER_ID_FILE)]
}

export function foreignDataText(path: string): string {
  return `${path} has data that may belong to another cluster or broker. If nothing needs it, move it away`
}

/** The hosts that already run show whether this file is of their cluster, and what time it is. */
async function checkOtherHosts({ machine, file, nowMs }: Inspected): Promise<Finding[]> {
  const skews: number[] = []
  const untrusted = new Set<string>()
  let isTrusted = false
  const ask = async (name: string, { url, certificates = file.listener }: Question): Promise<void> => {
    const onHeaders = ({ date }: { date?: string | undefined }): void => {
      isTrusted = true
      if (date !== undefined) skews.push(Math.abs(Date.parse(date) - nowMs()))
    }
    await machine
      .http({ url: new URL(url), tls: tlsOf(certificates), timeoutMs: RESPONSE_MS_MAX, onHeaders })
      .catch((error) => UNTRUSTED.test(error.code) && untrusted.add(name))
  }
  const members = othersOf(file).filter((name) => file.cluster.etcdMembers.includes(name))
  await Promise.all([
    ...othersOf(file).map((name) => ask(name, { url: `https://${name}:${PORTS.clients}/live` })),
    ...members.map((name) =>
      ask(name, { url: `${peerUrlOf(name)}/version`, certificates: file.etcd ?? file.listener }),
    ),
  ])
  const isMemberForeign = members.some((name) => untrusted.has(name))
  if (isMemberForeign || (untrusted.size > 0 && !isTrusted))
    return [
      problem(
        `This file is of another cluster: its CA has not issued the certificate of ${[...untrusted].toSorted().join(' and ')}`,
      ),
    ]
  const skewMs = Math.min(...skews)
  if (skews.length === 0 || skewMs <= CLOCK_SKEW_MS_MAX) return []
  return [
    problem(
      `This machine's clock differs from the other hosts' by ${Math.round(skewMs / 1000)} s. Synchronize them with NTP`,
    ),
  ]
}

interface Question {
  readonly url: string
  readonly certificates?: HostFile['listener']
}

async function checkNtp({ machine }: Inspected): Promise<Finding[]> {
  const { isOk, output } = await machine.run('timedatectl', ['show', '--property=NTPSynchronized', '--value'])
  return isOk && output === 'no' ? [warning('The clock is not synchronized. Enable NTP: timedatectl set-ntp true')] : []
}

function othersOf({ cluster, host }: HostFile): string[] {
  return cluster.hosts.map(({ name }) => name).filter((name) => name !== host.name)
}

export function dataIn(machine: Machine, directory: string): string[] {
  return machine.list(directory).filter((name) => name !== 'lost+found')
}

/** Returns the columns of each line that is no comment. */
function rowsOf(machine: Machine, path: string): string[][] {
  const lines = (machine.read(path) ?? '').split('\n').map((line) => line.trim())
  return lines.filter((line) => !line.startsWith('#')).map((line) => line.split(/\s+/))
}
