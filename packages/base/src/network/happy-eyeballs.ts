/**
 * Connects to a host whose name has several addresses, for example one for IPv4 and one for IPv6 ("happy eyeballs", RFC 8305). The
 * next address is tried 250 ms after the one before, or as soon as that one has failed. The first connection wins. The earlier
 * attempts continue, unlike in Node's own implementation, which ends each attempt except the last after half a second.
 */

import { isIP, type Socket } from 'node:net'
import { deferred } from '../deferred.ts'
import { realTime } from '../time/clock.ts'
import { type ConnectOptions, NetworkError, networkError } from './network.ts'

/** The time between the attempts for two addresses, in ms. */
const HEAD_START_MS = 250

interface Dialled {
  readonly socket: Socket
}

/** `dial` starts connecting to an address. Rejects with NetworkError or the signal's reason, and then leaves no socket open. */
export async function firstToConnect<T extends Dialled>(
  { host, port, timeoutMs, signal }: ConnectOptions,
  dial: (address: string) => T,
): Promise<T> {
  signal?.throwIfAborted()
  const what = `Cannot connect to ${host}:${port}`
  const { promise, resolve, reject } = deferred<T>()
  const failed = (error: Error): void => reject(networkError(what, error))
  const race = new AddressRace(dial, { connected: resolve, failed })
  const abort = (): void => reject(signal?.reason)
  const timer = realTime.setTimeout(
    () => reject(new NetworkError(`${what}: ${Math.round(timeoutMs)} ms passed`, 'ETIMEDOUT')),
    timeoutMs,
  )
  signal?.addEventListener('abort', abort, { once: true })
  addressesOf(host).then((addresses) => race.start(addresses), failed)
  let first: T | null = null
  try {
    first = await promise
    return first
  } finally {
    realTime.clearTimeout(timer)
    signal?.removeEventListener('abort', abort)
    race.end(first)
  }
}

class AddressRace<T extends Dialled> {
  readonly #dial: (address: string) => T
  readonly #on: { readonly connected: (first: T) => void; readonly failed: (error: Error) => void }
  readonly #open = new Set<T>()
  #waiting: string[] = []
  #headStart: NodeJS.Timeout | undefined
  #isOver = false

  constructor(dial: (address: string) => T, on: { connected: (first: T) => void; failed: (error: Error) => void }) {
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
    const dialled = this.#dial(address)
    this.#open.add(dialled)
    dialled.socket.once('connect', () => this.#on.connected(dialled))
    dialled.socket.once('error', (error) => {
      this.#open.delete(dialled)
      if (this.#waiting.length > 0) this.#next()
      else if (this.#open.size === 0) this.#on.failed(error)
    })
    if (this.#waiting.length > 0) this.#headStart = realTime.setTimeout(() => this.#next(), HEAD_START_MS)
  }

  end(first: T | null): void {
    this.#isOver = true
    realTime.clearTimeout(this.#headStart)
    for (const dialled of this.#open) {
      // An unused socket may still emit an error, which must not end the process.
      if (dialled !== first) dialled.socket.on('error', () => {}).destroy()
    }
  }
}

/** The addresses in the order of the system's resolver. Rejects with its error if there is none. */
async function addressesOf(host: string): Promise<readonly string[]> {
  if (isIP(host) !== 0) return [host]
  const { promise, resolve, reject } = deferred<readonly string[]>()
  // Load the module only when it is needed: most brokers use IP addresses.
  process.getBuiltinModule('node:dns').lookup(host, { all: true }, (error, found) => {
    if (error === null) resolve(found.map(({ address }) => address))
    else reject(error)
  })
  return await promise
}
