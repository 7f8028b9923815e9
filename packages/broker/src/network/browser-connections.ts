/**
 * Connections of browsers and scripts at a listener for Kafka clients. Such a connection begins with an HTTP request, and a service
 * of `ottla start` answers it. Without services, one short answer says what this port is. Node's HTTP server is loaded with the
 * first such connection.
 */
import type { HttpConnections, HttpHandler } from '@ottla/base/http'
import type { Connection as Socket } from '@ottla/base/network'

/**
 * Of one listener. A browser has up to six, and a page that shows what happens now keeps one. Beyond this, the one that has been idle for the
 * longest time is closed.
 */
export const BROWSER_CONNECTIONS_MAX = 1000

/** What a browser is told where no console answers. */
export const NO_CONSOLE =
  'This port is for Kafka clients. The console for the browser is part of `ottla start`, unless --no-console is set.\n'
export const ONLY_FOR_BROKERS =
  'This port is for brokers only (inter.broker.listener.name). The console for the browser is where clients connect.\n'

export interface BrowserConnection {
  readonly socket: Socket
  /** What has arrived of the first request. Null: nothing was read yet. */
  readonly begin: Buffer | null
  /** Who the client is by its certificate, if it has one. */
  readonly principal: string | null
  /** Called once, when the connection has closed. */
  readonly closed?: () => void
}

export class BrowserConnections implements Disposable {
  readonly #answer: HttpHandler | string
  readonly #open = new Set<Socket>()
  #http: Promise<HttpConnections> | null = null

  /** A text instead of a handler says why there is none. */
  constructor(answer: HttpHandler | string) {
    this.#answer = answer
  }

  take({ socket, closed, ...begun }: BrowserConnection): void {
    const close = (): void => {
      this.#open.delete(socket)
      closed?.()
    }
    socket.pause()
    socket.handlers = { onData: () => {}, onClose: close }
    this.#open.add(socket)
    const isFull = this.#open.size > BROWSER_CONNECTIONS_MAX
    if (isFull && this.#http === null) return socket.destroy()
    if (typeof this.#answer === 'string') {
      socket.write([notFound(this.#answer)])
      return socket.end()
    }
    this.#http ??= openHttp(this.#answer)
    void this.#http.then((http) => {
      if (isFull && !http.closeIdle()) return socket.destroy()
      if (this.#open.has(socket)) http.take(socket, { ...begun, closed: close })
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

async function openHttp(answer: HttpHandler): Promise<HttpConnections> {
  const { HttpConnections } = await import('@ottla/base/http')
  return await HttpConnections.open({ answer })
}
