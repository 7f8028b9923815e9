/** A Connection on a Node socket. Owns the socket from `attach` on, and reports its error to `onClose`. */

import type { Socket } from 'node:net'
import { assert } from '../assert.ts'
import { realTime } from '../time/clock.ts'
import { type Connection, type ConnectionHandlers, HandshakeError, NetworkError } from './network.ts'
import { takenBytesOf } from './onread-socket.ts'
import type { ReadBuffers } from './read-buffers.ts'
import { handshakeProblem } from './tls/handshake-problem.ts'

/**
 * How long an ended connection waits until its peer closes. If a socket is closed with unread bytes, the kernel sends a reset, and
 * the peer may lose the last response.
 */
const LINGER_MS_MAX = 1_000
/** An ended connection is closed if the kernel has accepted none of its written bytes for this long. */
const UNSENT_MS_MAX = 10_000

export class ConnectionOnSocket implements Connection {
  remoteAddress = ''
  remotePort = 0
  handlers: ConnectionHandlers = UNOWNED
  /** A close callback for the network that created the connection. */
  onceClosed: (() => void) | null = null
  #socket!: Socket
  /** The TCP socket: `#socket` itself, or the socket below TLS. */
  #carrier!: Socket
  #error: Error | null = null
  #isEnding = false
  /** `received` returns this to Node's `onread`. Otherwise Node would continue with bytes that the kernel already has. */
  #isPaused = false
  /** Set if the peer has closed its direction while this connection is paused. */
  #closeOnResume: (() => void) | null = null

  attach(socket: Socket, readsByEvents: boolean, carrier = socket): void {
    this.#socket = socket
    this.#carrier = carrier
    // Read them now, because Node forgets them when the connection closes.
    this.remoteAddress = plainAddress(socket.remoteAddress ?? '')
    this.remotePort = socket.remotePort ?? 0
    socket.on('error', (error: NodeJS.ErrnoException) => {
      this.#error = connectionError(`Connection to ${this.#peer()}`, error)
    })
    socket.on('close', () => {
      this.onceClosed?.()
      assert(this.handlers !== UNOWNED, `The connection to ${this.#peer()} has no handlers`)
      this.handlers.onClose(this.#error)
    })
    if (readsByEvents) socket.on('data', (bytes: Buffer) => this.received(bytes))
  }

  /**
   * Calls `close` when the peer has half-closed, but not while the connection is paused, because its owner may hold unhandled requests that
   * would be dropped.
   */
  closeAfterPeer(close: () => void): void {
    this.#socket.allowHalfOpen = true
    this.#socket.once('end', () => {
      if (this.#isPaused) this.#closeOnResume = close
      else close()
    })
  }

  /** Starts reading, unless the owner has called `pause` already. */
  start(): void {
    if (!this.#isPaused) this.#socket.resume()
  }

  /**
   * Returns the buffer for the next read. An owner that offers its own memory must copy data that is read elsewhere, so it gets the small
   * buffer as a fallback.
   */
  nextBuffer({ large, small }: ReadBuffers): Buffer {
    const { handlers } = this
    return handlers.readInto === undefined ? large : (handlers.readInto() ?? small)
  }

  /** Returns whether Node should continue to read. */
  received(bytes: Buffer): boolean {
    if (this.#isEnding) return true
    this.handlers.onData(bytes)
    return !this.#isPaused
  }

  write(parts: readonly Uint8Array[], written?: () => void): void {
    const socket = this.#socket
    if (this.#isEnding || !socket.writable) {
      if (written !== undefined) realTime.nextTick(written)
      return
    }
    const last = parts.length - 1
    assert(last >= 0, 'A write needs at least one part')
    if (last === 0) {
      socket.write(parts[0]!, written)
      return
    }
    socket.cork()
    for (let index = 0; index < last; index++) socket.write(parts[index]!)
    socket.write(parts[last]!, written)
    socket.uncork()
  }

  get bufferedBytes(): number {
    return this.#socket.writableLength
  }

  get takenBytes(): number {
    return takenBytesOf(this.#carrier)
  }

  pause(): void {
    this.#isPaused = true
    this.#socket.pause()
  }

  resume(): void {
    this.#isPaused = false
    this.#socket.resume()
    const close = this.#closeOnResume
    this.#closeOnResume = null
    close?.()
  }

  /**
   * Reads and drops the bytes that the peer still sends, until the peer closes, or LINGER_MS_MAX have passed since the kernel took the
   * last byte.
   */
  end(): void {
    const socket = this.#socket
    if (this.#isEnding || socket.destroyed) return
    this.#isEnding = true
    let { takenBytes } = this
    const sending = setInterval(() => {
      if (this.takenBytes === takenBytes) socket.destroy()
      takenBytes = this.takenBytes
    }, UNSENT_MS_MAX)
    socket.once('finish', () => {
      clearInterval(sending)
      const linger = setTimeout(() => socket.destroy(), LINGER_MS_MAX)
      socket.once('close', () => clearTimeout(linger))
    })
    socket.once('close', () => clearInterval(sending))
    socket.end()
    this.resume()
  }

  destroy(): void {
    this.#socket.destroy()
  }

  reset(): void {
    const [socket, carrier] = [this.#socket, this.#carrier]
    // Node first waits until the kernel has taken all bytes.
    if (!socket.destroyed && socket.writableLength === 0) carrier.resetAndDestroy()
    else socket.destroy()
  }

  #peer(): string {
    return `${this.remoteAddress}:${this.remotePort}`
  }
}

/** In TLS 1.3 a client learns only after the handshake that the server has rejected its certificate. */
function connectionError(what: string, error: NodeJS.ErrnoException): NetworkError {
  const { code = 'EUNKNOWN', message } = error
  if (!code.startsWith('ERR_SSL_')) return new NetworkError(`${what}: ${message}`, code, { cause: error })
  return new HandshakeError(`${what}: ${handshakeProblem(error)[0]}`, code, { cause: error })
}

const UNOWNED: ConnectionHandlers = {
  onData: () => assert(false, 'A connection has received bytes before its owner set handlers'),
  onClose: () => {},
}

/** A socket that listens on both families shows IPv4 peers as IPv6: `::ffff:10.0.0.1`. */
export function plainAddress(address: string): string {
  return address.startsWith('::ffff:') && address.includes('.') ? address.slice('::ffff:'.length) : address
}
