/**
 * Manages the connections to an etcd cluster, including failover and request timeouts. There is one connection per
 * member, and requests use the same member until it fails.
 *
 * A read-only request is retried on the next member until it times out. A mutating request is sent once, to a member
 * with an established connection. If the response is lost, the caller must determine the outcome.
 *
 * A client library such as `etcd3` is not used, because the cluster's safety depends on exactly when a request is
 * retried, when its outcome is considered unknown, and when a lease is considered expired.
 */
import type { Clock, Timers } from '@ottla/base/time'
import { StoreUnavailable } from '../metadata-store.ts'
import { type Account, Authenticator, type Token } from './authentication.ts'
import { type EtcdConnection, type EtcdStream, openConnection } from './etcd-connection.ts'
import { EtcdError } from './etcd-errors.ts'
import type { Method } from './grpc-schema.ts'
import type { TlsFiles } from './pem-files.ts'

export interface ChannelOptions {
  /** HOST:PORT of each member. */
  readonly addresses: readonly string[]
  readonly tls: TlsFiles | null
  readonly account: Account | null
  readonly clock: Clock
  readonly timers: Timers
}

export interface RequestOptions {
  /** The timeout of the request, including failover. */
  readonly timeoutMs: number
  readonly signal?: AbortSignal | undefined
}

/** The timeout for one member, after which the next member is tried. */
const ATTEMPT_MS_MAX = 2_000
const CONNECT_MS_MAX = 1_000
/** The backoff after all members have been tried, before they are tried again. */
const ROUND_PAUSE_MS = 100

export class EtcdChannel implements Disposable {
  readonly #connections: readonly EtcdConnection[]
  readonly #options: ChannelOptions
  readonly #signIn: Authenticator
  #current = 0

  static async open(options: ChannelOptions): Promise<EtcdChannel> {
    const { tls, clock, timers } = options
    const connections = options.addresses.map((address) => openConnection({ address, tls, clock, timers }))
    return new EtcdChannel(options, await Promise.all(connections))
  }

  private constructor(options: ChannelOptions, connections: readonly EtcdConnection[]) {
    this.#options = options
    this.#connections = connections
    this.#signIn = new Authenticator(options.account, options.clock)
  }

  /** The members' addresses, for error messages. */
  get endpoints(): string {
    return this.#connections.map(({ endpoint }) => endpoint).join(', ')
  }

