/**
 * For tests: one broker connection that sends requests of any version, or arbitrary bytes, and returns what it
 * receives. It does not negotiate versions, retry, or hide errors.
 */
import { deferred } from '@ottla/base'
import { type Connection, NodeNetwork } from '@ottla/base/network'
import { type AnyApi, decodeResponse, encodeRequest, type RequestInputOf, type ResponseOf } from '@ottla/protocol'

const LENGTH_BYTES = 4
const CONNECT_TIMEOUT_MS = 10_000

/**
 * A callback that runs pending tasks while the client waits for a response. If there is none, the client waits for
 * socket data.
 */
export type Pump = () => Promise<void>

export class RawClient implements Disposable {
  readonly #connection: Connection
  readonly #pump: Pump | null
  #clientId = 'test'
  #bytes = Buffer.alloc(0)
  /** Chunks received after `#bytes`, concatenated lazily. */
  readonly #arrived: Buffer[] = []
  #arrivedBytes = 0
  #arrivedCount = 0
  #wake: (() => void) | null = null
  #ended = false

  constructor(connection: Connection, options: { pump?: Pump; clientId?: string } = {}) {
    this.#connection = connection
    this.#pump = options.pump ?? null
    if (options.clientId !== undefined) this.#clientId = options.clientId
    connection.handlers = {
      onData: (bytes) => {
        this.#arrived.push(Buffer.from(bytes))
        this.#arrivedBytes += bytes.length
        this.#arrivedCount++
        this.#wake?.()
      },
      onClose: () => {
        this.#ended = true
        this.#wake?.()
      },
    }
  }

  /** Connects over a real local socket. */
  static async connect(port: number): Promise<RawClient> {
    const options = { host: '127.0.0.1', port, timeoutMs: CONNECT_TIMEOUT_MS }
    return new RawClient(await new NodeNetwork().connect(options))
  }

  /** Whether the broker has closed the connection. */
  get ended(): boolean {
    return this.#ended
  }

  write(bytes: Buffer): void {
    this.#connection.write([bytes])
  }

  send<A extends AnyApi>(api: A, version: number, value: RequestInputOf<A>, correlationId = 7): void {
    this.write(requestBytes(api, version, value, { correlationId, clientId: this.#clientId }))
  }

  /** Returns the response, or null if the broker closed the connection. */
  async call<A extends AnyApi>(api: A, version: number, value: RequestInputOf<A>): Promise<ResponseOf<A> | null> {
    this.send(api, version, value)
    return this.receive(api, version)
  }

  /** Like `call`, but throws if the broker closes the connection. */
  async request<A extends AnyApi>(api: A, version: number, value: RequestInputOf<A>): Promise<ResponseOf<A>> {
    const reply = await this.call(api, version, value)
    if (reply === null) throw new Error(`${api.name} version ${version}: the broker closed the connection`)
    return reply
  }

  async receive<A extends AnyApi>(api: A, version: number): Promise<ResponseOf<A> | null> {
    const frame = await this.frame()
    return frame && decodeResponse(api, version, frame)
  }

  /**
   * Returns the next frame without its size prefix, or null once the broker has closed the connection. If a pump is
   * set, the frame must arrive without the clock advancing.
   */
  async frame(): Promise<Buffer | null> {
    for (;;) {
      const frame = this.takeFrame()
      if (frame !== null) return frame
      if (this.#ended) return null
      if (this.#pump === null) await this.#more()
      else await this.#pumpOnce(this.#pump)
    }
  }

  /** Returns the next frame if it has already arrived. */
  takeFrame(): Buffer | null {
    // Wait until the frame is complete, so that its chunks are concatenated only once.
    if (this.#bytes.length + this.#arrivedBytes < this.#frameEnd()) return null
    this.#join()
    if (this.#bytes.length < LENGTH_BYTES) return null
    const end = LENGTH_BYTES + this.#bytes.readInt32BE(0)
    if (this.#bytes.length < end) return null
    const frame = this.#bytes.subarray(LENGTH_BYTES, end)
    this.#bytes = this.#bytes.subarray(end)
    return frame
  }

  /**
   * Returns the end position of the next frame, or the length of the size prefix if the prefix is not yet in `#bytes`.
   */
  #frameEnd(): number {
    return LENGTH_BYTES + (this.#bytes.length < LENGTH_BYTES ? 0 : this.#bytes.readInt32BE(0))
  }

  #join(): void {
    if (this.#arrived.length === 0) return
    this.#bytes = Buffer.concat([this.#bytes, ...this.#arrived.splice(0)])
    this.#arrivedBytes = 0
  }

  /** Stops reading, like a stalled client. */
  pause(): void {
    this.#connection.pause()
  }

  resume(): void {
    this.#connection.resume()
  }

  async #pumpOnce(pump: Pump): Promise<void> {
    const before = this.#arrivedCount
    await pump()
    if (this.#arrivedCount === before && !this.#ended)
      throw new Error('No response: the broker is waiting for time to advance')
  }

  #more(): Promise<void> {
    const { promise, resolve } = deferred<void>()
    this.#wake = resolve
    return promise
  }

  [Symbol.dispose](): void {
    this.#connection.destroy()
  }
}

/** Returns the wire encoding of a request. */
export function requestBytes<A extends AnyApi>(
  api: A,
  version: number,
  value: RequestInputOf<A>,
  header: { correlationId: number; clientId: string | null } = { correlationId: 7, clientId: 'test' },
): Buffer {
  return Buffer.concat(encodeRequest(api, version, header, value))
}
