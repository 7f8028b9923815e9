/**
 * A proxy around a client's socket on the broker side, which applies the faults that a test has injected. Responses are
 * sent in request order, so a delayed response also delays later responses on its connection. HTTP passes through
 * unchanged.
 */
import type { Connection, ConnectionHandlers } from '@ottla/base/network'
import { systemTimers, type Timer } from '@ottla/base/time'
import { DecodeError, type ErrorName, Reader, readRequestHeader } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import type { ConnectionIdentity, Effect, Faults } from './faults.ts'
import { FrameSplitter, SIZE_BYTES } from './frame-splitter.ts'

/** The default of `socket.request.max.bytes`. */
const REQUEST_BYTES_MAX = 104_857_600
/**
 * Matches the start of an HTTP request. Read as a frame size, each of these prefixes exceeds a gigabyte, so it cannot
 * be a Kafka request.
 */
const HTTP_START = /^(GET|HEAD|POST|PUT|DELE|OPTI|PATC)/

export interface ClientConnectionOptions {
  readonly broker: number
  readonly faults: Faults
  /** Encodes an error response for a request. Both the request and the response frame include the size prefix. */
  readonly errorResponse: (request: Buffer, error: ErrorName) => Promise<readonly Buffer[]>
  readonly onClose: () => void
}

/** A request whose response the client has not received yet. */
interface Exchange {
  effect: Effect | null
  response: readonly Buffer[] | null
  /** Set while the response is delayed. */
  delay: Timer | null
}

export class ClientConnection implements Connection, ConnectionIdentity {
  handlers: ConnectionHandlers = { onData: () => {}, onClose: () => {} }
  clientId: string | null = null
  readonly broker: number
  readonly remoteAddress: string
  readonly remotePort: number
  readonly #socket: Connection
  readonly #options: ClientConnectionOptions
  readonly #requests = new FrameSplitter(REQUEST_BYTES_MAX)
  readonly #responses = new FrameSplitter(Number.POSITIVE_INFINITY)
  /** The pending exchanges, in request order. Their number is bounded because the broker pauses the connection. */
  readonly #exchanges: Exchange[] = []
  /** The entries of `#exchanges` to which the broker has not responded yet. */
  readonly #atBroker: Exchange[] = []
  #isDropped = false
  /** Whether the connection carries HTTP. Null until the client has sent data. */
  #isHttp: boolean | null = null
  /** The data that the client has sent since `hold`, or null while requests are being forwarded. */
  #held: Buffer[] | null = null

  constructor(socket: Connection, options: ClientConnectionOptions) {
    this.#socket = socket
    this.#options = options
    this.broker = options.broker
    this.remoteAddress = socket.remoteAddress
    this.remotePort = socket.remotePort
    socket.handlers = {
      onData: (bytes) => this.#received(bytes),
      onClose: (error) => {
        for (const { delay } of this.#exchanges.splice(0)) delay?.cancel()
        this.#held = null
        options.onClose()
        this.handlers.onClose(error)
      },
    }
  }

  write(parts: readonly Uint8Array[], written?: () => void): void {
    if (this.#isHttp === true) return this.#socket.write(parts, written)
    for (const response of parts.flatMap((part) => this.#responses.push(part))) {
      const exchange = this.#atBroker.shift()!
      const { effect } = exchange
      if (effect?.type === 'delay') exchange.delay = systemTimers.after(effect.delayMs, () => this.#endDelay(exchange))
      this.#respond(exchange, [response])
    }
    if (written !== undefined) systemTimers.soon(written)
  }

  get bufferedBytes(): number {
    return this.#socket.bufferedBytes
  }

  get takenBytes(): number {
    return this.#socket.takenBytes
  }

  pause(): void {
    this.#socket.pause()
  }

  resume(): void {
    this.#socket.resume()
  }

  end(): void {
    this.#socket.end()
  }

  destroy(): void {
    this.#isDropped = true
    this.#socket.destroy()
  }

  reset(): void {
    this.destroy()
  }

  /** Buffers incoming requests until `release` is called. */
  hold(): void {
    this.#held ??= []
  }

  /** Forwards the buffered requests, and sends the delayed responses. */
  release(): void {
    for (const exchange of this.#exchanges.filter(({ effect }) => effect?.type === 'delay')) this.#endDelay(exchange)
    const held = this.#held ?? []
    this.#held = null
    for (const bytes of held) this.#received(bytes)
  }

  #received(bytes: Buffer): void {
    if (this.#held !== null) return void this.#held.push(Buffer.from(bytes))
    this.#isHttp ??= HTTP_START.test(bytes.toString('latin1', 0, SIZE_BYTES))
    if (this.#isHttp) return this.handlers.onData(bytes)
    try {
      for (const request of this.#requests.push(bytes)) if (!this.#isDropped) this.#forward(request)
    } catch (error) {
      // A malformed request closes the connection, as it would on a broker.
      if (!(error instanceof RangeError || error instanceof DecodeError)) throw error
      this.destroy()
    }
  }

  #forward(request: Buffer): void {
    const reader = new Reader(request, SIZE_BYTES, request.length)
    // Only Produce request bodies are parsed, so tagged fields in the headers of other requests can be ignored.
    const flexibleOf = (key: number): number => (key === Produce.key ? Produce.flexible : Number.POSITIVE_INFINITY)
    const { apiKey, apiVersion, clientId } = readRequestHeader(reader, flexibleOf)
    this.clientId = clientId
    if (apiKey === Produce.key && !expectsResponse(reader, apiVersion)) return this.handlers.onData(request)
    const exchange: Exchange = { effect: this.#options.faults.take(apiKey, this), response: null, delay: null }
    this.#exchanges.push(exchange)
    if (exchange.effect?.type === 'fail') {
      this.#options.errorResponse(request, exchange.effect.error).then(
        (response) => this.#respond(exchange, response),
        () => this.destroy(),
      )
      return
    }
    this.#atBroker.push(exchange)
    this.handlers.onData(request)
  }

  #endDelay(exchange: Exchange): void {
    exchange.delay?.cancel()
    exchange.delay = null
    exchange.effect = null
    this.#flush()
  }

  #respond(exchange: Exchange, response: readonly Buffer[]): void {
    exchange.response = response
    this.#flush()
  }

  #flush(): void {
    while (!this.#isDropped && this.#exchanges[0]?.response != null && this.#exchanges[0].delay === null) {
      const next = this.#exchanges.shift()!
      if (next.effect?.type === 'drop') this.destroy()
      else this.#socket.write(next.response!)
    }
  }
}

/**
 * Returns whether a Produce request expects a response. An unsupported version is not parsed, and is left for the
 * broker to reject.
 */
function expectsResponse(body: Reader, version: number): boolean {
  const [first, last] = Produce.versions
  return version < first || version > last || Produce.request.at(version).read(body).acks !== 0
}
