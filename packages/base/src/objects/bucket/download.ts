/**
 * Reads a range of one object. If the connection closes during the response, requests the remaining bytes of the same
 * object version.
 */
import { freeBuffer } from '../../free-buffer.ts'
import { systemRandom } from '../../random.ts'
import { retry } from '../../time/retry.ts'
import type { Timers } from '../../time/timers.ts'
import { type ObjectPart, type ObjectRange, ObjectStoreError } from '../object-store.ts'
import { ATTEMPTS_MAX, type BucketApi, failedWith, type RangeResponse, RequestError } from './bucket-api.ts'

const PAUSE_MS_MAX = 200

export interface DownloadOptions {
  readonly key: string
  readonly range: ObjectRange
  readonly timers: Pick<Timers, 'sleep'>
  readonly signal: AbortSignal
}

/** The download's progress, tracked from the first response on. */
interface Progress extends ObjectPart {
  readBytes: number
}

export class Download {
  readonly #api: BucketApi
  readonly #options: DownloadOptions
  #progress: Progress | null = null

  constructor(api: BucketApi, options: DownloadOptions) {
    this.#api = api
    this.#options = options
  }

  async run(): Promise<ObjectPart> {
    const { content, size, version } = await retry(() => this.#readRemaining(), {
      timers: this.#options.timers,
      signal: this.#options.signal,
      canRetry: (error, failures) => error instanceof Interruption && failures < ATTEMPTS_MAX,
      backoffMs: (failures) => systemRandom.below(PAUSE_MS_MAX * failures),
    })
    return { content, size, version }
  }

  async #readRemaining(): Promise<ObjectPart> {
    const { key, range, signal } = this.#options
    const start = range.position + (this.#progress?.readBytes ?? 0)
    const request = { range: `bytes=${start}-${range.position + range.bytesMax - 1}`, ifMatch: this.#progress?.version }
    let response: RangeResponse
    try {
      response = await this.#api.read(key, { ...request, signal })
    } catch (error) {
      if (this.#progress !== null && failedWith(error, 'past-end', 'precondition-failed')) throw this.#replaced()
      if (failedWith(error, 'past-end')) return await this.#pastEnd()
      throw error
    }
    try {
      if (this.#progress !== null && response.version !== this.#progress.version) throw this.#replaced()
      const size = sizeOf(response, start)
      const bytes = Math.max(0, Math.min(range.bytesMax, size - range.position))
      this.#progress ??= { content: Buffer.allocUnsafeSlow(bytes), size, version: response.version, readBytes: 0 }
    } catch (error) {
      response.body.destroy()
      throw error
    }
    await fill(this.#progress, response, range)
    return this.#progress
  }

  async #pastEnd(): Promise<ObjectPart> {
    const { key, range, signal } = this.#options
    const { size, version } = await this.#api.stat(key, signal)
    if (size > range.position) throw this.#replaced()
    return { content: Buffer.alloc(0), size, version }
  }

  /** Makes the next request restart the download, with the new version. */
  #replaced(): Interruption {
    this.#progress = null
    return new Interruption('the object was replaced during the download', 'unavailable')
  }
}

/**
 * Returns the total size of the object. Content-Range may be missing, because a store may ignore Range for an empty
 * object.
 */
function sizeOf({ contentRange, contentLength }: RangeResponse, position: number): number {
  const [, start, size] = /^bytes (\d+)-\d+\/(\d+)$/.exec(contentRange ?? '') ?? []
  if (contentRange === undefined && contentLength === 0) return 0
  if (Number(start) === position) return Number(size)
  throw new ObjectStoreError('The object store did not return the requested range', 'denied')
}

class Interruption extends RequestError {}

async function fill(progress: Progress, { body }: RangeResponse, { onProgress }: ObjectRange): Promise<void> {
  const { content } = progress
  try {
    for await (const chunk of body) {
      content.set(chunk.subarray(0, content.length - progress.readBytes), progress.readBytes)
      progress.readBytes = Math.min(content.length, progress.readBytes + chunk.length)
      onProgress?.(chunk.length)
      // If the chunk spans its whole ArrayBuffer, nothing else refers to that memory, so it can be freed.
      if (chunk.length === chunk.buffer.byteLength) freeBuffer(chunk)
    }
  } catch (error) {
    throw new Interruption(`the response was truncated: ${(error as Error).message}`, 'unavailable', { cause: error })
  }
  if (progress.readBytes < content.length) throw new Interruption('the response was truncated', 'unavailable')
}
