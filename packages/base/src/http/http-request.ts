/**
 * A minimal HTTP client for identity providers and schema registries: one request and its buffered response. It follows
 * no redirects and uses no proxy, so data goes only to the server that the operator has configured.
 */
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http'
import type { RequestOptions } from 'node:https'
import type { TLSSocket } from 'node:tls'
import { deferred } from '../deferred.ts'
import { NetworkError, networkError } from '../network/network.ts'
import type { ClientTls } from '../network/tls/tls-settings.ts'

export interface OutgoingRequest {
  /** An http or https URL. */
  readonly url: URL
  readonly headers?: Readonly<Record<string, string>>
  /** The request body. If it is set, the request is a POST. */
  readonly body?: string
  /** The HTTP method. It defaults to GET, or to POST if there is a body. */
  readonly method?: 'PUT' | 'DELETE'
  /** The maximum size of the response body. Default: 1 MiB. */
  readonly replyBytesMax?: number
  /** The TLS settings for an https URL. By default the public CAs are trusted. */
  readonly tls?: ClientTls
  /** The timeout of the whole request, including the response. Default: 10 s. */
  readonly timeoutMs?: number
  /** Receives the headers of the response. */
  readonly onHeaders?: (headers: IncomingHttpHeaders) => void
}

export interface HttpReply {
  readonly status: number
  readonly body: string
}

/** Sends an HTTP request. Rejects with a NetworkError, whose message reveals only the host and path of the request. */
export type HttpClient = (request: OutgoingRequest) => Promise<HttpReply>

const TIMEOUT_MS = 10_000
const REPLY_BYTES_MAX = 1_048_576

export const httpRequest: HttpClient = async (request) => {
  const { url, headers = {}, body, tls, replyBytesMax: bytesMax = REPLY_BYTES_MAX, timeoutMs = TIMEOUT_MS } = request
  const isSecure = url.protocol === 'https:'
  const { request: open } = await (isSecure ? import('node:https') : import('node:http'))
  const tlsClient = isSecure && tls !== undefined ? await import('../network/tls/tls-client.ts') : null
  const options: RequestOptions = {
    method: request.method ?? (body === undefined ? 'GET' : 'POST'),
    headers: { ...headers, ...(body === undefined ? {} : { 'content-length': Buffer.byteLength(body) }) },
    signal: AbortSignal.timeout(timeoutMs),
    ...(isSecure ? { rejectUnauthorized: true } : {}),
    ...tlsClient?.tlsOptions(tls!, hostOf(url)),
  }
  const { promise, resolve, reject } = deferred<HttpReply>()
  try {
    // This call throws synchronously if Node cannot use the URL.
    const sent = open(url, options, (reply) => read(reply, { bytesMax, resolve, reject }))
    sent.once('socket', (socket) => sent.reusedSocket || tlsClient?.watchServer(socket as TLSSocket, tls!))
    sent.once('response', (reply) => request.onHeaders?.(reply.headers))
    sent.once('error', reject)
    sent.end(body)
    return await promise
  } catch (error) {
    const what = `Cannot fetch ${url.origin}${url.pathname}`
    const { name, message } = error as Error
    if (name === 'AbortError')
      throw new NetworkError(`${what}: timed out after ${timeoutMs} ms`, 'ETIMEDOUT', { cause: error })
    throw error instanceof NetworkError
      ? new NetworkError(`${what}: ${message}`, error.code)
      : networkError(what, error as Error)
  }
}

/** Returns the host name without the brackets that enclose an IPv6 address in a URL. */
function hostOf({ hostname }: URL): string {
  return hostname.replace(/^\[(.*)\]$/, '$1')
}

function read(
  reply: IncomingMessage,
  {
    bytesMax,
    resolve,
    reject,
  }: { bytesMax: number; resolve: (reply: HttpReply) => void; reject: (error: Error) => void },
): void {
  const parts: Buffer[] = []
  let bytes = 0
  reply.on('data', (part: Buffer) => {
    bytes += part.length
    if (bytes <= bytesMax) parts.push(part)
    else reply.destroy(new NetworkError(`the response exceeds ${bytesMax} bytes`, 'EMSGSIZE'))
  })
  reply.once('error', reject)
  reply.once('end', () => resolve({ status: reply.statusCode!, body: Buffer.concat(parts).toString('utf8') }))
}
