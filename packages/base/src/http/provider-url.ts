/**
 * Checks the address of an identity provider. It must be a file, https, or http on this machine: whoever can change the keys of a
 * provider on their way can log in as anybody, and whoever reads a request for a token has the secret of its client.
 */

export class ProviderUrlError extends Error {
  override readonly name = 'ProviderUrlError'
}

/** Throws ProviderUrlError. */
export function providerUrl(text: string): URL {
  const url = URL.canParse(text) ? new URL(text) : null
  if (url === null) throw new ProviderUrlError('it is no URL: expected https://HOST/PATH or file:///PATH')
  if (url.protocol === 'file:' && url.host !== '') throw new ProviderUrlError('a file needs the form file:///PATH')
  if (url.protocol === 'https:' || url.protocol === 'file:') return url
  if (url.protocol === 'http:' && isLoopback(url.hostname)) return url
  if (url.protocol !== 'http:') throw new ProviderUrlError(`${url.protocol} is neither https: nor file:`)
  throw new ProviderUrlError(`http is not safe on the way to ${url.hostname}: use https`)
}

function isLoopback(host: string): boolean {
  return host === 'localhost' || host === '[::1]' || /^127(\.\d+){3}$/.test(host)
}
