/**
 * An ObjectStore in a container of Azure Blob Storage, through its REST API. Objects are block blobs, and a version is
 * an ETag.
 */
import { systemTimers } from '../../time/node-timers.ts'
import type { Timers } from '../../time/timers.ts'
import {
  type BucketApi,
  failedWith,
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
import { md5Of } from '../bucket/content-hash.ts'
import { unusableBucket } from '../bucket/probe.ts'
import { deleteEach, RestClient, type RestLocation, type RestRequest, rangeResponseOf } from '../bucket/rest-client.ts'
import { LIST_LENGTH_MAX } from '../object-store.ts'
import { type AccountOptions, azureAccount } from './azure-account.ts'
import { azureAuthorization } from './azure-authorization.ts'
import { diagnose, parseListing } from './azure-responses.ts'

export interface AzureLocation extends RestLocation, AccountOptions {
  /**
   * Accepts an account with a hierarchical namespace. Its listings are in the order of a tree, in which `/` precedes
   * every character.
   */
  readonly acceptsDirectories?: boolean | undefined
}

/** The name of a metadata field must be a C# identifier. */
const UPLOAD_ID_HEADER = 'x-ms-meta-ottlaupload'
/** All block IDs of a blob must have the same length. A blob has at most 50,000 blocks. */
const BLOCK_INDEX_DIGITS = 5
const HIERARCHICAL =
  'its storage account has a hierarchical namespace (Data Lake Storage), which does not list keys in order. Use an account with a flat namespace'

export class AzureObjectStore extends BucketStore {
  /** Sends no request. Throws ObjectEnvironmentError, or MissingModuleError. */
  static open(location: AzureLocation, timers: Pick<Timers, 'sleep'> = systemTimers): AzureObjectStore {
    const account = azureAccount(location, process.env)
    const authorize = azureAuthorization(account, location.idleTimeoutMs)
    const client = new RestClient({ ...location, endpoint: account.endpoint, authorize, diagnose, timers })
    return new AzureObjectStore(new AzureApi(client, location), { prefix: location.prefix, timers })
  }
}

const PROBE_RULES = {
  terms: { ifMatch: 'If-Match', onlyIfAbsent: 'If-None-Match', version: 'ETag' },
  noVersion: '"0x8D0000000000000"',
  advice: 'Check that the container exists, and that the credentials may read, write, delete and list its blobs',
}

class AzureApi implements BucketApi {
  readonly name: string
  readonly probeRules: ProbeRules
  readonly #client: RestClient
  readonly #container: string
  readonly #acceptsDirectories: boolean
  /**
   * Whether a listing has shown one. A tree lists a directory before its files, so this is known before their order
   * matters.
   */
  #hasDirectories = false

  constructor(client: RestClient, { bucket: container, acceptsDirectories = false }: AzureLocation) {
    this.probeRules = { ...PROBE_RULES, checksOrder: !acceptsDirectories }
    this.#acceptsDirectories = acceptsDirectories
    this.name = `container "${container}"`
    this.#client = client
    this.#container = `/${container}`
  }

  async unsupportedKind(signal: AbortSignal): Promise<string | null> {
    return !this.#acceptsDirectories && (await this.#isHierarchical(signal)) ? HIERARCHICAL : null
  }

  async #isHierarchical(signal: AbortSignal): Promise<boolean> {
    const query = { restype: 'account', comp: 'properties' }
    try {
      const { headers } = await this.#client.send({ method: 'GET', path: this.#container, query, signal })
      return String(headers['x-ms-is-hns-enabled']).toLowerCase() === 'true'
    } catch (error) {
      // The built-in data roles do not allow this request.
      if (!failedWith(error, 'denied')) throw error
    }
    // Only a hierarchical namespace has a blob named `/`, its root directory. That is undocumented, so the probe also
    // checks the listing.
    try {
      await this.#client.send({ method: 'HEAD', path: `${this.#container}/%2F`, signal })
      return true
    } catch (error) {
      if (failedWith(error, 'absent', 'denied')) return false
      throw error
    }
  }

  putWhole(upload: UploadRequest, content: Buffer): Promise<string> {
    return this.#commit(upload, content, { headers: { 'x-ms-blob-type': 'BlockBlob' } })
  }

  /** Azure offers no way to abort an upload. It removes uncommitted blocks after a week. */
  async putParts(upload: UploadRequest): Promise<string> {
    const path = this.#pathOf(upload.key)
    const blocks = await upload.sendParts(async ({ index, content, signal }) => {
      // Uncommitted blocks belong to the key, so two uploads with equal block IDs would mix their bytes.
      const blockid = btoa(upload.id + String(index).padStart(BLOCK_INDEX_DIGITS, '0'))
      const request = { query: { comp: 'block', blockid }, headers: { 'content-md5': await md5Of(content) } }
      const send = () => this.#client.send({ method: 'PUT', path, ...request, body: [content], signal })
      const { wasRetried } = await upload.persist(send, { signal })
      return { blockid, wasRetried }
    })
    // Unlike `Uncommitted`, `Latest` also finds the blocks when a retry follows a commit whose response was lost.
    const list = blocks.map(({ blockid }) => `<Latest>${blockid}</Latest>`).join('')
    const xml = `<?xml version="1.0" encoding="utf-8"?><BlockList>${list}</BlockList>`
    const commit = () => this.#commit(upload, Buffer.from(xml), { query: { comp: 'blocklist' } })
    return await upload.persist(commit, { signal: upload.signal })
  }

  /** Sends the request that makes the blob visible. */
  async #commit(upload: UploadRequest, body: Buffer, request: Pick<RestRequest, 'query' | 'headers'>): Promise<string> {
    const { key, id, condition, signal, onUnknownOutcome } = upload
    const { headers } = await this.#client.send({
      ...request,
      method: 'PUT',
      path: this.#pathOf(key),
      body: [body],
      signal,
      onUnknownOutcome,
      headers: {
        ...request.headers,
        [UPLOAD_ID_HEADER]: id,
        'content-md5': await md5Of(body),
        'if-match': condition.ifMatch,
        'if-none-match': condition.onlyIfAbsent ? '*' : undefined,
      },
    })
    return requiredVersion(headers.etag, 'ETag')
  }

  async stat(key: string, signal: AbortSignal): Promise<ObjectStatus> {
    const { headers } = await this.#client.send({ method: 'HEAD', path: this.#pathOf(key), signal })
    const version = requiredVersion(headers.etag, 'ETag')
    return { size: Number(headers['content-length']), version, uploadId: headers[UPLOAD_ID_HEADER]?.toString() }
  }

  async read(key: string, { range, ifMatch, signal }: RangeRequest): Promise<RangeResponse> {
    const headers = { range, 'if-match': ifMatch }
    const response = await this.#client.open({ method: 'GET', path: this.#pathOf(key), headers, signal })
    return rangeResponseOf(response, { header: 'etag', term: 'ETag' })
  }

  delete(keys: readonly string[], callers: AbortSignal): Promise<void> {
    const remove = async (key: string, signal: AbortSignal) =>
      await this.#client.send({ method: 'DELETE', path: this.#pathOf(key), signal })
    return deleteEach(keys, remove, { signal: callers })
  }

  async listPage({ prefix, after = '', token, signal }: PageRequest): Promise<Page> {
    const query = {
      restype: 'container',
      comp: 'list',
      prefix,
      maxresults: String(LIST_LENGTH_MAX),
      startFrom: after > prefix ? after : undefined,
      marker: token,
    }
    const { text } = await this.#client.send({ method: 'GET', path: this.#container, query, signal })
    const { entries, next, hasDirectories } = parseListing(text)
    if (hasDirectories && !this.#acceptsDirectories) throw unusableBucket(this, HIERARCHICAL)
    this.#hasDirectories ||= hasDirectories
    const rank = (key: string): string => (this.#hasDirectories ? key.replaceAll('/', '\0') : key)
    // `startFrom` includes the key itself, and some endpoints ignore it.
    return { entries: entries.filter(({ key }) => rank(key) > rank(after)), next }
  }

  #pathOf(key: string): string {
    // Azure drops such a dot, so two keys could name one blob.
    if (/\.(\/|$)/.test(key)) throw new RequestError('a name in the key ends with a dot', 'denied')
    return `${this.#container}/${key.split('/').map(encodeURIComponent).join('/')}`
  }

  [Symbol.dispose](): void {
    this.#client[Symbol.dispose]()
  }
}
