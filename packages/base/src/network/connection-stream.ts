/**
 * Adapts a Connection to a Node stream, for code that needs one, such as Node's HTTP server. The stream starts with the
 * bytes that were already read. Owns the connection from `start` on.
 */
import { Duplex } from 'node:stream'
import type { Connection } from './network.ts'

export interface ConnectionStreamOptions {
  /** The bytes that the connection's previous owner has already read, or null if there are none. */
  readonly begin: Buffer | null
  /** The principal from the client certificate, or null if the certificate has no principal. */
  readonly principal: string | null
  /** Passed to the handler with each request of the connection. */
  readonly context?: unknown
  /** Called once, when the connection has closed. */
  readonly closed: () => void
}

export class ConnectionStream extends Duplex {
  readonly principal: string | null
  readonly context: unknown
  readonly #connection: Connection
  #bytesRead = 0
  #timeoutMs = 0
  #timeout: ReturnType<typeof setTimeout> | undefined

  constructor(connection: Connection, { begin, principal, context, closed }: ConnectionStreamOptions) {
    super({ allowHalfOpen: true })
    this.principal = principal
    this.context = context
    this.#connection = connection
    connection.handlers = {
      onData: (bytes) => this.#take(Buffer.from(bytes)),
      onClose: (error) => {
        closed()
        this.destroy(error ?? undefined)
      },
    }
    if (begin !== null) this.#take(begin)
  }

  get remoteAddress(): string {
    return this.#connection.remoteAddress
  }

  get remotePort(): number {
    return this.#connection.remotePort
  }

  get bytesRead(): number {
    return this.#bytesRead
  }

  /** The number of written bytes that the kernel has accepted. */
  get takenBytes(): number {
    return this.#connection.takenBytes
  }

  /** Emits `timeout` after `ms` of inactivity, like `net.Socket`. 0 disables the timeout. */
  setTimeout(ms: number, onTimeout?: () => void): this {
    this.#timeoutMs = ms
    if (onTimeout !== undefined) this.once('timeout', onTimeout)
    this.#moved()
    return this
  }

  /** Closes the connection once all pending data is written. */
  destroySoon(): void {
    if (this.writableFinished) this.destroy()
    else this.once('finish', () => this.destroy()).end()
  }

  override _read(): void {
    this.#connection.resume()
  }

  override _write(chunk: Buffer, _encoding: BufferEncoding, written: () => void): void {
    this.#send([chunk], written)
  }

  override _writev(chunks: readonly { readonly chunk: Buffer }[], written: () => void): void {
    this.#send(
      chunks.map(({ chunk }) => chunk),
      written,
    )
  }

  override _final(done: () => void): void {
    this.#connection.end()
    done()
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    clearTimeout(this.#timeout)
    // After `end`, the connection closes automatically once the peer has received the last bytes.
    if (!this.writableFinished) this.#connection.destroy()
    done(error)
  }

  #take(bytes: Buffer): void {
    this.#bytesRead += bytes.length
    this.#moved()
    if (!this.push(bytes)) this.#connection.pause()
  }

  #send(parts: readonly Buffer[], written: () => void): void {
    this.#connection.write(parts, () => {
      this.#moved()
      // A connection whose peer has disconnected drops all writes immediately, so yield to the event loop so that the
      // connection can close.
      setImmediate(written)
    })
  }

  #moved(): void {
    clearTimeout(this.#timeout)
    if (this.#timeoutMs > 0) this.#timeout = setTimeout(() => this.emit('timeout'), this.#timeoutMs)
  }
}
