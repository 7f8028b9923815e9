/** An ObjectStore in a bucket of S3 or a compatible store. The AWS SDK is loaded when the first such store is opened. */
import type { S3Client } from '@aws-sdk/client-s3'
import { deferred } from '../../deferred.ts'
import { randomUuid, systemRandom } from '../../random.ts'
import { systemTimers } from '../../time/node-timers.ts'
import {
  assertKey,
  assertRange,
  bytesSource,
  hasFailed,
  LIST_LENGTH_MAX,
  type ListOptions,
  type ObjectEntry,
  type ObjectPart,
  type ObjectRange,
  type ObjectSource,
  ObjectSourceError,
  type ObjectStore,
  ObjectStoreError,
  type PutOptions,
  type RemovalOptions,
} from '../object-store.ts'
import { makeClient, type S3Library, type S3Location } from './s3-client.ts'
import { S3Download } from './s3-download.ts'
import { failureOf, isNamed, reasonOf } from './s3-failure.ts'
import { PartBuffers } from './s3-part-buffers.ts'
import { Upload, type UploadOptions } from './s3-upload.ts'

/** How long disposal waits for aborted multipart uploads to clean up their parts. */
const END_MS_MAX = 3_000

/** The key prefix of probe objects, which cannot collide with a valid key. Earlier releases left a probe object named `~conditions`. */
const PROBE_PREFIX = '~'
const NO_VERSION = '"00000000000000000000000000000000"'
/** Bucket names of S3 Express One Zone and its access points. */
const DIRECTORY_BUCKET = /--xa?-s3$/

const AS_RETURNED: MatchFormat = (version) => version
const UNQUOTED: MatchFormat = (version) => version.replaceAll('"', '')

export class S3ObjectStore implements ObjectStore {
  readonly #library: S3Library
  readonly #client: S3Client
  readonly #location: S3Location
  readonly #buffers = new PartBuffers()
  readonly #ending = new AbortController()
  readonly #probeKey = `${PROBE_PREFIX}probe-${randomUuid(systemRandom)}`
  /** The result of the probe. Null before the first probe and after a failed probe. */
  #probed: Promise<MatchFormat> | null = null
  readonly #calls = new Map<AbortController, Promise<unknown>>()

  private constructor(library: S3Library, location: S3Location) {
    this.#library = library
    this.#client = makeClient(library, location)
    this.#location = location
  }

  static async open(location: S3Location): Promise<S3ObjectStore> {
    return new S3ObjectStore(await import('@aws-sdk/client-s3'), location)
  }

  async probe(): Promise<void> {
    await this.#attempt('test uploads', undefined, () => this.#writesProbed())
    await this.list(PROBE_PREFIX, { after: PROBE_PREFIX })
  }

