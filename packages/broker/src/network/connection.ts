/**
 * One client's connection: reads requests, and sends replies in the order of the requests.
 *
 * A request starts when all earlier ones have their replies, so that a later reply never shows an older state. The exceptions are in
 * handlers/dispatch/pipelined-requests.ts. The socket is read until a request arrives that cannot start, so a client that disconnects
 * during a long poll is noticed at once.
 *
 * Three limits bound the memory that a client can use: requests in flight, reply bytes that the client has not read, and the byte budget
 * for frames. At a limit the socket is paused, and also while the turn has no time left for requests (turn-budget.ts).
 */
import { assert } from '@ottla/base'
import type { Logger } from '@ottla/base/logging'
import { HandshakeError, type Connection as Socket } from '@ottla/base/network'
import type { Clock, Timer, Timers } from '@ottla/base/time'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { bytesOf, type EncodedReply, type RequestDispatcher } from '../handlers/dispatch/dispatcher.ts'
import type { ClientIdentity } from '../handlers/request/client-identity.ts'
import { ConnectionCloseError } from '../handlers/request/connection-close.ts'
import { apiKeyAt, FrameAssembler } from './frame-assembler.ts'
import type { FramePool } from './frame-pool.ts'
import type { FrameShare } from './request-memory.ts'
import type { SaslLogin } from './sasl-authenticator.ts'
import type { TurnBudget } from './turn-budget.ts'

/** Requests whose reply has not been handed to the socket yet; librdkafka pipelines up to thousands of produces. */
export const REQUESTS_IN_FLIGHT_MAX = 2_048
/** No further request starts while the client has more unread reply bytes than this, in the socket or before it. */
export const UNREAD_REPLY_BYTES_MAX = 1_048_576

export interface ClientConnectionOptions {
  readonly socket: Socket
  readonly client: ClientIdentity
  readonly requests: Pick<RequestDispatcher, 'handle'>
  /** For a listener with SASL: handles the requests until the client has logged in, and hands on the later ones. */
  readonly login?: (connection: ClientConnection) => SaslLogin
  readonly frameBytesMax: number
  /** For a listener with TLS. Returns the principal, or null if the client is not accepted. */
  readonly principalOf?: (certificate: Buffer) => string | null
  /** The client has shown a certificate, could not begin with TLS, or was refused before its login. */
  readonly identified?: (isAccepted: boolean) => void
  readonly frames: FrameShare
  /** A request waits for bytes of `frames`. */
  readonly waits?: () => void
  readonly pool: FramePool
  readonly turn: TurnBudget
  readonly clock: Clock
  readonly timers: Timers
  readonly logger: Pick<Logger, 'debug' | 'warn' | 'error'>
  readonly onClose: (connection: ClientConnection) => void
  /** The client speaks HTTP. Takes the socket over; the connection then does nothing more, and does not call `onClose`. */
  readonly http?: (connection: ClientConnection, begin: Buffer) => void
}

/**
 * What reading from a socket or writing to it costs of a processor core, measured with one request at a time. The clock would also count
 * the time in which the system runs other processes.
 */
const TRANSFER_MS = 0.03
const TRANSFER_BYTE_MS = 0.3 / 1_000_000

/** The share of its unread replies that a client must take between two calls of `isUnread`. */
const PROGRESS_MIN = 0.01

/** Stands for a reply that will never come although the client waits for it. */
const NEVER = 'never'

/** A place in the order of replies. `reply` is undefined while it is not known, and null if the request has none. */
interface Slot {
  reply: EncodedReply | typeof NEVER | null | undefined
}

export class ClientConnection {
  readonly #options: ClientConnectionOptions
  readonly #socket: Socket
  readonly #assembler: FrameAssembler
  readonly #login: SaslLogin | null
  /** The login, if the listener has SASL: it hands on the requests of a client that has logged in. */
  readonly #requests: Pick<RequestDispatcher, 'handle'>
  readonly #slots: Slot[] = []
  #slotsHead = 0
  /** Bytes of replies that are ready and not handed to the socket yet. */
  #unsentBytes = 0
  #flushAsked = false
  /** Requests that have started, and whose reply is not known yet. */
  #unanswered = 0
  /** The API whose requests may start behind the unanswered ones; null if none may. */
  #pipelinedKey: number | null = null
  /** Whether a handler has called `holdNext`, and its promise has not settled. */
  #isHeld = false
  /** Whether the connection waits for time in a later turn of the event loop. */
  #isResting = false
  /** Set while a quota keeps the client waiting. */
  #pause: { readonly endMs: number; readonly timer: Timer } | null = null
  #socketPaused = false
  #closed = false
  /** Set when the client has sent something that ends the connection. Earlier replies are still sent. */
  #ending = false
  /** Whether `destroy` was called. The connection counts until the socket has closed. */
  isLeaving = false
  /** Whether a request will get no reply, so that no later one may get one either. */
  #isCutShort = false
  #lastActiveMs: number
  /** What the client had taken of its replies at the last check; −1 if none was unread. */
  #takenAtLook = -1
  #receivedBytes = 0
  /** How many bytes both sides had sent at the last call of `idleSinceMs`, and when that last was another number. */
  #movedBytes = 0
  #lastMovedMs = Number.NEGATIVE_INFINITY

