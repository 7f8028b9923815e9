/**
 * An object store that simulates the faults of real object stores. It may be slow, reject requests, hang, lose
 * responses, or abort uploads. A request may take effect long after its sender has timed out, and a duplicate of a
 * successful request may arrive late. It can also limit the writes to each key, and have the quirks of stores that are
 * only partly compatible with S3. The objects are held in a backing store.
 */
import { deferred, type Random } from '@ottla/base'
import {
  bytesSource,
  LIST_LENGTH_MAX,
  type ListOptions,
  type ObjectEntry,
  type ObjectPart,
  type ObjectRange,
  type ObjectSource,
  type ObjectStore,
  ObjectStoreError,
  type PutOptions,
  readWhole,
} from '@ottla/base/objects'
import type { FakeTime } from '@ottla/base/testing/fake-time.ts'

/** The maximum latency of a request, and of its response, while faults are injected. */
const DELAY_MS_MAX = 150

export interface FailingObjectsOptions {
  readonly store: ObjectStore
  readonly time: FakeTime
  readonly random: Random
}

/** The fault injected into a request, or `served` if there was none. */
export type ObjectFault = 'refused' | 'answer lost' | 'silent' | 'late' | 'copied' | 'half uploaded'

export type ObjectOperation = 'get' | 'put' | 'list' | 'delete'

/**
 * S3 incompatibilities: Ceph rejects a matching ETag if it is quoted, and a bucket policy can deny the initial check
 * for conditional writes.
 */
export type ObjectQuirk = 'rejects matching If-Match' | 'denies conditional writes'

interface Request {
  readonly operation: ObjectOperation
  readonly transferMs?: number
  readonly signal?: AbortSignal | undefined
  readonly faults: readonly ObjectFault[]
}

const READ_FAULTS: readonly ObjectFault[] = ['refused', 'answer lost', 'silent']
const CHANGE_FAULTS: readonly ObjectFault[] = [...READ_FAULTS, 'late', 'copied']

export class FailingObjects implements ObjectStore {
  /** One in this many requests fails. A value of 0 disables both faults and delays. */
  oneFailsIn = 0
  /** Whether the store is down, so that no request gets a response. */
  isDown = false
  /** Whether the store has no free space for new objects. */
  isFull = false
  quirk: ObjectQuirk | null = null
  /** A write is throttled if its key was written less than this time ago, as in Google Cloud Storage. */
  rewriteIntervalMs = 0
  throttledWrites = 0
  /**
   * The base latency of each operation, in addition to any delay from injected faults. A request takes 50% to 100% of
   * this value.
   */
  readonly latencyMs: Record<ObjectOperation, number> = { get: 0, put: 0, list: 0, delete: 0 }
  /** The additional time for the upload of a segment. Simulated segments are small, but real ones take seconds. */
  segmentUploadMs = 0
  /** The number of keys per list page. A real store may return fewer keys than the requested limit. */
  pageLength = LIST_LENGTH_MAX
  /** The maximum delay after which a request, or a duplicate of it, can still be applied. */
  lateMsMax = 40_000
  /** The kinds of the faults that were injected so far. */
  readonly faults: ObjectFault[] = []
  /** The start times of incomplete multipart uploads. */
  #uploadsMs: number[] = []
  #delayedRequests = 0
  /** When each key was last written, while the writes are limited. */
  readonly #writtenMs = new Map<string, number>()
  readonly #options: FailingObjectsOptions

  constructor(options: FailingObjectsOptions) {
    this.#options = options
  }

  /** The underlying store, which has the same objects but no faults or latency. */
  get backing(): ObjectStore {
    return this.#options.store
  }

  /** The number of requests that are yet to be applied although their senders have already received a response. */
  get delayedRequests(): number {
    return this.#delayedRequests
  }

  /** The number of incomplete multipart uploads. */
  get halfUploads(): number {
    return this.#uploadsMs.length
  }

  async put(key: string, source: ObjectSource, { signal, ...condition }: PutOptions = {}): Promise<string> {
    const content = await readWhole(source, signal)
    const run = async () => {
      if (this.isFull) throw new ObjectStoreError(`There is no space left for "${key}"`, 'full')
      this.#applyQuirk(key, condition)
      this.#throttle(key)
      const version = await this.#options.store.put(key, bytesSource(content), condition)
      if (this.rewriteIntervalMs > 0) this.#writtenMs.set(key, this.#options.time.monotonicMs())
      return version
    }
    const transferMs = key.endsWith('.segment') ? this.segmentUploadMs : 0
    return await this.#serve(run, { operation: 'put', transferMs, signal, faults: [...CHANGE_FAULTS, 'half uploaded'] })
  }