  /** Ensures that the bucket has passed the write probe before an upload. A failed probe is retried on the next upload. */
  #writesProbed(): Promise<MatchFormat> {
    const { signal } = this.#ending
    const source = bytesSource(Buffer.alloc(1))
    const put = (condition: UploadOptions['condition']) => this.#upload(this.#probeKey, { source, condition, signal })
    const run = async (): Promise<MatchFormat> => {
      try {
        return await probeWrites({ location: this.#location, put })
      } finally {
        // Ignore a failure to delete the probe object: uploads do not need the delete permission, and later deletes report their own
        // errors.
        await this.#delete([this.#probeKey], signal).catch(() => undefined)
      }
    }
    this.#probed ??= run().catch((error: unknown) => {
      this.#probed = null
      throw error
    })
    return this.#probed
  }

  async put(key: string, source: ObjectSource, options: PutOptions = {}): Promise<string> {
    assertKey(key)
    const { signal: callers, onlyIfAbsent = false, ifMatch, isUrgent = false } = options
    return await this.#attempt(`store object "${key}"`, callers, async (signal) => {
      const format = await this.#writesProbed()
      const condition = { onlyIfAbsent, ...(ifMatch !== undefined && { ifMatch: format(ifMatch) }) }
      return await this.#upload(key, { source, condition, signal, isUrgent })
    })
  }

  #upload(key: string, options: Pick<UploadOptions, 'source' | 'condition' | 'signal' | 'isUrgent'>): Promise<string> {
    const { encryption } = this.#location
    const upload = new Upload({
      ...options,
      library: this.#library,
      client: this.#client,
      target: {
        ...this.#named(key),
        ...(encryption === null ? {} : { ServerSideEncryption: encryption.algorithm }),
        ...(encryption?.key == null ? {} : { SSEKMSKeyId: encryption.key }),
      },
      id: randomUuid(systemRandom),
      buffers: this.#buffers,
    })
    return upload.run()
  }

  async get(key: string, range: ObjectRange): Promise<ObjectPart> {
    assertKey(key)
    assertRange(range)
    return await this.#attempt(`read object "${key}"`, range.signal, async (signal) => {
      const [library, client, object] = [this.#library, this.#client, this.#named(key)]
      return await new S3Download({ library, client, object, range, signal }).run()
    })
  }

  async delete(keys: readonly string[], { signal: callers }: RemovalOptions = {}): Promise<void> {
    for (const key of keys) assertKey(key)
    await this.#attempt('delete objects', callers, (signal) => this.#delete(keys, signal))
  }

  async #delete(keys: readonly string[], signal: AbortSignal): Promise<void> {
    for (let index = 0; index < keys.length; index += LIST_LENGTH_MAX) {
      const objects = keys.slice(index, index + LIST_LENGTH_MAX).map((key) => ({ Key: this.#location.prefix + key }))
      const request = { Bucket: this.#location.bucket, Delete: { Objects: objects, Quiet: true } }
      const response = await this.#client.send(new this.#library.DeleteObjectsCommand(request), { abortSignal: signal })
      const failed = response.Errors?.find(({ Code }) => Code !== 'NoSuchKey')
      if (failed === undefined) continue
      const { Key, Code, Message } = failed
      throw new ObjectStoreError(
        `Cannot delete object "${Key}" in bucket "${this.#location.bucket}": ${Code}: ${Message}`,
        Code === 'AccessDenied' ? 'denied' : 'unavailable',
      )
    }
  }

  async list(prefix: string, { after, signal: callers }: ListOptions = {}): Promise<readonly ObjectEntry[]> {
    const { bucket: Bucket, prefix: own } = this.#location
    return await this.#attempt('list objects', callers, async (signal) => {
      let continued: string | undefined
      for (;;) {
        const request = {
          Bucket,
          Prefix: own + prefix,
          MaxKeys: LIST_LENGTH_MAX,
          ...(after === undefined ? {} : { StartAfter: own + after }),
          ...(continued === undefined ? {} : { ContinuationToken: continued }),
        }
        const page = await this.#client.send(new this.#library.ListObjectsV2Command(request), { abortSignal: signal })
        const objects = (page.Contents ?? []).filter(({ Key }) => !Key?.startsWith(own + PROBE_PREFIX))
        const found = objects.map(({ Key = '', Size = 0, LastModified }) => {
          return { key: Key.slice(own.length), size: Size, modifiedMs: LastModified?.getTime() ?? 0 }
        })
        // A page may be empty if the store scanned only deleted objects.
        if (found.length > 0 || page.IsTruncated !== true || page.NextContinuationToken === undefined) return found
        continued = page.NextContinuationToken
      }
    })
  }

  async removeUploads({
    beganBeforeMs,
    prefix = '',
    signal: callers,
  }: RemovalOptions & {
    readonly beganBeforeMs: number
    readonly prefix?: string
  }): Promise<void> {
    const { bucket: Bucket, prefix: own } = this.#location
    const Prefix = own + prefix
    await this.#attempt('remove uploads', callers, async (signal) => {
      let next: { KeyMarker?: string; UploadIdMarker?: string } = {}
      for (;;) {
        const command = new this.#library.ListMultipartUploadsCommand({ Bucket, Prefix, ...next })
        const page = await this.#client.send(command, { abortSignal: signal })
        for (const { Key, UploadId, Initiated } of page.Uploads ?? []) {
          if (Initiated === undefined || Initiated.getTime() >= beganBeforeMs) continue
          const end = new this.#library.AbortMultipartUploadCommand({ Bucket, Key, UploadId })
          await this.#client.send(end, { abortSignal: signal }).catch(ignoreFinishedUpload)
        }
        if (page.IsTruncated !== true) return
        const { NextKeyMarker = '', NextUploadIdMarker = '' } = page
        next = { KeyMarker: NextKeyMarker, UploadIdMarker: NextUploadIdMarker }
      }
    })
  }

  #named(key: string): { readonly Bucket: string; readonly Key: string } {
    return { Bucket: this.#location.bucket, Key: this.#location.prefix + key }
  }

  async #attempt<T>(
    what: string,
    callers: AbortSignal | undefined,
    run: (signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    callers?.throwIfAborted()
    const call = new AbortController()
    const end = (): void => call.abort()
    callers?.addEventListener('abort', end, { once: true })
    const running = run(call.signal)
    this.#calls.set(call, running)
    if (this.#ending.signal.aborted) end()
    try {
      return await running
    } catch (error) {
      callers?.throwIfAborted()
      if (error instanceof ObjectStoreError || error instanceof ObjectSourceError) throw error
      const reason = this.#ending.signal.aborted ? 'the store was closed' : reasonOf(error)
      const message = `Cannot ${what} in bucket "${this.#location.bucket}": ${reason}`
      throw new ObjectStoreError(message, failureOf(error), { cause: error })
    } finally {
      this.#calls.delete(call)
      callers?.removeEventListener('abort', end)
    }
  }

  /** Aborts all calls. Multipart uploads still remove their parts if the store responds quickly. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#ending.abort()
    for (const call of this.#calls.keys()) call.abort()
    const timedOut = deferred<void>()
    const timer = systemTimers.after(END_MS_MAX, timedOut.resolve)
    await Promise.race([Promise.allSettled(this.#calls.values()), timedOut.promise])
    timer.cancel()
    this.#client.destroy()
  }
}

/** Ignores the error if another process, or the uploader itself, has already completed or aborted the upload. */
function ignoreFinishedUpload(error: Error): void {
  if (error.name !== 'NoSuchUpload') throw error
}

/** Formats a version as an If-Match value that the store accepts. */
type MatchFormat = (version: string) => string

interface WriteProbeOptions {
  readonly location: Pick<S3Location, 'bucket' | 'encryption'>
  /** Uploads the probe object, whose key no other process uses. Resolves with its version. */
  readonly put: (condition: UploadOptions['condition']) => Promise<string>
}

/**
 * Tests a bucket before the first upload, using the same code path and headers as real uploads. Some stores silently ignore the conditional
 * headers with which brokers fence each other, Ceph rejects a matching ETag in quotes, and a bucket policy may deny requests that lack a
 * header. Rejects with `denied` and the reason if brokers cannot write to the bucket safely, or with the error of a request.
 */
async function probeWrites({ location, put }: WriteProbeOptions): Promise<MatchFormat> {
  const unusable = (reason: string, cause?: unknown): ObjectStoreError =>
    new ObjectStoreError(`Cannot use bucket "${location.bucket}": ${reason}`, 'denied', { cause })
  if (DIRECTORY_BUCKET.test(location.bucket)) {
    throw unusable('a directory bucket (S3 Express) does not list keys in order. Use a general purpose bucket')
  }
  const accepts = async (condition: UploadOptions['condition']): Promise<boolean> => {
    try {
      await put(condition)
      return true
    } catch (error) {
      if (hasFailed(error, 'precondition-failed')) return false
      throw error
    }
  }
  const ignored = (header: string): ObjectStoreError =>
    unusable(`the object store ignores ${header}, which is required to prevent concurrent overwrites`)
  try {
    const version = await put({})
    for (const format of [AS_RETURNED, UNQUOTED]) {
      if (await accepts({ ifMatch: format(NO_VERSION) })) throw ignored('If-Match')
      if (!(await accepts({ ifMatch: format(version) }))) continue
      if (await accepts({ onlyIfAbsent: true })) throw ignored('If-None-Match')
      return format
    }
    throw unusable('the object store rejects If-Match with the current ETag, both with and without quotes')
  } catch (error) {
    if (isNamed(error, 'NotImplemented')) {
      throw unusable(
        `${reasonOf(error)}. The store must support conditional writes and the configured encryption`,
        error,
      )
    }
    if (error instanceof ObjectStoreError || failureOf(error) !== 'denied') throw error
    throw unusable(`a test upload was rejected: ${reasonOf(error)}. ${adviceFor(location)}`, error)
  }
}

function adviceFor({ encryption }: WriteProbeOptions['location']): string {
  const check = 'Check the credentials and the bucket policy'
  return encryption === null
    ? `${check}; if it requires an encryption header, add the option "encryption" to object.store`
    : `${check}, which must allow encryption=${encryption.algorithm}`
}
