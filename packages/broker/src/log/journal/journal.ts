/**
 * Owns the journal of one log directory. A log that has to make a few new batches durable gives them to the journal, which writes those
 * of all logs together and syncs them at once. So `acks=all` costs one sync, however many partitions have new records. The logs write
 * their own files as without a journal, and sync them later. After a crash the journal restores what these files lack, before any log
 * is opened (restore-log.ts).
 *
 * Small groups overwrite zeros that an earlier sync has made durable, so their sync commits no metadata of the file system. Where that is
 * measured to be faster than the sync of a segment (sync-times.ts), even a single log gives its few batches to the journal.
 *
 * Otherwise the journal leaves logs to their own syncs, if the disk can do all of these at the same time. That takes no longer, and nothing
 * is written twice. Such logs do not wait until the journal has synced its last batches. The more bytes they have, the
 * longer the syncs may take. A log with many new bytes always syncs its own file, unless many others wait for that: see `isWorth`.
 *
 * Bounds: when a file of the journal is full, the next one begins, and the logs with batches in earlier files settle: they sync their
 * own files, a few at a time (journal-files.ts). While there are `FILES_MAX` files, the journal takes no more batches, and each log
 * syncs its own files. So a journal stays small, and a start short.
 *
 * Before a log is cut, compacted, or begun anew in a directory of the same name, the journal forgets its batches, durably. Otherwise a
 * crash would bring them back. The first batches of a log since it was opened forget what is older: recovery may have cut the log, and
 * then old batches that do not fit would hide the new ones.
 *
 * After a failed sync nobody knows what the file holds. The journal takes nothing more until the next start, and all logs settle. If
 * the disk is full, the logs sync their own files, and the next batches try the journal again.
 */
import { assert } from '@ottla/base/assert.ts'
import { type Deferred, deferred } from '@ottla/base/deferred.ts'
import { DiskError, type DiskFile } from '@ottla/base/disk/disk.ts'
import type { Clock } from '@ottla/base/time/clock.ts'
import type { Timers } from '@ottla/base/time/timers.ts'
import {
  FILES_MAX,
  type GatheredBatches,
  JournalFiles,
  type JournalFilesOptions,
  type Settle,
} from './journal-files.ts'
import { BLOCK_BYTES, GroupBuffer, type JournaledRange } from './journal-format.ts'
import { SyncTimes } from './sync-times.ts'

/** With more bytes, the next file begins. */
const FILE_BYTES_MAX = 16 * 1024 * 1024
/** The sync of a larger range costs less than writing it twice. */
const RANGE_BYTES_MAX = 20 * 1024
/**
 * The same while many files wait for a sync. Logs that have gathered much meanwhile would otherwise stay with their own syncs, and these
 * slow.
 */
const BUSY_RANGE_BYTES_MAX = 64 * 1024
/** Many files wait if a log would get its own sync only after so many times the duration of one. */
const BUSY_TURNS = 8
/** For so many bytes that need not be written twice a log waits for the duration of one more sync. */
const TURN_BYTES = 8 * 1024
/** A larger group would delay all logs for the sake of one. */
const GROUP_BYTES_MAX = 8 * 1024 * 1024
/** For a larger group, zeros would cost more than the commit of metadata that they save. */
const SMALL_GROUP_BYTES_MAX = 32 * 1024
/** A file gets this share of its size as zeros at once: 256 KiB. The group that is synced with them waits longer. */
const FILLS_OF_FILE = 64
const FULL_CODES: ReadonlySet<string> = new Set(['ENOSPC', 'EDQUOT'])

/** For tests. */
export interface JournalLimits {
  /** Default: `FILE_BYTES_MAX`. */
  readonly fileBytesMax?: number
  /** How many logs at one time may sync their own files. Default: any number, while the disk is not busy. */
  readonly ownSyncsMax?: number
  /** Default: `RANGE_BYTES_MAX`. */
  readonly rangeBytesMax?: number
}

export interface JournalOptions extends JournalFilesOptions, JournalLimits {
  readonly clock: Clock
  readonly timers: Timers
  /** Whether it takes batches. Otherwise it only restores what an earlier process has left. */
  readonly isOn: boolean
  /** The logs were closed in order after the last entry, so the journal tells nothing about them. */
  readonly isNeedless: boolean
  /** A version that knows no journal has used the logs after the last entry, and has not closed them. */
  readonly isStale?: boolean
}

