/**
 * Serves HTTP connections on a Kafka listener. A connection that starts with an HTTP request is handled by a service of `ottla start`, such
 * as the web console. If there is no service, a short response explains that this is a Kafka protocol port. Node's HTTP server is loaded on
 * the first HTTP connection.
 */
import type { HttpConnections, HttpHandler } from '@ottla/base/http'
import type { Connection as Socket } from '@ottla/base/network'

/**
 * The maximum number of HTTP connections per listener. A browser opens up to six connections, and a page with live updates or an
 * EventSource keeps one open. Above the limit, the connection that has been idle longest is closed.
 */
export const BROWSER_CONNECTIONS_MAX = 2000

/** The response body if there is no console. */
export const NO_CONSOLE =
  'This port is for Kafka clients. The web console is part of `ottla start`, unless --no-console is set.\n'
export const ONLY_FOR_BROKERS =
  'This port is for brokers only (inter.broker.listener.name). The web console is on the client port.\n'

export interface BrowserConnection {
  readonly socket: Socket
  /** The bytes of the first request received so far. Null if nothing has been read. */
  readonly begin: Buffer | null
  /** The principal from the client certificate, if there is one. */
  readonly principal: string | null
  /** Called once, when the connection has closed. */
  readonly closed?: () => void
}

export class BrowserConnections implements Disposable {
  readonly #handler: HttpHandler | string
  readonly #open = new Set<Socket>()
  #http: Promise<HttpConnections> | null = null

  /** If `handler` is a string, it is sent as a fixed response body that explains why HTTP is not served. */
  constructor(handler: HttpHandler | string) {
    this.#handler = handler
  }

  take({ socket, closed, ...connection }: BrowserConnection): void {
    const close = (): void => {
      this.#open.delete(socket)
      closed?.()
    }
    socket.pause()
    socket.handlers = { onData: () => {}, onClose: close }
    this.#open.add(socket)
    const isFull = this.#open.size > BROWSER_CONNECTIONS_MAX
    if (isFull && this.#http === null) return socket.destroy()
    if (typeof this.#handler === 'string') {
      socket.write([notFound(this.#handler)])
      return socket.end()
    }
    this.#http ??= openHttp(this.#handler)
    void this.#http.then((http) => {
      if (isFull && !http.closeIdle()) return socket.destroy()
      if (this.#open.has(socket)) http.take(socket, { ...connection, closed: close })
    })
  }

  /** Closes all connections. */
  [Symbol.dispose](): void {
    void this.#http?.then((http) => http[Symbol.dispose]())
    for (const socket of this.#open) socket.destroy()
  }
}

function notFound(text: string): Buffer {
  const head = ['HTTP/1.1 404 Not Found', 'content-type: text/plain', `content-length: ${Buffer.byteLength(text)}`]
  return Buffer.from([...head, 'connection: close', '', text].join('\r\n'))
}

async function openHttp(handler: HttpHandler): Promise<HttpConnections> {
  const { HttpConnections } = await import('@ottla/base/http')
  return await HttpConnections.open({ respond: handler })
}
