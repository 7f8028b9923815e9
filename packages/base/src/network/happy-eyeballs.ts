/**
 * Connects to a host whose name has several addresses, for example one for IPv4 and one for IPv6 ("happy eyeballs", RFC
 * 8305). The next address is tried 250 ms after the previous one, or as soon as the previous attempt fails. The first
 * connection wins. The earlier attempts continue, unlike in Node's own implementation, which aborts each attempt except
 * the last after half a second.
 */

import { isIP, type Socket } from 'node:net'
import { deferred } from '../deferred.ts'
import { realTime } from '../time/clock.ts'
import { systemTimers } from '../time/node-timers.ts'
import { type ConnectOptions, NetworkError, networkError } from './network.ts'

/** The delay between connection attempts to successive addresses, in ms. */
const HEAD_START_MS = 250

/**
 * Returns the first socket from `dial` that connects. Rejects with NetworkError or the abort reason, after closing all
 * sockets.
 */
export async function firstToConnect(
  { host, port, timeoutMs, time, signal }: ConnectOptions,
  { lookups, dial }: { lookups: HostLookups; dial: (address: string) => Socket },
): Promise<Socket> {
  signal?.throwIfAborted()
  const what = `Cannot connect to ${host}:${port}`
  const { promise, resolve, reject } = deferred<Socket>()
  const failed = (error: Error): void => reject(networkError(what, error))
  const race = new AddressRace(dial, { connected: resolve, failed })
  const abort = (): void => reject(signal?.reason)
  const timer = (time ?? systemTimers).after(timeoutMs, () =>
    reject(new NetworkError(`${what}: timed out after ${Math.round(timeoutMs)} ms`, 'ETIMEDOUT')),
  )
  signal?.addEventListener('abort', abort, { once: true })
  lookups.addressesOf(host).then((addresses) => race.start(addresses), failed)
  let first: Socket | null = null
  try {
    first = await promise
    return first
  } finally {
    timer.cancel()
    signal?.removeEventListener('abort', abort)
    race.end(first)
  }
}

class AddressRace {
  readonly #dial: (address: string) => Socket
  readonly #on: { readonly connected: (first: Socket) => void; readonly failed: (error: Error) => void }
  readonly #open = new Set<Socket>()
  #waiting: string[] = []
  #headStart: NodeJS.Timeout | undefined
  #isOver = false

  constructor(
    dial: (address: string) => Socket,
    on: { connected: (first: Socket) => void; failed: (error: Error) => void },
  ) {
    this.#dial = dial
    this.#on = on
  }

  start(addresses: readonly string[]): void {
    this.#waiting = [...addresses]
    this.#next()
  }

  #next(): void {
    realTime.clearTimeout(this.#headStart)
    const address = this.#waiting.shift()
    if (address === undefined || this.#isOver) return
    const socket = this.#dial(address)
    this.#open.add(socket)
    socket.once('connect', () => this.#on.connected(socket))
    socket.once('error', (error) => {
      this.#open.delete(socket)
      if (this.#waiting.length > 0) this.#next()
      else if (this.#open.size === 0) this.#on.failed(error)
    })
    if (this.#waiting.length > 0) this.#headStart = realTime.setTimeout(() => this.#next(), HEAD_START_MS)
  }

  end(first: Socket | null): void {
    this.#isOver = true
    realTime.clearTimeout(this.#headStart)
    for (const socket of this.#open) {
      // An unused socket may still emit an error, which must not crash the process.
      if (socket !== first) socket.on('error', () => {}).destroy()
    }
  }
}

/**
 * Runs one lookup at a time for each host. A lookup cannot be aborted, and occupies a thread of libuv's pool, so
 * attempts that time out would otherwise queue lookups faster than an unresponsive DNS server lets them fail.
 */
export class HostLookups {
  readonly #pending = new Map<string, Promise<readonly string[]>>()

  /**
   * Resolves the host, preserving the resolver's address order. Rejects with the resolver's error if the host has no
   * address.
   */
  async addressesOf(host: string): Promise<readonly string[]> {
    if (isIP(host) !== 0) return [host]
    const addresses = this.#pending.get(host) ?? lookUp(host).finally(() => this.#pending.delete(host))
    this.#pending.set(host, addresses)
    return await addresses
  }
}

async function lookUp(host: string): Promise<readonly string[]> {
  const { promise, resolve, reject } = deferred<readonly string[]>()
  // Load the module lazily, because most brokers use IP addresses.
  process.getBuiltinModule('node:dns').lookup(host, { all: true }, (error, found) => {
    if (error === null) resolve(found.map(({ address }) => address))
    else reject(error)
  })
  return await promise
}
