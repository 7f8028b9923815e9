/**
 * Copies the files of a log into another directory while the log is in use. replica-moves.ts decides when.
 *
 * Each pass copies what has changed since the previous pass. The files of a sealed segment are unchanged if their size
 * and modification time are, and compaction has not replaced the segment, which may preserve both. A segment file that
 * has grown is continued, unless the log was truncated or the segment was replaced; any other change restarts the file.
 * The remaining files, such as the indexes of the active segment, are small, and are copied only by the last pass. That
 * pass runs after the log has been closed, so the result does not depend on what happened during the earlier passes.
 *
 * Crash rule: nothing in the destination is trusted after a restart. The first pass overwrites it.
 */
import { firstIndex } from '@ottla/base'
import { type Disk, DiskError, type DiskFile, type FileStat, type SyncQueue } from '@ottla/base/disk'
import type { Timers } from '@ottla/base/time'
import { fileName, LOG_SUFFIX, type Log, SEGMENT_MARKER_PREFIX } from '@ottla/storage'

/**
 * The number of bytes that are copied and fsynced at a time. The fsyncs of producers wait for whatever the disk is
 * writing.
 */
const CHUNK_BYTES_MAX = 1024 * 1024
/**
 * Matches the files that do not belong to the log, or only to its place in this log directory. Without its
 * `.incarnation` file, the copy never receives the entries of the old directory's journal, which a closed log does not
 * need.
 */
const NOT_COPIED = /\.(deleted|cleaned|tmp|incarnation)$|^\.ottla_created_after_/
const SEGMENT_FILE = /^(\d{20})\.([a-z]+)$/

export interface LogCopyOptions {
  readonly disk: Disk
  readonly syncs: SyncQueue
  readonly timers: Timers
  /** The directory that receives the files. */
  readonly path: string
}

export interface PassOptions {
  /** Aborts the pass, which then rejects with the signal's reason and writes nothing more. */
  readonly signal: AbortSignal
  /** Called before each write. May delay the pass, or reject to end it. */
  readonly beforeWrite: (bytes: number) => Promise<void>
}

/** A file whose copy is durable. */
interface CopiedFile {
  /** The state of the source file before it was copied. */
  readonly stat: FileStat
  readonly wasSealed: boolean
  /** The segment that a `.log` file belonged to. */
  readonly segment: object | undefined
  /** The segment whose base offset is in the file's name. */
  readonly owner: object | undefined
  /** The value of `Log.truncations`; null during a truncation, when the file may not have been truncated yet. */
  readonly truncations: number | null
}

export class LogCopy {
  /** All batches below this offset have been copied. */
  endOffset = 0
  readonly #options: LogCopyOptions
  readonly #files = new Map<string, CopiedFile>()
  /** The bytes written to a file that is not in `#files` yet. */
  #partialBytes = 0

  constructor(options: LogCopyOptions) {
    this.#options = options
  }

  get path(): string {
    return this.#options.path
  }

  /** The size of the copied segments. */
  get bytes(): number {
    return this.#files.values().reduce((sum, { stat, segment }) => sum + (segment ? stat.size : 0), this.#partialBytes)
  }

  /** The size of the batches that the next pass has to copy. */
  remainingBytes(log: Log): number {
    return log.retainedSegments.reduce((sum, segment) => {
      const copied = this.#files.get(fileName(segment.baseOffset, LOG_SUFFIX))
      return sum + segment.bytes - prefixBytes(copied, { segment, truncations: log.truncations })
    }, 0)
  }

  /** Copies the segments of an open log. Rejects with DiskError. */
  async catchUp(log: Log, options: PassOptions): Promise<void> {
    await this.#pass(log, { ...options, isLast: false })
  }

  /**
   * Completes the copy of a closed log. When the promise resolves, the copy is durable and equal to the log. Rejects
   * with DiskError.
   */
  async finish(log: Log, options: PassOptions): Promise<void> {
    await this.#pass(log, { ...options, isLast: true })
    for (const { baseOffset, bytes } of log.retainedSegments) {
      const name = fileName(baseOffset, LOG_SUFFIX)
      if (this.#files.get(name)?.stat.size === bytes) continue
      throw new DiskError(
        `Cannot copy "${log.directory}/${name}": the file is missing, or does not have ${bytes} bytes`,
        'EIO',
      )
    }
  }

  async #pass(log: Log, options: PassOptions & { readonly isLast: boolean }): Promise<void> {
    const { disk, timers, path } = this.#options
    const entries = disk.list(log.directory).filter(({ name }) => !NOT_COPIED.test(name))
    const nested = entries.find(({ isDirectory }) => isDirectory)
    if (nested) throw new DiskError(`Cannot copy "${log.directory}/${nested.name}": it is a directory`, 'EISDIR')
    const names = new Set(entries.map(({ name }) => name))
    for (const { name } of disk.list(path)) if (!names.has(name)) await this.#remove(name, options)
    for (const name of names) {
      // Requests wait for the last pass, because the log is closed.
      await timers.scheduler.pace(options.isLast ? 'requests' : 'background')
      options.signal.throwIfAborted()
      await this.#update(log, { ...options, name })
    }
  }

