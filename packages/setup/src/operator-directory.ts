/**
 * The directory in which the operator keeps a cluster's description, its CA and its host files. Each job prepares all its
 * files in memory, so a mistake in the options writes nothing. It returns the host files that it has written.
 */
import { createPrivateKey } from 'node:crypto'
import { join, resolve } from 'node:path'
import { propertiesText } from '@ottla/base'
import type { TlsIdentity } from '@ottla/base/tls'
import { javaSettings } from '@ottla/insight/client-settings'
import { issue, newAuthority } from './certificate-authority.ts'
import { caProblem, certificateProblem, certificatesIn } from './certificates.ts'
import { bootstrapOf, type Cluster, fileText, type Host, type HostFile, parseCluster } from './host-file.ts'
import type { Machine } from './machine.ts'
import { type ClusterOptions, hostsOf, newCluster } from './new-cluster.ts'
import { SetupError } from './setup-error.ts'

/** A cluster, and where its certificates come from. */
interface Issuers {
  readonly cluster: Cluster
  /** The certificates that clients trust. */
  readonly ca: string
  /** The set-up's own CA. Null if the listener has the operator's, and there is no etcd. */
  readonly authority: TlsIdentity | null
  /** The directory with the certificates of the operator's CA. */
  readonly certificates: string | undefined
}

export const ADMIN_SETTINGS = 'admin.properties'
const DESCRIPTION = 'cluster.json'
const PRIVATE_DIRECTORY = { mode: 0o700 }

export class OperatorDirectory {
  readonly #machine: Machine
  readonly #path: string

  constructor(machine: Machine, path: string) {
    this.#machine = machine
    this.#path = path
  }

