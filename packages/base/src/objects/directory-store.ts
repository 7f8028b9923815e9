/**
 * An ObjectStore in a directory, for tests and for shared file systems (NFS). The key is the path of the file.
 *
 * A new object is written to `~uploads`, fsynced, and only then moved to its final path, so readers never see a partial
 * object. No key contains `~`. All calls run in the thread pool or in a dedicated thread, because a file server may be
 * slow or hang.
 */
import type { Stats } from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { assert } from '../assert.ts'
import { freeBuffer } from '../free-buffer.ts'
import { fs } from '../node-modules.ts'
import { randomUuid, systemRandom } from '../random.ts'
import { allocateForReads } from '../read-memory.ts'
import type { BackgroundThreads } from '../threads/background-thread.ts'
import { nodeBackgroundThreads } from '../threads/node-background-thread.ts'
import { DirectoryReplacement, fileVersion, isOpenElsewhere } from './directory-replacement.ts'
import {
  assertKey,
  assertRange,
  LIST_LENGTH_MAX,
  type ListOptions,
  type ObjectEntry,
  type ObjectFailure,
  type ObjectPart,
  type ObjectRange,
  type ObjectSource,
  type ObjectStore,
  ObjectStoreError,
  type PutOptions,
  readSource,
} from './object-store.ts'

const UPLOADS = '~uploads'
/**
 * The maximum number of attempts to create a file. Another process may remove the newly created parent directory while
 * that directory is empty.
 */
const ATTEMPTS_MAX = 10

const CHUNK_BYTES = 1_048_576
/** Matches the temporary name that NFS gives to a deleted file while a client still has it open. */
const DELETED = /^\.nfs[\da-f]{8,}$/

const { link, mkdir, open, readdir, rmdir, stat } = fs.promises

export class DirectoryObjectStore implements ObjectStore {
  readonly #root: string
  readonly #replacement: DirectoryReplacement
  /** The permission bits that new files and directories may have. */
  readonly #modeMask: number

  /**
   * The root directory must already exist, so that an unmounted file system is not mistaken for an empty store. Only
   * the owner can read the objects, unless `isShared` leaves their permissions to the umask.
   */
  constructor(root: string, options: { readonly threads?: BackgroundThreads; readonly isShared?: boolean } = {}) {
    const { threads = nodeBackgroundThreads, isShared = false } = options
    this.#modeMask = isShared ? 0o777 : 0o700
    this.#root = resolve(root)
    this.#replacement = new DirectoryReplacement(threads)
  }