/** The file that is written to. */
interface CurrentFile {
  readonly file: DiskFile
  readonly key: Buffer
  /** Where the next group begins. */
  position: number
  /** Where the zeros end that were written last. */
  filledTo: number
}

export class Journal {
  readonly #options: JournalOptions
  readonly #files: JournalFiles
  readonly #fileBytesMax: number
  readonly #ownSyncsMax: number
  readonly #rangeBytesMax: number
  /** The entries of the next group. */
  readonly #group = new GroupBuffer()
  /** The logs that have them. Null: the log has no batches among them. */
  #gathered = new Map<string, GatheredBatches | null>()
  /** The logs whose old entries it forgets. */
  #renewed: string[] = []
  /** Resolves when the next group is written: to true if it is durable. */
  #next: Deferred<boolean> | null = null
  #writing: Promise<void> | null = null
  /** The next group begins another file. */
  #isFileOver = false
  #current: CurrentFile | null = null
  #zeros: Buffer | null = null
  readonly #times = new SyncTimes()
  #isSyncing = false
  /** The journal is the faster way for a log of the next group. */
  #isFaster = false
  #groupNumber = 0
  /** The logs whose next round of syncing is due and has not begun. */
  #dueLogs = 0
  #isOn: boolean

  private constructor(options: JournalOptions) {
    this.#options = options
    this.#files = new JournalFiles(options)
    this.#fileBytesMax = options.fileBytesMax ?? FILE_BYTES_MAX
    this.#ownSyncsMax = options.ownSyncsMax ?? Number.POSITIVE_INFINITY
    this.#rangeBytesMax = options.rangeBytesMax ?? RANGE_BYTES_MAX
    this.#isOn = options.isOn
  }

