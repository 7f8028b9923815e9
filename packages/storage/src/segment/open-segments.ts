/**
 * Tracks which segments of a broker's logs are open, with their indexes in memory, and owns the memory blocks for file
 * reads.
 *
 * If too many segments are open, the least recently used ones are unloaded (their files closed, their indexes freed).
 * Segments that have been idle for a while are unloaded too. Eviction uses the second-chance algorithm, so that
 * accessing a segment only sets a flag. A segment in use is pinned, and stays open even beyond the limits. A segment is
 * reloaded on its next access: see segment.ts.
 *
 * Segments share the process's file descriptors with connections and all other files (descriptor-budget.ts in `base`).
 * When those are scarce, idle segments are closed below the limit too, no ranges are lent, and reads wait
 * (`admitRead`).
 */
import { assert, ByteBudget, Counter, deferred, FreeList, freeBuffer, getOrInsert } from '@ottla/base'
import { type Disk, DiskError, type DiskFile } from '@ottla/base/disk'
import type { DescriptorBudget } from '@ottla/base/process'
import type { FileSender } from '@ottla/base/sending'
import { DescriptorQueue } from './descriptor-queue.ts'
import { LentRanges } from './lent-ranges.ts'

/** The two block sizes that are pooled for later reads. */
export const SMALL_BLOCK_BYTES = 64 * 1024
export const LARGE_BLOCK_BYTES = 1024 * 1024

/**
 * The maximum number of open segments, provided that the process may open at least twice as many files. It is above
 * 10,000, so that a broker with 10,000 busy partitions does not have to open a file for each write.
 */
export const OPEN_SEGMENTS_MAX = 12_000
/** How many segments are closed at a time when file descriptors are scarce. */
const CLOSED_WHEN_SCARCE = 64

/** The number of concurrent reads of each of the two kinds while file descriptors are scarce. */
const SCARCE_READS_MAX = 8
/**
 * The number of concurrent searches, and of truncations in a log directory. It grows by this fraction of the open
 * segments.
 */
const FIXED_QUEUE = { countMin: 4, share: 1 / 128 }

/**
 * The number of lent ranges is limited to this fraction of the open segments, because a range keeps its segment open.
 */
const RANGES_SHARE = 1 / 2

const REPLY_BYTES_DEFAULT = 96 * 1024 * 1024

/** The memory of the indexes of all open segments. */
const INDEX_BYTES_MAX = 64 * 1024 * 1024

const DEFAULT_LIMITS: OpenSegmentsLimits = {
  filesMax: 1000,
  indexBytesMax: INDEX_BYTES_MAX,
  freeBlockBytesMax: 16 * 1024 * 1024,
}

/**
 * Limits the pooled free blocks to a fraction of the response memory budget, because they are not charged to that
 * budget.
 */
const FREE_BLOCKS_DIVISOR = 6

/** The segment interface that OpenSegments uses. */
export interface OpenableSegment {
  /** Whether the segment was used since the last eviction pass. */
  recent: boolean
  /** The bytes of index memory accounted to the segment. */
  countedIndexBytes: number
  /** Whether the segment cannot be unloaded now, because its file is in use. */
  readonly isPinned: boolean
  /**
   * If set, the segment stays open while idle: the kernel may drop the write-back error of a closed file, and the next
   * fsync would wrongly succeed.
   */
  readonly isInJournal?: boolean
  readonly indexMemoryBytes: number
  pin(): void
  unpin(): void
  /** Opens the file and loads the indexes. */
  load(indexIntervalBytes: number): Promise<void>
  /** Closes the file and frees the memory of the indexes. */
  unload(): void
}

export interface OpenSegmentsLimits {
  readonly filesMax: number
  readonly indexBytesMax: number
  /** The maximum total size of the pooled free blocks. */
  readonly freeBlockBytesMax: number
}

export interface OpenSegmentsOptions extends OpenSegmentsLimits {
  /** The response memory budget, to which blocks are charged while readers use them. */
  readonly replyBytes: ByteBudget
  /** Null if no ranges of files are lent. */
  readonly fileSender: FileSender | null
  /** Null if only `filesMax` limits the open files. */
  readonly descriptors: Pick<DescriptorBudget, 'isScarce'> | null
}

