/**
 * An unreliable network between a client and its brokers. It adds latency, or drops connections in the middle of a
 * request or response. It replaces the client's own network, and uses real sockets in both directions.
 */

import type { Random } from '@ottla/base'
import {
  type Connection,
  type ConnectionHandlers,
  type ConnectOptions,
  type Listening,
  type ListenOptions,
  type Network,
  NetworkError,
  NodeNetwork,
} from '@ottla/base/network'
import { systemTimers } from '@ottla/base/time'

export class UnsteadyNetwork implements Network {
  readonly #network = new NodeNetwork()
  readonly #random: Random
  /** The connection is dropped in the middle of one in this many chunks. A value of 0 disables drops. */
  dropOneIn = 0
  /** The delay of each chunk, in ms. */
  delayMs = 0
  dropCount = 0

  constructor(random: Random) {
    this.#random = random
  }

  heal(): void {
    this.dropOneIn = 0
    this.delayMs = 0
  }

  async listen(options: ListenOptions): Promise<Listening> {
    return await this.#network.listen(options)
  }

  async connect(options: ConnectOptions): Promise<Connection> {
    return new UnsteadyConnection(await this.#network.connect(options), this)
  }

  /** Returns how many bytes of the chunk pass before the connection is dropped, or null if it is not dropped. */
  dropAt(bytes: number): number | null {
    if (this.dropOneIn === 0 || this.#random.below(this.dropOneIn) > 0) return null
    this.dropCount++
    return this.#random.below(bytes)
  }
}

class UnsteadyConnection implements Connection {
  readonly #connection: Connection
  readonly #network: UnsteadyNetwork
  #handlers: ConnectionHandlers | null = null
  #isDropped = false
  #isPaused = false

  constructor(connection: Connection, network: UnsteadyNetwork) {
    this.#connection = connection
    this.#network = network
  }

  get handlers(): ConnectionHandlers {
    return this.#handlers!
  }

  set handlers(handlers: ConnectionHandlers) {
    this.#handlers = handlers
    this.#connection.handlers = {
      onData: (bytes) => this.#onData(bytes),
      onClose: (error) =>
        handlers.onClose(this.#isDropped ? new NetworkError('The connection was dropped', 'ECONNRESET') : error),
    }
  }

  #onData(bytes: Buffer): void {
    if (this.#isDropped) return
    const at = this.#network.dropAt(bytes.length)
    if (at === null) {
      this.#handlers!.onData(bytes)
      if (this.#network.delayMs > 0) this.#rest(this.#network.delayMs)
      return
    }
    if (at > 0) this.#handlers!.onData(bytes.subarray(0, at))
    this.#drop()
  }

  /** Pauses reading for a while, so that the broker's buffers fill up. */
  #rest(delayMs: number): void {
    this.#connection.pause()
    systemTimers.after(delayMs, () => {
      if (!this.#isPaused) this.#connection.resume()
    })
  }

  #drop(): void {
    this.#isDropped = true
    this.#connection.destroy()
  }

  write(parts: readonly Uint8Array[], written?: () => void): void {
    const at = this.#network.dropAt(parts[0]!.length)
    if (at === null) return this.#connection.write(parts, written)
    this.#connection.write([parts[0]!.subarray(0, at)], written)
    this.#drop()
  }

  get remoteAddress(): string {
    return this.#connection.remoteAddress
  }

  get remotePort(): number {
    return this.#connection.remotePort
  }

  get bufferedBytes(): number {
    return this.#connection.bufferedBytes
  }

  get takenBytes(): number {
    return this.#connection.takenBytes
  }

  pause(): void {
    this.#isPaused = true
    this.#connection.pause()
  }

  resume(): void {
    this.#isPaused = false
    this.#connection.resume()
  }

  end(): void {
    this.#connection.end()
  }

  destroy(): void {
    this.#connection.destroy()
  }

  reset(): void {
    this.#connection.reset()
  }
}
