/**
 * Implements `ottla setup create`, which writes only to the operator's directory. Each job prepares all its files in
 * memory, so a mistake in the options writes nothing.
 */
import { createPrivateKey } from 'node:crypto'
import { join, resolve } from 'node:path'
import { assert } from '@ottla/base'
import { type Authority, issue, newAuthority } from '@ottla/setup/certificate-authority.ts'
import { caProblem, certificateProblem, certificatesIn, expiryOf } from '@ottla/setup/certificates.ts'
import {
  type Certificates,
  type Cluster,
  fileText,
  type Host,
  type HostFile,
  PORTS,
  parseCluster,
} from '@ottla/setup/host-file.ts'
import type { Machine } from '@ottla/setup/machine.ts'
import { type ClusterOptions, hostsOf, newCluster } from '@ottla/setup/new-cluster.ts'
import { parsePair, UsageError } from '../arguments/arguments.ts'
import { applicationSettings } from '../connection/application-settings.ts'
import { type CommandContext, print } from '../context.ts'
import { ExistsError, NotFoundError } from '../exit-codes.ts'
import { table } from '../output/output.ts'

export interface CreateOptions extends Omit<ClusterOptions, 'set'> {
  readonly set?: readonly string[]
  readonly hosts?: string
  readonly addHosts?: string
  readonly renew?: boolean
}

interface Job {
  readonly machine: Machine
  readonly directory: string
  readonly options: CreateOptions
  readonly nowMs: number
}

/** Where the certificates of a cluster come from. */
interface Issuers {
  /** The certificates that clients trust. */
  readonly ca: string
  /** The CA that this command runs. Null if the listener has the operator's own, and there is no etcd. */
  readonly authority: Authority | null
}

const DESCRIPTION = 'cluster.json'
const SECRET = { mode: 0o600 }
const PUBLIC = { mode: 0o644 }
const PRIVATE_DIRECTORY = { mode: 0o700 }

export async function create(context: CommandContext, directory: string, options: CreateOptions): Promise<void> {
  assert(context.openMachine !== undefined, 'The context has a machine')
  const job = { machine: await context.openMachine(), directory, options, nowMs: context.clock.wallMs() }
  const files = await filesOf(job)
  const rows = files.map(({ host, listener }) => [
    host.name,
    host.nodeId,
    host.rack ?? '-',
    files[0]!.cluster.etcdMembers.includes(host.name) ? 'yes' : '-',
    expiryOf(listener.identity),
    join(directory, fileNameOf(host)),
  ])
  await print(context, table(['HOST', 'BROKER', 'RACK', 'ETCD', 'EXPIRES', 'FILE'], rows))
  await print(context, 'Install each file on its host, as root: ottla setup install FILE\n')
  if (options.hosts !== undefined)
    await print(context, `Then connect with: ottla cluster --command-config ${join(directory, 'admin.properties')}\n`)
}

function filesOf(job: Job): Promise<HostFile[]> {
  const { hosts, addHosts, renew } = job.options
  if (hosts !== undefined) return createCluster(job, hosts)
  if (addHosts !== undefined) return addToCluster(job, addHosts)
  if (renew === true) return renewCluster(job)
  throw new UsageError('Pass --hosts for a new cluster, or --add-hosts or --renew for an existing one')
}

async function createCluster(job: Job, names: string): Promise<HostFile[]> {
  const { machine, directory, options, nowMs } = job
  const existing = machine.list(directory)
  if (existing.includes(DESCRIPTION))
    throw new ExistsError(
      `${directory} already has a cluster, and nothing was changed. Use --add-hosts or --renew for it, or another directory for a new cluster`,
    )
  const cluster = newCluster(machine, names, { ...options, set: (options.set ?? []).map(parsePair) })
  const name = authorityNameOf(cluster)
  const authority = name === null ? null : await newAuthority(`Ottla CA ${cluster.id}`, nowMs)
  const ca = options.certificates === undefined ? authority!.certificate : caIn(machine, options.certificates)
  const hostFiles = await hostFilesOf(job, { cluster, hosts: cluster.hosts, issuers: { ca, authority } })
  const brokers = cluster.hosts.map((host) => `${host.name}:${PORTS.clients}`)
  const admin = { mechanism: 'SCRAM-SHA-256', username: 'admin', password: cluster.passwords.admin }
  // The description is last, because it marks the directory as complete.
  const files = Object.entries({
    ...(authority && { [`${name}.key`]: authority.key, [`${name}.pem`]: authority.certificate }),
    'ca.pem': ca,
    'admin.properties': applicationSettings('java', { brokers, tls: { ca }, ...admin }),
    ...Object.fromEntries(hostFiles.map((file) => [fileNameOf(file.host), fileText(file)])),
    [DESCRIPTION]: fileText(cluster),
  })
  const taken = files.map(([file]) => file).filter((file) => existing.includes(file))
  if (taken.length > 0)
    throw new ExistsError(
      `${directory} already has ${taken.join(', ')}, and nothing was changed. Use another directory. If an interrupted "ottla setup create" has left these files, you can delete them`,
    )
  machine.makeDirectory(resolve(directory), PRIVATE_DIRECTORY)
  for (const [file, text] of files) machine.write(join(directory, file), text, file.endsWith('.pem') ? PUBLIC : SECRET)
  return hostFiles
}