/**
 * What a file read does while the response memory budget is exhausted: wait for memory, skip the read, or exceed the
 * budget. A reader that already holds memory must not wait for more, because readers could then deadlock.
 */
export type WhenFull = 'wait' | 'skip' | 'exceed'

/** The source of the memory blocks for reads. See `OpenSegments.takeBlock`. */
export interface BlockPool {
  takeBlock(bytes: number, whenFull: WhenFull): Buffer | null | Promise<Buffer | null>
  giveBlock(block: Buffer): void
}

export class OpenSegments implements BlockPool {
  readonly ranges: LentRanges
  /** Counts the segments that were closed because of a limit, by that limit. */
  readonly evictions = { count: new Counter(), index_memory: new Counter(), descriptors: new Counter() }
  /** Counts the operations that had to wait for their admission. */
  readonly waits = new Counter()
  readonly #limits: OpenSegmentsLimits
  readonly #descriptors: OpenSegmentsOptions['descriptors']
  /** The files that were opened with a scarce descriptor. Some may have been closed since. */
  readonly #scarceFiles = new Set<DiskFile>()
  /** The open segments among them. */
  readonly #scarceSegments = new Set<OpenableSegment>()
  /**
   * Reads that may wait for memory have their own queue, because the holders of that memory may be waiting for a
   * descriptor.
   */
  readonly #reads = {
    waitingForMemory: new DescriptorQueue(() => this.#readsMax, this.waits),
    others: new DescriptorQueue(() => this.#readsMax, this.waits),
  }
  readonly #searches = this.#newFixedQueue()
  /** By log directory, so that a disk that hangs does not delay the others. */
  readonly #truncations = new Map<string, DescriptorQueue>()
  readonly #replyBytes: ByteBudget
  readonly #freeBlockBytesMax: number
  /**
   * The open segments, in second-chance eviction order. A segment is `recent` if it was used since it was last checked.
   */
  readonly #open = new Set<OpenableSegment>()
  #indexBytes = 0
  readonly #freeSmall = new FreeList<Buffer>()
  readonly #freeLarge = new FreeList<Buffer>()
  #freeBytes = 0

  constructor({ replyBytes, fileSender = null, descriptors = null, ...limits }: Partial<OpenSegmentsOptions> = {}) {
    this.#limits = { ...DEFAULT_LIMITS, ...limits }
    this.#descriptors = descriptors
    this.ranges = new LentRanges({
      sender: fileSender,
      rangesMax: this.#limits.filesMax * RANGES_SHARE,
      areDescriptorsScarce: () => this.#areDescriptorsScarce(),
    })
    this.#replyBytes = replyBytes ?? new ByteBudget('replies', REPLY_BYTES_DEFAULT)
    this.#freeBlockBytesMax = Math.min(this.#limits.freeBlockBytesMax, this.#replyBytes.bytesMax / FREE_BLOCKS_DIVISOR)
    assert(this.#limits.filesMax >= 1, 'The limit must allow at least one open segment')
  }

  get fileCount(): number {
    return this.#open.size
  }
  get filesMax(): number {
    return this.#limits.filesMax
  }
  /** The total index memory of all open segments, as measured at each segment's last use. */
  get indexBytes(): number {
    return this.#indexBytes
  }

  /**
   * Runs a read. It must open its files before its first `await`, because the next read waits only if those were
   * scarce.
   */
  admitRead<T>(read: () => Promise<T>, whenFull: WhenFull = 'exceed'): Promise<T> {
    return this.#reads[whenFull === 'wait' ? 'waitingForMemory' : 'others'].run(read)
  }

  get #readsMax(): number {
    return this.#areDescriptorsScarce() ? SCARCE_READS_MAX : Number.POSITIVE_INFINITY
  }

  /** Runs a search by timestamp. */
  admitSearch<T>(search: () => Promise<T>): Promise<T> {
    return this.#searches.run(search)
  }

  admitTruncation<T>(logDirectory: string, truncate: () => Promise<T>): Promise<T> {
    return getOrInsert(this.#truncations, logDirectory, () => this.#newFixedQueue()).run(truncate)
  }

  /**
   * For operations that open their files later, when it is too late to wait. The reserve of descriptors covers them.
   */
  #newFixedQueue(): DescriptorQueue {
    return new DescriptorQueue(() => FIXED_QUEUE.countMin + this.#limits.filesMax * FIXED_QUEUE.share, this.waits)
  }

  /** Whether files in use have exceeded the limit, or hold scarce descriptors. */
  #areDescriptorsScarce(): boolean {
    this.#forgetClosedFiles()
    return this.#scarceFiles.size > 0 || this.#open.size > this.#limits.filesMax
  }

  #forgetClosedFiles(): void {
    for (const file of this.#scarceFiles) if (file.descriptor === null) this.#scarceFiles.delete(file)
  }

  /** Loads and pins a segment; `release` unpins it. */
  async acquire(segment: OpenableSegment, indexIntervalBytes: number): Promise<void> {
    segment.pin()
    try {
      await segment.load(indexIntervalBytes)
      this.#countIndexes(segment)
      this.#evict(segment)
    } catch (error) {
      segment.unpin()
      throw error
    }
  }

  release(segment: OpenableSegment): void {
    segment.unpin()
    this.#evict(null)
  }

  /** Like `Disk.open`. If the process is out of file descriptors, closes some unused segments and retries. */
  openFile(disk: Disk, path: string, options?: { create?: boolean; readOnly?: boolean }): DiskFile {
    const file = this.retryOnFdExhaustion(() => disk.open(path, options))
    if (file.descriptor != null && this.#descriptors?.isScarce(file.descriptor)) {
      this.#forgetClosedFiles()
      this.#scarceFiles.add(file)
    }
    return file
  }

  /** Runs a function that opens files. If the process is out of file descriptors, closes some segments and retries. */
  retryOnFdExhaustion<T>(run: () => T): T {
    try {
      return run()
    } catch (error) {
      if (!isShortOfFiles(error) || !this.freeDescriptors()) throw error
      return run()
    }
  }

  /** Called by a segment that has opened its file. */
  opened(segment: OpenableSegment, file: DiskFile): void {
    this.#open.add(segment)
    this.#countIndexes(segment)
    if (this.#scarceFiles.has(file)) {
      this.#scarceSegments.add(segment)
      this.freeDescriptors()
    }
    this.#evict(segment)
  }

  /** Called by a segment that has closed its file. */
  closed(segment: OpenableSegment): void {
    this.#open.delete(segment)
    this.#scarceSegments.delete(segment)
    this.#indexBytes -= segment.countedIndexBytes
    segment.countedIndexBytes = 0
  }

  /**
   * Unloads the segments that were not used since the last call, and frees the pooled blocks that stayed unused. `soon`
   * may spread the work over several event loop iterations.
   */
  unloadIdle(soon: (act: () => void) => void = (act) => act()): void {
    for (const segment of this.#open) {
      this.#countIndexes(segment)
      if (segment.recent) segment.recent = false
      else if (!segment.isPinned) soon(() => this.#unloadUnlessUsed(segment))
    }
    for (const block of [...this.#freeSmall.takeIdle(), ...this.#freeLarge.takeIdle()]) {
      this.#freeBytes -= block.length
      freeBuffer(block)
    }
  }

  #unloadUnlessUsed(segment: OpenableSegment): void {
    if (this.#open.has(segment) && !segment.recent && !segment.isPinned && !segment.isInJournal) segment.unload()
  }

  /**
   * Returns a block of at least `bytes`. The block is charged to the response budget before it is allocated, and stays
   * charged until `giveBlock`. Returns null if the budget is exhausted and the reader chose to skip.
   */
  takeBlock(bytes: number, whenFull: 'exceed'): Buffer
  takeBlock(bytes: number, whenFull: WhenFull): Buffer | null | Promise<Buffer>
  takeBlock(bytes: number, whenFull: WhenFull): Buffer | null | Promise<Buffer> {
    const size = blockBytes(bytes)
    if (whenFull === 'exceed') this.#replyBytes.takeNow(size)
    else if (!this.#replyBytes.tryTake(size)) return whenFull === 'skip' ? null : this.#blockLater(size)
    return this.#block(size)
  }

  #blockLater(size: number): Promise<Buffer> {
    const { promise, resolve } = deferred<Buffer>()
    this.#replyBytes.take(size, () => resolve(this.#block(size)))
    return promise
  }

  #block(size: number): Buffer {
    if (size > LARGE_BLOCK_BYTES) return Buffer.allocUnsafeSlow(size)
    const block = this.#freeBlocks(size).take()
    if (block === undefined) return Buffer.allocUnsafeSlow(size)
    this.#freeBytes -= size
    return block
  }

  giveBlock(block: Buffer): void {
    const size = block.length
    if (size > LARGE_BLOCK_BYTES || this.#freeBytes + size > this.#freeBlockBytesMax) {
      freeBuffer(block)
    } else {
      this.#freeBytes += size
      this.#freeBlocks(size).give(block)
    }
    this.#replyBytes.give(size)
  }

  #freeBlocks(size: number): FreeList<Buffer> {
    return size === SMALL_BLOCK_BYTES ? this.#freeSmall : this.#freeLarge
  }

  /** Checks the byte accounting, for tests. O(open segments). */
  verify(): void {
    let indexBytes = 0
    for (const { countedIndexBytes } of this.#open) indexBytes += countedIndexBytes
    assert(indexBytes === this.#indexBytes, 'The tracked index memory must match that of the open segments')
    const freeBytes = this.#freeSmall.count * SMALL_BLOCK_BYTES + this.#freeLarge.count * LARGE_BLOCK_BYTES
    assert(freeBytes === this.#freeBytes, 'The tracked size of the free blocks must match their actual size')
  }

  #countIndexes(segment: OpenableSegment): void {
    const bytes = segment.indexMemoryBytes
    this.#indexBytes += bytes - segment.countedIndexBytes
    segment.countedIndexBytes = bytes
  }

  /**
   * Unloads segments until the limits are met. Visits each segment at most twice: first to clear `recent`, then to
   * unload it.
   */
  #evict(exempt: OpenableSegment | null): void {
    for (const segment of this.#scarceSegments) {
      if (segment !== exempt && !segment.isPinned) this.#unload(segment, 'descriptors')
    }
    // V8 keeps deleted entries in a Set for a while, and even the first step of an iteration skips all of them.
    if (!this.#isFull()) return
    let visitsLeft = this.#open.size * 2
    for (const segment of this.#open) {
      if (!this.#isFull() || visitsLeft-- === 0) return
      this.#evictOrSecondChance(segment, exempt)
    }
  }

  #isFull(): boolean {
    return this.#open.size > this.#limits.filesMax || this.#indexBytes > this.#limits.indexBytesMax
  }

  #evictOrSecondChance(segment: OpenableSegment, exempt: OpenableSegment | null): void {
    if (segment !== exempt && !segment.recent && !segment.isPinned) {
      this.#unload(segment, this.#open.size > this.#limits.filesMax ? 'count' : 'index_memory')
      return
    }
    segment.recent = false
    this.#open.delete(segment)
    this.#open.add(segment)
  }

  /** Closes some unused segments to free file descriptors. Returns whether any were closed. */
  freeDescriptors(): boolean {
    let closed = 0
    for (const segment of this.#open) {
      if (closed === CLOSED_WHEN_SCARCE) break
      if (segment.isPinned) continue
      this.#unload(segment, 'descriptors')
      closed++
    }
    return closed > 0
  }

  #unload(segment: OpenableSegment, reason: keyof OpenSegments['evictions']): void {
    this.evictions[reason].add()
    segment.unload()
  }
}

function blockBytes(wantedBytes: number): number {
  if (wantedBytes > LARGE_BLOCK_BYTES) return wantedBytes
  return wantedBytes <= SMALL_BLOCK_BYTES ? SMALL_BLOCK_BYTES : LARGE_BLOCK_BYTES
}

function isShortOfFiles(error: unknown): boolean {
  return error instanceof DiskError && (error.code === 'EMFILE' || error.code === 'ENFILE')
}
