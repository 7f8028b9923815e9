/**
 * Where the keys of an identity provider come from: a file, which is read again after a change, or an address, which is asked again
 * from time to time, and when a token names a key that is not known.
 */

import { getOrInsert } from '@ottla/base'
import { type Disk, DiskError } from '@ottla/base/disk'
import { type Logger, taskFields } from '@ottla/base/logging'
import { NetworkError } from '@ottla/base/network'
import { type Clock, pause, type Timer, type Timers } from '@ottla/base/time'
import { KeySetError, readKeySet, type VerifyingKey } from './json-web-token.ts'

export interface ProviderKeys extends Disposable {
  /** All that may have signed a token. Throws KeysPendingError. */
  keysNamed(id: string | null): readonly VerifyingKey[]
}

/** Nobody can say now whether the token is valid: the client should come again a moment later. */
export class KeysPendingError extends Error {
  override readonly name = 'KeysPendingError'
}

function named(keys: readonly VerifyingKey[], id: string | null): readonly VerifyingKey[] {
  return id === null ? keys : keys.filter((key) => key.id === id)
}

export class KeyFile implements ProviderKeys {
  readonly #path: string
  readonly #files: Pick<Disk, 'readFile' | 'stat'>
  readonly #logger: Pick<Logger, 'warn' | 'info'>
  #changedAt: bigint | undefined
  #keys: readonly VerifyingKey[]

  /** Throws DiskError or KeySetError. */
  constructor(
    path: string,
    options: { files: Pick<Disk, 'readFile' | 'stat'>; logger: Pick<Logger, 'warn' | 'info'> },
  ) {
    this.#path = path
    this.#files = options.files
    this.#logger = options.logger
    this.#changedAt = this.#lastChange()
    this.#keys = this.#read()
  }

  keysNamed(id: string | null): readonly VerifyingKey[] {
    const changedAt = this.#lastChange()
    if (changedAt !== this.#changedAt) {
      this.#changedAt = changedAt
      try {
        this.#keys = this.#read()
        this.#logger.info(`Reloaded the keys in ${this.#path}`, taskFields('oauth-keys', this.#path))
      } catch (error) {
        if (!(error instanceof DiskError || error instanceof KeySetError)) throw error
        this.#logger.warn(
          `Cannot use the changed file ${this.#path}, so the keys before count: ${error.message}`,
          taskFields('oauth-keys', this.#path),
        )
      }
    }
    return named(this.#keys, id)
  }

  /** Undefined if the file is missing or out of reach. */
  #lastChange(): bigint | undefined {
    try {
      return this.#files.stat(this.#path)?.modifiedNs
    } catch (error) {
      if (!(error instanceof DiskError)) throw error
      return undefined
    }
  }

  #read(): readonly VerifyingKey[] {
    return readKeySet(this.#files.readFile(this.#path).toString('utf8'))
  }

  [Symbol.dispose](): void {}
}

export interface KeyEndpointOptions {
  /** For messages. */
  readonly address: string
  /** Asks for the text with the keys. Rejects with NetworkError. */
  readonly load: () => Promise<string>
  readonly refreshMs: number
  /** After a failure. Doubled each time. */
  readonly retryBackoffMs: number
  /** For all attempts of one refresh together. */
  readonly retryMsMax: number
  readonly clock: Clock
  readonly timers: Timers
  readonly logger: Pick<Logger, 'warn' | 'info'>
}

/** After a refresh, a token with an unknown key does not cause another one for this time: anybody can invent names of keys. */
export const UNKNOWN_KEY_MS = 10_000
/** Names of unknown keys that are remembered, and their length. */
const UNKNOWN_KEYS_MAX = 16
const KEY_NAME_LENGTH_MAX = 1000
/** After a refresh that has failed, in ms. */
const FAILED_REFRESH_MS = 30_000

export class KeyEndpoint implements ProviderKeys {
  readonly #options: KeyEndpointOptions
  readonly #disposing = new AbortController()
  #keys: readonly VerifyingKey[] = []
  /** The names of keys that were not found, each with the time at which a token first had it. */
  readonly #unknown = new Map<string, number>()
  #beganMs = Number.NEGATIVE_INFINITY
  #isRefreshing = false
  #isFailing = false
  #timer: Timer | null = null

  /** Begins to load the keys. A broker starts without them, as its provider may need it. */
  constructor(options: KeyEndpointOptions) {
    this.#options = options
    void this.#refresh()
  }

  keysNamed(id: string | null): readonly VerifyingKey[] {
    const found = named(this.#keys, id)
    if (found.length > 0) return found
    const nowMs = this.#options.clock.monotonicMs()
    const askedMs = this.#firstAskedMs(id ?? '', nowMs)
    if (nowMs - this.#beganMs >= UNKNOWN_KEY_MS) void this.#refresh()
    // The provider may have made the key since the last refresh: only one that begins after the question can show that it has not.
    if (!this.#isRefreshing && !this.#isFailing && askedMs <= this.#beganMs) return []
    throw new KeysPendingError(`the keys of ${this.#options.address}, which decide about its token, are not there yet`)
  }

  #firstAskedMs(id: string, nowMs: number): number {
    if (id.length > KEY_NAME_LENGTH_MAX) return Number.NEGATIVE_INFINITY
    if (this.#unknown.size >= UNKNOWN_KEYS_MAX && !this.#unknown.has(id)) {
      this.#unknown.delete(this.#unknown.keys().next().value!)
    }
    return getOrInsert(this.#unknown, id, () => nowMs)
  }

  async #refresh(): Promise<void> {
    if (this.#isRefreshing) return
    this.#isRefreshing = true
    this.#timer?.cancel()
    this.#beganMs = this.#options.clock.monotonicMs()
    const error = await this.#load()
    this.#isRefreshing = false
    if (this.#disposing.signal.aborted) return
    const { address, logger, timers, refreshMs } = this.#options
    if (error !== null && !this.#isFailing)
      logger.warn(`Cannot load the keys of ${address}: ${error.message}`, taskFields('oauth-keys', address))
    if (error === null && this.#isFailing)
      logger.info(`Has the keys of ${address} again`, taskFields('oauth-keys', address))
    this.#isFailing = error !== null
    const nextMs = error === null ? refreshMs : Math.min(refreshMs, FAILED_REFRESH_MS)
    this.#timer = timers.after(nextMs, () => void this.#refresh())
  }

  /** Tries until it has the keys, or until the time is over. Resolves with the last error. */
  async #load(): Promise<Error | null> {
    const { load, clock, timers, retryBackoffMs, retryMsMax } = this.#options
    const { signal } = this.#disposing
    for (let backoffMs = retryBackoffMs; ; backoffMs *= 2) {
      try {
        this.#keys = readKeySet(await load())
        return null
      } catch (error) {
        if (!(error instanceof NetworkError || error instanceof KeySetError)) throw error
        const leftMs = this.#beganMs + retryMsMax - clock.monotonicMs()
        if (leftMs <= 0 || backoffMs <= 0 || signal.aborted) return error
        await pause(Math.min(backoffMs, leftMs), { timers, signal })
        if (signal.aborted) return error
      }
    }
  }

  [Symbol.dispose](): void {
    this.#timer?.cancel()
    this.#disposing.abort()
  }
}