/** A host that the description lists, but whose file is missing, gets a new file with its old id. */
async function addToCluster(job: Job, names: string): Promise<HostFile[]> {
  const { machine, directory, options } = job
  const { cluster: before, issuers } = openCluster(job)
  const hasRacks = before.hosts.some(({ rack }) => rack !== null)
  if (hasRacks !== (options.racks !== undefined))
    throw new UsageError(hasRacks ? 'The hosts of this cluster have racks: pass --racks' : 'This cluster has no racks')
  const firstId = Math.max(...before.hosts.map(({ nodeId }) => nodeId)) + 1
  const hosts = hostsOf(names, { racks: options.racks, firstId }).map(
    (host) => before.hosts.find(({ name }) => name === host.name) ?? host,
  )
  const taken = hosts.find((host) => machine.list(directory).includes(fileNameOf(host)))
  if (taken !== undefined)
    throw new ExistsError(
      `${join(directory, fileNameOf(taken))} already exists, and nothing was changed. To replace the machine, install that file with --replace`,
    )
  const cluster = { ...before, hosts: [...new Set([...before.hosts, ...hosts])] }
  const files = await hostFilesOf(job, { cluster, hosts, issuers })
  // The description is first, so that no id is given twice.
  machine.write(join(directory, DESCRIPTION), fileText(cluster), SECRET)
  for (const file of files) machine.write(join(directory, fileNameOf(file.host)), fileText(file), SECRET)
  return files
}

async function renewCluster(job: Job): Promise<HostFile[]> {
  const { machine, directory } = job
  const { cluster, issuers } = openCluster(job)
  const files = await hostFilesOf(job, { cluster, hosts: cluster.hosts, issuers })
  const renewals = machine.list(join(directory, 'replaced')).map(Number).filter(Number.isInteger)
  const archive = resolve(directory, 'replaced', `${Math.max(0, ...renewals) + 1}`)
  machine.makeDirectory(archive, PRIVATE_DIRECTORY)
  for (const file of files) {
    const name = fileNameOf(file.host)
    const earlier = machine.read(join(directory, name))
    if (earlier !== null) machine.write(join(archive, name), earlier, SECRET)
    machine.write(join(directory, name), fileText(file), SECRET)
  }
  return files
}

function openCluster({ machine, directory, options }: Job): { cluster: Cluster; issuers: Issuers } {
  const path = join(directory, DESCRIPTION)
  const cluster = parseCluster(required(machine, path), path)
  if (cluster.hasCompanyCa !== (options.certificates !== undefined))
    throw new UsageError(
      cluster.hasCompanyCa
        ? 'This cluster has certificates of your own CA: pass the new ones with --certificates'
        : 'The certificates of this cluster come from its ca.key. To change the CA, see docs/operate/listeners.md',
    )
  const name = authorityNameOf(cluster)
  const read = (extension: string): string => required(machine, join(directory, `${name}.${extension}`))
  const authority = name === null ? null : { certificate: read('pem'), key: read('key') }
  return { cluster, issuers: { ca: caIn(machine, directory), authority } }
}

/** The name of the files of the CA that this command runs, without their extension. */
function authorityNameOf({ hasCompanyCa, postgres }: Cluster): string | null {
  if (!hasCompanyCa) return 'ca'
  return postgres === null ? 'etcd-ca' : null
}

async function hostFilesOf(
  { machine, options, nowMs }: Job,
  { cluster, hosts, issuers }: { cluster: Cluster; hosts: readonly Host[]; issuers: Issuers },
): Promise<HostFile[]> {
  const { ca, authority } = issuers
  const fileOf = async (host: Host): Promise<HostFile> => {
    const subject = { host: host.name, nowMs }
    const checked = (certificates: Certificates): Certificates => {
      const problem = certificateProblem(certificates, subject)
      if (problem !== null) throw new UsageError(`The certificate of ${host.name} ${problem}`)
      return certificates
    }
    const issued = authority && checked({ ca: authority.certificate, identity: await issue(authority, subject) })
    if (options.certificates === undefined) return { cluster, host, listener: issued!, etcd: null }
    const { identity } = checked({ ca, identity: identityIn(machine, join(options.certificates, host.name)) })
    // Any other key in the operator's file, such as the CA's, stays behind. The broker needs PKCS #8.
    const key = createPrivateKey(identity).export({ type: 'pkcs8', format: 'pem' })
    return { cluster, host, listener: { ca, identity: `${key}${certificatesIn(identity)}` }, etcd: issued }
  }
  return await Promise.all(hosts.map(fileOf))
}

function caIn(machine: Machine, directory: string): string {
  const path = join(directory, 'ca.pem')
  const ca = certificatesIn(required(machine, path))
  const problem = caProblem(ca)
  if (problem !== null) throw new UsageError(`${path} ${problem}`)
  return ca
}

function identityIn(machine: Machine, stem: string): string {
  const certificate = machine.read(`${stem}.pem`) ?? machine.read(`${stem}.crt`)
  if (certificate === null) throw new NotFoundError(`Neither ${stem}.pem nor ${stem}.crt exists`)
  return `${machine.read(`${stem}.key`) ?? ''}\n${certificate}`
}

function required(machine: Machine, path: string): string {
  const text = machine.read(path)
  if (text === null) throw new NotFoundError(`${path} does not exist`)
  return text
}

function fileNameOf({ name }: Host): string {
  return `${name}.host`
}
