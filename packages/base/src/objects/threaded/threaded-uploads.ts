/**
 * Uploads large files from a thread, which opens the same store a second time (serve-uploads.ts). The hashes,
 * encryption and buffers of an upload then cost the event loop neither time nor garbage collections. All other calls go
 * to the store itself.
 *
 * Invariant: the thread reads only the source's own file. The caller may close its descriptor as soon as it has aborted
 * the upload, and the number may then be reused. So each upload has a descriptor of its own, which is closed when the
 * thread has responded or exited.
 *
 * The thread starts with the first such upload. The event loop repeats an upload that fails there, because a thread
 * lacks what an application has set for its own thread, such as the default CAs. If the thread itself fails, the event
 * loop also performs all later ones.
 */
import { type Deferred, deferred } from '../../deferred.ts'
import type { DiskFile } from '../../disk/disk.ts'
import type { Logger } from '../../logging/logger.ts'
import { fs } from '../../node-modules.ts'
import type { BackgroundThread, BackgroundThreadOptions } from '../../threads/background-thread.ts'
import { errorMessageOf } from '../../thrown.ts'
import type { Timers } from '../../time/timers.ts'
import { withTimeout } from '../../time/with-timeout.ts'
import { END_MS_MAX } from '../bucket/bucket-api.ts'
import { PART_BYTES } from '../bucket/part-buffers.ts'
import { type ObjectSource, type ObjectStore, ObjectStoreError, type PutOptions, readSource } from '../object-store.ts'
import type { UploadOutcome, UploadRequest, UploadResponse, UploadStart } from './upload-messages.ts'

export { serveUploads } from './serve-uploads.ts'

/**
 * The content after the file is copied to the thread in one piece. A source with more of it is uploaded by the event
 * loop.
 */
export const REST_BYTES_MAX = 16 * 1024 * 1024

export interface ThreadedUploadsOptions {
  /** Starts a thread that calls `serveUploads`. */
  readonly startThread: (handlers: Pick<BackgroundThreadOptions, 'onMessage' | 'onFailure'>) => BackgroundThread
  readonly logger: Logger
  readonly timers: Pick<Timers, 'after'>
}

export class ThreadedUploads implements ObjectStore {
  readonly rewriteIntervalMs?: number
  readonly #store: ObjectStore
  readonly #options: ThreadedUploadsOptions
  /** The uploads in the thread. An outcome is null if the thread has exited. */
  readonly #running = new Map<number, Deferred<UploadOutcome | null>>()
  #thread: BackgroundThread | null = null
  #lastId = 0
  #hasFailed = false
  #isClosed = false

  /** Takes ownership of the store. */
  constructor(store: ObjectStore, options: ThreadedUploadsOptions) {
    this.#store = store
    this.#options = options
    if (store.rewriteIntervalMs !== undefined) this.rewriteIntervalMs = store.rewriteIntervalMs
  }

  readonly probe = async (): Promise<void> => await this.#store.probe?.()
  readonly get: ObjectStore['get'] = (key, range) => this.#store.get(key, range)
  readonly delete: ObjectStore['delete'] = (keys, options) => this.#store.delete(keys, options)
  readonly list: ObjectStore['list'] = (prefix, options) => this.#store.list(prefix, options)
  readonly removeUploads: ObjectStore['removeUploads'] = (options) => this.#store.removeUploads(options)

  async put(key: string, source: ObjectSource, options: PutOptions = {}): Promise<string> {
    const { start, size } = source
    // An upload of one part does not justify the thread's memory. The repetition of a conditional one could meet its
    // own first attempt.
    const isLarge = start !== undefined && start.bytes > PART_BYTES && size - start.bytes <= REST_BYTES_MAX
    const isConditional = options.onlyIfAbsent === true || options.ifMatch !== undefined
    if (!isLarge || isConditional) return await this.#store.put(key, source, options)
    const { signal } = options
    const rest = new Uint8Array(size - start.bytes)
    await readSource(source, rest, start.bytes)
    signal?.throwIfAborted()
    const reported = await this.#upload(start.file, { key, fileBytes: start.bytes, rest, signal })
    const outcome = reported !== null && 'version' in reported ? await this.#find(key, { size, signal }) : reported
    signal?.throwIfAborted()
    if (outcome !== null && 'version' in outcome) return outcome.version
    if (this.#isClosed) throw new ObjectStoreError(`Cannot store object "${key}": the store was closed`, 'unavailable')
    const version = await this.#store.put(key, source, options)
    if (outcome !== null) this.#warnOfRepetition(outcome.problem)
    return version
  }

  /**
   * The caller will delete its file, so the object must be in the store that it reads, even if a library has sent the
   * thread elsewhere.
   */
  async #find(
    key: string,
    { size, signal }: { size: number; signal: AbortSignal | undefined },
  ): Promise<UploadOutcome> {
    try {
      const found = await this.#store.get(key, { position: 0, bytesMax: 1, ...(signal && { signal }) })
      return found.size === size
        ? { version: found.version }
        : { problem: `it has stored ${found.size} of ${size} bytes` }
    } catch (error) {
      return { problem: errorMessageOf(error) }
    }
  }

