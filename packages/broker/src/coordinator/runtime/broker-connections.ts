/**
 * Connections to other brokers for short requests. There is one connection per broker and API, opened on the first
 * request and closed on the first failure. A broker responds to the requests of a connection in order, so on a shared
 * connection a request that waits for a slow replica would block the requests of other APIs. The callers build the
 * requests and handle retries.
 *
 * No request waits for a broker that is known to be gone, and a connection that has gone silent is replaced.
 */

import type { Network } from '@ottla/base/network'
import type { Clock, Timer, Timers } from '@ottla/base/time'
import { BrokerConnection } from '@ottla/client/connection'
import { type AnyApi, errorCode, type RequestInputOf, type ResponseOf } from '@ottla/protocol'
import type { PeerSigns } from '../../cluster/membership/peer-watch.ts'
import { MARKER_TIMEOUT_MS } from '../../partition/partition-transactions.ts'

export interface BrokerConnectionsOptions {
  readonly network: Network
  readonly clock: Clock
  readonly timers: Timers
  readonly clientId: string
  readonly peers: PeerSigns
  /** Returns undefined if the broker's address is unknown, its session has ended, or it is unreachable. */
  readonly addressOf: (brokerId: number) => HostAndPort | undefined
}

interface HostAndPort {
  readonly host: string
  readonly port: number
  /**
   * Identifies the broker process that listens at this address. This broker must prove its cluster membership to each
   * new process (peer-network.ts).
   */
  readonly incarnation: string
}

/**
 * The request timeout. It must exceed `MARKER_TIMEOUT_MS`, the maximum response time of leaders and coordinators,
 * because a timeout closes the connection and fails all other requests in flight on it.
 */
const REQUEST_TIMEOUT_MS = MARKER_TIMEOUT_MS + 5_000
/** The interval of the checks, while requests are waiting. A pause of this process counts as one interval. */
const CHECK_MS = 500
/** A request that takes longer than this suggests that the broker is unreachable. */
const SLOW_MS = 1_000
/**
 * A connection is replaced if it has responded before, and is then silent for this long beyond the request's own
 * timeout. A firewall may have forgotten it. If the broker is only slow, the retry gets `REQUEST_TIMEOUT_MS`.
 */
const SILENCE_MS_MAX = 8_000

interface CachedConnection {
  readonly brokerId: number
  readonly address: string
  readonly opened: Promise<BrokerConnection>
  readonly end: AbortController
  /** The number of requests without a response. */
  waiting: number
  /** How long requests have been waiting since the last response. */
  silentMs: number
  /** The longest `timeoutMs` field of the waiting requests, for which the broker may hold them. */
  heldMsMax: number
  hasResponded: boolean
}

export class BrokerConnections implements AsyncDisposable {
  readonly #options: BrokerConnectionsOptions
  /** Keyed by `connectionKey`. */
  readonly #connections = new Map<string, CachedConnection>()
  #timer: Timer | null = null
  #isDisposed = false

  constructor(options: BrokerConnectionsOptions) {
    this.#options = options
  }

  /** Rejects if no response arrives in time. The broker may still have executed the request. */
  async send<A extends AnyApi>(brokerId: number, api: A, request: RequestInputOf<A>): Promise<ResponseOf<A>> {
    const key = connectionKey(brokerId, api)
    const line = this.#connectionTo(brokerId, key)
    const { timeoutMs = 0 } = request as { readonly timeoutMs?: number }
    line.heldMsMax = Math.max(line.waiting++ === 0 ? 0 : line.heldMsMax, timeoutMs)
    this.#scheduleCheck()
    try {
      const connection = await line.opened
      const response = await connection.request(api, request, { timeoutMs: REQUEST_TIMEOUT_MS })
      line.waiting--
      line.silentMs = 0
      line.hasResponded = true
      this.#options.peers.responded(brokerId)
      if (wasTreatedAsClient(response))
        throw new Error(`Broker ${brokerId} did not authenticate this connection as an inter-broker connection`)
      return response
    } catch (error) {
      await this.#drop(key, line)
      throw error
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isDisposed = true
    this.#timer?.cancel()
    await Promise.all([...this.#connections].map(([key, line]) => this.#drop(key, line)))
  }

  #scheduleCheck(): void {
    this.#timer ??= this.#options.timers.after(CHECK_MS, () => {
      this.#timer = null
      for (const [key, line] of this.#connections) if (line.waiting > 0) this.#check(key, line)
    })
  }

  #check(key: string, line: CachedConnection): void {
    const { addressOf, peers } = this.#options
    const { brokerId } = line
    line.silentMs += CHECK_MS
    if (line.silentMs >= SLOW_MS) peers.doubt(brokerId)
    const endpoint = addressOf(brokerId)
    const isGone = endpoint === undefined || addressText(endpoint) !== line.address
    const isSilent = line.hasResponded && line.silentMs > line.heldMsMax + SILENCE_MS_MAX
    if (!isGone && !isSilent) return this.#scheduleCheck()
    // The idle connections to that broker have probably met the same fate, and each would cost another wait.
    for (const [otherKey, other] of this.#connections)
      if (other.brokerId === brokerId && other.waiting === 0) void this.#drop(otherKey, other)
    void this.#drop(key, line)
  }

  #connectionTo(brokerId: number, key: string): CachedConnection {
    const { addressOf, network, clock, timers, clientId } = this.#options
    const endpoint = addressOf(brokerId)
    if (endpoint === undefined || this.#isDisposed) throw new Error(`Broker ${brokerId} is currently unreachable`)
    const address = addressText(endpoint)
    const known = this.#connections.get(key)
    if (known?.address === address) return known
    if (known !== undefined) void this.#drop(key, known)
    const end = new AbortController()
    const opened = BrokerConnection.open({
      host: endpoint.host,
      port: endpoint.port,
      network,
      clock,
      timers,
      clientId,
      signal: end.signal,
      // Reset the connection on close, because up to transaction version 1 a delayed marker would end the producer's
      // next transaction.
      resetsOnClose: true,
    })
    const line = { brokerId, address, opened, end, waiting: 0, silentMs: 0, heldMsMax: 0, hasResponded: false }
    this.#connections.set(key, line)
    const drop = (): Promise<void> => this.#drop(key, line)
    opened.then(({ closed }) => closed).then(drop, drop)
    return line
  }

  async #drop(key: string, line: CachedConnection): Promise<void> {
    if (this.#connections.get(key) === line) this.#connections.delete(key)
    line.end.abort()
    const connection = await line.opened.catch(() => null)
    await connection?.[Symbol.asyncDispose]()
  }
}

/**
 * Whether the other broker treated this connection as a client connection. That happens if the connection was opened
 * before this broker learned that the other broker enforces access control, in which case this broker sent no proof of
 * cluster membership (peer-network.ts). A producer that received this response would abandon its transaction.
 */
function wasTreatedAsClient(response: object): boolean {
  return 'errorCode' in response && response.errorCode === errorCode('CLUSTER_AUTHORIZATION_FAILED')
}

function addressText({ host, port, incarnation }: HostAndPort): string {
  return `${host}:${port} ${incarnation}`
}

function connectionKey(brokerId: number, { name }: AnyApi): string {
  return `${brokerId} ${name}`
}
