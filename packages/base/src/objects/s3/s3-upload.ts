/**
 * Stores one object in a bucket: with a single request if it is small or urgent, otherwise as a multipart upload.
 *
 * A retried request can fail because the first attempt succeeded: its precondition is no longer met, or the upload is already complete. So
 * each object has an ID in its metadata, which is checked after a failure to determine whether this upload stored the object.
 */

import { createHash } from 'node:crypto'
import type {
  CompleteMultipartUploadCommand,
  PutObjectCommand,
  PutObjectCommandInput,
  S3Client,
  UploadPartCommand,
} from '@aws-sdk/client-s3'
import { allocateForReads } from '../../read-memory.ts'
import { systemTimers } from '../../time/node-timers.ts'
import { nextTurn } from '../../time/timers.ts'
import { type ObjectSource, ObjectSourceError, ObjectStoreError, type PutOptions, readSource } from '../object-store.ts'
import type { S3Library } from './s3-client.ts'
import { failureOf, isNamed, wasRejected } from './s3-failure.ts'
import { PART_BYTES, type PartBuffers } from './s3-part-buffers.ts'

const PARTS_AT_ONCE_MAX = 3
const UPLOAD_ID_HEADER = 'ottla-upload'
/** The retry limit for conflicts: S3 briefly rejects conditional writes while another request modifies the object. */
const CONFLICTS_MAX = 5
/** Timeout for cleaning up after a failed upload. */
const END_MS_MAX = 10_000

const HASH_SLICE_BYTES = 1_048_576

export interface UploadOptions {
  readonly library: S3Library
  readonly client: S3Client
  readonly source: ObjectSource
  /** The bucket, key and encryption settings of the object. */
  readonly target: Target
  readonly condition: Pick<PutOptions, 'onlyIfAbsent' | 'ifMatch'>
  readonly id: string
  readonly signal: AbortSignal
  readonly isUrgent?: boolean
  readonly buffers: PartBuffers
}

export type Target = Pick<PutObjectCommandInput, 'Bucket' | 'Key' | 'ServerSideEncryption' | 'SSEKMSKeyId'>

interface Part {
  readonly PartNumber: number
  readonly ETag: string | undefined
}

export class Upload {
  readonly #options: UploadOptions
  readonly #location: Pick<Target, 'Bucket' | 'Key'>
  readonly #conditions: Pick<PutObjectCommandInput, 'IfNoneMatch' | 'IfMatch'>
  /** Whether a failed attempt may have stored the object. */
  #mayHaveStored = false

