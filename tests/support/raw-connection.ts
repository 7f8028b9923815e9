/**
 * A TCP connection that sends arbitrary bytes, like a hostile or broken client. The broker's frames are buffered until
 * the test requests them, unless the test has stopped reading.
 */
import { connect, type Socket } from 'node:net'
import { type Deferred, deferred } from '@ottla/base'
import { FrameReader } from '@ottla/client/testing/internals.ts'
import type { BrokerAddress } from './requests.ts'

const FRAME_BYTES_MAX = 256 * 1024 * 1024

export class RawConnection implements Disposable {
  readonly #socket: Socket
  readonly #frames: Buffer[] = []
  readonly #closed = deferred<void>()
  #isClosed = false
  #changed: Deferred<void> = deferred()

  /** `localAddress` is the client's source address. */
  static async open({ host, port }: BrokerAddress, localAddress?: string): Promise<RawConnection> {
    const socket = connect({ host, port, noDelay: true, ...(localAddress !== undefined && { localAddress }) })
    const { promise, resolve, reject } = deferred<void>()
    socket.once('connect', resolve).once('error', reject)
    await promise
    return new RawConnection(socket)
  }

  private constructor(socket: Socket) {
    this.#socket = socket
    const reader = new FrameReader({ bytesMax: FRAME_BYTES_MAX, onFrame: (frame) => this.#take(frame) })
    socket.on('data', (bytes: Buffer) => reader.push(bytes))
    // The broker may close a connection with a reset.
    socket.on('error', () => {})
    socket.on('close', () => this.#end())
  }

  /** The broker sees this port as the client's port. */
  get localPort(): number {
    return this.#socket.localPort ?? 0
  }

  /** Resolves when the broker has closed the connection. */
  get closed(): Promise<void> {
    return this.#closed.promise
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** Bytes that the operating system has not accepted yet, because the broker reads more slowly than the test sends. */
  get bufferedBytes(): number {
    return this.#socket.writableLength
  }

  /** Stops reading, so that the broker's responses stay in the kernel's socket buffers. */
  stopReading(): void {
    this.#socket.pause()
  }

  write(bytes: Uint8Array): void {
    this.#socket.write(bytes)
  }

  /** The next frame without its size prefix; null when the broker has closed the connection. */
  async frame(): Promise<Buffer | null> {
    while (this.#frames.length === 0 && !this.#isClosed) await this.#changed.promise
    return this.#frames.shift() ?? null
  }

  /** Half-closes the connection, like a client that exits normally. */
  end(): void {
    this.#socket.end()
  }

  [Symbol.dispose](): void {
    this.#socket.destroy()
  }

  #take(frame: Buffer): void {
    this.#frames.push(frame)
    this.#wake()
  }

  #end(): void {
    this.#isClosed = true
    this.#closed.resolve()
    this.#wake()
  }

  #wake(): void {
    const { resolve } = this.#changed
    this.#changed = deferred()
    resolve()
  }
}
