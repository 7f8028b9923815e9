/**
 * Parses `metadata.store`, which specifies where the cluster's metadata is stored:
 *
 *   embedded
 *   etcd://[user:password@]host:port[,host:port …][/prefix][?name=value[&name=value …]]
 *   etcds://…      the same over TLS
 *   postgres://…   see postgres-url.ts
 *
 * The options of etcd:
 *
 * | option        | value                                                                                      |
 * | ------------- | ------------------------------------------------------------------------------------------ |
 * | ca            | PEM file with the trusted certificates, instead of Node's own; etcds only                  |
 * | cert, key     | PEM files with the broker's certificate and key; etcds only                                |
 * | user          | user name, unless it precedes the hosts                                                    |
 * | password-file | file whose first line is the password, unless the password follows the user name           |
 * | compact       | true: this cluster may compact etcd's history, which other applications' watches may need  |
 */
import { POSTGRES_FORM, type PostgresLocation, parsePostgresUrl } from './postgres-url.ts'
import { decoded, HOSTS_MAX, MetadataStoreProblem } from './store-url.ts'

export { MetadataStoreProblem }

export type MetadataStoreLocation = { readonly type: 'embedded' } | ExternalLocation
/** A store that the brokers of several machines share. */
export type ExternalLocation = EtcdLocation | PostgresLocation

/** How messages name an external store. They omit the URL, because it may contain a password. */
export interface StoreNames {
  readonly product: 'etcd' | 'PostgreSQL'
  /** What separates the clusters in one store. */
  readonly unit: 'prefix' | 'schema'
  /** Such as `the etcd prefix "/ottla"`. */
  readonly place: string
}

export interface EtcdLocation {
  readonly type: 'etcd'
  /** HOST:PORT of each member of the etcd cluster. */
  readonly addresses: readonly string[]
  /** The etcd key prefix, with a leading slash and no trailing slash. */
  readonly prefix: string
  readonly compacts: boolean
  /** The paths of the TLS certificate and key files. */
  readonly tls: { readonly ca: string | null; readonly cert: string | null; readonly key: string | null } | null
  readonly account: { readonly user: string; readonly password: { text: string } | { file: string } } | null
}

const FORM = 'etcd://host:port,host:port/prefix'
const PREFIX_DEFAULT = '/ottla'
const PORT_DEFAULT = 2379
const URL_FORM = /^(etcds?):\/\/(?:([^/?@]*)@)?([^/?@]+)(\/[^?]*)?(?:\?(.*))?$/
const OPTIONS = ['ca', 'cert', 'key', 'user', 'password-file', 'compact']

/** Whether a value names an external store. The value need not be valid. */
export function isExternalStore(text: string): boolean {
  return /^(etcds?|postgres(ql)?):/.test(text)
}

export function storeNamesOf(location: ExternalLocation): StoreNames {
  return location.type === 'etcd'
    ? { product: 'etcd', unit: 'prefix', place: `the etcd prefix "${location.prefix}"` }
    : {
        product: 'PostgreSQL',
        unit: 'schema',
        place: `the PostgreSQL schema "${location.database}.${location.schema}"`,
      }
}

/** Parses a `metadata.store` value. Throws MetadataStoreProblem if it is invalid. */
export function parseMetadataStore(text: string): MetadataStoreLocation {
  if (text === 'embedded') return { type: 'embedded' }
  if (/^postgres(ql)?:/.test(text)) return parsePostgresUrl(text)
  const match = URL_FORM.exec(text)
  if (match === null) throw new MetadataStoreProblem(`expected embedded or ${FORM} or ${POSTGRES_FORM}`)
  const [, scheme, credentials, hosts, path, query] = match
  if (hasUnescapedPassword(path ?? '', query ?? '')) {
    throw new MetadataStoreProblem(
      'encode "/" as %2F and "?" as %3F in a user name or password, and "@" as %40 in a prefix',
    )
  }
  const options = optionsOf(query ?? '')
  return {
    type: 'etcd',
    addresses: addressesOf(hosts!),
    prefix: prefixOf(path ?? ''),
    compacts: compactsOf(options.get('compact')),
    tls: tlsOf(scheme === 'etcds', options),
    account: accountOf(credentials, options),
  }
}

