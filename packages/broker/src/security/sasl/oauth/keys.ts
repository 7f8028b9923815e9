/**
 * The two sources of an identity provider's keys. A file is reloaded after it changes. A JWKS endpoint is refreshed periodically, and when
 * a token refers to an unknown key.
 */

import { BoundedMap, getOrInsert } from '@ottla/base'
import { type Disk, DiskError } from '@ottla/base/disk'
import { type Logger, taskFields } from '@ottla/base/logging'
import { NetworkError } from '@ottla/base/network'
import { type Clock, exponentialBackoffMs, pause, type Timer, type Timers } from '@ottla/base/time'
import { KeySetError, readKeySet, type VerifyingKey } from './json-web-token.ts'

export interface ProviderKeys extends Disposable {
  /** Returns all keys that may have signed a token with this key ID. Throws KeysPendingError. */
  keysNamed(id: string | null): readonly VerifyingKey[]
}

/** Thrown if the token cannot be verified until the keys are loaded. The client should retry shortly. */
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

  /** Throws DiskError if the file cannot be read, and KeySetError if it contains no usable key set. */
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
        this.#logger.info(`Reloaded the keys in ${this.#path}`, {
          event: 'oauth.keys-reloaded',
          ...taskFields('oauth-keys', this.#path),
        })
      } catch (error) {
        if (!(error instanceof DiskError || error instanceof KeySetError)) throw error
        this.#logger.warn(`Cannot reload the keys in ${this.#path}; keeping the previous keys: ${error.message}`, {
          event: 'oauth.keys-reload-failed',
          ...taskFields('oauth-keys', this.#path),
        })
      }
    }
    return named(this.#keys, id)
  }

  /** Returns when the file last changed, or undefined if it is missing or inaccessible. */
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
  /** The address of the endpoint, for log and error messages. */
  readonly address: string
  /** Fetches the key set. Rejects with NetworkError. */
  readonly load: () => Promise<string>
  readonly refreshMs: number
  /** Initial backoff after a failure. It doubles with each retry. */
  readonly retryBackoffMs: number
  /** Total time for all attempts of one refresh. */
  readonly retryMsMax: number
  readonly clock: Clock
  readonly timers: Timers
  readonly logger: Pick<Logger, 'warn' | 'info'>
}

/** Minimum time after a refresh before an unknown key ID triggers another refresh, because any client can send arbitrary key IDs. */
export const UNKNOWN_KEY_MS = 10_000
/** Limits on the number and length of tracked unknown key IDs. */
const UNKNOWN_KEYS_MAX = 16
const KEY_NAME_LENGTH_MAX = 1000
/** Retry delay after a failed refresh, in ms. */
const FAILED_REFRESH_MS = 30_000

export class KeyEndpoint implements ProviderKeys {
  readonly #options: KeyEndpointOptions
  readonly #disposing = new AbortController()
  #keys: readonly VerifyingKey[] = []
  /** Unknown key IDs, each with the time at which it was first seen in a token. */
  readonly #unknown = new BoundedMap<string, number>(UNKNOWN_KEYS_MAX)
  #beganMs = Number.NEGATIVE_INFINITY
  #isRefreshing = false
  #isFailing = false
  #timer: Timer | null = null

  /** Starts loading the keys. The broker starts without them, because the identity provider may depend on the broker. */
  constructor(options: KeyEndpointOptions) {
    this.#options = options
    void this.#refresh()
  }

  keysNamed(id: string | null): readonly VerifyingKey[] {
    const found = named(this.#keys, id)
    if (found.length > 0) return found
    const nowMs = this.#options.clock.monotonicMs()
    const firstSeenMs = this.#firstSeenMs(id ?? '', nowMs)
    if (nowMs - this.#beganMs >= UNKNOWN_KEY_MS) void this.#refresh()
    // The provider may have created the key since the last refresh. Only a refresh that starts after the key ID was first seen proves that
    // the key does not exist.
    if (!this.#isRefreshing && !this.#isFailing && firstSeenMs <= this.#beganMs) return []
    throw new KeysPendingError(`the token cannot be verified until the keys from ${this.#options.address} are loaded`)
  }

  #firstSeenMs(id: string, nowMs: number): number {
    if (id.length > KEY_NAME_LENGTH_MAX) return Number.NEGATIVE_INFINITY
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
      logger.warn(`Cannot load the keys from ${address}: ${error.message}`, {
        event: 'oauth.keys-fetch-failed',
        ...taskFields('oauth-keys', address),
      })
    if (error === null && this.#isFailing)
      logger.info(`Loaded the keys from ${address} after earlier failures`, {
        event: 'oauth.keys-fetch-recovered',
        ...taskFields('oauth-keys', address),
      })
    this.#isFailing = error !== null
    const nextMs = error === null ? refreshMs : Math.min(refreshMs, FAILED_REFRESH_MS)
    this.#timer = timers.after(nextMs, () => void this.#refresh())
  }

  /** Retries until the keys are loaded or the timeout expires. Resolves with null on success, and otherwise with the last error. */
  async #load(): Promise<Error | null> {
    const { load, clock, timers, retryBackoffMs, retryMsMax } = this.#options
    const { signal } = this.#disposing
    for (let failures = 1; ; failures++) {
      try {
        this.#keys = readKeySet(await load())
        return null
      } catch (error) {
        if (!(error instanceof NetworkError || error instanceof KeySetError)) throw error
        const leftMs = this.#beganMs + retryMsMax - clock.monotonicMs()
        if (leftMs <= 0 || retryBackoffMs <= 0 || signal.aborted) return error
        await pause(exponentialBackoffMs(failures, { firstMs: retryBackoffMs, maxMs: leftMs }), { timers, signal })
        if (signal.aborted) return error
      }
    }
  }

  [Symbol.dispose](): void {
    this.#timer?.cancel()
    this.#disposing.abort()
  }
}
