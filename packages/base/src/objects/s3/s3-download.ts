/** Reads a range of one object. If the connection closes during the response, requests the remaining bytes of the same object version. */
import type { GetObjectCommandOutput, S3Client } from '@aws-sdk/client-s3'
import { freeBuffer } from '../../free-buffer.ts'
import { systemRandom } from '../../random.ts'
import { systemTimers } from '../../time/node-timers.ts'
import { type ObjectPart, type ObjectRange, ObjectStoreError } from '../object-store.ts'
import type { S3Library } from './s3-client.ts'
import { failureOf, isNamed } from './s3-failure.ts'
import { versionOf } from './s3-upload.ts'

/** The maximum number of attempts if responses are truncated. The SDK client itself retries failed requests. */
const ATTEMPTS_MAX = 5
const PAUSE_MS_MAX = 200

export interface DownloadOptions {
  readonly library: S3Library
  readonly client: S3Client
  readonly object: { readonly Bucket: string; readonly Key: string }
  readonly range: ObjectRange
  readonly signal: AbortSignal
}

/** The download's progress, tracked from the first response on. */
interface Progress extends ObjectPart {
  readBytes: number
}

export class S3Download {
  readonly #options: DownloadOptions
  #progress: Progress | null = null

  constructor(options: DownloadOptions) {
    this.#options = options
  }

  async run(): Promise<ObjectPart> {
    for (let attempt = 1; ; attempt++) {
      try {
        const { content, size, version } = await this.#readRemaining()
        return { content, size, version }
      } catch (error) {
        const isPastEnd = isNamed(error, 'InvalidRange')
        if (isPastEnd && this.#progress === null) return await this.#pastEnd()
        // If the object was replaced, the next request restarts the download with the new version.
        const isReplaced = this.#progress !== null && (isPastEnd || failureOf(error) === 'precondition-failed')
        if (isReplaced) this.#progress = null
        const isInterrupted = isReplaced || error instanceof TruncatedResponse
        if (!isInterrupted || attempt === ATTEMPTS_MAX) throw error
        await systemTimers.sleep(systemRandom.below(PAUSE_MS_MAX * attempt), { signal: this.#options.signal })
      }
    }
  }

  async #readRemaining(): Promise<ObjectPart> {
    const { library, client, object, range, signal } = this.#options
    const { position, bytesMax } = range
    const start = position + (this.#progress?.readBytes ?? 0)
    const command = new library.GetObjectCommand({
      ...object,
      Range: `bytes=${start}-${position + bytesMax - 1}`,
      ...(this.#progress === null ? {} : { IfMatch: this.#progress.version }),
    })
    const response = await client.send(command, { abortSignal: signal })
    this.#progress ??= this.#begin(response)
    await fill(this.#progress, response, range)
    return this.#progress
  }

  #begin(response: GetObjectCommandOutput): Progress {
    const { position, bytesMax } = this.#options.range
    const size = sizeOf(response, position)
    const content = Buffer.allocUnsafeSlow(Math.max(0, Math.min(bytesMax, size - position)))
    return { content, size, version: versionOf(response.ETag), readBytes: 0 }
  }

  async #pastEnd(): Promise<ObjectPart> {
    const { library, client, object, signal } = this.#options
    const found = await client.send(new library.HeadObjectCommand(object), { abortSignal: signal })
    return { content: Buffer.alloc(0), size: found.ContentLength ?? 0, version: versionOf(found.ETag) }
  }
}

/** Returns the total size of the object. Content-Range may be missing, because a store may ignore Range for an empty object. */
function sizeOf({ ContentRange, ContentLength }: GetObjectCommandOutput, position: number): number {
  const [, start, size] = /^bytes (\d+)-\d+\/(\d+)$/.exec(ContentRange ?? '') ?? []
  if (ContentRange === undefined && ContentLength === 0) return 0
  if (Number(start) === position) return Number(size)
  throw new ObjectStoreError('The object store did not return the requested range', 'denied')
}

class TruncatedResponse extends Error {}

async function fill(progress: Progress, { Body }: GetObjectCommandOutput, { onProgress }: ObjectRange): Promise<void> {
  const { content } = progress
  try {
    for await (const chunk of Body as AsyncIterable<Buffer>) {
      content.set(chunk.subarray(0, content.length - progress.readBytes), progress.readBytes)
      progress.readBytes = Math.min(content.length, progress.readBytes + chunk.length)
      onProgress?.(chunk.length)
      // If the chunk spans its whole ArrayBuffer, nothing else refers to that memory, so it can be freed.
      if (chunk.length === chunk.buffer.byteLength) freeBuffer(chunk)
    }
  } catch (error) {
    throw new TruncatedResponse(`the response was truncated: ${(error as Error).message}`, { cause: error })
  }
  if (progress.readBytes < content.length) throw new TruncatedResponse('the response was truncated')
}
