/** The library's token function for an identity provider. token-endpoint.ts sends the requests. */
import { providerUrl } from '@ottla/base/provider-url'
import { systemClock } from '@ottla/base/time'
import { warnOfUnknown } from './ignored-options.ts'
import type { SslOptions } from './ssl.ts'

/** An application's account at an identity provider. */
export interface ClientCredentialsOptions {
  /** The provider's token endpoint. It must use https, unless the host is this machine. */
  readonly url: string
  readonly clientId: string
  readonly clientSecret: string
  /** The scopes to request, separated by spaces. Default: none. */
  readonly scope?: string
  /**
   * Whether the id and the secret are URL-encoded in the Authorization header, like Java's
   * `sasl.oauthbearer.header.urlencode`. Some providers need that for a secret with special characters. Default: false.
   */
  readonly urlEncode?: boolean
  /** TLS options for the provider, such as its private `ca`. Default: the public CAs that Node trusts. */
  readonly ssl?: SslOptions
}

const NAMES = { url: true, clientId: true, clientSecret: true, scope: true, urlEncode: true, ssl: true }

/**
 * Returns a function for `sasl.token`, or for a schema registry's `auth.token`, that obtains tokens with OAuth's client
 * credentials grant. It renews a token after 80 % of its lifetime. While the provider is down, it returns the last token
 * until that expires. A request times out after 10 seconds.
 *
 * The function rejects with AuthenticationError if the provider refuses the credentials. This call throws if an option
 * is missing, or if the URL is invalid or insecure.
 */
export function clientCredentials(options: ClientCredentialsOptions): () => Promise<string> {
  for (const name of ['url', 'clientId', 'clientSecret'] as const) {
    if (typeof options?.[name] !== 'string' || options[name] === '')
      throw new TypeError(`clientCredentials requires the option "${name}", as a string`)
  }
  warnOfUnknown(null, 'clientCredentials', { options, known: NAMES })
  const { clientId, clientSecret, scope, urlEncode, ssl } = options
  const url = providerUrl(options.url)
  if (url.protocol === 'file:') throw new TypeError('clientCredentials requires an https URL, not a file')
  const request = { url, clientId, clientSecret, scope: scope ?? '', encodes: urlEncode === true }
  // The modules are imported lazily, so that applications without tokens do not load them.
  const load = async (): Promise<() => Promise<string>> => {
    const { cachedToken } = await import('./token-endpoint.ts')
    const tls = ssl && (await import('./ssl.ts')).tlsOf(ssl)
    return cachedToken({ ...request, ...(tls && { tls }) }, { clock: systemClock })
  }
  let loading: Promise<() => Promise<string>> | undefined
  return async () => {
    loading ??= load()
    return await (await loading)()
  }
}
