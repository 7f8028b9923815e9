/**
 * An ObjectStore in a bucket of Google Cloud Storage, through its JSON API. The version of an object is its generation.
 */
import { systemTimers } from '../../time/node-timers.ts'
import type { Timers } from '../../time/timers.ts'
import {
  type BucketApi,
  type ObjectStatus,
  type Page,
  type PageRequest,
  type ProbeRules,
  type RangeRequest,
  type RangeResponse,
  RequestError,
  requiredVersion,
  type UploadRequest,
} from '../bucket/bucket-api.ts'
import { BucketStore } from '../bucket/bucket-store.ts'
import {
  checkedEntry,
  deleteEach,
  ResponseError,
  RestClient,
  type RestLocation,
  rangeResponseOf,
} from '../bucket/rest-client.ts'
import { LIST_LENGTH_MAX, type ObjectEntry } from '../object-store.ts'
import { googleAccess } from './google-access.ts'
import { diagnose } from './google-failure.ts'
import { GoogleUpload, type ObjectResource, resourceOf, UPLOAD_ID_NAME } from './google-upload.ts'

export type GoogleLocation = RestLocation

export class GoogleObjectStore extends BucketStore {
  /** Sends no request. Throws ObjectEnvironmentError, or MissingModuleError. */
  static open(location: GoogleLocation, timers: Pick<Timers, 'sleep'> = systemTimers): GoogleObjectStore {
    const client = new RestClient({ ...location, ...googleAccess(location), diagnose, timers })
    return new GoogleObjectStore(new GoogleApi(client, location.bucket), { prefix: location.prefix, timers })
  }
}

interface ListResource {
  readonly items?: readonly ObjectResource[]
  readonly nextPageToken?: string
}

class GoogleApi implements BucketApi {
  readonly name: string
  readonly rewriteIntervalMs = 1_000
  readonly probeRules: ProbeRules = {
    terms: { ifMatch: 'ifGenerationMatch', onlyIfAbsent: 'ifGenerationMatch=0', version: 'generation' },
    noVersion: '1',
    checksOrder: true,
    advice:
      'Check that the bucket exists and is not zonal, and that the credentials have roles/storage.objectUser on it',
  }
  readonly #client: RestClient
  readonly #bucket: string

  constructor(client: RestClient, bucket: string) {
    this.name = `bucket "${bucket}"`
    this.#client = client
    this.#bucket = bucket
  }

  putWhole(upload: UploadRequest, content: Buffer): Promise<string> {
    return new GoogleUpload(this.#client, this.#bucket, upload).whole(content)
  }

  putParts(upload: UploadRequest): Promise<string> {
    return new GoogleUpload(this.#client, this.#bucket, upload).inParts()
  }

  async stat(key: string, signal: AbortSignal): Promise<ObjectStatus> {
    const reply = await this.#onObject(key, signal, (path) => this.#client.send({ method: 'GET', path, signal }))
    const { size = 0, generation, metadata } = resourceOf<ObjectResource>(reply, 'storage#object')
    const version = requiredVersion(generation, 'generation')
    return { size: Number(size), version, uploadId: metadata?.[UPLOAD_ID_NAME] }
  }

  async read(key: string, { range, ifMatch, signal }: RangeRequest): Promise<RangeResponse> {
    const request = { query: { alt: 'media', ifGenerationMatch: ifMatch }, headers: { range }, signal }
    const response = await this.#onObject(key, signal, (path) => this.#client.open({ method: 'GET', path, ...request }))
    return rangeResponseOf(response, { header: 'x-goog-generation', term: 'generation' })
  }

  delete(keys: readonly string[], callers: AbortSignal): Promise<void> {
    const remove = (key: string, signal: AbortSignal) =>
      this.#onObject(key, signal, (path) => this.#client.send({ method: 'DELETE', path, signal }))
    return deleteEach(keys, remove, { signal: callers })
  }

  async listPage({ prefix, after = '', token, signal }: PageRequest): Promise<Page> {
    const query = {
      prefix,
      startOffset: after,
      pageToken: token,
      maxResults: String(LIST_LENGTH_MAX),
      fields: 'kind,nextPageToken,items(name,size,timeCreated)',
      prettyPrint: 'false',
    }
    const reply = await this.#client.send({ method: 'GET', path: `/storage/v1/b/${this.#bucket}/o`, query, signal })
    const { items = [], nextPageToken } = resourceOf<ListResource>(reply, 'storage#objects')
    // `startOffset` includes the key itself.
    return { entries: items.map(entryOf).filter(({ key }) => key > after), next: nextPageToken || undefined }
  }

  /**
   * Sends a request for an object. A missing object and a missing bucket differ only in a message that may change. So
   * after a 404 in other words, the object is absent only if a listing lacks it.
   */
  async #onObject<T>(key: string, signal: AbortSignal, send: (path: string) => Promise<T>): Promise<T> {
    try {
      return await send(`/storage/v1/b/${this.#bucket}/o/${encodeURIComponent(key)}`)
    } catch (error) {
      if (!(error instanceof ResponseError) || error.status !== 404 || error.failure === 'absent') throw error
      const { entries, next } = await this.listPage({ prefix: key, after: undefined, token: undefined, signal })
      const isAbsent = entries.length > 0 ? entries[0]!.key !== key : next === undefined
      throw new RequestError(error.message, isAbsent ? 'absent' : 'unavailable')
    }
  }

  [Symbol.dispose](): void {
    this.#client[Symbol.dispose]()
  }
}

/** A new generation has a new `timeCreated`. `updated` also changes with the metadata. */
function entryOf({ name, size = '0', timeCreated }: ObjectResource): ObjectEntry {
  return checkedEntry({ key: name, size: Number(size), modifiedMs: Date.parse(timeCreated) })
}
