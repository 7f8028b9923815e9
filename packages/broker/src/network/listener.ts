/**
 * One listening socket and its connections: limits, closing of idle connections, orderly stop. `ConnectionLimits` counts the
 * connections of all listeners of the broker.
 */
import { ByteBudget, type Deferred, deferred } from '@ottla/base'
import type { HttpHandler } from '@ottla/base/http'
import type { LogFields, Logger } from '@ottla/base/logging'
import type { Listening, Network, NetworkError, Connection as Socket } from '@ottla/base/network'
import type { Clock, Timer, Timers } from '@ottla/base/time'
import type { BrokerConfig } from '@ottla/config'
import type { RequestDispatcher } from '../handlers/dispatch/dispatcher.ts'
import { ANONYMOUS, ClientIdentity } from '../handlers/request/client-identity.ts'
import type { Authorizer } from '../security/authorizer.ts'
import type { SaslMechanism } from '../security/sasl/mechanism.ts'
import { Entrance } from './accept-queue.ts'
import { BrowserConnections, NO_CONSOLE, ONLY_FOR_BROKERS } from './browser-connections.ts'
import { ClientConnection, type ClientConnectionOptions } from './connection.ts'
import type { ConnectionLimits } from './connection-limits.ts'
import type { Arrival } from './connection-rates.ts'
import type { FramePool } from './frame-pool.ts'
import type { ListenerTls } from './listener-tls.ts'
import { RequestMemory } from './request-memory.ts'
import { SaslLogin } from './sasl-authenticator.ts'
import type { TurnBudget } from './turn-budget.ts'

/** Time in which clients can read their last replies while the broker stops. */
const STOP_GRACE_MS = 3_000
/** Idle connections are searched at this interval, or at a tenth of the allowed idle time if that is shorter. */
const IDLE_SWEEP_MS_MAX = 10_000
/** In this time a client on a slow line has made some progress with what it sends and takes. */
const PROGRESS_MS = 10_000

const NOT_ACCEPTED_MS = 1_000
/**
 * For the requests of all clients of a listener that have not logged in yet. They have no part in the budget of the others:
 * half a request of a stranger must not let a client wait.
 */
const LOGIN_FRAME_BYTES_MAX = 8 * 1_048_576
/** How long half a request may hold these bytes while other clients wait for them to log in. */
export const HALF_LOGIN_MS_MAX = 1_000

/** Warnings that are written at once. */
export const WARNINGS_MAX = 1000
/** Warnings a second that are written after that. */
export const WARNINGS_PER_SECOND = 20

export interface ListenerOptions {
  readonly name: string
  readonly host: string
  readonly port: number
  readonly tls?: ListenerTls
  /** For a listener with SASL: its mechanisms by name. */
  readonly mechanisms?: ReadonlyMap<string, SaslMechanism>
  readonly network: Network
  /** Answers browsers. Without it, or on a listener for brokers only, they learn only what this port is. */
  readonly http?: HttpHandler
  readonly config: () => BrokerConfig
  /** Whether other brokers serve the cluster while this one is still starting. */
  readonly othersServe: () => boolean
  readonly limits: ConnectionLimits
  /** A broker has taken a connection on a listener that only brokers have, so there may be too many. */
  readonly makeRoom?: () => void
  readonly requests: RequestDispatcher
  readonly authorizer: Authorizer
  readonly frames: RequestMemory
  readonly replyBytes: ByteBudget
  readonly pool: FramePool
  readonly turn: TurnBudget
  readonly clock: Clock
  readonly timers: Timers
  readonly logger: Logger
}

export class BrokerListener implements AsyncDisposable {
  readonly name: string
  readonly #options: ListenerOptions
  readonly #connections = new Set<ClientConnection>()
  readonly #clientLog: ClientLog
  readonly #entrance: Entrance
  readonly #browsers: BrowserConnections
  readonly #loginFrames = new RequestMemory(new ByteBudget('requests before a login', LOGIN_FRAME_BYTES_MAX))
  #listening: Listening | null = null
  #sweep: Timer | null = null
  #progress: Timer | null = null
  /** Set while a client waits for memory to log in. */
  #halfLogins: Timer | null = null
  #drained: Deferred<void> | null = null
  #isServing = false
  #notAcceptedCount = 0
  #notAcceptedTimer: Timer | null = null