  /**
   * The files of all logs have what was acknowledged. Rejects with DiskError if the journal of the last process cannot be read, or cannot
   * be removed though it is needless.
   */
  static async open(options: JournalOptions): Promise<Journal> {
    const journal = new Journal(options)
    if (options.isStale) journal.#files.giveUp()
    else if (!options.isNeedless) journal.#groupNumber = (await journal.#files.restore()) ?? 0
    const removed = journal.#files.removeOld()
    // Files that tell of the logs as they are can stay, and the next log that settles removes them.
    await (options.isNeedless || options.isStale ? removed : removed.catch(() => {}))
    // If such a log is cut, the journal of its new log directory forgets the batches, and this one would bring them back.
    await Promise.all(journal.#files.moved.map((name) => journal.forget(name)))
    return journal
  }

  /** Whether a start would find nothing to restore. */
  get isEmpty(): boolean {
    return this.#files.count === 0
  }

  /** The next round of a log has become due, or is not due any more. */
  noteDue(isDue: boolean): void {
    this.#dueLogs += isDue ? 1 : -1
    assert(this.#dueLogs >= 0, 'A round is due before it begins')
  }

  /** Whether a log whose round begins with so many new bytes should write them twice, rather than sync its own file. */
  isWorth(bytes: number): boolean {
    const { syncs, directory } = this.#options
    const logs = 1 + this.#dueLogs
    if (this.#isSmall(bytes, logs) && this.#times.choose(this.#isSyncing) === 'journal') {
      this.#isFaster = true
      return true
    }
    // `#isNeedless` would usually come to the same result, but only after the batches were copied.
    if (this.#next === null && logs <= this.#ownSyncsMax && syncs.turnsFor(logs, directory) <= 1) return false
    if (bytes <= this.#rangeBytesMax) return true
    return bytes <= BUSY_RANGE_BYTES_MAX && syncs.turnsFor(1, directory) > BUSY_TURNS
  }

  /** Whether the next group stays small if so many logs add so many bytes each. */
  #isSmall(bytes: number, logs: number): boolean {
    return bytes <= this.#rangeBytesMax && this.#group.bytes + logs * bytes <= SMALL_GROUP_BYTES_MAX
  }

  /** A log begins to sync its own file for so many new bytes. It calls the result, if there is one, when the sync has succeeded. */
  timeOwnSync(bytes: number): (() => void) | null {
    if (bytes > this.#rangeBytesMax) return null
    const { clock } = this.#options
    const startedMs = clock.monotonicMs()
    return () => this.#times.note('own file', clock.monotonicMs() - startedMs)
  }

  /**
   * Takes a copy of the batches. Resolves to true when they are durable, and to false if the log has to sync its own files. Null if the
   * journal takes nothing now, which means the same.
   */
  append(range: JournaledRange, parts: readonly Buffer[], settle: Settle): Promise<boolean> | null {
    if (!this.#isOn || this.#group.bytes + range.bytes > GROUP_BYTES_MAX || this.#isFull) return null
    if (this.#files.areOld(range.name)) {
      this.#group.addForget(range.name, Number.MAX_SAFE_INTEGER)
      this.#renewed.push(range.name)
    }
    this.#group.addBatches(range, parts)
    this.#gathered.set(range.name, { settle, segment: range.segment })
    return this.#written()
  }

  /** Logs that have failed, or were never opened, and need files of the journal until they are open or deleted. */
  get stuckCount(): number {
    return this.#files.stuck.length
  }

  get #isFull(): boolean {
    return this.#files.count >= FILES_MAX && this.#isCurrentFull
  }
  get #isCurrentFull(): boolean {
    return this.#current === null || this.#current.position >= this.#fileBytesMax
  }

  /** The own files of the log have everything, durably; or nobody needs it any more. */
  settled(name: string): void {
    this.#files.settled(name)
  }

  /**
   * From now on no crash brings back the batches of this log, or those of its segments that begin below an offset. Their segments are
   * settled. Durable when it resolves. Rejects with DiskError.
   */
  async forget(name: string, below = Number.MAX_SAFE_INTEGER): Promise<void> {
    if (!this.#files.has(name, below)) return
    // Also where it takes no batches: a log that has failed may need the files for long.
    this.#group.addForget(name, below)
    if (!this.#gathered.has(name)) this.#gathered.set(name, null)
    if (await this.#written()) return this.#files.forgotten(name, below)
    await this.#empty()
    if (!this.#files.has(name, below)) return
    const { directory } = this.#options
    throw new DiskError(`Cannot remove the journal in "${directory}": a log that has failed needs it`, 'EBUSY')
  }

  /**
   * Called before a log is opened from its files. If it has failed, they are restored as at the start. Returns the base offset of its last
   * segment if the file of that was synced since, and so was its name; otherwise null. Rejects with DiskError.
   */
  async restore(name: string): Promise<number | null> {
    const durableSegment = await this.#files.restoreOne(name)
    this.#files.noteOld(name, true)
    return durableSegment
  }

  /**
   * Called regularly. If a file was removed while the broker runs, the logs settle, and the journal goes on with another one: a loss of
   * power would take what was in the lost file alone.
   */
  lookForFiles(): void {
    if (!this.#files.findLost()) return
    const { logger, directory } = this.#options
    logger.error(
      'A file of the journal was removed while the broker runs: the partitions sync their own files now, which have all records. Let nothing remove files from the log directory',
      { directory },
    )
    void this.#empty().catch(() => {})
  }

  /** Called when all logs are closed. The files stay if a log needs them. Rejects with DiskError. */
  async close(): Promise<void> {
    this.#isOn = false
    while (this.#writing !== null) await this.#writing
    await this.#empty()
    await this.#files.idle()
  }

  /** Makes the logs settle, and removes all files that no log needs then. Rejects with DiskError. */
  async #empty(): Promise<void> {
    this.#isFileOver = true
    if (this.#writing === null) this.#endFile()
    else await this.#writing
    await this.#files.empty()
  }

  #written(): Promise<boolean> {
    if (this.#next === null) {
      this.#next = deferred()
      // All logs with new batches in this turn of the event loop come into the same group.
      this.#options.timers.soon(this.#write)
    }
    return this.#next.promise
  }

  /** What comes while a group is written and synced makes up the next one, unless its logs are better off without a wait. */
  readonly #write = (): void => {
    if (this.#next !== null && this.#isNeedless) this.#leave()
    if (this.#next === null || this.#writing !== null) return
    this.#writing = this.#writeNext(this.#next).then(() => {
      this.#writing = null
      if (this.#isFileOver) this.#endFile()
      this.#write()
    })
  }

  async #writeNext(written: Deferred<boolean>): Promise<void> {
    const isBegun = await this.#beginFile()
    // The logs have left meanwhile, as the disk had room again. Those that came since make up the next group.
    if (this.#next !== written) return
    this.#next = null
    written.resolve(isBegun ? await this.#writeGroup() : this.#refuse())
  }

  /** The logs of the next group sync their own files. */
  #leave(): void {
    this.#next?.resolve(this.#refuse())
    this.#next = null
  }

  /** Whether the logs of the next group are better off with their own syncs. */
  get #isNeedless(): boolean {
    if (this.#isFaster) return false
    const { syncs, directory } = this.#options
    const { size } = this.#gathered
    const turnsMax = 1 + Math.floor(this.#group.bytes / size / TURN_BYTES)
    if (size > this.#ownSyncsMax || syncs.turnsFor(size, directory) > turnsMax) return false
    return this.#gathered.values().every((batches) => batches !== null)
  }

  /** False if the disk takes no file. */
  async #beginFile(): Promise<boolean> {
    // A full journal still takes what has to be forgotten.
    if (this.#current !== null && (!this.#isCurrentFull || this.#files.count >= FILES_MAX)) return true
    this.#endFile()
    try {
      const { path, key } = await this.#files.begin()
      this.#current = { file: this.#options.disk.open(path), key, position: 0, filledTo: 0 }
      return true
    } catch (error) {
      this.#failed(error)
      return false
    }
  }

  #endFile(): void {
    this.#isFileOver = false
    this.#current?.file.close()
    this.#current = null
    this.#files.end()
  }

  async #writeGroup(): Promise<boolean> {
    const current = this.#current
    assert(current !== null, 'A file is open')
    const { position } = current
    const isSmall = this.#group.bytes <= SMALL_GROUP_BYTES_MAX
    try {
      const bytes = this.#group.seal({ key: current.key, number: this.#groupNumber })
      if (isSmall) this.#fill(current, position + bytes.length)
      current.file.write(bytes, position)
      current.position += bytes.length
      this.#groupNumber++
    } catch (error) {
      this.#failed(error)
      return this.#refuse()
    }
    for (const [name, batches] of this.#gathered) this.#files.note(name, batches)
    const renewed = this.#renewed
    this.#clear()
    try {
      await this.#sync(current.file, isSmall)
      for (const name of renewed) this.#files.noteOld(name, false)
      return true
    } catch (error) {
      this.#failed(error)
      if (isFull(error)) {
        // The next group takes the place of this one, which would look like damage if the disk has lost it.
        current.position = position
        this.#groupNumber--
      }
      return false
    }
  }

  /** Writes zeros behind a group that ends at `from`, unless there are some. Throws DiskError. */
  #fill(current: CurrentFile, from: number): void {
    if (from < current.filledTo || from >= this.#fileBytesMax) return
    this.#zeros ??= Buffer.alloc(
      Math.max(2, Math.floor(this.#fileBytesMax / FILLS_OF_FILE / BLOCK_BYTES)) * BLOCK_BYTES,
    )
    const zeros = this.#zeros.subarray(0, this.#fileBytesMax - from)
    current.filledTo = from + zeros.length
    try {
      current.file.write(zeros, from)
    } catch (error) {
      // The group may fit all the same.
      if (!isFull(error)) throw error
    }
  }

  async #sync(file: DiskFile, isTimed: boolean): Promise<void> {
    const { clock, syncs } = this.#options
    const startedMs = clock.monotonicMs()
    this.#isSyncing = true
    try {
      await syncs.syncAtOnce(file)
    } finally {
      this.#isSyncing = false
    }
    if (isTimed) this.#times.note('journal', clock.monotonicMs() - startedMs)
  }

  /** The next group is empty. */
  #clear(): void {
    this.#isFaster = false
    this.#group.clear()
    this.#gathered = new Map()
    this.#renewed = []
  }

  #refuse(): false {
    this.#clear()
    return false
  }

  #failed(error: unknown): void {
    if (!(error instanceof DiskError)) throw error
    if (isFull(error) || !this.#isOn) return
    this.#isOn = false
    const { logger, directory } = this.#options
    logger.error(
      'The journal of a log directory has failed: until the next start each partition syncs its own files, which takes longer. Look at the disk',
      { directory, error },
    )
    void this.#empty().catch(() => {})
  }
}

function isFull(error: unknown): boolean {
  return error instanceof DiskError && FULL_CODES.has(error.code)
}