  /** Brings the copy of one file up to date. */
  async #update(log: Log, options: PassOptions & { readonly isLast: boolean; readonly name: string }): Promise<void> {
    const { name, isLast } = options
    const { disk } = this.#options
    const [, digits, kind] = SEGMENT_FILE.exec(name) ?? []
    const baseOffset = Number(digits)
    const wasSealed = baseOffset < log.activeBaseOffset || name.startsWith(SEGMENT_MARKER_PREFIX)
    if (!isLast && !wasSealed && kind !== 'log') return
    const stat = disk.stat(`${log.directory}/${name}`)
    if (stat === null) return await this.#remove(name, options)
    const before = this.#files.get(name)
    const segments = digits === undefined ? [] : log.retainedSegments
    const index = firstIndex((at) => segments[at]!.baseOffset >= baseOffset, { to: segments.length })
    const owner = segments[index]?.baseOffset === baseOffset ? segments[index] : undefined
    const segment = kind === 'log' ? owner : undefined
    const endOffset = segments[index + 1]?.baseOffset ?? log.writtenOffset
    const truncations = log.changes.isTruncating ? null : log.truncations
    const isSame = before?.stat.size === stat.size && before.stat.modifiedNs === stat.modifiedNs
    if (!(isSame && before.owner === owner && before.wasSealed && wasSealed)) {
      const from = segment === undefined ? 0 : prefixBytes(before, { segment, truncations })
      if (!(await this.#copy(log, { ...options, from, to: stat.size }))) return
      // Retention may take the age of a segment from its modification time.
      disk.setModified(`${this.path}/${name}`, stat.modifiedMs)
    }
    this.#files.set(name, { stat, wasSealed, segment, owner, truncations })
    if (segment !== undefined) this.endOffset = endOffset
  }

  /**
   * Copies a range of a file. Returns false if the file has shrunk meanwhile, in which case the next pass starts it
   * again.
   */
  async #copy(log: Log, options: PassOptions & { name: string; from: number; to: number }): Promise<boolean> {
    const { name, from, signal } = options
    const { disk, path } = this.#options
    const source = disk.open(`${log.directory}/${name}`, { readOnly: true })
    let target: DiskFile | null = null
    try {
      if (from === 0) await this.#remove(name, { signal })
      this.#files.delete(name)
      target = disk.open(`${path}/${name}`, { create: from === 0 })
      return await this.#transfer({ source, target }, options)
    } finally {
      this.#partialBytes = 0
      source.close()
      target?.close()
    }
  }

  async #transfer(
    { source, target }: { source: DiskFile; target: DiskFile },
    { from, to, signal, beforeWrite }: PassOptions & { from: number; to: number },
  ): Promise<boolean> {
    const { syncs } = this.#options
    const buffer = Buffer.allocUnsafe(Math.min(CHUNK_BYTES_MAX, Math.max(0, to - from)))
    let position = from
    while (position < to) {
      const chunk = buffer.subarray(0, Math.min(buffer.length, to - position))
      this.#partialBytes = position
      await beforeWrite(chunk.length)
      if ((await source.read(chunk, position)) < chunk.length) return false
      signal.throwIfAborted()
      target.write(chunk, position)
      position += chunk.length
      if (position < to) await syncs.sync(target)
    }
    await syncs.sync(target)
    signal.throwIfAborted()
    return position === to
  }

  async #remove(name: string, { signal }: Pick<PassOptions, 'signal'>): Promise<void> {
    this.#files.delete(name)
    await this.#options.disk.removeTree(`${this.path}/${name}`)
    signal.throwIfAborted()
  }
}

/** The size of the copy if it is known to be a prefix of the segment, and otherwise 0. */
function prefixBytes(
  copied: CopiedFile | undefined,
  { segment, truncations }: Pick<CopiedFile, 'segment' | 'truncations'>,
): number {
  if (copied === undefined || truncations === null) return 0
  return copied.segment === segment && copied.truncations === truncations ? copied.stat.size : 0
}
