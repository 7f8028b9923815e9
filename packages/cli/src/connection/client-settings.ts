/**
 * Parses the client settings given with -X or in a properties file. The settings have the same names as in Kafka's
 * clients.
 */
import { parseJaas, parseKrb5Login, readSmallFile } from '@ottla/base'
import type { Clock } from '@ottla/base/time'
import type { KerberosOptions, SaslOptions, SaslTokenOptions } from '@ottla/client'
import { parsePair, parseWhole, UsageError } from '../arguments/arguments.ts'
import type { ClientSettings, CommandContext } from '../context.ts'
import { type ClientProperties, clientProperties, type PropertiesFile } from './client-properties.ts'
import { resolveBootstrap } from './named-clusters.ts'

const TIMEOUT_MS_MAX = 0x7fff_ffff

const SETTINGS: Readonly<Record<string, (value: string) => ClientSettings>> = {
  'client.id': (clientId) => ({ clientId }),
  'request.timeout.ms': (value) => ({ requestTimeoutMs: milliseconds(value) }),
  'socket.connection.setup.timeout.ms': (value) => ({ connectTimeoutMs: milliseconds(value) }),
}

const PROTOCOLS = ['PLAINTEXT', 'SSL', 'SASL_PLAINTEXT', 'SASL_SSL']
const MECHANISMS = ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512'] as const
const OAUTH = 'OAUTHBEARER'

export const CLIENT_SETTINGS_HELP = `Client settings (-X NAME=VALUE):
  ${Object.keys(SETTINGS).join('\n  ')}
  --command-config FILE reads them from a file, together with security.protocol,
  ssl.* and sasl.*, which can only be set in a file. Java's and librdkafka's names work.
  The file's bootstrap.servers applies unless --bootstrap is given.`

function milliseconds(text: string): number {
  return parseWhole(text, { min: 1, max: TIMEOUT_MS_MAX })
}

/** Parses the NAME=VALUE pairs of -X. Throws UsageError for an unknown name or an invalid value. */
export function clientSettings(pairs: readonly string[]): ClientSettings {
  return Object.assign(
    {},
    ...pairs.map(parsePair).map(([name, value]) => {
      const read = Object.hasOwn(SETTINGS, name) ? SETTINGS[name] : undefined
      if (read !== undefined) return read(value)
      throw new UsageError(`"${name}" is not a client setting: expected one of ${Object.keys(SETTINGS).join(', ')}`)
    }),
  )
}

/**
 * Reads the settings from a Kafka client properties file, in the format that Kafka's command-line tools accept.
 * Settings unrelated to connections are ignored, so that an application's file works too. Rejects with UsageError or
 * TlsSettingsError.
 */
export async function fileSettings(context: CommandContext, path: string): Promise<ClientSettings> {
  return await settingsOf(context, { path, values: await clientProperties(context, path) })
}

/** Like `fileSettings`, for a file that has been read. */
export async function settingsOf(context: CommandContext, file: PropertiesFile): Promise<ClientSettings> {
  try {
    return await connectionSettings(context, file)
  } catch (error) {
    if (error instanceof Error) error.message = file.values.inWrittenNames(error.message)
    throw error
  }
}

async function connectionSettings(
  { disk, clock }: CommandContext,
  { path, values }: PropertiesFile,
): Promise<ClientSettings> {
  const plain = Object.entries(SETTINGS).flatMap(([name, read]) => {
    const value = values.get(name)
    return value === undefined ? [] : [read(value)]
  })
  const protocol = (values.get('security.protocol') ?? 'PLAINTEXT').toUpperCase()
  if (!PROTOCOLS.includes(protocol)) {
    throw new UsageError(`Invalid security.protocol=${protocol} in ${path}: expected one of ${PROTOCOLS.join(', ')}`)
  }
  const readFile = (file: string): Buffer => readSmallFile(disk, file)
  if (protocol.startsWith('SASL_')) {
    const kerberos = kerberosOf(values, path)
    plain.push(kerberos === null ? { sasl: await saslOf(values, { path, readFile, clock }) } : { kerberos })
  }
  if (!protocol.endsWith('SSL')) return Object.assign({}, ...plain)
  const { clientTls } = await import('@ottla/base/tls')
  const tls = clientTls({ setting: (name) => values.get(name) ?? null, readFile })
  return Object.assign({}, ...plain, { tls })
}

/**
 * Returns null for another mechanism. GSSAPI is Kafka's default, so a file that is evidently for Kerberos need not name
 * it.
 */
function kerberosOf(values: ClientProperties, path: string): KerberosOptions | null {
  const mechanism = values.get('sasl.mechanism')
  const text = values.get('sasl.jaas.config')
  if (mechanism !== undefined && mechanism !== 'GSSAPI') return null
  const serviceName = values.get('sasl.kerberos.service.name')
  const isImplied = text === undefined ? serviceName !== undefined : /Krb5LoginModule\s/.test(text)
  if (mechanism === undefined && !isImplied) return null
  const login = parseKrb5Login(text ?? 'Krb5LoginModule required useTicketCache=true;', serviceName)
  if ('problem' in login) throw new UsageError(`Invalid "sasl.jaas.config" in ${path}: it ${login.problem}`)
  return login
}

/** Reads the SASL settings. Error messages never include any part of sasl.jaas.config, which contains the password. */
async function saslOf(
  values: ClientProperties,
  { path, ...sources }: { path: string; readFile: (path: string) => Buffer; clock: Clock },
): Promise<SaslOptions | SaslTokenOptions> {
  const login = parseJaas(values.get('sasl.jaas.config') ?? '')
  if (values.get('sasl.mechanism') === OAUTH) {
    return await (await import('./identity-provider.ts')).tokenSettings(login, { values, ...sources })
  }
  const mechanism = MECHANISMS.find((one) => one === values.get('sasl.mechanism'))
  if (mechanism === undefined) {
    const known = [...MECHANISMS, OAUTH, 'GSSAPI'].join(', ')
    throw new UsageError(`Invalid "sasl.mechanism" in ${path}: expected one of ${known}`)
  }
  const { options } = login ?? {}
  const [username, password] = [options?.get('username'), options?.get('password')]
  const isToken = options?.get('tokenauth')?.toLowerCase() === 'true'
  if (username !== undefined && password !== undefined) {
    return { mechanism, username, password, ...(isToken && { tokenauth: true }) }
  }
  const module = mechanism === 'PLAIN' ? 'plain.PlainLoginModule' : 'scram.ScramLoginModule'
  const example = `org.apache.kafka.common.security.${module} required username="NAME" password="PASSWORD";`
  const problem =
    values.get('sasl.jaas.config') === undefined ? `The credentials are missing` : 'Invalid "sasl.jaas.config"'
  throw new UsageError(
    `${problem} in ${path}: expected ${example} in sasl.jaas.config, or sasl.username and sasl.password`,
  )
}

/** Returns a context whose clients use these settings by default, and which resolves @NAME to a named cluster. */
export function withSettings(context: CommandContext, settings: ClientSettings): CommandContext {
  const file = context.clustersFile ?? (() => null)
  const openClient = async (bootstrap: string, others = settings) =>
    await context.openClient(resolveBootstrap(bootstrap, file), others)
  return { ...context, openClient, clientSettings: settings }
}