  /** The limit applies before a write's condition is checked. */
  #throttle(key: string): void {
    if (this.#options.time.monotonicMs() - (this.#writtenMs.get(key) ?? -Infinity) >= this.rewriteIntervalMs) return
    this.throttledWrites++
    throw new ObjectStoreError(`Cannot store object "${key}": it is written too often`, 'unavailable')
  }

  #applyQuirk(key: string, { ifMatch, onlyIfAbsent = false }: PutOptions): void {
    if (this.quirk === 'rejects matching If-Match' && ifMatch !== undefined) {
      throw new ObjectStoreError(`Cannot store object "${key}": the ETag does not match`, 'precondition-failed')
    }
    if (this.quirk === 'denies conditional writes' && (onlyIfAbsent || ifMatch !== undefined)) {
      throw new ObjectStoreError(`Cannot store object "${key}": access is denied`, 'denied')
    }
  }

  delete(keys: readonly string[]): Promise<void> {
    return this.#serve(() => this.#options.store.delete(keys), { operation: 'delete', faults: CHANGE_FAULTS })
  }

  get(key: string, { signal, ...range }: ObjectRange): Promise<ObjectPart> {
    return this.#serve(() => this.#options.store.get(key, range), { operation: 'get', signal, faults: READ_FAULTS })
  }

  list(prefix: string, { signal, ...options }: ListOptions = {}): Promise<readonly ObjectEntry[]> {
    const run = async () => (await this.#options.store.list(prefix, options)).slice(0, this.pageLength)
    return this.#serve(run, { operation: 'list', signal, faults: READ_FAULTS })
  }

  removeUploads({ beganBeforeMs }: { readonly beganBeforeMs: number }): Promise<void> {
    const run = async () => {
      this.#uploadsMs = this.#uploadsMs.filter((beganMs) => beganMs >= beganBeforeMs)
    }
    return this.#serve(run, { operation: 'delete', faults: CHANGE_FAULTS })
  }

  /** Executes a request. The request continues even if its sender aborts it. */
  async #serve<T>(run: () => Promise<T>, request: Request): Promise<T> {
    const { signal } = request
    signal?.throwIfAborted()
    const givenUp = deferred<never>()
    const giveUp = () => givenUp.reject(signal?.reason)
    signal?.addEventListener('abort', giveUp, { once: true })
    try {
      return await Promise.race([this.#carryOut(run, request), givenUp.promise])
    } finally {
      signal?.removeEventListener('abort', giveUp)
    }
  }

  async #carryOut<T>(run: () => Promise<T>, { operation, transferMs = 0, faults }: Request): Promise<T> {
    const { time, random } = this.#options
    const latencyMs = this.latencyMs[operation] + transferMs
    if (latencyMs > 0) await time.sleep((latencyMs * (1 + random.float())) / 2)
    await this.#delay()
    const isServed = this.oneFailsIn === 0 || random.below(this.oneFailsIn) > 0
    if (isServed) return await this.#respond(run())
    const fault = faults[random.below(faults.length)]!
    this.faults.push(fault)
    if (fault === 'copied') {
      const response = this.#respond(run())
      this.#runDelayed(run)
      return await response
    }
    if (fault === 'answer lost') await run().catch(() => undefined)
    if (fault === 'silent') return await deferred<never>().promise
    if (fault === 'late') this.#runDelayed(run)
    if (fault === 'half uploaded') this.#uploadsMs.push(this.#options.time.wallMs())
    throw new ObjectStoreError(`Injected object store fault: ${fault}`, 'unavailable')
  }

  async #respond<T>(result: Promise<T>): Promise<T> {
    try {
      return await result
    } finally {
      await this.#delay()
    }
  }

  #runDelayed(run: () => Promise<unknown>): void {
    const { time, random } = this.#options
    this.#delayedRequests++
    time.after(random.below(this.lateMsMax), () => {
      this.#delayedRequests--
      run().catch(() => undefined)
    })
  }

  async #delay(): Promise<void> {
    const { time, random } = this.#options
    if (this.oneFailsIn > 0) await time.sleep(random.below(DELAY_MS_MAX))
    if (this.isDown) await deferred<never>().promise
  }

  async [Symbol.asyncDispose](): Promise<void> {}
}