  constructor(options: ClientConnectionOptions) {
    this.#options = options
    this.#socket = options.socket
    this.#login = options.login?.(this) ?? null
    this.#requests = this.#login ?? options.requests
    this.#lastActiveMs = options.clock.monotonicMs()
    this.#assembler = new FrameAssembler({
      frameBytesMax: options.frameBytesMax,
      share: options.frames,
      pool: options.pool,
      mayStart: (apiKey) => this.#unanswered === 0 || apiKey === this.#pipelinedKey,
      frame: (buffer, start, end) => this.#handle(buffer, start, end),
      stalled: (stalled) => this.#setPaused(stalled),
      ...(options.waits && { waits: options.waits }),
      // Producers must not delay what followers and members of groups send: a producer waits for the followers itself.
      // Clients that have not logged in yet are not urgent either.
      isUrgent: (apiKey) => apiKey !== Produce.key && this.#login?.isOpen !== true,
      http: (begin) => this.#leaveToHttp(begin),
      refused: (reason) => this.#refuse(reason),
    })
    options.client.memory = options.frames
    options.client.pause = (ms) => this.#pauseFor(ms)
    options.socket.handlers = {
      onSecured: (certificate) => this.#identify(certificate),
      onData: (bytes) => this.#received(bytes),
      onClose: (error) => this.#closedByPeer(error),
    }
  }

  get address(): string {
    return this.#options.client.address
  }

  /**
   * Monotonic milliseconds of the last request or reply. While one of them is on its way, of the last call that has found more of it
   * sent: a large one may take longer than a connection may be idle.
   */
  idleSinceMs(): number {
    const { bufferedBytes, takenBytes } = this.#socket
    const movedBytes = this.#receivedBytes + takenBytes
    const isUnderWay = bufferedBytes > 0 || this.#assembler.hasPartialFrame
    if (isUnderWay && movedBytes !== this.#movedBytes) this.#lastMovedMs = this.#options.clock.monotonicMs()
    this.#movedBytes = movedBytes
    return Math.max(this.#lastActiveMs, this.#lastMovedMs)
  }

  get requestsInFlight(): number {
    return this.#slots.length - this.#slotsHead
  }

  /** Whether the other side has proven to be a broker of the cluster. */
  get isOfBroker(): boolean {
    return this.#options.client.isBroker
  }

  /** Whether the client waits for a reply, for example of a long poll. Such a connection is not idle. */
  get busy(): boolean {
    return this.requestsInFlight > 0
  }

  /**
   * Whether the connection holds memory for a partly received request that has hardly grown since the last call, while
   * others wait for memory.
   */
  isStuck(): boolean {
    return this.#assembler.isTooSlow()
  }

  /** Whether the client has taken hardly anything of its unread replies since the last call. */
  isUnread(): boolean {
    const before = this.#takenAtLook
    const { bufferedBytes, takenBytes } = this.#socket
    this.#takenAtLook = bufferedBytes === 0 ? -1 : takenBytes
    return before >= 0 && bufferedBytes > 0 && takenBytes - before < bufferedBytes * PROGRESS_MIN
  }

  /** Whether the client should have logged in by now. */
  isLate(nowMs: number): boolean {
    return this.#login?.isLate(nowMs) === true
  }

  /** Whether the client has sent half a request since this time, and has not logged in. */
  hasHalfLogin(sinceMs: number): boolean {
    return this.#login?.isOpen === true && this.#assembler.holdsBytes && this.#lastActiveMs <= sinceMs
  }

  /** What holds after the login. Called while its last request is handled. */
  allowFrames(limits: { readonly frameBytesMax: number; readonly share: FrameShare }): void {
    this.#options.client.memory = limits.share
    this.#assembler.allow(limits)
  }

  /** Starts to handle requests, including those that have arrived before. */
  begin(): void {
    this.#login?.begin()
    this.#assembler.ready()
  }

  /**
   * Accepts no further request. Requests in flight are still answered, except for long polls, and then the connection
   * closes.
   */
  finish(): void {
    this.#ending = true
    this.#options.client.abortClosed()
    this.#endWhenDrained()
  }

  destroy(): void {
    this.isLeaving = true
    this.#socket.destroy()
  }

  #identify(certificate: Buffer | null): void {
    const { client, principalOf, identified } = this.#options
    if (certificate === null || principalOf === undefined) return
    try {
      const principal = principalOf(certificate)
      identified?.(principal !== null)
      if (principal !== null) client.principal = principal
      else this.#refuse('no rule of ssl.principal.mapping.rules matches the name in its certificate')
    } catch (error) {
      identified?.(false)
      this.#refuse(`the name in its certificate cannot be read: ${error}`)
    }
  }

  #received(bytes: Buffer): void {
    this.#receivedBytes += bytes.length
    this.#options.client.uncountedMs += TRANSFER_MS + bytes.length * TRANSFER_BYTE_MS
    if (!this.#isResting && this.#options.turn.isSpent()) {
      this.#isResting = true
      this.#assembler.rest()
      this.#options.turn.rest(this.#wake)
    }
    this.#assembler.push(bytes)
  }

  readonly #wake = (): void => {
    this.#isResting = false
    if (!this.#closed) this.#continue()
  }

  /**
   * Replies still leave. Requests that have arrived are kept, and the client's socket is not read. Of several pauses the one
   * that ends last counts. A request that has arrived in part is still read and served: its memory would be missing for other
   * clients until the end of the pause.
   */
  #pauseFor(ms: number): void {
    const endMs = this.#options.clock.monotonicMs() + ms
    if (this.#closed || endMs <= (this.#pause?.endMs ?? 0)) return
    this.#pause?.timer.cancel()
    const timer = this.#options.timers.after(ms, () => {
      this.#pause = null
      this.#continue()
    })
    this.#pause = { endMs, timer }
    if (this.#assembler.isAssembling) return
    this.#assembler.rest()
    this.#setPaused(true)
  }

  #handle(buffer: Buffer, start: number, end: number): boolean {
    if (this.#ending || this.#closed) return false
    const now = this.#options.clock.monotonicMs()
    this.#lastActiveMs = now
    const slot: Slot = { reply: undefined }
    this.#slots.push(slot)
    try {
      const frame = { buffer, start, end, isPipelined: this.#unanswered > 0 }
      const { reply, admitsNext, hold } = this.#requests.handle(this.#options.client, frame, now)
      if (reply instanceof Promise) {
        this.#pipelinedKey = admitsNext ? apiKeyAt(buffer, start) : null
        this.#await(slot, reply)
      } else this.#answer(slot, reply)
      if (hold) this.#holdUntil(hold)
    } catch (error) {
      this.#slots.pop()
      this.#refuse(error instanceof Error ? error.message : String(error))
    }
    return this.#acceptsNext()
  }

  #await(slot: Slot, reply: Promise<EncodedReply | null>): void {
    this.#unanswered++
    reply.then(
      (encoded) => {
        this.#unanswered--
        this.#answer(slot, encoded)
      },
      (error) => this.#failed(slot, error),
    )
  }

  #holdUntil(hold: Promise<unknown>): void {
    this.#isHeld = true
    const settled = () => {
      this.#isHeld = false
      this.#continue()
    }
    hold.then(settled, settled)
  }

  #answer(slot: Slot, reply: EncodedReply | null): void {
    if (this.#closed || this.#isCutShort) return reply?.release?.()
    slot.reply = reply
    if (reply !== null) this.#unsentBytes += bytesOf(reply)
    if (this.#flushAsked) return
    this.#flushAsked = true
    this.#options.timers.soon(this.#flush)
  }

  #failed(slot: Slot, error: unknown): void {
    slot.reply = NEVER
    if (!(error instanceof ConnectionCloseError)) {
      this.#options.logger.error(
        'A request failed by a mistake of the broker, so its connection is closed: the client connects again. Please report this error',
        { error, client: this.#options.client.address },
      )
    }
    this.#ending = true
    this.#flush()
  }

  /** Sends all replies at the head of the order that are ready, in one write. */
  readonly #flush = (): void => {
    this.#flushAsked = false
    if (this.#closed) return
    const parts: Buffer[] = []
    const releases: (() => void)[] = []
    let sentBytes = 0
    while (this.#slotsHead < this.#slots.length) {
      const { reply } = this.#slots[this.#slotsHead]!
      if (reply === undefined) break
      if (reply === NEVER) {
        this.#cutShort()
        break
      }
      this.#slotsHead++
      if (reply === null) continue
      sentBytes += bytesOf(reply)
      for (const part of reply.parts) parts.push(part)
      if (reply.release) releases.push(reply.release)
    }
    this.#unsentBytes -= sentBytes
    this.#dropSentSlots()
    if (parts.length > 0) {
      this.#options.client.uncountedMs += TRANSFER_MS + sentBytes * TRANSFER_BYTE_MS
      this.#send(parts, releases)
    }
    this.#continue()
  }

  /** Clients match replies by their order, so after a missing reply no later one may be sent. */
  #cutShort(): void {
    this.#isCutShort = true
    this.#dropSlots()
  }

  #dropSlots(): void {
    for (let i = this.#slotsHead; i < this.#slots.length; i++) {
      const { reply } = this.#slots[i]!
      if (reply !== NEVER) reply?.release?.()
    }
    this.#slots.length = 0
    this.#slotsHead = 0
  }

  #send(parts: Buffer[], releases: (() => void)[]): void {
    this.#lastActiveMs = this.#options.clock.monotonicMs()
    this.#socket.write(parts, () => {
      for (const release of releases) release()
      this.#continue()
    })
  }

  #dropSentSlots(): void {
    if (this.#slotsHead === this.#slots.length) this.#slots.length = 0
    else if (this.#slotsHead > 64) this.#slots.splice(0, this.#slotsHead)
    else return
    this.#slotsHead = 0
  }

  #acceptsNext(): boolean {
    return this.#pause === null && this.#hasRoom()
  }

  #hasRoom(): boolean {
    return (
      !this.#isHeld &&
      !this.#isResting &&
      !this.#ending &&
      !this.#closed &&
      this.requestsInFlight < REQUESTS_IN_FLIGHT_MAX &&
      this.#unsentBytes + this.#socket.bufferedBytes < UNREAD_REPLY_BYTES_MAX
    )
  }

  #continue(): void {
    if (this.#ending) return this.#endWhenDrained()
    const isPausing = this.#pause !== null && !this.#assembler.isAssembling
    if (this.#socketPaused && !isPausing && this.#hasRoom()) this.#assembler.ready()
  }

  #setPaused(paused: boolean): void {
    if (this.#socketPaused === paused || this.#closed) return
    this.#socketPaused = paused
    if (paused) this.#socket.pause()
    else this.#socket.resume()
  }

  /** Only a connection that begins so is one for HTTP. */
  #leaveToHttp(begin: Buffer): boolean {
    const { http, client } = this.#options
    if (http === undefined || this.#receivedBytes !== begin.length || this.#ending) return false
    this.#closed = true
    client.abortClosed()
    http(this, begin)
    return true
  }

  #refuse(reason: string): void {
    // As in Kafka, a client that does not even try to log in counts like one with a wrong password.
    if (this.#login?.isOpen === true) this.#options.identified?.(false)
    this.#options.logger.warn(`Closing the connection of ${this.#options.client.address}: ${reason}`, {
      listener: this.#options.client.listener,
      connectionId: this.#options.client.connectionId,
    })
    this.#ending = true
    this.#endWhenDrained()
  }

  #endWhenDrained(): void {
    if (this.#closed || this.requestsInFlight > 0) return
    this.#setPaused(true)
    this.#socket.end()
  }

  #closedByPeer(error: Error | null): void {
    assert(!this.#closed, 'A socket closes once')
    this.#closed = true
    this.#pause?.timer.cancel()
    this.#assembler.close()
    this.#dropSlots()
    if (error) this.#logLoss(error)
    this.#options.client.abortClosed()
    this.#options.onClose(this)
  }

  #logLoss(error: Error): void {
    const { logger, client, identified } = this.#options
    if (!(error instanceof HandshakeError)) {
      logger.debug('Connection closed', { error, client: client.address })
      return
    }
    identified?.(false)
    logger.warn(`No TLS connection with ${client.address}: ${error.message}`, { listener: client.listener })
  }
}