  constructor(options: UploadOptions) {
    this.#options = options
    const { onlyIfAbsent = false, ifMatch } = options.condition
    this.#location = { Bucket: options.target.Bucket, Key: options.target.Key }
    this.#conditions = {
      ...(onlyIfAbsent ? { IfNoneMatch: '*' } : {}),
      ...(ifMatch === undefined ? {} : { IfMatch: ifMatch }),
    }
  }

  /** Uploads the object, and resolves with its version. */
  async run(): Promise<string> {
    const { source, isUrgent, buffers } = this.#options
    const isWhole = isUrgent || source.size <= PART_BYTES
    for (let conflicts = 1; ; conflicts++) {
      try {
        return await (isWhole ? this.#putWhole() : buffers.during(() => this.#putParts()))
      } catch (error) {
        if (this.#options.signal.aborted || error instanceof ObjectSourceError) throw error
        const version = await this.#storedVersion()
        if (version !== null) return version
        if (!isNamed(error, 'ConditionalRequestConflict') || conflicts === CONFLICTS_MAX)
          throw this.#translateConditionError(error)
      }
    }
  }

  async #putWhole(): Promise<string> {
    const { library, client, source, target, id, signal } = this.#options
    const content = allocateForReads(source.size)
    await readSource(source, content, 0)
    const request = { ...target, ...this.#conditions, Body: content, Metadata: { [UPLOAD_ID_HEADER]: id } }
    const command = new library.PutObjectCommand(request)
    await signContent(command, content)
    this.#watchAttempts(command)
    const { ETag } = await client.send(command, { abortSignal: signal })
    return versionOf(ETag)
  }

  async #putParts(): Promise<string> {
    const { library, client, target, id, signal } = this.#options
    const begin = new library.CreateMultipartUploadCommand({ ...target, Metadata: { [UPLOAD_ID_HEADER]: id } })
    const { UploadId } = await client.send(begin, { abortSignal: signal })
    const upload = { ...this.#location, UploadId }
    try {
      const parts = await this.#sendParts(upload)
      const end = { ...upload, ...this.#conditions, MultipartUpload: { Parts: parts } }
      const complete = new library.CompleteMultipartUploadCommand(end)
      this.#watchAttempts(complete)
      const { ETag } = await client.send(complete, { abortSignal: signal })
      return versionOf(ETag)
    } catch (error) {
      // If the abort fails too, `removeUploads` removes the parts later.
      const command = new library.AbortMultipartUploadCommand(upload)
      await client.send(command, { abortSignal: AbortSignal.timeout(END_MS_MAX) }).catch(() => {})
      throw error
    }
  }

  /** Observes each attempt of the command that stores the object, because the SDK reports only the error of the last one. */
  #watchAttempts(command: PutObjectCommand | CompleteMultipartUploadCommand): void {
    // The cast is safe, because the middleware uses neither the input nor the output.
    const { middlewareStack } = command as PutObjectCommand
    middlewareStack.add(
      (next) => (args) =>
        next(args).catch((error: unknown) => {
          this.#mayHaveStored ||= !wasRejected(error)
          throw error
        }),
      // The SDK's retries are in the same step, with a high priority.
      { step: 'finalizeRequest', priority: 'low', name: 'watchAttempts' },
    )
  }

  /** Uploads all parts. If a part fails, rejects only after the other parts in flight have completed. */
  async #sendParts(upload: UploadInProgress): Promise<Part[]> {
    const { source, signal, buffers } = this.#options
    const failed = new AbortController()
    const ended = AbortSignal.any([signal, failed.signal])
    const numbers = Array.from({ length: Math.ceil(source.size / PART_BYTES) }, (_, index) => index + 1).values()
    const parts: Part[] = []
    const sender = async (): Promise<void> => {
      try {
        for (const number of numbers) {
          const sent = await buffers.lend((buffer) => this.#sendPart({ ...upload, PartNumber: number }, buffer, ended))
          parts[number - 1] = sent.part
        }
      } catch (error) {
        failed.abort(error)
        throw error
      }
    }
    await Promise.allSettled(Array.from({ length: PARTS_AT_ONCE_MAX }, sender))
    if (failed.signal.aborted) throw failed.signal.reason
    return parts
  }

  async #sendPart(
    partRequest: UploadInProgress & { readonly PartNumber: number },
    buffer: Buffer,
    signal: AbortSignal,
  ) {
    const { library, client, source } = this.#options
    const position = (partRequest.PartNumber - 1) * PART_BYTES
    const content = buffer.subarray(0, source.size - position)
    signal.throwIfAborted()
    await readSource(source, content, position)
    const command = new library.UploadPartCommand({ ...partRequest, Body: content })
    await signContent(command, content)
    const { ETag, $metadata } = await client.send(command, { abortSignal: signal })
    return { part: { PartNumber: partRequest.PartNumber, ETag }, wasRetried: ($metadata.attempts ?? 1) > 1 }
  }

  /**
   * Returns the object's version if this upload stored it. Returns null if another upload stored it, if there is no object, or if the
   * outcome is unknown.
   */
  async #storedVersion(): Promise<string | null> {
    const { library, client, id, signal } = this.#options
    try {
      const found = await client.send(new library.HeadObjectCommand(this.#location), { abortSignal: signal })
      return found.Metadata?.[UPLOAD_ID_HEADER] === id ? versionOf(found.ETag) : null
    } catch {
      return null
    }
  }

  /**
   * Translates the error of a failed precondition. After a lost response the outcome is unknown, because that attempt may have stored the
   * object and another client may have replaced it since.
   */
  #translateConditionError(error: unknown): unknown {
    const { IfMatch } = this.#conditions
    const failure = failureOf(error)
    const isUnfit = failure === 'precondition-failed' || (failure === 'absent' && IfMatch !== undefined)
    if (!isUnfit) return error
    const key = this.#options.target.Key
    if (this.#mayHaveStored) {
      const reason = 'the response was lost, and the object has since been modified'
      return new ObjectStoreError(`Cannot determine whether object "${key}" was stored: ${reason}`, 'unavailable')
    }
    const why = IfMatch === undefined ? 'it exists' : 'it has changed'
    return new ObjectStoreError(`Cannot store object "${key}": ${why}`, 'precondition-failed')
  }
}

interface UploadInProgress {
  readonly Bucket: string | undefined
  readonly Key: string | undefined
  readonly UploadId: string | undefined
}

export function versionOf(tag: string | undefined): string {
  if (tag === undefined) throw new ObjectStoreError('The object store returned no ETag', 'denied')
  return tag
}

/**
 * Computes the content hash for large requests. The SDK would hash several parts synchronously in a row, and block the event loop for tens
 * of milliseconds. The SDK skips its own hashing if the hash header is already set.
 */
async function signContent(command: PutObjectCommand | UploadPartCommand, content: Uint8Array): Promise<void> {
  const hash = createHash('sha256')
  for (let at = 0; at < content.length; at += HASH_SLICE_BYTES) {
    if (at > 0) await nextTurn(systemTimers)
    hash.update(content.subarray(at, at + HASH_SLICE_BYTES))
  }
  const text = hash.digest('hex')
  // The cast is safe, because UploadPartCommand differs from PutObjectCommand only in its input type.
  const { middlewareStack } = command as PutObjectCommand
  middlewareStack.add(
    (next) => (args) => {
      const { headers } = args.request as { readonly headers: Record<string, string> }
      headers['x-amz-content-sha256'] = text
      return next(args)
    },
    { step: 'build', name: 'signContent' },
  )
}
