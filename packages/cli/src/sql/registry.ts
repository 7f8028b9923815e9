/** Chooses the schema registry of `ottla sql`, and its credentials. The settings have the names that Confluent's clients use. */
import { type Client, parseBootstrap, retryRequest } from '@ottla/client'
import { SchemaRegistryError } from '@ottla/client/errors'
import { RegistryConnection } from '@ottla/client/registry'
import type { RegistrySource } from '@ottla/sql'
import { UsageError } from '../arguments.ts'
import { clientProperties } from '../client-properties.ts'
import type { BrokerOptions, ClientSettings, CommandContext } from '../context.ts'
import { resolveBootstrap } from '../named-clusters.ts'

export interface RegistryOptions extends BrokerOptions {
  readonly registry?: string
  readonly commandConfig?: string
}

type Address = ConstructorParameters<typeof RegistryConnection>[0]

const PREFIX = 'schema.registry.'
const RETRY_TIMEOUT_MS = 10_000
const LOOPBACK = /^(localhost|127\.\d+\.\d+\.\d+|::1)$/

/** Sends no request. */
export async function registryOf(
  context: CommandContext,
  client: Client,
  options: RegistryOptions,
): Promise<RegistrySource> {
  const { commandConfig } = options
  const values =
    commandConfig === undefined ? new Map<string, string>() : await clientProperties(context, commandConfig)
  const setting = (name: string): string | null => values.get(PREFIX + name) ?? values.get(name) ?? null
  const url = options.registry ?? values.get(`${PREFIX}url`)
  const address = url === undefined ? builtInAddress(context, options) : namedAddress(url)
  const [login, token] = [setting('basic.auth.user.info'), setting('bearer.auth.token')]
  const hasTls = [...values.keys()].some((name) => name.startsWith(`${PREFIX}ssl.`))
  const sources = {
    setting: (name: string) => values.get(PREFIX + name) ?? null,
    readFile: (path: string) => context.disk.readFile(path),
  }
  const connection = new RegistryConnection({
    ...address,
    ...(login === null && token === null ? {} : { login, token }),
    ...(hasTls ? { tls: (await import('@ottla/base/tls')).clientTls(sources) } : {}),
  })
  const isAssumed = url === undefined
  // Apache Kafka closes a connection that speaks HTTP, and a retry would not change that.
  const canRetry = (error: unknown): boolean =>
    error instanceof SchemaRegistryError && (isAssumed ? error.code === 'failing' : error.isTemporary)
  const retries = { timeoutMs: RETRY_TIMEOUT_MS, canRetry, signal: context.signal }
  return {
    isAssumed,
    advice: 'Set the registry with --registry URL, and its credentials with basic.auth.user.info in --command-config',
    ask: (question) => retryRequest(client, () => connection.ask(question), retries),
  }
}

function namedAddress(list: string): Address {
  const texts = list.split(',').map((text) => text.trim())
  if (!texts.every((text) => /^https?:\/\//i.test(text) && URL.canParse(text))) {
    throw new UsageError('The registry must be a URL such as http://registry:8081')
  }
  const urls = texts.map((text) => new URL(text))
  const { username, password } = urls[0]!
  const login = username === '' ? null : decodeURIComponent(`${username}:${password}`)
  return { urls: urls.map(({ origin, pathname }) => origin + pathname), login }
}

/** The built-in registry is served on the brokers' listeners, with their TLS and users. */
function builtInAddress(context: CommandContext, { bootstrap }: BrokerOptions): Address {
  const { tls, sasl }: ClientSettings = context.clientSettings ?? {}
  const brokers = parseBootstrap(resolveBootstrap(bootstrap, context.clustersFile ?? (() => null)))
  const scheme = tls === undefined ? 'http' : 'https'
  const urls = brokers.map(
    ({ host, port }) => `${scheme}://${host.includes(':') ? `[${host}]` : host}:${port}/registry`,
  )
  const address = { urls, login: null, ...(tls === undefined ? {} : { tls }) }
  if (sasl === undefined) return address
  if ('token' in sasl) return { ...address, token: sasl.token }
  // SCRAM never sends the password, so it must not cross a network unencrypted as HTTP credentials either.
  const isSafe = tls !== undefined || /plain/i.test(sasl.mechanism) || brokers.every(({ host }) => LOOPBACK.test(host))
  return isSafe ? { ...address, login: `${sasl.username}:${sasl.password}` } : address
}
