/**
 * Parses the PostgreSQL form of `metadata.store`, which is libpq's URL with two more options, `schema` and
 * `password-file`:
 *
 *   postgres[ql]://[user[:password]@]host[:port][,host[:port] …][/database][?name=value[&name=value …]]
 *
 * No error quotes a part of the URL, because a password with an unescaped character ends up in any of them.
 */
import type { PostgresHost, PostgresTarget } from '@ottla/metadata/postgres-target'
import { decoded, HOSTS_MAX, MetadataStoreProblem } from './store-url.ts'

export interface PostgresLocation extends PostgresTarget {
  readonly type: 'postgres'
}

export const POSTGRES_FORM = 'postgres://user@host:port/database'
const URL_FORM = /^postgres(?:ql)?:\/\/(?:([^/?@]*)@)?([^/?@]+)(?:\/([^?@]*))?(?:\?(.*))?$/
const OPTIONS = [
  ...['schema', 'user', 'password', 'password-file', 'sslmode', 'sslrootcert', 'sslcert', 'sslkey', 'channel_binding'],
  ...['connect_timeout', 'application_name', 'target_session_attrs'],
]
const SSL_MODES = ['disable', 'allow', 'prefer', 'require', 'verify-ca', 'verify-full'] as const
const CHANNEL_BINDINGS = ['disable', 'prefer', 'require'] as const
const PORT_DEFAULT = 5432
const CONNECT_SECONDS_DEFAULT = 3
/** A request waits no longer for its connection. */
const CONNECT_SECONDS_MAX = 5

type Options = ReadonlyMap<string, string>

/** Throws MetadataStoreProblem. */
export function parsePostgresUrl(text: string): PostgresLocation {
  const match = URL_FORM.exec(text)
  if (match === null)
    throw new MetadataStoreProblem(
      `expected ${POSTGRES_FORM}; encode "/" as %2F, "?" as %3F and "@" as %40 in a user name or password`,
    )
  const [, credentials = '', hosts, database, query] = match
  const options = optionsOf(query)
  const account = accountOf(credentials, options)
  oneOf(options, { name: 'target_session_attrs', values: ['read-write', 'primary'] })
  return {
    type: 'postgres',
    hosts: hostsOf(hosts!),
    database: database ? decoded(database) : account.user,
    schema: schemaOf(options.get('schema') ?? 'ottla'),
    ...account,
    ...tlsOf(options),
    channelBinding: oneOf(options, { name: 'channel_binding', values: CHANNEL_BINDINGS }) ?? 'prefer',
    applicationName: options.get('application_name') ?? 'ottla',
    connectTimeoutMs: 1000 * secondsOf(options.get('connect_timeout') ?? `${CONNECT_SECONDS_DEFAULT}`),
  }
}

/** As in libpq, "+" is not a space. */
function optionsOf(query: string | undefined): Options {
  const options = new Map<string, string>()
  for (const pair of query ? query.split('&') : []) {
    const [name = '', ...value] = pair.split('=')
    if (!OPTIONS.includes(name))
      throw new MetadataStoreProblem(`option ${options.size + 1} is unknown; valid options are ${OPTIONS.join(', ')}`)
    if (options.has(name)) throw new MetadataStoreProblem(`the option "${name}" is specified twice`)
    if (value.join('=') === '') throw new MetadataStoreProblem(`the option "${name}" is empty`)
    options.set(name, decoded(value.join('=')))
  }
  return options
}

function oneOf<Value extends string>(
  options: Options,
  { name, values }: { readonly name: string; readonly values: readonly Value[] },
): Value | undefined {
  const value = values.find((one) => one === options.get(name))
  if (options.has(name) && value === undefined)
    throw new MetadataStoreProblem(`the option "${name}" must be one of ${values.join(', ')}`)
  return value
}

function hostsOf(text: string): PostgresHost[] {
  const hosts = text.split(',')
  if (hosts.length > HOSTS_MAX) throw new MetadataStoreProblem(`there are more than ${HOSTS_MAX} hosts`)
  return hosts.map((one, index) => {
    const match = /^(?:\[([0-9A-Fa-f:.]+)\]|([A-Za-z0-9._-]+))(?::(\d{1,5}))?$/.exec(one)
    const port = Number(match?.[3] ?? PORT_DEFAULT)
    if (match === null || port < 1 || port > 65_535)
      throw new MetadataStoreProblem(`host ${index + 1} is not of the form host:port`)
    return { host: match[1] ?? match[2]!, port }
  })
}

function schemaOf(name: string): string {
  if (/^[a-z_][a-z0-9_]{0,62}$/.test(name)) return name
  throw new MetadataStoreProblem(
    'a schema has at most 63 lowercase letters, digits and underscores, and starts with no digit',
  )
}

/**
 * A longer timeout, or 0 for none, is shortened instead of rejected, because the URLs of managed services often have
 * one.
 */
function secondsOf(text: string): number {
  if (!/^\d+$/.test(text))
    throw new MetadataStoreProblem('the option "connect_timeout" must be a whole number of seconds')
  return Math.min(Number(text) || CONNECT_SECONDS_MAX, CONNECT_SECONDS_MAX)
}

function accountOf(credentials: string, options: Options): Pick<PostgresTarget, 'user' | 'password'> {
  const [name = '', ...rest] = credentials.split(':')
  if (options.has('user') && name !== '') throw new MetadataStoreProblem('the user is specified twice')
  const user = options.get('user') ?? decoded(name)
  if (user === '') throw new MetadataStoreProblem(`the user is missing; expected ${POSTGRES_FORM}`)
  const texts = [decoded(rest.join(':')), options.get('password') ?? ''].filter((text) => text !== '')
  const file = options.get('password-file')
  const passwords = [...texts.map((text) => ({ text })), ...(file === undefined ? [] : [{ file }])]
  if (passwords.length > 1) throw new MetadataStoreProblem('the password is specified twice')
  return { user, password: passwords[0] ?? null }
}

function tlsOf(options: Options): Pick<PostgresTarget, 'sslMode' | 'sslRootCert' | 'sslClient'> {
  const [sslRootCert = null, cert, key] = ['sslrootcert', 'sslcert', 'sslkey'].map((name) => options.get(name))
  const sslMode =
    oneOf(options, { name: 'sslmode', values: SSL_MODES }) ?? (sslRootCert === 'system' ? 'verify-full' : 'prefer')
  if (sslRootCert === 'system' && sslMode !== 'verify-full')
    throw new MetadataStoreProblem('sslrootcert=system requires sslmode=verify-full')
  if (sslRootCert === null && sslMode.startsWith('verify-'))
    throw new MetadataStoreProblem(`sslmode=${sslMode} requires sslrootcert, which is a PEM file or "system"`)
  if ((cert === undefined) !== (key === undefined))
    throw new MetadataStoreProblem('sslcert and sslkey must be set together')
  return { sslMode, sslRootCert, sslClient: cert === undefined ? null : { cert, key: key! } }
}
