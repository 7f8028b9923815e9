/**
 * Tracks an HTTP server's open and idle connections, so that the server can evict idle connections when it reaches its
 * connection limit.
 */
import type { Server } from 'node:http'
import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { carrierOf } from '../network/socket-internals.ts'

export class HttpClients implements Disposable {
  /** The open connections, ordered from least to most recently used. */
  readonly #open = new Set<Duplex>()
  /** The number of pending requests per connection. */
  readonly #pendingRequests = new WeakMap<Duplex, number>()

  get count(): number {
    return this.#open.size
  }

  add(connection: Duplex): void {
    this.#open.add(connection)
    connection.once('close', () => this.#open.delete(connection))
  }

  /** Tracks the activity of the server's connections. */
  follow(server: Server): void {
    server.on('request', ({ socket }: { readonly socket: Socket }, response) => {
      const connection = carrierOf(socket)
      this.#count(connection, 1)
      response.once('close', () => {
        this.#count(connection, -1)
        if (this.#open.delete(connection)) this.#open.add(connection)
      })
    })
  }

  #count(connection: Duplex, more: number): void {
    this.#pendingRequests.set(connection, (this.#pendingRequests.get(connection) ?? 0) + more)
  }

  /** Closes the connection that has been idle longest. Returns false if none is idle. */
  closeIdle(): boolean {
    const idle = this.#open.values().find((connection) => (this.#pendingRequests.get(connection) ?? 0) === 0)
    idle?.destroy()
    return idle !== undefined && this.#open.delete(idle)
  }

  /** Closes all connections. */
  [Symbol.dispose](): void {
    for (const connection of this.#open) connection.destroy()
  }
}
