/**
 * Tests a bucket before the first upload, using the same code path and headers as real uploads. Some stores silently
 * ignore the conditions with which brokers fence each other, Ceph rejects a matching ETag in quotes, and a bucket
 * policy may deny requests that lack a header.
 */
import type { Timers } from '../../time/timers.ts'
import { bytesSource, hasFailed, ObjectStoreError } from '../object-store.ts'
import { type BucketApi, type Condition, failedWith } from './bucket-api.ts'
import type { PartBuffers } from './part-buffers.ts'
import { Upload } from './upload.ts'

/** Formats a version as a condition that the store accepts. */
export type MatchFormat = (version: string) => string

const AS_RETURNED: MatchFormat = (version) => version
const UNQUOTED: MatchFormat = (version) => version.replaceAll('"', '')

/** In bytewise order. A store with real directories lists the second one first. */
const ORDERED_SUFFIXES = ['-a.b', '-a/b']

export interface ProbeOptions {
  /** The key of the probe object, which no other process uses. */
  readonly key: string
  readonly buffers: PartBuffers
  readonly timers: Pick<Timers, 'sleep'>
  readonly signal: AbortSignal
}

export class Probe {
  readonly #api: BucketApi
  readonly #options: ProbeOptions
  /** The keys that may have been written. */
  readonly #keys = new Set<string>()
  /** The keys that were written since the last pause. */
  readonly #recent = new Set<string>()

  constructor(api: BucketApi, options: ProbeOptions) {
    this.#api = api
    this.#options = options
  }

  /**
   * Rejects with `denied` and the reason if brokers cannot write to the bucket safely, or with the error of a request.
   */
  async run(): Promise<MatchFormat> {
    const { advice, checksOrder } = this.#api.probeRules
    try {
      const kind = (await this.#api.unsupportedKind?.(this.#options.signal)) ?? null
      if (kind !== null) throw this.#unusable(kind)
      if (checksOrder) await this.#checkOrder()
      return await this.#checkConditions()
    } catch (error) {
      if (failedWith(error, 'unsupported', 'denied')) {
        const reason =
          error.failure === 'unsupported'
            ? `${error.message}. The store must support conditional writes and the configured encryption`
            : `a test upload was rejected: ${error.message}. ${advice}`
        throw this.#unusable(reason, error.cause)
      }
      throw error
    } finally {
      // Ignore a failure to delete the probe objects: later deletes report their own errors.
      await this.#cleanUp().catch(() => undefined)
    }
  }

  async #checkOrder(): Promise<void> {
    const { key, signal } = this.#options
    const keys = ORDERED_SUFFIXES.map((suffix) => key + suffix)
    for (const one of keys) await this.#put(one, {})
    const listed: string[] = []
    let token: string | undefined
    do {
      const page = await this.#api.listPage({ prefix: `${key}-`, after: undefined, token, signal })
      listed.push(...page.entries.map((entry) => entry.key))
      token = page.next
    } while (token !== undefined)
    if (listed.join() === keys.join()) return
    throw this.#unusable('the object store does not list its objects in key order. Use one with a flat namespace')
  }

  async #checkConditions(): Promise<MatchFormat> {
    const { terms, noVersion } = this.#api.probeRules
    const ignored = (term: string): ObjectStoreError =>
      this.#unusable(`the object store ignores ${term}, which is required to prevent concurrent overwrites`)
    const version = await this.#put(this.#options.key, {})
    const isQuoted = version.includes('"')
    for (const format of isQuoted ? [AS_RETURNED, UNQUOTED] : [AS_RETURNED]) {
      if (await this.#accepts({ ifMatch: format(noVersion) })) throw ignored(terms.ifMatch)
      if (!(await this.#accepts({ ifMatch: format(version) }))) continue
      if (await this.#accepts({ onlyIfAbsent: true })) throw ignored(terms.onlyIfAbsent)
      return format
    }
    const forms = isQuoted ? ', both with and without quotes' : ''
    throw this.#unusable(`the object store rejects ${terms.ifMatch} with the current ${terms.version}${forms}`)
  }

  async #accepts(condition: Condition): Promise<boolean> {
    try {
      await this.#put(this.#options.key, condition)
      return true
    } catch (error) {
      if (hasFailed(error, 'precondition-failed')) return false
      throw error
    }
  }

  async #put(key: string, condition: Condition): Promise<string> {
    const { buffers, timers, signal } = this.#options
    if (this.#recent.has(key)) await this.#pause()
    this.#keys.add(key)
    const source = bytesSource(Buffer.alloc(1))
    const version = await new Upload(this.#api, {
      key,
      source,
      condition,
      signal,
      isUrgent: false,
      buffers,
      timers,
    }).run()
    this.#recent.add(key)
    return version
  }

  async #cleanUp(): Promise<void> {
    if (this.#recent.size > 0) await this.#pause()
    await this.#api.delete([...this.#keys], this.#options.signal)
  }

  /** Waits until every key may be written again. */
  async #pause(): Promise<void> {
    const { rewriteIntervalMs } = this.#api
    const { timers, signal } = this.#options
    if (rewriteIntervalMs !== undefined) await timers.sleep(rewriteIntervalMs, { signal })
    this.#recent.clear()
  }

  #unusable(reason: string, cause?: unknown): ObjectStoreError {
    return unusableBucket(this.#api, reason, { cause })
  }
}

export function unusableBucket(api: Pick<BucketApi, 'name'>, reason: string, options?: ErrorOptions): ObjectStoreError {
  return new ObjectStoreError(`Cannot use ${api.name}: ${reason}`, 'denied', options)
}
