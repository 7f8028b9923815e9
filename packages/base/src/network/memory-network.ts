/**
 * An in-process network for tests and the simulator. Hosts join by name, and connect to each other by name and port.
 * `localhost` is the host itself. Bytes arrive in order, at the end of the event loop iteration or after `distanceMs`.
 * As with TCP, reads need not match writes: with `random`, chunks have any length.
 *
 * Faults:
 * - `cut` partitions two hosts until `heal`. New connections time out. `cutOneWay` blocks one direction.
 * - `block` cuts only the connections that one host opens to another, as a firewall does.
 * - `silence` cuts the established connections between two hosts permanently. New connections work.
 * - `slow` delays the bytes.
 * - `reset` breaks the connections between two hosts for both sides. Bytes in flight are lost.
 * - `giveUp` breaks the connections for one side. Bytes that it has sent still arrive.
 * - `crash` kills the process of a host: its callbacks are never called again, and its peers see a reset.
 */
import { assert } from '../assert.ts'
import { deferred } from '../deferred.ts'
import type { Random } from '../random.ts'
import type { Timers } from '../time/timers.ts'
import { type ConnectionPair, MemoryConnection } from './memory-connection.ts'
import {
  type Connection,
  type ConnectOptions,
  type Listening,
  type ListenOptions,
  type Network,
  NetworkError,
} from './network.ts'

export interface MemoryNetworkOptions {
  readonly timers: Timers
  readonly random?: Random
  /** The network delay between two hosts in one direction, in ms. Default: 0. */
  readonly distanceMs?: (from: string, to: string) => number
}

const EPHEMERAL_PORT_FIRST = 32_768
const LOCAL_NAMES = ['localhost', '127.0.0.1', '::1', '0.0.0.0', '::', '']

interface Listener {
  readonly accept: (connection: Connection) => void
}

export class MemoryNetwork {
  readonly #timers: Timers
  readonly #random: Random | null
  readonly #distanceMs: (from: string, to: string) => number
  readonly #listeners = new Map<string, Listener>()
  readonly #connections = new Set<MemoryConnection>()
  /** The pending connection attempts, such as those that wait for a network partition to heal. */
  readonly #attempts = new Set<() => void>()
  readonly #cuts = new Set<string>()
  /** The directions in which connections cannot be opened or used. */
  readonly #blocks = new Set<string>()
  /** The ends whose bytes never arrive. */
  readonly #silenced = new WeakSet<MemoryConnection>()
  /** For each direction, a function that returns the next delay in ms. */
  readonly #delays = new Map<string, () => number>()
  #portNext = EPHEMERAL_PORT_FIRST

  constructor(options: MemoryNetworkOptions) {
    this.#timers = options.timers
    this.#random = options.random ?? null
    this.#distanceMs = options.distanceMs ?? (() => 0)
  }

  /** Adds a host to the simulated network, and returns its Network interface. */
  join(host: string): Network {
    return {
      listen: async (options) => this.#listen(host, options),
      connect: (options) => this.#connect(host, options),
    }
  }

  /** Partitions the two hosts from each other, or `host` from all others. */
  cut(host: string, other = '*'): void {
    this.#cuts.add(pairName(host, other))
  }

  /** Blocks traffic from `from` to `to`, but not in the other direction. New connections time out. */
  cutOneWay(from: string, to: string): void {
    this.#cuts.add(directionKey(from, to))
  }

  /** Drops all traffic of the connections that `client` opens to `server`, including the established ones. */
  block(client: string, server: string): void {
    this.#blocks.add(directionKey(client, server))
  }

  /** Drops all traffic of the established connections between two hosts, as a firewall does that has forgotten them. */
  silence(host: string, other: string): void {
    for (const connection of this.#connections) {
      if (connection.localHost === host && connection.remoteAddress === other) this.#silenced.add(connection)
    }
  }

  /**
   * Delays bytes from `from` to `to` by up to `delayMsMax` until `heal`. Bytes stay in order within each connection.
   */
  slow(from: string, to: string, delayMsMax: number): void {
    const random = delayMsMax === 0 ? null : this.#random
    this.delay(from, to, () => random?.below(delayMsMax + 1) ?? delayMsMax)
  }

  /** Like `slow`, with the delay that `delayMs` returns when the bytes are sent. */
  delay(from: string, to: string, delayMs: () => number): void {
    this.#delays.set(directionKey(from, to), delayMs)
  }