  private constructor(options: ListenerOptions) {
    this.name = options.name
    this.#options = options
    this.#clientLog = new ClientLog(options)
    const isForPeople = !options.config().isOnlyForBrokers(options.name)
    const { http = NO_CONSOLE } = options
    this.#browsers = new BrowserConnections(isForPeople || http === NO_CONSOLE ? http : ONLY_FOR_BROKERS)
    this.#entrance = new Entrance({
      timers: options.timers,
      waitingMax: () => options.config().listenBacklog,
      waitMs: () => options.limits.rates.waitMs(this.#arrival()),
      enter: (socket) => this.#enter(socket),
      refuse: (socket) => this.#refuse(socket, 'too many others wait for max.connection.creation.rate'),
    })
  }

  /** Rejects with NetworkError if it cannot listen on the address. */
  static async open(options: ListenerOptions): Promise<BrokerListener> {
    const listener = new BrokerListener(options)
    const { host, port, tls } = options
    listener.#listening = await options.network.listen({
      host,
      port,
      accept: (socket) => listener.#accept(socket),
      failed: (error) => listener.#notAccepted(error),
      ...(tls === undefined ? {} : { tls: () => tls.settings }),
    })
    listener.#sweepIdle()
    listener.#watchProgress()
    return listener
  }

  /** The actual port, also if port 0 was requested. */
  get port(): number {
    return this.#listening!.port
  }

  get connectionCount(): number {
    return this.#connections.size
  }

  get connections(): Iterable<Pick<ClientConnection, 'isOfBroker' | 'isLeaving' | 'idleSinceMs' | 'destroy'>> {
    return this.#connections
  }

  #accept(socket: Socket): void {
    // Many clients try one broker after the other and wait half a minute for each. Recovering the logs may take longer than
    // that.
    if (!this.#isServing && this.#options.othersServe()) return refuseSocket(socket)
    this.#entrance.arrive(socket)
  }

  #enter(socket: Socket): void {
    const { config, limits, authorizer, tls, mechanisms } = this.#options
    const full = limits.fullBecause(config(), this.name)
    if (full !== null) return this.#refuse(socket, full)
    const tooFastMs = limits.rates.tooFastMs(socket.remoteAddress, this.#arrival())
    if (tooFastMs > 0) {
      limits.outcomes.refused.add()
      this.#clientLog.warn(`Refused a connection of ${socket.remoteAddress}: beyond its quota connection_creation_rate`)
      return this.#entrance.closeAfter(socket, tooFastMs)
    }
    const refusal = limits.admit(socket.remoteAddress, config(), this.name)
    if (refusal !== null) return this.#refuse(socket, refusal)
    const client = new ClientIdentity({
      listener: this.name,
      address: socket.remoteAddress,
      port: socket.remotePort,
      connectionId: limits.newId(),
      authorizer,
    })
    const connection = new ClientConnection({
      ...this.#options,
      logger: this.#clientLog,
      socket,
      client,
      ...this.#loginAndLimits(client),
      ...(tls === undefined ? {} : { principalOf: (certificate: Buffer) => tls.principalOf(certificate) }),
      identified: (isAccepted) => {
        if (!isAccepted) limits.outcomes.refusedLogins.add()
        else if (mechanisms === undefined) limits.outcomes.logins.add()
      },
      onClose: (closed) => this.#closed(closed, socket.remoteAddress),
      http: (left, begin) => {
        // It still counts in the limits, and has its own rules for time.
        this.#connections.delete(left)
        const principal = client.principal === ANONYMOUS ? null : client.principal
        const closed = (): void => limits.left(socket.remoteAddress, this.name)
        this.#browsers.take({ socket, begin, principal, closed })
      },
    })
    this.#connections.add(connection)
    if (this.#isServing) connection.begin()
    if (config().isOnlyForBrokers(this.name)) this.#options.makeRoom?.()
  }

  /** Serves a part of this broker itself. It needs no login, has all rights, and does not count in the limits for connections. */
  serveOwn(socket: Socket, brokerId: number): void {
    const { http: _, ...options } = this.#options
    const { config, frames, limits, authorizer } = options
    const connectionId = limits.newId()
    const client = new ClientIdentity({ listener: this.name, address: socket.remoteAddress, connectionId, authorizer })
    client.brokerId = brokerId
    const connection = new ClientConnection({
      ...options,
      logger: this.#clientLog,
      socket,
      client,
      frameBytesMax: config().requestBytesMax,
      frames: frames.of(`broker ${brokerId}`),
      onClose: (closed) => this.#left(closed),
    })
    this.#connections.add(connection)
    connection.begin()
  }

  #arrival(): Arrival {
    const { config, clock } = this.#options
    return { listener: this.name, config: config(), nowMs: clock.monotonicMs() }
  }

  #refuse(socket: Socket, reason: string): void {
    this.#options.limits.outcomes.refused.add()
    this.#clientLog.warn(`Refused a connection of ${socket.remoteAddress}: ${reason}`)
    refuseSocket(socket)
  }

  /** Clients that have to log in may send little before. `SaslLogin` handles their requests until then. */
  #loginAndLimits(
    client: ClientIdentity,
  ): Pick<ClientConnectionOptions, 'frameBytesMax' | 'frames' | 'login' | 'waits'> {
    const { config, mechanisms, frames, limits } = this.#options
    if (mechanisms === undefined) return { frameBytesMax: config().requestBytesMax, frames: frames.of(client.address) }
    const login = (connection: ClientConnection): SaslLogin =>
      new SaslLogin({
        ...this.#options,
        logger: this.#clientLog,
        mechanisms,
        sessionMsMax: (mechanism) => config().sessionMsMax(this.name, mechanism),
        refusalDelayMs: config().int('connection.failed.authentication.delay.ms'),
        loggedIn: () => {
          limits.outcomes.logins.add()
          connection.allowFrames({ frameBytesMax: config().requestBytesMax, share: frames.of(client.principal) })
        },
        refused: () => {
          limits.outcomes.refusedLogins.add()
          connection.finish()
        },
      })
    const frameBytesMax = Math.min(config().loginBytesMax(this.name), LOGIN_FRAME_BYTES_MAX)
    return { frameBytesMax, frames: this.#loginFrames.of(client.address), login, waits: () => this.#closeHalfLogins() }
  }

  /** A few strangers with half a request each could otherwise keep everybody from logging in. */
  #closeHalfLogins(): void {
    const { clock, timers } = this.#options
    this.#halfLogins ??= timers.after(HALF_LOGIN_MS_MAX, () => {
      this.#halfLogins = null
      if (!this.#loginFrames.areRequestsWaiting) return
      const sinceMs = clock.monotonicMs() - HALF_LOGIN_MS_MAX
      for (const connection of this.#connections) if (connection.hasHalfLogin(sinceMs)) connection.destroy()
      this.#closeHalfLogins()
    })
  }

  /** Refused clients reconnect at once, so one log line counts all refusals of a second. */
  #notAccepted(error: NetworkError): void {
    this.#notAcceptedCount++
    this.#notAcceptedTimer ??= this.#options.timers.after(NOT_ACCEPTED_MS, () => {
      this.#options.logger.warn(error.message, { connections: this.#notAcceptedCount })
      this.#notAcceptedCount = 0
      this.#notAcceptedTimer = null
    })
  }

  /** Starts to serve. Before that, connections wait, or are closed if other brokers serve. */
  serve(): void {
    this.#isServing = true
    for (const connection of this.#connections) connection.begin()
  }

  #closed(connection: ClientConnection, address: string): void {
    this.#options.limits.left(address, this.name)
    this.#left(connection)
  }

  #left(connection: ClientConnection): void {
    this.#connections.delete(connection)
    if (this.#connections.size === 0) this.#drained?.resolve()
  }

  #sweepIdle(): void {
    const { config, clock, timers } = this.#options
    const idleMsMax = config().connectionsIdleMsMax
    const everyMs = idleMsMax < 0 ? IDLE_SWEEP_MS_MAX : Math.min(IDLE_SWEEP_MS_MAX, Math.max(1, idleMsMax / 10))
    this.#sweep = timers.after(everyMs, () => {
      const nowMs = clock.monotonicMs()
      const oldestMs = nowMs - idleMsMax
      for (const connection of this.#connections) {
        if (connection.isLate(nowMs)) connection.destroy()
        if (idleMsMax >= 0 && !connection.busy && connection.idleSinceMs() < oldestMs) connection.destroy()
      }
      this.#sweepIdle()
    })
  }

  #watchProgress(): void {
    const { timers, frames } = this.#options
    this.#progress = timers.after(PROGRESS_MS, () => {
      // At the end of the turn, so that a broker that was suspended first reads what has arrived meanwhile.
      if (frames.areRequestsWaiting) timers.endOfTurn(() => this.#closeStuck())
      timers.endOfTurn(() => this.#closeUnread())
      this.#watchProgress()
    })
  }

  /**
   * Closes connections that reserve memory for a large frame and do not send it, while other clients wait for memory. It
   * would take long until such a connection counts as idle.
   */
  #closeStuck(): void {
    for (const connection of this.#connections) {
      if (!connection.isStuck()) continue
      this.#options.logger.warn('Closing a connection that has sent only half a request while others wait for memory', {
        listener: this.name,
        client: connection.address,
      })
      connection.destroy()
    }
  }

  /**
   * Closes connections whose replies do not leave, while other clients wait for the memory that these hold. The process of such a
   * client is stalled, or its network is gone.
   */
  #closeUnread(): void {
    const areOthersWaiting = this.#options.replyBytes.waiting > 0
    for (const connection of this.#connections) {
      if (!connection.isUnread() || !areOthersWaiting) continue
      this.#options.logger.warn(
        'Closing a connection whose client does not read its replies while others wait for memory',
        {
          listener: this.name,
          client: connection.address,
        },
      )
      connection.destroy()
    }
  }

  /** Accepts no more connections, waits a while for the requests in flight, and then closes everything. */
  async [Symbol.asyncDispose](): Promise<void> {
    // Disposed last: connections write warnings until they have closed.
    using _ = this.#clientLog
    this.#sweep?.cancel()
    this.#progress?.cancel()
    this.#halfLogins?.cancel()
    this.#notAcceptedTimer?.cancel()
    await this.#listening?.stop()
    this.#entrance[Symbol.dispose]()
    this.#browsers[Symbol.dispose]()
    if (this.#connections.size === 0) return
    this.#drained = deferred<void>()
    const grace = this.#options.timers.after(STOP_GRACE_MS, () => this.#destroyAll())
    for (const connection of this.#connections) connection.finish()
    await this.#drained.promise
    grace.cancel()
  }

  #destroyAll(): void {
    for (const connection of this.#connections) connection.destroy()
  }
}

function refuseSocket(socket: Socket): void {
  socket.handlers = { onData: () => {}, onClose: () => {} }
  socket.destroy()
}

interface ClientLogOptions {
  /** The name of the listener. */
  readonly name: string
  readonly logger: Logger
  readonly timers: Timers
}

/**
 * The log of one listener for what happens to single connections. Whoever reaches the port can cause warnings, and refused
 * clients come back at once. So after many warnings only a few a second are written, and the others are counted.
 */
export class ClientLog implements Pick<Logger, 'debug' | 'warn' | 'error'>, Disposable {
  readonly #options: ClientLogOptions
  /** Warnings that may still be written. */
  #left = WARNINGS_MAX
  #leftOut = 0
  /** Runs until `#left` is full again. */
  #second: Timer | null = null

  constructor(options: ClientLogOptions) {
    this.#options = options
  }

  debug(message: string, fields?: LogFields): void {
    this.#options.logger.debug(message, fields)
  }

  error(message: string, fields?: LogFields): void {
    this.#options.logger.error(message, fields)
  }

  warn(message: string, fields?: LogFields): void {
    this.#second ??= this.#options.timers.after(1000, () => this.#endSecond())
    if (this.#left === 0) {
      this.#leftOut++
    } else {
      this.#left--
      this.#options.logger.warn(message, fields)
    }
  }

  #endSecond(): void {
    const { name: listener, logger, timers } = this.#options
    this.#left = Math.min(WARNINGS_MAX, this.#left + WARNINGS_PER_SECOND)
    if (this.#leftOut > 0) logger.warn(`${this.#leftOut} more warnings about clients were not logged`, { listener })
    this.#leftOut = 0
    this.#second = this.#left < WARNINGS_MAX ? timers.after(1000, () => this.#endSecond()) : null
  }

  [Symbol.dispose](): void {
    this.#second?.cancel()
  }
}