  async create(names: string, options: ClusterOptions): Promise<HostFile[]> {
    const { certificates } = options
    this.#checkAbsent([DESCRIPTION], 'Use --add-hosts or --renew for that cluster, or another directory for a new one')
    const cluster = newCluster(this.#machine, names, options)
    const name = authorityNameOf(cluster)
    const authority = name === null ? null : newAuthority(`Ottla CA ${cluster.id}`, this.#machine.clock.wallMs())
    const ca = certificates === undefined ? authority!.chain : this.#caIn(certificates)
    const hostFiles = await this.#hostFilesOf(cluster.hosts, { cluster, ca, authority, certificates })
    const login = { username: 'admin', password: cluster.passwords.admin }
    const admin = javaSettings({ tls: true, mechanism: 'SCRAM-SHA-256', ca }, login)
    // The description is last, because it marks the directory as complete.
    const files = {
      ...(authority && { [`${name}.key`]: authority.key, [`${name}.pem`]: authority.chain }),
      'ca.pem': ca,
      [ADMIN_SETTINGS]: propertiesText({ 'bootstrap.servers': bootstrapOf(cluster), ...admin }),
      ...Object.fromEntries(hostFiles.map((file) => [fileNameOf(file.host), fileText(file)])),
      [DESCRIPTION]: fileText(cluster),
    }
    this.#checkAbsent(Object.keys(files), 'Use another directory, or delete them if an interrupted run has left them')
    this.#machine.makeDirectory(resolve(this.#path), PRIVATE_DIRECTORY)
    for (const [file, text] of Object.entries(files)) this.#write(file, text)
    return hostFiles
  }

  /** A host that the description lists, but whose file is missing, gets a new file with its old id. */
  async addHosts(names: string, { racks, certificates }: ClusterOptions): Promise<HostFile[]> {
    const { cluster: before, ...issuers } = this.#open(certificates)
    const hasRacks = before.hosts.some(({ rack }) => rack !== null)
    if (hasRacks !== (racks !== undefined))
      throw new SetupError(hasRacks ? 'This cluster has racks: pass --racks' : 'This cluster has no racks')
    const firstId = Math.max(...before.hosts.map(({ nodeId }) => nodeId)) + 1
    const known = (host: Host): Host => before.hosts.find(({ name }) => name === host.name) ?? host
    const hosts = hostsOf(names, { racks, firstId }).map(known)
    this.#checkAbsent(hosts.map(fileNameOf), 'To replace a machine, install its file with --replace')
    const cluster = { ...before, hosts: [...new Set([...before.hosts, ...hosts])] }
    const files = await this.#hostFilesOf(hosts, { ...issuers, cluster })
    // The description is first, so that no id is given twice.
    this.#write(DESCRIPTION, fileText(cluster))
    for (const file of files) this.#write(fileNameOf(file.host), fileText(file))
    return files
  }

  async renew({ certificates }: ClusterOptions): Promise<HostFile[]> {
    const issuers = this.#open(certificates)
    const files = await this.#hostFilesOf(issuers.cluster.hosts, issuers)
    const renewals = this.#machine.list(join(this.#path, 'replaced')).map(Number).filter(Number.isInteger)
    const archive = join('replaced', `${Math.max(0, ...renewals) + 1}`)
    this.#machine.makeDirectory(resolve(this.#path, archive), PRIVATE_DIRECTORY)
    for (const file of files) {
      const name = fileNameOf(file.host)
      const earlier = this.#machine.read(join(this.#path, name))
      if (earlier !== null) this.#write(join(archive, name), earlier)
      this.#write(name, fileText(file))
    }
    return files
  }

  #open(certificates: string | undefined): Issuers {
    const read = (name: string): string => this.#required(join(this.#path, name))
    const cluster = parseCluster(read(DESCRIPTION), join(this.#path, DESCRIPTION))
    if (cluster.hasCompanyCa !== (certificates !== undefined))
      throw new SetupError(
        cluster.hasCompanyCa
          ? 'This cluster has certificates of your own CA: pass the new ones with --certificates'
          : 'The certificates of this cluster come from its ca.key. To change the CA, see docs/operate/listeners.md',
      )
    const name = authorityNameOf(cluster)
    const authority = name === null ? null : { chain: read(`${name}.pem`), key: read(`${name}.key`) }
    return { cluster, ca: this.#caIn(this.#path), authority, certificates }
  }

  #hostFilesOf(hosts: readonly Host[], { cluster, ca, authority, certificates }: Issuers): Promise<HostFile[]> {
    const fileOf = async (host: Host): Promise<HostFile> => {
      const checked = async (ca: string, identity: string) => {
        const problem = await certificateProblem(this.#machine, { ca, identity, host: host.name, isForClients: true })
        if (problem !== null) throw new SetupError(`The certificate of ${host.name} ${problem}`)
        // Any other key in the operator's file, such as the CA's, stays behind. The broker needs PKCS #8.
        const key = createPrivateKey(identity).export({ type: 'pkcs8', format: 'pem' })
        return { ca, identity: `${key}${certificatesIn(identity)}` }
      }
      const subject = { host: host.name, nowMs: this.#machine.clock.wallMs() }
      const issued = authority && (await checked(certificatesIn(authority.chain), issue(authority, subject)))
      if (certificates === undefined) return { cluster, host, listener: issued!, etcd: null }
      return { cluster, host, listener: await checked(ca, this.#identityIn(certificates, host)), etcd: issued }
    }
    return Array.fromAsync(hosts, fileOf)
  }

  #caIn(directory: string): string {
    const path = join(directory, 'ca.pem')
    const ca = certificatesIn(this.#required(path))
    const problem = caProblem(ca)
    if (problem !== null) throw new SetupError(`${path} ${problem}`)
    return ca
  }

  #identityIn(directory: string, { name }: Host): string {
    const stem = join(directory, name)
    const certificate = this.#machine.read(`${stem}.pem`) ?? this.#machine.read(`${stem}.crt`)
    if (certificate === null) throw new SetupError(`Neither ${stem}.pem nor ${stem}.crt exists`, 'missing-file')
    return [this.#machine.read(`${stem}.key`), certificate].join('\n')
  }

  #checkAbsent(names: readonly string[], advice: string): void {
    const taken = names.filter((name) => this.#machine.list(this.#path).includes(name))
    const text = `${this.#path} already has ${taken.join(', ')}, and nothing was changed. ${advice}`
    if (taken.length > 0) throw new SetupError(text, 'existing-file')
  }

  #required(path: string): string {
    const text = this.#machine.read(path)
    if (text === null) throw new SetupError(`${path} does not exist`, 'missing-file')
    return text
  }

  #write(name: string, text: string): void {
    this.#machine.write(join(this.#path, name), text, { mode: name.endsWith('.pem') ? 0o644 : 0o600 })
  }
}

export function fileNameOf({ name }: Host): string {
  return `${name}.host`
}

/** The name of the files of the set-up's own CA, without their extension. */
function authorityNameOf({ hasCompanyCa, postgres }: Cluster): string | null {
  if (!hasCompanyCa) return 'ca'
  return postgres === null ? 'etcd-ca' : null
}
