/**
 * Reads and writes files by the URIs with which Iceberg names them. It translates between those and the URLs of Ottla's
 * object stores, and opens each store once.
 *
 * | store                                  | URIs that are written                              | also read                        |
 * | -------------------------------------- | -------------------------------------------------- | -------------------------------- |
 * | a directory                            | `file:///PATH`, without percent-encoding           | `file:/PATH`, `/PATH`            |
 * | `s3://BUCKET/PATH`                     | the same                                           | `s3a://`, `s3n://`               |
 * | `gs://BUCKET/PATH`                     | the same                                           | `gcs://`                         |
 * | `azblob://CONTAINER/PATH?account=NAME` | `abfss://CONTAINER@NAME.dfs.core.windows.net/PATH` | `abfs://`, `wasb://`, `wasbs://` |
 */
import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { getOrInsert } from '@ottla/base'
import { isValidKey, type ObjectEntry, type ObjectSource, type ObjectStore } from '@ottla/base/objects'
import { DirectoryObjectStore } from '@ottla/base/objects/directory'
import { damagedFile } from '../format/avro-file.ts'
import { TableError } from '../format/table-error.ts'

/**
 * Opens a store by a URL in the form of the setting `object.store`. It may list keys in the order of a tree of
 * directories.
 */
export type OpenStore = (url: string) => Promise<ObjectStore>

/** The largest metadata file, manifest or manifest list. */
const FILE_BYTES_MAX = 256 * 1024 * 1024
const FILE = 'file://'
const AZURE_HOST = '.dfs.core.windows.net'
/** Captures the domain of a cloud, such as `core.chinacloudapi.cn`. */
const AZURE_ENDPOINT = /^https:\/\/[^./]+\.blob\.([^:/]+)/
const AZURE_URI = /^(?:abfs|wasb)s?:\/\/([^@/]+)@([^./]+)[^/]*/

/**
 * Returns the URI of a warehouse, which is given as a path or as the URL of a store, and the options of that URL with
 * their `?`.
 */
