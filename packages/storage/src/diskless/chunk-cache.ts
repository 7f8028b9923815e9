/**
 * Keeps chunks of shared objects on the disk of this broker, so that neither readers nor the merge ask the object store for what this broker
 * has just written or read. The chunks are in a few files, in the order in which they came. The oldest file goes when there are too many
 * bytes, or when other files need the space.
 *
 * Only memory knows what is in the files, so each start begins with none, and they are never synced. A disk that fails costs nothing but
 * requests to the object store.
 */

import { type Disk, DiskError, type DiskFile } from '@ottla/base/disk'
import { type Logger, taskFields } from '@ottla/base/logging'

export const CACHE_PREFIX = '.ottla_diskless_cache'

export interface ChunkCacheOptions {
  readonly disk: Disk
  /** A log directory. */
  readonly directory: string
  readonly bytesMax: () => number
  readonly logger: Logger
}

/** Space is given back in so many steps, or more. */
const FILES_MIN = 16
const FILE_BYTES_MAX = 64 * 1024 * 1024
/** To remove more files in one call would hold up the event loop. */
const REMOVED_BYTES_MAX = 4 * FILE_BYTES_MAX
/** What other files may need until the next call of `giveBack`. */
const FREE_BYTES_MIN = REMOVED_BYTES_MAX

interface CacheFile {
  readonly file: DiskFile
  readonly keys: string[]
  bytes: number
  /** Reads that are running: the file cannot be closed before they end. */
  reads: number
  isRemoved: boolean
}

interface Place {
  readonly in: CacheFile
  readonly position: number
  readonly size: number
}

export class ChunkCache implements Disposable {
  readonly #options: ChunkCacheOptions
  /** The oldest first. */
  readonly #files: CacheFile[] = []
  readonly #places = new Map<string, Place>()
  #bytes = 0
  #nextNumber = 0
  #isOver = false
  #hasFailed = false

  constructor(options: ChunkCacheOptions) {
    this.#options = options
    const { disk, directory } = options
    try {
      for (const { name } of disk.list(directory)) {
        if (name.startsWith(CACHE_PREFIX)) disk.remove(`${directory}/${name}`)
      }
    } catch (error) {
      this.#failed(error)
    }
  }

  keep(key: string, content: Buffer): void {
    if (this.#hasFailed || this.#isOver || this.#places.has(key)) return
    const size = content.length
    try {
      const bytesMax = this.#bytesMax
      if (size > bytesMax) return
      if (!this.#shrinkTo(bytesMax - size)) return
      const into = this.#fileFor(size, bytesMax)
      into.file.write(content, into.bytes)
      this.#places.set(key, { in: into, position: into.bytes, size })
      into.keys.push(key)
      into.bytes += size
      this.#bytes += size
    } catch (error) {
      this.#failed(error)
    }
  }

  /** Called every second: other files may need the space. */
  giveBack(): void {
    if (this.#bytes === 0) return
    try {
      this.#shrinkTo(Math.max(0, this.#bytesMax))
    } catch (error) {
      this.#failed(error)
    }
  }

  /** False if that takes more than one call. */
  #shrinkTo(bytes: number): boolean {
    const least = this.#bytes - REMOVED_BYTES_MAX
    while (this.#bytes > bytes && this.#bytes > least) this.#removeOldest()
    return this.#bytes <= bytes
  }

  /** Half of what would be free without the cache: the logs need room, too. */
  get #bytesMax(): number {
    const { disk, directory, bytesMax } = this.#options
    const freeBytes = this.#bytes + disk.space(directory).usableBytes
    return Math.min(bytesMax(), (freeBytes - FREE_BYTES_MIN) / 2)
  }

  #fileFor(size: number, bytesMax: number): CacheFile {
    const newest = this.#files.at(-1)
    if (newest !== undefined && newest.bytes + size <= Math.min(FILE_BYTES_MAX, bytesMax / FILES_MIN)) return newest
    const { disk, directory } = this.#options
    const file = disk.open(`${directory}/${CACHE_PREFIX}_${this.#nextNumber++}`, { create: true })
    const added: CacheFile = { file, keys: [], bytes: 0, reads: 0, isRemoved: false }
    this.#files.push(added)
    return added
  }

  #removeOldest(): void {
    const oldest = this.#files.shift()!
    for (const key of oldest.keys) this.#places.delete(key)
    this.#bytes -= oldest.bytes
    oldest.isRemoved = true
    closeIfUnused(oldest)
    this.#options.disk.remove(oldest.file.path)
  }

  #failed(error: unknown): void {
    if (!(error instanceof DiskError)) throw error
    this.#removeAll()
    // A full disk is the logs' trouble, and passes.
    if (error.code === 'ENOSPC' || this.#hasFailed) return
    this.#hasFailed = true
    const { logger, directory } = this.#options
    logger.warn(
      'Cannot keep records of diskless topics on this broker: it reads them from the object store until it is started again. Look at the disk',
      { ...taskFields('diskless-cache'), directory, error },
    )
  }

  /** The disk may have changed what it has. */
  forget(): void {
    this.#removeAll()
  }

  #removeAll(): void {
    while (this.#files.length > 0) {
      try {
        this.#removeOldest()
      } catch (error) {
        // The next start tries again.
        if (!(error instanceof DiskError)) throw error
      }
    }
  }

  has(key: string): boolean {
    return this.#places.has(key)
  }

  /** False if the chunk is not here. Then `into` may have any content. */
  async read(key: string, into: Uint8Array, position: number): Promise<boolean> {
    const place = this.#places.get(key)
    if (place === undefined || position + into.length > place.size) return false
    const { in: from } = place
    from.reads++
    try {
      return (await from.file.read(into, place.position + position)) === into.length
    } catch (error) {
      this.#failed(error)
      return false
    } finally {
      from.reads--
      closeIfUnused(from)
    }
  }

  [Symbol.dispose](): void {
    this.#isOver = true
    this.#removeAll()
  }
}

function closeIfUnused({ file, reads, isRemoved }: CacheFile): void {
  if (isRemoved && reads === 0) file.close()
}
