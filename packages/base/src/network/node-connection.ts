/**
 * A Connection on a connected Node socket: accepted or outgoing, with or without TLS. Owns the socket, and reports its
 * error to `onClose`.
 *
 * The socket reads into the network's shared buffer, or into a buffer that the owner provides. Only two kinds of bytes
 * are allocated and pass through the socket's stream: those that TLS still decrypts after a pause, and all bytes if the
 * runtime cannot reuse buffers.
 */

import type { Socket } from 'node:net'
import { assert } from '../assert.ts'
import { realTime } from '../time/clock.ts'
import { type Connection, type ConnectionHandlers, HandshakeError, NetworkError } from './network.ts'
import { type ReadBuffers, ReadSizer } from './read-buffers.ts'
import { descriptorOf, reuseReadBuffers, takenBytesOf } from './socket-internals.ts'
import { handshakeProblem } from './tls/handshake-problem.ts'

/**
 * How long a connection waits after `end` for its peer to close. If a socket is closed with unread bytes, the kernel
 * sends a reset, and the peer may lose the last response.
 */
const LINGER_MS_MAX = 1_000
/** After `end`, the connection is closed if its pending writes make no progress for this long. */
const UNSENT_MS_MAX = 10_000
/**
 * The parts of a write are copied into one buffer up to this total size, because Node's cost for each part of a writev
 * is higher.
 */
const JOINED_BYTES_MAX = 2048

export interface ConnectionOnSocketOptions {
  /** The shared read buffers, or null if each read allocates its own buffer. */
  readonly buffers: ReadBuffers | null
  /** The TCP socket that underlies a TLS socket. */
  readonly carrier?: Socket
}

export class ConnectionOnSocket implements Connection {
  readonly remoteAddress: string
  readonly remotePort: number
  handlers: ConnectionHandlers = UNOWNED
  readonly #socket: Socket
  /** The TCP socket: `#socket` itself, or its underlying socket if it uses TLS. */
  readonly #carrier: Socket
  #reader: ReadSizer | null = null
  #error: Error | null = null
  #isEnding = false
  #isPaused = false
  /** The deferred close, which is set if the peer half-closes while this connection is paused. */
  #closeOnResume: (() => void) | null = null

  constructor(socket: Socket, { buffers, carrier = socket }: ConnectionOnSocketOptions) {
    this.#socket = socket
    this.#carrier = carrier
    // Read the peer's address now, because Node clears it when the connection closes.
    this.remoteAddress = plainAddress(socket.remoteAddress ?? '')
    this.remotePort = socket.remotePort ?? 0
    socket.on('error', (error: NodeJS.ErrnoException) => {
      this.#error = connectionError(`Connection to ${this.#peer()}`, error)
    })
    socket.on('close', () => {
      this.#reader?.release()
      assert(this.handlers !== UNOWNED, `The connection to ${this.#peer()} has no handlers`)
      this.handlers.onClose(this.#error)
    })
    socket.on('data', (bytes: Buffer) => this.#deliver(bytes))
    if (buffers === null) return
    // Only plaintext connections use large reads, because TLS delivers one record of at most 16 KiB at a time.
    if (carrier === socket) this.#reader = new ReadSizer(buffers)
    reuseReadBuffers(socket, {
      nextBuffer: () => this.#nextBuffer(buffers),
      onRead: (length, buffer) => this.#onRead(buffer.subarray(0, length)),
    })
  }

  /**
   * Calls `close` when the peer has half-closed, but not while the connection is paused, because the connection's owner
   * may hold unprocessed requests that would be dropped.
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
   * Chooses the buffer for the next read. The owner's buffer is not used while the stream holds earlier bytes, because
   * the owner will copy those bytes into the same buffer. After the owner's buffer, the next read is small: it probably
   * begins another large message, and the owner must copy what is read elsewhere.
   */
  #nextBuffer({ small }: ReadBuffers): Buffer {
    const own = this.#socket.readableLength > 0 ? null : this.handlers.readInto?.()
    if (own) this.#reader?.release()
    return own ?? this.#reader?.buffer ?? small
  }

  /**
   * Returns whether Node should continue to read. Node drains the socket's receive buffer, even after a pause, unless
   * this returns false.
   */
  #onRead(bytes: Buffer): boolean {
    const socket = this.#socket
    this.#reader?.hasRead(bytes.length)
    // The stream emits these bytes in order after `resume`, and before the end of the connection.
    if (this.#isPaused || socket.readableLength > 0) socket.push(Buffer.from(bytes))
    else this.#deliver(bytes)
    return !this.#isPaused
  }

  #deliver(bytes: Buffer): void {
    if (!this.#isEnding || this.handlers.readsAfterEnd?.()) this.handlers.onData(bytes)
  }

  write(parts: readonly Uint8Array[], written?: () => void): void {
    const socket = this.#socket
    if (this.#isEnding || !socket.writable) {
      if (written !== undefined) realTime.nextTick(written)
      return
    }
    const last = parts.length - 1
    assert(last >= 0, 'A write requires at least one buffer')
    if (last === 0 || areSmall(parts)) {
      socket.write(last === 0 ? parts[0]! : Buffer.concat(parts), written)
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

  get descriptor(): number | null {
    const socket = this.#socket
    return socket === this.#carrier && socket.writable ? descriptorOf(socket) : null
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
   * Reads the peer's remaining bytes until the peer closes, or until LINGER_MS_MAX after the kernel has accepted the
   * last byte.
   */
  end(): void {
    if (this.#socket.destroyed) return
    if (!this.#isEnding) this.#endSending()
    if (!this.handlers.readsAfterEnd?.()) this.resume()
  }

  #endSending(): void {
    const socket = this.#socket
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
  }

  destroy(): void {
    this.#socket.destroy()
  }

  reset(): void {
    const [socket, carrier] = [this.#socket, this.#carrier]
    // Node also ends a socket itself when the peer closes. While that shutdown is pending, libuv refuses a reset, Node
    // never closes the handle, and the process spins when it exits.
    const isShutdownPending = socket.writableEnded && !socket.writableFinished
    // With a pending write, Node would first wait until the kernel has accepted all bytes.
    if (socket.destroyed || socket.writableLength > 0 || isShutdownPending) socket.destroy()
    else carrier.resetAndDestroy()
  }

  #peer(): string {
    return `${this.remoteAddress}:${this.remotePort}`
  }
}

function areSmall(parts: readonly Uint8Array[]): boolean {
  return parts.reduce((bytes, { length }) => bytes + length, 0) <= JOINED_BYTES_MAX
}

/**
 * Wraps a socket error. It may be a handshake failure, because TLS 1.3 reports a rejected client certificate after the
 * handshake.
 */
function connectionError(what: string, error: NodeJS.ErrnoException): NetworkError {
  const { code = 'EUNKNOWN', message } = error
  if (!code.startsWith('ERR_SSL_')) return new NetworkError(`${what}: ${message}`, code, { cause: error })
  return new HandshakeError(`${what}: ${handshakeProblem(error)[0]}`, code, { cause: error })
}

const UNOWNED: ConnectionHandlers = {
  onData: () => assert(false, 'Received data before the connection handlers were set'),
  onClose: () => {},
}

/**
 * Strips the prefix of an IPv4-mapped address. A dual-stack socket reports IPv4 peers in the form `::ffff:10.0.0.1`.
 */
export function plainAddress(address: string): string {
  return address.startsWith('::ffff:') && address.includes('.') ? address.slice('::ffff:'.length) : address
}
