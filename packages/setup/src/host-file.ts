/**
 * The two files in which `ottla setup` describes a cluster. Both are JSON, and both contain passwords.
 *
 * - `cluster.json` is a `Cluster`. It stays in the operator's directory, for added hosts and renewals.
 * - `HOST.host` is a `HostFile`: the same description, and the certificates of one host. It never has a CA's key.
 *
 * Each is written atomically. A reader rejects another `format`, and a file that lacks a field.
 */
import { isObject } from '@ottla/base'
import { SetupInputError } from './errors.ts'

export const FORMAT = 1
export const PORTS = { clients: 9093, metrics: 9644, etcdClients: 2379, etcdPeers: 2380 } as const
export const SETTINGS_DIRECTORY = '/etc/ottla'
/** The options of PostgreSQL's URL that name a file, and the name of each file on a host. */
export const DATABASE_FILES: Readonly<Record<string, string>> = {
  'password-file': 'db-password',
  sslrootcert: 'db-ca.pem',
  sslcert: 'db-client.pem',
  sslkey: 'db-client.key',
}

export interface Host {
  /** A DNS name or an IPv4 address. */
  readonly name: string
  readonly nodeId: number
  readonly rack: string | null
}

export interface Cluster {
  readonly format: typeof FORMAT
  /** Tells the hosts of two setups apart. It is not Kafka's cluster id, which the first broker chooses. */
  readonly id: string
  readonly hosts: readonly Host[]
  /** The names of the hosts that run etcd. Empty with PostgreSQL. */
  readonly etcdMembers: readonly string[]
  /** The URL as the brokers use it, and the content of its files by the name of their option. */
  readonly postgres: { readonly url: string; readonly files: Readonly<Record<string, string>> } | null
  /** Whether the certificates of the listener come from the operator's own CA. */
  readonly hasCompanyCa: boolean
  /** Further lines of server.properties. */
  readonly settings: readonly string[]
  readonly passwords: { readonly admin: string; readonly broker: string }
}

/** Both are PEM. */
export interface Certificates {
  readonly ca: string
  /** The private key, the host's certificate, and any intermediate certificates. */
  readonly identity: string
}

export interface HostFile {
  readonly cluster: Cluster
  readonly host: Host
  readonly listener: Certificates
  /**
   * Null unless etcd has a CA apart from the listener's. Every certificate of its CA may change the metadata, so etcd
   * must not trust the CA of a whole company.
   */
  readonly etcd: Certificates | null
}

const LABEL = '[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?'
const HOST_NAME = new RegExp(`^(?=.{1,240}$)${LABEL}(?:\\.${LABEL})*$`)
const OCTET = '(?:25[0-5]|2[0-4]\\d|1\\d\\d|[1-9]?\\d)'
const IPV4_ADDRESS = new RegExp(`^${OCTET}(?:\\.${OCTET}){3}$`)

export function isAddress(name: string): boolean {
  return IPV4_ADDRESS.test(name)
}

export function isHostName(name: unknown): name is string {
  return isText(name) && (/^[\d.]+$/.test(name) ? isAddress(name) : HOST_NAME.test(name))
}

export function fileText(content: Cluster | HostFile): string {
  return `${JSON.stringify(content, null, 2)}\n`
}

/** Throws SetupInputError. */
export function parseCluster(text: string, path: string): Cluster {
  const value = parsed(text)
  if (isCluster(value)) return value
  throw new SetupInputError(`${path} is damaged, or is from a later version of Ottla`)
}

/** Throws SetupInputError. */
export function parseHostFile(text: string, path: string): HostFile {
  const value = parsed(text)
  const { cluster, host, listener, etcd } = fieldsOf(value)
  if (isCluster(cluster) && isHost(host) && areCertificates(listener) && (etcd === null || areCertificates(etcd)))
    return { cluster, host, listener, etcd }
  throw new SetupInputError(
    `${path} is not a complete host file of this version of Ottla. Use the file HOST.host that "ottla setup create" has written`,
  )
}

/** The parser's error is dropped, because it quotes the text, which has secrets. */
function parsed(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return null
  }
}

function isCluster(value: unknown): value is Cluster {
  const { format, id, hosts, etcdMembers, postgres, hasCompanyCa, settings, passwords } = fieldsOf(value)
  const { admin, broker } = fieldsOf(passwords)
  const { url, files } = fieldsOf(postgres)
  const isDatabaseFile = ([option, text]: [string, unknown]) => Object.hasOwn(DATABASE_FILES, option) && isText(text)
  return (
    format === FORMAT &&
    [id, admin, broker].every(isText) &&
    isListOf(hosts, isHost) &&
    isListOf(etcdMembers, isHostName) &&
    isListOf(settings, isText) &&
    typeof hasCompanyCa === 'boolean' &&
    (postgres === null || (isText(url) && isObject(files) && Object.entries(files).every(isDatabaseFile)))
  )
}

function isHost(value: unknown): value is Host {
  const { name, nodeId, rack } = fieldsOf(value)
  return isHostName(name) && Number.isInteger(nodeId) && (rack === null || isText(rack))
}

function areCertificates(value: unknown): value is Certificates {
  const { ca, identity } = fieldsOf(value)
  return isText(ca) && isText(identity)
}

function fieldsOf(value: unknown): Record<string, unknown> {
  return isObject(value) ? { ...value } : {}
}

function isListOf(value: unknown, isItem: (item: unknown) => boolean): boolean {
  return Array.isArray(value) && value.every(isItem)
}

function isText(value: unknown): value is string {
  return typeof value === 'string'
}
