/**
 * The requests that a storage service must offer, so that BucketStore can make an ObjectStore of it. S3, Google Cloud
 * Storage and Azure Blob Storage each implement them. Keys include the store's prefix. Each method retries its
 * requests, and rejects with RequestError.
 */
import type { ObjectEntry, ObjectFailure, PutOptions } from '../object-store.ts'

export interface BucketApi extends Disposable {
  /** The bucket as messages name it, such as `bucket "logs"`. */
  readonly name: string
  /** See `ObjectStore.rewriteIntervalMs`. */
  readonly rewriteIntervalMs?: number
  readonly probeRules: ProbeRules
  /** Returns why this kind of bucket is unusable, or null if no reason is known. It writes nothing. */
  unsupportedKind?(signal: AbortSignal): Promise<string | null>
  /** Stores an object with one request, and resolves with its version. */
  putWhole(upload: UploadRequest, content: Buffer): Promise<string>
  /** Stores an object through `upload.sendParts`, and resolves with its version. */
  putParts(upload: UploadRequest): Promise<string>
  stat(key: string, signal: AbortSignal): Promise<ObjectStatus>
  read(key: string, range: RangeRequest): Promise<RangeResponse>
  /** Missing objects are not an error. */
  delete(keys: readonly string[], signal: AbortSignal): Promise<void>
  listPage(request: PageRequest): Promise<Page>
  /** Omitted if the service removes incomplete uploads by itself. */
  removeUploads?(
    prefix: string,
    options: { readonly beganBeforeMs: number; readonly signal: AbortSignal },
  ): Promise<void>
}

export interface ProbeRules {
  /** The service's names for the two conditions, and for a version. */
  readonly terms: { readonly ifMatch: string; readonly onlyIfAbsent: string; readonly version: string }
  /** A well-formed version that no object has. */
  readonly noVersion: string
  /** Whether a bucket must list keys in bytewise order to pass the probe. */
  readonly checksOrder: boolean
  /** What the operator should check if an upload is denied. */
  readonly advice: string
}

export type Condition = Pick<PutOptions, 'onlyIfAbsent' | 'ifMatch'>

export interface UploadRequest {
  readonly key: string
  /** Must be stored in the object's metadata, and returned by `stat`. */
  readonly id: string
  readonly size: number
  readonly condition: Condition
  readonly signal: AbortSignal
  /** Must be called for each failed attempt that may have stored the object. */
  readonly onUnknownOutcome: () => void
  /**
   * Calls `send` for each part, in order, and resolves with the results. If a part fails, rejects after the others in
   * flight have ended.
   */
  sendParts<T extends SentPart>(
    send: (part: Part) => Promise<T>,
    options?: { readonly isSerial: boolean },
  ): Promise<T[]>
  /**
   * Must wrap the request of each part, and the one that completes the upload. Once a part is stored, it repeats them
   * through an outage. `isFinal` marks the errors that are transient for a new upload, but not for this one.
   */
  persist<T>(
    request: () => Promise<T>,
    options: { readonly signal: AbortSignal; readonly isFinal?: (error: RequestError) => boolean },
  ): Promise<T>
}

export interface Part {
  /** Counts from 0. */
  readonly index: number
  readonly position: number
  readonly content: Buffer
  readonly signal: AbortSignal
}

export interface SentPart {
  /** Whether an earlier request may still be reading the part's buffer. */
  readonly wasRetried: boolean
}

export interface ObjectStatus {
  readonly size: number
  readonly version: string
  readonly uploadId: string | undefined
}

export interface RangeRequest {
  /** The value of the Range header. */
  readonly range: string
  readonly ifMatch: string | undefined
  readonly signal: AbortSignal
}

export interface RangeResponse {
  readonly version: string
  readonly contentRange: string | undefined
  readonly contentLength: number | undefined
  readonly body: AsyncIterable<Buffer> & { destroy(): void }
}

export interface PageRequest {
  readonly prefix: string
  /** The page contains only greater keys. */
  readonly after: string | undefined
  /** `next` of the previous page. */
  readonly token: string | undefined
  readonly signal: AbortSignal
}

export interface Page {
  /** May be empty although more pages follow. */
  readonly entries: readonly ObjectEntry[]
  readonly next: string | undefined
}

/**
 * The failures of the ObjectStore interface, and three that BucketStore handles:
 * - `conflict`: the service has dropped the upload, which may succeed if it starts again.
 * - `past-end`: the range starts at or after the end of the object.
 * - `unsupported`: the service does not implement the request.
 */
export type RequestFailure = ObjectFailure | 'conflict' | 'past-end' | 'unsupported'

/** A failed request. The message is a sentence fragment that gives the reason, and contains no credential. */
export class RequestError extends Error {
  override readonly name = 'RequestError'
  readonly failure: RequestFailure

  constructor(message: string, failure: RequestFailure, options?: ErrorOptions) {
    super(message, options)
    this.failure = failure
  }
}

export function failedWith(error: unknown, ...failures: readonly RequestFailure[]): error is RequestError {
  return error instanceof RequestError && failures.includes(error.failure)
}

/**
 * The maximum number of attempts for a request, for an upload that meets conflicts, and for a download that is
 * interrupted.
 */
export const ATTEMPTS_MAX = 5
/** How long the disposal of a store waits for aborted multipart uploads to clean up their parts. */
export const END_MS_MAX = 3_000
export const CONNECTIONS_MAX = 64

/**
 * Whether a service that responded with this status has certainly not applied the request, for example because it
 * throttled it with 429. A timeout or a server error leaves that open. So does `503 Slow Down`, which MinIO also
 * returns for a write that has reached too few disks.
 */
export function isRejection(status: number): boolean {
  return status >= 400 && status < 500 && status !== 408
}

/**
 * Classifies a response whose error code says nothing more. A 404 is not `absent`, because a proxy or a missing bucket
 * can cause it.
 */
export function failureOfStatus(status: number): 'denied' | 'unavailable' {
  return status >= 300 && status < 500 && status !== 408 && status !== 429 ? 'denied' : 'unavailable'
}

export function requiredVersion(version: unknown, term: string): string {
  if (typeof version === 'string' && version !== '') return version
  throw new RequestError(`the object store returned no ${term}`, 'denied')
}
