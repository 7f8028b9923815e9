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

/** The network may use TLS. */
export async function httpGetOn(
  network: Network,
  { port, path, header }: { readonly port: number; readonly path: string; readonly header?: string },
): Promise<HttpReply> {
  const connection = await network.connect({ host: '127.0.0.1', port, timeoutMs: 10_000 })
  const { promise, resolve } = deferred<string>()
  let text = ''
  connection.handlers = {
    onData: (bytes) => {
      text += bytes.toString()
    },
    onClose: () => resolve(text),
  }
  connection.write([Buffer.from(`GET ${path} HTTP/1.0\r\n${header === undefined ? '' : `${header}\r\n`}\r\n`)])
  const [head, body] = splitOnce(await promise, '\r\n\r\n')
  const contentType = /^content-type: *(.*)$/im.exec(head)?.[1]?.trim() ?? ''
  return { status: Number(head.split(' ')[1]), contentType, body }
}

function splitOnce(text: string, separator: string): [string, string] {
  const at = text.indexOf(separator)
  return at < 0 ? [text, ''] : [text.slice(0, at), text.slice(at + separator.length)]
}