  #warnOfRepetition(problem: string): void {
    this.#options.logger.warn(
      `An upload failed in its thread, and succeeded on the event loop, which increases latency: ${problem}. If the store has a private CA, name its file with the option "ca" of "object.store". If the store had a brief failure, there is nothing to do`,
      { event: 'tiering.upload-repeated' },
    )
  }

  /** Resolves with null if the thread cannot perform the upload. */
  async #upload(
    file: DiskFile,
    { signal, ...upload }: Pick<UploadStart, 'key' | 'fileBytes' | 'rest'> & { signal: AbortSignal | undefined },
  ): Promise<UploadOutcome | null> {
    const descriptor = this.#hasFailed || this.#isClosed ? null : reopen(file)
    if (descriptor === null) return null
    const id = ++this.#lastId
    const ended = deferred<UploadOutcome | null>()
    const abort = (): void => this.#post({ kind: 'abort', id })
    this.#running.set(id, ended)
    signal?.addEventListener('abort', abort, { once: true })
    try {
      this.#startThread()
      this.#post({ kind: 'start', id, descriptor, ...upload })
      return await ended.promise
    } finally {
      signal?.removeEventListener('abort', abort)
      this.#running.delete(id)
      fs.closeSync(descriptor)
    }
  }

  #post(request: UploadRequest): void {
    this.#thread?.post(request)
  }

  #startThread(): void {
    const onMessage = (message: unknown): void => {
      const { id, outcome } = message as UploadResponse
      this.#running.get(id)?.resolve(outcome)
    }
    try {
      this.#thread ??= this.#options.startThread({ onMessage, onFailure: this.#failed })
      this.#thread.keepProcess()
    } catch (error) {
      this.#failed(error)
    }
  }

  readonly #failed = (error: unknown): void => {
    this.#hasFailed = true
    this.#thread = null
    this.#options.logger.warn(
      `The thread that uploads segments has failed: ${errorMessageOf(error)}. Uploads continue on the event loop, which increases latency. Restart the broker when it is convenient`,
      { event: 'tiering.upload-thread-failed' },
    )
    this.#abandonAll()
  }

  /** Called when the thread has exited. */
  #abandonAll(): void {
    for (const ended of this.#running.values()) ended.resolve(null)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isClosed = true
    for (const id of this.#running.keys()) this.#post({ kind: 'abort', id })
    const ending = Promise.all(Array.from(this.#running.values(), ({ promise }) => promise))
    const limit = { timers: this.#options.timers, timeoutMs: END_MS_MAX }
    const [outcomes] = await Promise.all([withTimeout(() => ending, limit), this.#store[Symbol.asyncDispose]()])
    const exiting = Promise.resolve(this.#thread?.[Symbol.asyncDispose]()).then(() => this.#abandonAll())
    this.#thread = null
    // A thread that has not responded may be waiting for a read of a hung disk, and cannot exit before that ends.
    if (outcomes !== undefined) await exiting
  }
}

/**
 * Returns a new descriptor of the file, or null if there is none: the file is closed or renamed, or descriptors have
 * run out.
 */
function reopen({ path, descriptor = null }: DiskFile): number | null {
  if (descriptor === null) return null
  let own: number | null = null
  try {
    own = fs.openSync(path, 'r')
    if (identityOf(own) === identityOf(descriptor)) return own
  } catch {
    // The caller's descriptor still works, so the event loop can perform the upload.
  }
  if (own !== null) fs.closeSync(own)
  return null
}

function identityOf(descriptor: number): string {
  const { dev, ino } = fs.fstatSync(descriptor, { bigint: true })
  return `${dev}:${ino}`
}