  /**
   * Sends a request that is safe to retry. Rejects with StoreUnavailable, or with EtcdError if etcd definitely rejected
   * the request. If `accept` throws a transient EtcdError, the response is discarded and the request is retried.
   */
  call<Request, Response>(
    method: Method<Request, Response>,
    request: Request,
    options: RequestOptions & { readonly accept?: (response: Response) => void },
  ): Promise<Response> {
    const { signal, accept } = options
    return this.#withFailover(options, async (connection, leftMs) => {
      const timeoutMs = Math.min(leftMs, this.#attemptMs(options.timeoutMs))
      const call = (token: Token) => connection.call(method, request, { timeoutMs, token, signal })
      const response = await this.#signIn.send(connection, call)
      accept?.(response)
      return response
    })
  }

  /**
   * Sends a request that must not be retried. Rejects with StoreUnavailable if it was not sent, and otherwise with
   * EtcdError. A transient EtcdError means that the request may have been applied.
   */
  async sendOnce<Request, Response>(
    method: Method<Request, Response>,
    request: Request,
    options: RequestOptions,
  ): Promise<Response> {
    const { clock } = this.#options
    const startMs = clock.monotonicMs()
    const { connection } = await this.#connected(options)
    const timeoutMs = Math.max(1, options.timeoutMs - (clock.monotonicMs() - startMs))
    const { signal } = options
    try {
      return await this.#signIn.send(connection, (token) =>
        connection.call(method, request, { timeoutMs, token, signal }),
      )
    } catch (error) {
      if (isTransient(error)) this.#leave(connection)
      throw error
    }
  }

  /**
   * Opens a stream to a member with an established connection. In the result, `leave` makes the next request go to
   * another member, and `signOut` discards this stream's token, so that the next request authenticates again.
   */
  async stream<Request, Response>(
    method: Method<Request, Response>,
    request: Request,
    options: RequestOptions,
  ): Promise<{ messages: EtcdStream<Response>; endpoint: string; leave: () => void; signOut: () => void }> {
    const { connection, token } = await this.#connected(options)
    const messages = connection.stream(method, request, { token })
    const signOut = () => this.#signIn.forget(token)
    return { messages, endpoint: connection.endpoint, leave: () => this.#leave(connection), signOut }
  }

  /** Sends one message over a streaming method, and returns the first response. The message may be retried. */
  exchange<Request, Response>(
    method: Method<Request, Response>,
    request: Request,
    options: RequestOptions,
  ): Promise<Response> {
    return this.#withFailover(options, (connection, leftMs) => {
      const timeoutMs = Math.min(leftMs, this.#attemptMs(options.timeoutMs))
      return this.#signIn.send(connection, async (token) => {
        const messages = connection.stream(method, request, { token, timeoutMs })
        try {
          for await (const message of messages) return message
        } finally {
          messages.cancel()
        }
        throw new StoreUnavailable(`etcd at ${connection.endpoint} did not respond`)
      })
    })
  }

  /**
   * Sends a request once, over a new connection to the current member. An open connection never shows that a name has
   * moved.
   */
  async callAfresh<Request, Response>(
    method: Method<Request, Response>,
    request: Request,
    { timeoutMs, signal }: RequestOptions,
  ): Promise<Response> {
    const { addresses, tls, clock, timers } = this.#options
    const known = this.#connections[this.#current]!
    const connection = await openConnection({ address: addresses[this.#current]!, tls, clock, timers })
    const call = (token: Token) => connection.call(method, request, { timeoutMs, token, signal })
    try {
      return await call(await this.#signIn.tokenFor(known)).catch((error) => {
        if (!(error instanceof EtcdError && (error.isTokenRejected || error.isTimeout))) throw error
        // Another etcd cluster rejects this token, or delays its request. Its own token must not replace the one that
        // works.
        return new Authenticator(this.#options.account, clock).send(connection, call)
      })
    } finally {
      connection.close()
    }
  }

  [Symbol.dispose](): void {
    for (const connection of this.#connections) connection.close()
  }

  #connected(options: RequestOptions): Promise<{ connection: EtcdConnection; token: Token }> {
    return this.#withFailover(options, async (connection) => ({
      connection,
      token: await this.#signIn.tokenFor(connection),
    }))
  }

  /** The timeout for one member. If there are several members, each may use at most half of the request's timeout. */
  #attemptMs(timeoutMs: number): number {
    return Math.min(ATTEMPT_MS_MAX, timeoutMs / Math.min(2, this.#connections.length))
  }

  async #withFailover<Answer>(
    { timeoutMs, signal }: RequestOptions,
    attempt: (connection: EtcdConnection, leftMs: number) => Promise<Answer>,
  ): Promise<Answer> {
    const { clock, timers } = this.#options
    const endMs = clock.monotonicMs() + timeoutMs
    const failures = new Map<EtcdConnection, string>()
    for (let attempts = 1; ; attempts++) {
      signal?.throwIfAborted()
      const connection = this.#connections[this.#current]!
      try {
        await connection.ready(Math.min(CONNECT_MS_MAX, endMs - clock.monotonicMs()))
        return await attempt(connection, endMs - clock.monotonicMs())
      } catch (error) {
        if (!isTransient(error)) throw error
        failures.set(connection, error.message)
        this.#leave(connection)
      }
      if (attempts % this.#connections.length === 0) await timers.sleep(ROUND_PAUSE_MS, signal ? { signal } : {})
      if (clock.monotonicMs() >= endMs) throw new StoreUnavailable(unavailable(failures.values()))
    }
  }

  #leave(connection: EtcdConnection): void {
    if (this.#connections[this.#current] !== connection) return
    this.#current = (this.#current + 1) % this.#connections.length
  }
}

function isTransient(error: unknown): error is EtcdError {
  return error instanceof EtcdError && error.isTransient
}

function unavailable(failures: Iterable<string>): string {
  return `The metadata store is unavailable: ${[...failures].join('; ')}`
}
