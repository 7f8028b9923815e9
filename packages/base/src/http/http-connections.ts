/** An HTTP server without its own port: it serves connections that a listener for another protocol has accepted. */
import type { Server } from 'node:http'
import { ConnectionStream, type ConnectionStreamOptions } from '../network/connection-stream.ts'
import type { Connection } from '../network/network.ts'
import { HttpClients } from './http-clients.ts'
import { type NodeHttpOptions, nodeHttpServer } from './http-server.ts'

export class HttpConnections implements Disposable {
  readonly #http: Server
  readonly #clients = new HttpClients()

  private constructor(http: Server) {
    this.#http = http
    this.#clients.follow(http)
  }

  static async open(options: NodeHttpOptions): Promise<HttpConnections> {
    return new HttpConnections(await nodeHttpServer(options))
  }

  get count(): number {
    return this.#clients.count
  }

  /** Takes over a connection. Its previous owner must have paused it. */
  take(connection: Connection, options: ConnectionStreamOptions): void {
    const stream = new ConnectionStream(connection, options)
    this.#clients.add(stream)
    this.#http.emit('connection', stream)
  }

  /** Closes the connection that has been idle longest. Returns false if none is idle. */
  closeIdle(): boolean {
    return this.#clients.closeIdle()
  }

  /** Closes all connections. */
  [Symbol.dispose](): void {
    this.#http.close()
    this.#clients[Symbol.dispose]()
  }
}
