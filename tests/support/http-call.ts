/** Sends an HTTP request with any headers, including Host, which `fetch` does not allow. */
import { once } from 'node:events'
import { type IncomingMessage, request } from 'node:http'
import { text } from 'node:stream/consumers'

export interface HttpCall {
  readonly method?: string
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string | Uint8Array
  /**
   * Announces the body, but does not send it. The response therefore arrives only if the server does not wait for the
   * body. Its text is not read.
   */
  readonly withholdsBody?: boolean
}

export async function sendHttp(url: string, call: HttpCall = {}): Promise<{ status: number; text: string }> {
  const { method = 'GET', body, withholdsBody = false } = call
  const length = body === undefined ? {} : { 'content-length': Buffer.byteLength(body) }
  // A server that closed the connection after an early response could reset it before the response was read.
  const headers = { connection: 'keep-alive', ...length, ...call.headers }
  const sent = request(url, { method, headers, agent: false })
  if (withholdsBody) sent.flushHeaders()
  else sent.end(body)
  try {
    const [response] = (await once(sent, 'response')) as [IncomingMessage]
    return { status: response.statusCode!, text: withholdsBody ? '' : await text(response) }
  } finally {
    sent.on('error', () => {}).destroy()
  }
}
