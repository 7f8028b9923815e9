/**
 * Applies a timeout to each object store request, and hedges reads that take much longer than usual. A store that never
 * responds would otherwise stall its partition indefinitely, without any error. An aborted request may still have taken
 * effect.
 *
 * If the store limits the writes to each key, they are paced (write-pacer.ts).
 */
import { deferred } from '@ottla/base'
import {
  type ListOptions,
  type ObjectEntry,
  type ObjectPart,
  type ObjectRange,
  type ObjectSource,
  type ObjectStore,
  ObjectStoreError,
  type PutOptions,
} from '@ottla/base/objects'
import type { WithProbes } from '@ottla/base/probes'
import type { Timers } from '@ottla/base/time'
import { HedgedRequests, type HedgedRequestsOptions } from './hedged-requests.ts'
import { WritePacer } from './write-pacer.ts'

const REQUEST_TIMEOUT_MS = 30_000
/** The lowest expected upload rate. The timeout of an upload grows with the object's size at this rate. */
const PUT_BYTES_PER_MS_MIN = 250
/**
 * The maximum read size used to compute the hedging delay. A read of a whole object, such as a manifest, specifies a
 * size limit far above the actual size, and that limit must not delay the hedged request.
 */
const READ_BYTES_EXPECTED_MAX = 4 * 1024 * 1024

interface Limits {
  readonly timeoutMs: number
  /** The caller's signal, which aborts the request early. */
  readonly signal?: AbortSignal | undefined
}

export class TimedStore implements AsyncDisposable {
  readonly #store: ObjectStore
  readonly #timers: Timers
  readonly #reads: HedgedRequests
  readonly #lists: HedgedRequests
  readonly #pacer: WritePacer
  readonly #limits: Limits
  readonly #ending = new AbortController()

  constructor(store: ObjectStore, options: HedgedRequestsOptions & WithProbes) {
    this.#store = store
    this.#timers = options.timers
    this.#limits = { timeoutMs: options.probes?.knob('remote.object-request-timeout-ms') ?? REQUEST_TIMEOUT_MS }
    this.#reads = new HedgedRequests(options)
    this.#lists = new HedgedRequests(options)
    this.#pacer = new WritePacer(options)
  }

  /** Whether the broker is stopping, so that failed requests will not be retried. */
  get isEnding(): boolean {
    return this.#ending.signal.aborted
  }

  probe(): Promise<void> {
    return this.#within(this.#limits, async () => await this.#store.probe?.())
  }

  put(key: string, source: ObjectSource, { signal, ...condition }: PutOptions = {}): Promise<string> {
    // An urgent object has a new key, and its hedged duplicates must not wait for each other.
    const intervalMs = condition.isUrgent ? 0 : (this.#store.rewriteIntervalMs ?? 0)
    const limits = { timeoutMs: this.#limits.timeoutMs + intervalMs + source.size / PUT_BYTES_PER_MS_MIN, signal }
    return this.#within(limits, (ended) => {
      const write = (): Promise<string> => this.#store.put(key, source, { ...condition, signal: ended })
      return intervalMs === 0 ? write() : this.#pacer.run(write, { key, intervalMs, signal: ended })
    })
  }

  /** Whether a write to the key would be sent without waiting. */
  isWritable(key: string): boolean {
    return this.#pacer.waitMs(key) === 0
  }

  get(key: string, range: Pick<ObjectRange, 'position' | 'bytesMax'>): Promise<ObjectPart> {
    const bytes = Math.min(range.bytesMax, READ_BYTES_EXPECTED_MAX)
    return this.#reads.run(bytes, (signal, onProgress) =>
      this.#within({ ...this.#limits, signal }, (ended) =>
        this.#store.get(key, { ...range, onProgress, signal: ended }),
      ),
    )
  }

  delete(keys: readonly string[]): Promise<void> {
    return this.#within(this.#limits, (signal) => this.#store.delete(keys, { signal }))
  }

  list(prefix: string, options?: Omit<ListOptions, 'signal'>): Promise<readonly ObjectEntry[]> {
    return this.#lists.run(0, (signal) =>
      this.#within({ ...this.#limits, signal }, (ended) => this.#store.list(prefix, { ...options, signal: ended })),
    )
  }

  removeUploads(options: { readonly beganBeforeMs: number; readonly prefix?: string }): Promise<void> {
    return this.#within(this.#limits, (signal) => this.#store.removeUploads({ ...options, signal }))
  }

  async #within<T>({ timeoutMs, signal }: Limits, run: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const request = new AbortController()
    const ended = deferred<never>()
    const end = (reason: string): void => {
      const error = new ObjectStoreError(reason, 'unavailable')
      request.abort(error)
      ended.reject(error)
    }
    const stop = (): void => end('The broker is stopping')
    const giveUp = (): void => end('The caller aborted the request')
    if (this.isEnding) throw new ObjectStoreError('The broker is stopping', 'unavailable')
    this.#ending.signal.addEventListener('abort', stop, { once: true })
    signal?.addEventListener('abort', giveUp, { once: true })
    const timer = this.#timers.after(timeoutMs, () => end(`The object store did not respond within ${timeoutMs} ms`))
    try {
      return await Promise.race([run(request.signal), ended.promise])
    } finally {
      timer.cancel()
      this.#ending.signal.removeEventListener('abort', stop)
      signal?.removeEventListener('abort', giveUp)
    }
  }

  /** Aborts all requests. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#ending.abort()
    await this.#store[Symbol.asyncDispose]()
  }
}
