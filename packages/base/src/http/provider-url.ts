/**
 * Validates the URL of an identity provider. It must be a file URL, an https URL, or an http URL on localhost: an
 * attacker who can alter the provider's keys in transit can authenticate as any user, and one who can read a token
 * request learns the client secret.
 */

export class ProviderUrlError extends Error {
  override readonly name = 'ProviderUrlError'
}

/** Parses the URL. Throws ProviderUrlError if it is invalid or insecure. */
export function providerUrl(text: string): URL {
  const url = URL.canParse(text) ? new URL(text) : null
  if (url === null) throw new ProviderUrlError('invalid URL: expected https://HOST/PATH or file:///PATH')
  if (url.protocol === 'file:' && url.host !== '')
    throw new ProviderUrlError('a file URL must have the form file:///PATH')
  if (url.protocol === 'https:' || url.protocol === 'file:') return url
  if (url.protocol === 'http:' && isLoopback(url.hostname)) return url
  if (url.protocol !== 'http:')
    throw new ProviderUrlError(`unsupported URL scheme "${url.protocol}", expected https: or file:`)
  throw new ProviderUrlError(`plaintext http to ${url.hostname} is insecure: use https`)
}

function isLoopback(host: string): boolean {
  return host === 'localhost' || host === '[::1]' || /^127(\.\d+){3}$/.test(host)
}