  async put(key: string, source: ObjectSource, options: PutOptions = {}): Promise<string> {
    assertKey(key)
    const path = join(this.#root, key)
    const upload = join(this.#root, UPLOADS, randomUuid(systemRandom))
    return await this.#attempt(
      `store object "${key}"`,
      async () => {
        const stats = await this.#write(upload, source, options.signal)
        try {
          await this.#name({ key, path, upload, stats }, options)
        } finally {
          await removeIfPresent(upload)
        }
        await syncNames(dirname(path), this.#root)
        return fileVersion(stats)
      },
      options.signal,
    )
  }

  async #write(upload: string, source: ObjectSource, signal: AbortSignal | undefined): Promise<Stats> {
    signal?.throwIfAborted()
    await mkdir(dirname(upload)).catch(unless('EEXIST'))
    const file = await open(upload, 'wx', 0o666 & this.#modeMask)
    try {
      await writeSource(source, file, signal)
      await file.sync()
      return await file.stat()
    } catch (error) {
      await removeIfPresent(upload)
      throw error
    } finally {
      await file.close()
    }
  }

  async #name(object: NewObject, { onlyIfAbsent = false, ifMatch }: PutOptions): Promise<void> {
    const { path, upload, stats } = object
    if (ifMatch !== undefined) {
      if (await this.#replace(object, ifMatch)) return
      throw preconditionFailed(object.key, 'it has changed')
    }
    for (let attempt = 1; ; attempt++) {
      await mkdir(dirname(path), { recursive: true, mode: this.#modeMask })
      try {
        return await (onlyIfAbsent ? link(upload, path) : this.#overwrite(object))
      } catch (error) {
        // If an NFS response was lost, the retransmitted request fails because the name exists or the upload is
        // missing. So check whether the existing object is the file that was just uploaded.
        if ((await statIfPresent(path))?.ino === stats.ino) return
        if (codeOf(error) === 'EEXIST') throw preconditionFailed(object.key, 'it exists')
        if (codeOf(error) !== 'ENOENT' || attempt === ATTEMPTS_MAX) throw error
      }
    }
  }

  async #overwrite(object: NewObject): Promise<void> {
    try {
      await fs.promises.rename(object.upload, object.path)
    } catch (error) {
      if (!isOpenElsewhere(codeOf(error))) throw error
      await this.#replace(object, null)
    }
  }

  #replace({ path, upload }: NewObject, version: string | null): Promise<boolean> {
    return this.#replacement.replace({ locked: join(this.#root, UPLOADS), path, version, by: upload })
  }

  async get(key: string, range: ObjectRange): Promise<ObjectPart> {
    assertKey(key)
    assertRange(range)
    const { position, bytesMax, signal } = range
    return await this.#attempt(
      `read object "${key}"`,
      async () => {
        signal?.throwIfAborted()
        const file = await open(join(this.#root, key), 'r').catch(unless('ENOENT', 'ENOTDIR'))
        if (file === undefined) throw await this.#absent(key)
        try {
          const stats = await file.stat()
          const content = Buffer.allocUnsafeSlow(Math.max(0, Math.min(bytesMax, stats.size - position)))
          const count = await readFully(file, content, position)
          assert(count === content.length, `Object "${key}" changed while it was being read`)
          return { content, size: stats.size, version: fileVersion(stats) }
        } finally {
          await file.close()
        }
      },
      signal,
    )
  }

  async #absent(key: string): Promise<ObjectStoreError> {
    await stat(this.#root)
    return new ObjectStoreError(`Cannot read object "${key}": it does not exist`, 'absent')
  }

  async delete(keys: readonly string[]): Promise<void> {
    for (const key of keys) assertKey(key)
    await this.#attempt('delete objects', async () => {
      await stat(this.#root)
      let denied: unknown = null
      for (const key of keys) {
        const path = join(this.#root, key)
        try {
          await removeIfPresent(path)
          await this.#removeEmpty(dirname(path))
        } catch (error) {
          // As in S3, a protected object does not block the deletion of the others.
          if (failureOf(codeOf(error)) !== 'denied') throw error
          denied ??= error
        }
      }
      if (denied !== null) throw denied
    })
  }

  async #removeEmpty(path: string): Promise<void> {
    for (let folder = path; folder !== this.#root; folder = dirname(folder)) {
      try {
        await rmdir(folder)
      } catch (error) {
        if (!['ENOTEMPTY', 'EEXIST', 'ENOENT', 'ENOTDIR', 'EBUSY'].includes(codeOf(error))) throw error
        if (codeOf(error) !== 'ENOENT') return
      }
    }
  }

  async list(prefix: string, { after = '' }: ListOptions = {}): Promise<readonly ObjectEntry[]> {
    return await this.#attempt('list objects', async () => {
      return await firstFiles(this.#root, { prefix, after, lengthMax: LIST_LENGTH_MAX })
    })
  }

  async removeUploads({ beganBeforeMs }: { readonly beganBeforeMs: number }): Promise<void> {
    const folder = join(this.#root, UPLOADS)
    await this.#attempt('remove uploads', async () => {
      await stat(this.#root)
      for (const name of (await readdir(folder).catch(unless('ENOENT'))) ?? []) {
        const stats = await statIfPresent(join(folder, name))
        if (name !== '.lock' && stats !== null && stats.mtimeMs < beganBeforeMs)
          await removeIfPresent(join(folder, name))
      }
    })
  }

  async #attempt<T>(what: string, run: () => Promise<T>, signal?: AbortSignal): Promise<T> {
    try {
      return await run()
    } catch (error) {
      const { code, message } = error as { readonly code?: unknown; readonly message: string }
      if (typeof code !== 'string' || error === signal?.reason) throw error
      throw new ObjectStoreError(`Cannot ${what} in "${this.#root}": ${message}`, failureOf(code), { cause: error })
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#replacement[Symbol.asyncDispose]()
  }
}

/** Creates the root of a store with `isShared`, and its parents, durably. */
export async function makeSharedDirectory(path: string): Promise<void> {
  const first = await mkdir(path, { recursive: true })
  if (first !== undefined) await syncNames(resolve(path), dirname(resolve(first)))
}

/**
 * Fsyncs the directory and its ancestors up to `root`. Windows cannot fsync a directory, and journals directory changes
 * instead.
 */
async function syncNames(path: string, root: string): Promise<void> {
  if (process.platform === 'win32') return
  for (let folder = path; ; folder = dirname(folder)) {
    // The directory is missing if the object was deleted meanwhile.
    const file = await open(folder, 'r').catch(unless('ENOENT'))
    try {
      await file?.sync()
    } finally {
      await file?.close()
    }
    if (folder === root) return
  }
}

interface NewObject {
  readonly key: string
  readonly path: string
  /** The path of the uploaded content. */
  readonly upload: string
  readonly stats: Stats
}

function failureOf(code: string): ObjectFailure {
  if (['ENOSPC', 'EDQUOT'].includes(code)) return 'full'
  return ['EACCES', 'EPERM', 'EROFS', 'ENOTSUP', 'ENOSYS'].includes(code) ? 'denied' : 'unavailable'
}

function preconditionFailed(key: string, why: string): ObjectStoreError {
  return new ObjectStoreError(`Cannot store object "${key}": ${why}`, 'precondition-failed')
}

async function statIfPresent(path: string): Promise<Stats | null> {
  return (await fs.promises.stat(path).catch(unless('ENOENT', 'ENOTDIR'))) ?? null
}

async function removeIfPresent(path: string): Promise<void> {
  await fs.promises.unlink(path).catch(unless('ENOENT', 'ENOTDIR'))
}

/** Returns a `catch` handler that ignores errors with the given codes and rethrows all others. */
function unless(...codes: readonly string[]): (error: unknown) => undefined {
  return (error) => {
    if (!codes.includes(codeOf(error))) throw error
  }
}

function codeOf(error: unknown): string {
  return String((error as { readonly code?: unknown }).code)
}

async function writeSource(source: ObjectSource, file: FileHandle, signal?: AbortSignal): Promise<void> {
  const chunk = allocateForReads(Math.min(CHUNK_BYTES, source.size))
  for (let position = 0; position < source.size; position += chunk.length) {
    signal?.throwIfAborted()
    const part = chunk.subarray(0, source.size - position)
    await readSource(source, part, position)
    for (let done = 0; done < part.length;) {
      done += (await file.write(part, done, part.length - done, position + done)).bytesWritten
    }
  }
  freeBuffer(chunk)
}

/** Reads until `into` is full or the file ends, and returns the number of bytes read. */
async function readFully(file: FileHandle, into: Buffer, position: number): Promise<number> {
  let done = 0
  while (done < into.length) {
    const { bytesRead } = await file.read(into, done, into.length - done, position + done)
    if (bytesRead === 0) break
    done += bytesRead
  }
  return done
}

interface Search {
  readonly prefix: string
  readonly after: string
  readonly lengthMax: number
}

/** Returns the files below a directory, in bytewise order of their paths. */
async function firstFiles(root: string, search: Search): Promise<ObjectEntry[]> {
  const found: ObjectEntry[] = []
  await fs.promises.stat(root)
  await collect(root, '', search, found)
  return found
}

/**
 * Recursively adds matching files to `found`. `above` is the directory's path with a trailing `/`, or empty for the
 * root.
 */
async function collect(root: string, above: string, search: Search, found: ObjectEntry[]): Promise<void> {
  const entries = await fs.promises.readdir(`${root}/${above}`, { withFileTypes: true }).catch(unless('ENOENT'))
  const paths = (entries ?? [])
    .filter(({ name }) => !name.includes('~') && !DELETED.test(name))
    .map((entry) => (entry.isDirectory() ? `${above}${entry.name}/` : `${above}${entry.name}`))
    .filter((path) => mayHold(path, search))
    // Because directory names end with `/`, this order is also the bytewise order of all paths below them.
    .toSorted((left, right) => (left < right ? -1 : 1))
  for (const path of paths) {
    if (found.length === search.lengthMax) return
    if (path.endsWith('/')) {
      await collect(root, path, search, found)
      continue
    }
    const stats = await statIfPresent(`${root}/${path}`)
    if (stats !== null) found.push({ key: path, size: stats.size, modifiedMs: Math.floor(stats.mtimeMs) })
  }
}

function mayHold(path: string, { prefix, after }: Search): boolean {
  if (!path.endsWith('/')) return path.startsWith(prefix) && path > after
  return (path.startsWith(prefix) || prefix.startsWith(path)) && (path > after || after.startsWith(path))
}