/**
 * Detects an unescaped "/" in a password, which causes the rest of the password to be parsed as hosts, prefix and
 * options. Error messages must not include those parts.
 */
function hasUnescapedPassword(path: string, query: string): boolean {
  const [option = ''] = query.split('=', 1)
  return path.includes('@') || (query.includes('@') && !OPTIONS.includes(option))
}

function optionsOf(query: string): ReadonlyMap<string, string> {
  const options = new Map<string, string>()
  for (const [name, value] of new URLSearchParams(query)) {
    if (!OPTIONS.includes(name)) {
      throw new MetadataStoreProblem(`unknown option "${name}"; valid options are ${OPTIONS.join(', ')}`)
    }
    if (options.has(name)) throw new MetadataStoreProblem(`the option "${name}" is specified twice`)
    if (value === '') throw new MetadataStoreProblem(`the option "${name}" is empty`)
    options.set(name, value)
  }
  return options
}

function addressesOf(text: string): string[] {
  const hosts = text.split(',')
  if (hosts.length > HOSTS_MAX) throw new MetadataStoreProblem(`there are more than ${HOSTS_MAX} hosts`)
  const addresses = hosts.map(addressOf)
  if (new Set(addresses).size !== addresses.length) throw new MetadataStoreProblem('a host is listed twice')
  return addresses
}

function addressOf(text: string): string {
  const match = /^(\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9._-]+)(?::(\d{1,5}))?$/.exec(text)
  const port = Number(match?.[2] ?? PORT_DEFAULT)
  if (match === null || port < 1 || port > 65_535) {
    throw new MetadataStoreProblem(`"${text}" is not of the form host:port`)
  }
  return `${match[1]}:${port}`
}

function prefixOf(path: string): string {
  const prefix = decoded(path).replace(/\/+$/, '')
  if (/\/\/|[~\s]/.test(prefix)) throw new MetadataStoreProblem(`"${prefix}" is not a valid prefix`)
  return prefix === '' ? PREFIX_DEFAULT : prefix
}

function compactsOf(text: string | undefined): boolean {
  if (text !== undefined && text !== 'true' && text !== 'false') {
    throw new MetadataStoreProblem(`expected compact=true or compact=false, found compact=${text}`)
  }
  return text === 'true'
}

function tlsOf(isSecure: boolean, options: ReadonlyMap<string, string>): EtcdLocation['tls'] {
  const [ca = null, cert = null, key = null] = ['ca', 'cert', 'key'].map((name) => options.get(name))
  if (!isSecure) {
    if (ca === null && cert === null && key === null) return null
    throw new MetadataStoreProblem('the options ca, cert and key require etcds:// (etcd over TLS)')
  }
  if ((cert === null) !== (key === null)) throw new MetadataStoreProblem('cert and key must be set together')
  return { ca, cert, key }
}

function accountOf(credentials: string | undefined, options: ReadonlyMap<string, string>): EtcdLocation['account'] {
  const [name = '', ...rest] = (credentials ?? '').split(':')
  const password = rest.length === 0 ? null : decoded(rest.join(':'))
  const [user, file] = [options.get('user') ?? decoded(name), options.get('password-file')]
  if (options.has('user') && name !== '') throw new MetadataStoreProblem('the user is specified twice')
  if (file !== undefined && password !== null) throw new MetadataStoreProblem('the password is specified twice')
  if (user === '' && file === undefined && password === null) return null
  if (user === '') throw new MetadataStoreProblem('a password is specified without a user')
  if (file !== undefined) return { user, password: { file } }
  if (password === null) throw new MetadataStoreProblem(`user "${user}" has neither password nor password-file`)
  return { user, password: { text: password } }
}
