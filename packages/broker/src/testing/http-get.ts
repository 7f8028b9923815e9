/** A minimal HTTP client for tests of a broker's HTTP listener. */
import { deferred } from '@ottla/base'
import { type Network, NodeNetwork } from '@ottla/base/network'

export interface HttpReply {
  readonly status: number
  readonly contentType: string
  readonly body: string
}

/** Sends one GET on a new connection. `header` has the form `NAME: VALUE`. */
export async function httpGet(port: number, path: string, header?: string): Promise<HttpReply> {
  return await httpGetOn(new NodeNetwork(), { port, path, ...(header === undefined ? {} : { header }) })
}

/** Like `httpGet`, but over the given network, which may use TLS. */
export async function httpGetOn(
  network: Network,
  request: { readonly port: number; readonly path: string; readonly header?: string },
): Promise<HttpReply> {
  return await httpSendOn(network, { ...request, method: 'GET', body: '' })
}

export async function httpSendOn(
  network: Network,
  {
    port,
    method,
    path,
    header,
    body: sent,
  }: { port: number; method: string; path: string; header?: string; body: string },
): Promise<HttpReply> {
  const connection = await network.connect({ host: '127.0.0.1', port, timeoutMs: 10_000 })
  const { promise, resolve } = deferred<string>()
  let text = ''
  connection.handlers = {
    onData: (bytes) => {
      text += bytes.toString('latin1')
    },
    onClose: () => resolve(text),
  }
  const length = sent === '' ? [] : [`Content-Length: ${Buffer.byteLength(sent)}`]
  const host = /^host:/im.test(header ?? '') ? [] : ['Host: 127.0.0.1']
  const headers = [...host, 'Connection: close', ...(header === undefined ? [] : [header]), ...length]
  const lines = [`${method} ${path} HTTP/1.1`, ...headers, '', sent]
  connection.write([Buffer.from(lines.join('\r\n'))])
  const [head, rest] = splitOnce(await promise, '\r\n\r\n')
  const body = Buffer.from(/^transfer-encoding: *chunked/im.test(head) ? joinChunks(rest) : rest, 'latin1').toString()
  const contentType = /^content-type: *(.*)$/im.exec(head)?.[1]?.trim() ?? ''
  return { status: Number(head.split(' ')[1]), contentType, body }
}

function splitOnce(text: string, separator: string): [string, string] {
  const at = text.indexOf(separator)
  return at < 0 ? [text, ''] : [text.slice(0, at), text.slice(at + separator.length)]
}

function joinChunks(text: string): string {
  const [line, rest] = splitOnce(text, '\r\n')
  const size = Number.parseInt(line, 16)
  return size > 0 ? rest.slice(0, size) + joinChunks(rest.slice(size + 2)) : ''
}
