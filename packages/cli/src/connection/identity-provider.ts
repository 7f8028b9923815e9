/**
 * Reads the settings with which Java's client obtains tokens for OAUTHBEARER: from the token endpoint of an identity
 * provider, with a client id and secret, or from a file.
 */
import { fileURLToPath } from 'node:url'
import type { JaasEntry } from '@ottla/base'
import { ProviderUrlError, providerUrl } from '@ottla/base/http'
import type { Clock } from '@ottla/base/time'
import type { ClientTls } from '@ottla/base/tls'
import type { SaslTokenOptions } from '@ottla/client'
import { cachedToken } from '@ottla/client/token-endpoint'
import { UsageError } from '../arguments/arguments.ts'
import type { ClientProperties } from './client-properties.ts'

export interface ProviderSources {
  /** The client settings, keyed by their Kafka names. */
  readonly values: Pick<ClientProperties, 'get'>
  readonly readFile: (path: string) => Buffer
  readonly clock: Clock
}

const URL_SETTING = 'sasl.oauthbearer.token.endpoint.url'
const REGISTRY_URL_SETTING = 'bearer.auth.issuer.endpoint.url'
const EXTENSION = 'extension_'

/** Builds the OAUTHBEARER options. Throws TlsSettingsError or UsageError, whose message never contains a secret. */
export async function tokenSettings(login: JaasEntry | null, sources: ProviderSources): Promise<SaslTokenOptions> {
  const { values, readFile, clock } = sources
  const options = login?.options ?? new Map<string, string>()
  const url = endpointOf(URL_SETTING, values.get(URL_SETTING) ?? '')
  const extensions = Object.fromEntries(
    Array.from(options)
      .filter(([name]) => name.startsWith(EXTENSION))
      .map(([name, value]) => [name.slice(EXTENSION.length), value]),
  )
  const form = { mechanism: 'OAUTHBEARER', extensions } as const
  if (url.protocol === 'file:') return { ...form, token: () => tokenIn(url, sources) }
  const needed = (name: string, option: string): string => {
    const value = (values.get(name) ?? options.get(option) ?? '').trim()
    if (value === '') throw new UsageError(`Cannot authenticate with OAUTHBEARER: "${name}" is missing`)
    return value
  }
  const { clientTls } = await import('@ottla/base/tls')
  const urlEncode = values.get('sasl.oauthbearer.header.urlencode')
  const request = {
    url,
    clientId: needed('sasl.oauthbearer.client.credentials.client.id', 'clientId'),
    clientSecret: needed('sasl.oauthbearer.client.credentials.client.secret', 'clientSecret'),
    scope: values.get('sasl.oauthbearer.scope') ?? options.get('scope') ?? '',
    encodes: urlEncode == null ? null : urlEncode.toLowerCase() === 'true',
    // As in Kafka, the TLS settings for the provider are options of the login module.
    tls: clientTls({ setting: (name) => options.get(name) ?? null, readFile }),
  }
  return { ...form, token: cachedToken(request, { clock }) }
}

/**
 * Returns the token function for a schema registry, from the `bearer.auth.…` settings of Confluent's clients. Throws
 * UsageError.
 */
export function registryToken(
  sources: ProviderSources & { readonly tls: ClientTls | undefined },
): SaslTokenOptions['token'] {
  const { values, clock, tls } = sources
  const needed = (name: string): string => {
    const value = values.get(name)?.trim() ?? ''
    if (value === '') throw new UsageError(`"${name}" is missing`)
    return value
  }
  const url = endpointOf(REGISTRY_URL_SETTING, needed(REGISTRY_URL_SETTING))
  if (url.protocol === 'file:') return () => tokenIn(url, sources)
  const client = { clientId: needed('bearer.auth.client.id'), clientSecret: needed('bearer.auth.client.secret') }
  const request = { url, ...client, scope: values.get('bearer.auth.scope') ?? '', encodes: null, ...(tls && { tls }) }
  return cachedToken(request, { clock })
}

function tokenIn(url: URL, { readFile }: ProviderSources): string {
  return readFile(fileURLToPath(url)).toString('utf8').trim()
}

function endpointOf(setting: string, text: string): URL {
  if (text === '') throw new UsageError(`Cannot authenticate with OAUTHBEARER: "${setting}" is missing`)
  try {
    return providerUrl(text)
  } catch (error) {
    if (!(error instanceof ProviderUrlError)) throw error
    throw new UsageError(`Cannot use "${setting}": ${error.message}`)
  }
}