export function warehouseOf(text: string): { readonly uri: string; readonly options: string } {
  if (/^[a-z][a-z\d]+:\/\//i.test(text) && !text.startsWith('file:')) {
    const [, url, options] = /^([^?]*?)\/*(\?.*)?$/s.exec(text)!
    const account = new URLSearchParams(options).get('account')
    if (url!.startsWith('azblob:') && !account) {
      throw new TableError(`Cannot use the warehouse "${url}": add ?account=NAME, which readers need too`, 'denied')
    }
    const cloud = AZURE_ENDPOINT.exec(new URLSearchParams(options).get('endpoint') ?? '')?.[1]
    const host = `${account}${cloud === undefined ? AZURE_HOST : `.dfs.${cloud}`}`
    const uri = url!.replace(/^azblob:\/\/([^/]+)/, (_, container) => `abfss://${container}@${host}`)
    return { uri, options: options ?? '' }
  }
  const path = resolve(text.startsWith('file:') ? pathOfUrl(text) : text)
  // Readers do not decode a location, and end its path at these characters.
  if (/[?#]/.test(path)) {
    throw new TableError(
      `Cannot use the warehouse "${path}": Iceberg's readers cannot open a path with "?" or "#"`,
      'unusable',
    )
  }
  const slashed = path.startsWith('/') ? path : `/${path.replaceAll('\\', '/')}`
  return { uri: FILE + slashed.replace(/\/$/, ''), options: '' }
}

function pathOfUrl(url: string): string {
  try {
    return fileURLToPath(url)
  } catch (cause) {
    throw new TableError(`Cannot use the warehouse "${url}": expected a path or file:///PATH`, 'unusable', { cause })
  }
}

/** Returns the same text for all spellings of a URI. */
export function normalUri(uri: string): string {
  return uri
    .replace(/^(?:file:)?\/+/, `${FILE}/`)
    .replace(/^s3[an]:/, 's3:')
    .replace(/^gcs:/, 'gs:')
    .replace(AZURE_URI, `abfss://$1@$2${AZURE_HOST}`)
    .replace(/\/$/, '')
}

/** The path of a directory's URI, or null for any other store. */
export function directoryOf(uri: string): string | null {
  const url = `${normalUri(uri)}/`
  return url.startsWith(FILE) ? url.slice(FILE.length).replace(/^\/(?=[a-z]:)/i, '') : null
}

function storeUrl(uri: string, options: string): string {
  const account = AZURE_URI.exec(uri)?.[2]
  if (account === undefined) return uri + options
  const query = new URLSearchParams(options)
  query.set('account', account)
  return `${uri.replace(AZURE_URI, 'azblob://$1')}?${query}`
}

export class Storage implements AsyncDisposable {
  readonly #openStore: OpenStore
  readonly #options: string
  /** The folders at which stores are opened, by their normal URIs: the warehouse, or else one for each table. */
  readonly #roots = new Set<string>()
  readonly #stores = new Map<string, Promise<ObjectStore>>()

  /** `options` is appended to the URL of each store. */
  constructor(openStore: OpenStore, options = '') {
    this.#openStore = openStore
    this.#options = options
  }

  /** Lets all files below this folder share one store. */
  addRoot(uri: string): void {
    const url = normalUri(uri)
    if (this.#rootOf(`${url}/x`) === undefined) this.#roots.add(url)
  }

  /** Returns the store of a file, and its key there. */
  async locate(uri: string): Promise<{ readonly store: ObjectStore; readonly key: string }> {
    const url = normalUri(uri)
    // Another engine may keep its manifests outside the table's folder.
    const root = this.#rootOf(url) ?? url.slice(0, url.lastIndexOf('/'))
    const key = url.slice(root.length + 1)
    if (!isValidKey(key)) {
      throw new TableError(
        `Cannot use ${uri}: a name may have at most 200 letters, digits, ".", "_", "=" and "-"`,
        'unusable',
      )
    }
    return { store: await this.storeAt(root), key }
  }

  #rootOf(url: string): string | undefined {
    for (let end = url.lastIndexOf('/'); end > 0; end = url.lastIndexOf('/', end - 1)) {
      if (this.#roots.has(url.slice(0, end)) && isValidKey(url.slice(end + 1))) return url.slice(0, end)
    }
    return undefined
  }

  storeAt(uri: string): Promise<ObjectStore> {
    const url = normalUri(uri)
    return getOrInsert(this.#stores, url, async () => {
      const directory = directoryOf(uri)
      if (directory !== null) return new DirectoryObjectStore(directory, { isShared: true })
      return await this.#openStore(storeUrl(url, this.#options)).catch((error: unknown) => {
        this.#stores.delete(url)
        throw error
      })
    })
  }

  async read(uri: string): Promise<Buffer> {
    const { store, key } = await this.locate(uri)
    const { content, size } = await store.get(key, { position: 0, bytesMax: FILE_BYTES_MAX })
    if (content.length < size) throw damagedFile(uri, `it has more than ${FILE_BYTES_MAX} bytes`)
    return content
  }

  async readRange(
    uri: string,
    { position, bytes }: { readonly position: number; readonly bytes: number },
  ): Promise<Buffer> {
    if (bytes === 0) return Buffer.alloc(0)
    const { store, key } = await this.locate(uri)
    const { content, size } = await store.get(key, { position, bytesMax: bytes })
    if (content.length < bytes) throw damagedFile(uri, `it ends after ${size} bytes`)
    return content
  }

  async write(uri: string, source: ObjectSource): Promise<void> {
    const { store, key } = await this.locate(uri)
    await store.put(key, source)
  }

  /** Yields the files whose URIs start with `prefix`, in pages. */
  async *list(prefix: string): AsyncGenerator<readonly ObjectEntry[]> {
    const { store, key } = await this.locate(prefix)
    for (let page = await store.list(key); page.length > 0; page = await store.list(key, { after: page.at(-1)!.key })) {
      yield page
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const opened = await Promise.allSettled(this.#stores.values())
    this.#stores.clear()
    for (const store of opened) if (store.status === 'fulfilled') await store.value[Symbol.asyncDispose]()
  }
}