  /** Breaks the connections between two hosts for both sides. Bytes that have not arrived are lost. */
  reset(host: string, other: string): void {
    for (const connection of [...this.#connections]) {
      if (connection.localHost === host && connection.remoteAddress === other) connection.resetBoth()
    }
  }

  /** Breaks the connections to `other` on `host`'s side only. Bytes that `host` has sent still arrive. */
  giveUp(host: string, other: string): void {
    for (const connection of [...this.#connections]) {
      if (connection.localHost === host && connection.remoteAddress === other) connection.giveUp()
    }
  }

  heal(host: string, other = '*'): void {
    for (const name of [directionKey(host, other), directionKey(other, host)]) {
      this.#delays.delete(name)
      this.#blocks.delete(name)
    }
    for (const name of [pairName(host, other), directionKey(host, other), directionKey(other, host)])
      this.#cuts.delete(name)
    for (const connection of this.#connections) connection.scheduleBoth()
    for (const attempt of [...this.#attempts]) attempt()
  }

  /** Kills the host's process. The host name may be reused immediately. */
  crash(host: string): void {
    for (const name of [...this.#listeners.keys()]) {
      if (name.startsWith(`${host}:`)) this.#listeners.delete(name)
    }
    for (const connection of [...this.#connections]) if (connection.localHost === host) connection.crash()
  }

  /** Returns the number of bytes sent between the given hosts on currently open connections. */
  sentBytes(hosts: readonly string[]): number {
    const between = Array.from(this.#connections).filter(({ localHost, remoteAddress }) => {
      return localHost !== remoteAddress && hosts.includes(localHost) && hosts.includes(remoteAddress)
    })
    return between.reduce((sum, { takenBytes }) => sum + takenBytes, 0)
  }

  /** The number of open connection ends, two for each connection. Tests use it to detect leaks. */
  get openEnds(): number {
    return this.#connections.size
  }

  #listen(localHost: string, { host, port, accept, tls }: ListenOptions): Listening {
    if (tls !== undefined) throw new NetworkError('The in-memory network does not support TLS', 'ENOTSUP')
    if (!isLocal(host, localHost)) throw new NetworkError(`Cannot listen on ${host}:${port}`, 'EADDRNOTAVAIL')
    const actualPort = port === 0 ? this.#portNext++ : port
    const name = `${localHost}:${actualPort}`
    if (this.#listeners.has(name))
      throw new NetworkError(`Cannot listen on ${name}: address already in use`, 'EADDRINUSE')
    const listener = { accept }
    this.#listeners.set(name, listener)
    return {
      port: actualPort,
      stop: async () => {
        if (this.#listeners.get(name) === listener) this.#listeners.delete(name)
      },
    }
  }

  async #connect(localHost: string, options: ConnectOptions): Promise<Connection> {
    const { port, timeoutMs, signal } = options
    const host = isLocal(options.host, localHost) ? localHost : options.host
    signal?.throwIfAborted()
    const { promise, resolve, reject } = deferred<Connection>()
    const attempt = () => {
      if (this.#isPartitioned(localHost, host) || this.#isPartitioned(host, localHost)) return
      if (this.#isBlocked(localHost, host)) return
      this.#attempts.delete(attempt)
      const listener = this.#listeners.get(`${host}:${port}`)
      if (listener !== undefined) resolve(this.#join(localHost, { host, port, listener }))
      else reject(new NetworkError(`Cannot connect to ${host}:${port}: connection refused`, 'ECONNREFUSED'))
    }
    const expired = () =>
      reject(new NetworkError(`Cannot connect to ${host}:${port}: timed out after ${timeoutMs} ms`, 'ETIMEDOUT'))
    const abort = () => reject(signal?.reason)
    const timer = this.#timers.after(timeoutMs, expired)
    signal?.addEventListener('abort', abort, { once: true })
    this.#attempts.add(attempt)
    const begin = () => void (this.#attempts.has(attempt) && attempt())
    const roundTripMs = host === localHost ? 0 : this.#distanceMs(localHost, host) + this.#distanceMs(host, localHost)
    if (roundTripMs > 0) this.#timers.after(roundTripMs, begin)
    else this.#timers.endOfTurn(begin)
    try {
      return await promise
    } finally {
      timer.cancel()
      this.#attempts.delete(attempt)
      signal?.removeEventListener('abort', abort)
    }
  }

  #join(clientHost: string, server: { host: string; port: number; listener: Listener }): Connection {
    const isDropped = (): boolean =>
      this.#isBlocked(clientHost, server.host) || this.#silenced.has(client) || this.#silenced.has(accepted)
    const pair: ConnectionPair = {
      timers: this.#timers,
      random: this.#random,
      isPartitioned: (from, to) => this.#isPartitioned(from, to) || isDropped(),
      distanceMs: (from, to) => (from === to ? 0 : this.#distanceMs(from, to)),
      delayMs: (from, to) => this.#delayMs(from, to),
      closed: (connection) => void this.#connections.delete(connection),
    }
    const client = new MemoryConnection(pair, {
      localHost: clientHost,
      remoteHost: server.host,
      remotePort: server.port,
    })
    const clientPort = this.#portNext++
    const accepted = new MemoryConnection(pair, {
      localHost: server.host,
      remoteHost: clientHost,
      remotePort: clientPort,
    })
    client.join(accepted)
    this.#connections.add(client).add(accepted)
    server.listener.accept(accepted)
    return client
  }

  /** The extra delay injected by `slow`. */
  #delayMs(from: string, to: string): number {
    return this.#delays.size === 0 ? 0 : (this.#delays.get(directionKey(from, to))?.() ?? 0)
  }

  #isBlocked(client: string, server: string): boolean {
    return this.#blocks.size > 0 && this.#blocks.has(directionKey(client, server))
  }

  #isPartitioned(from: string, to: string): boolean {
    if (from === to || this.#cuts.size === 0) return false
    const names = [pairName(from, to), pairName(from, '*'), pairName(to, '*'), directionKey(from, to)]
    return names.some((name) => this.#cuts.has(name))
  }
}

function isLocal(host: string, localHost: string): boolean {
  return host === localHost || LOCAL_NAMES.includes(host)
}

function pairName(host: string, other: string): string {
  assert(host !== '*', 'Only the second host may be *')
  if (other === '*') return `${host} *`
  return host < other ? `${host} ${other}` : `${other} ${host}`
}

function directionKey(from: string, to: string): string {
  return `${from} > ${to}`
}
