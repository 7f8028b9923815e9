/**
 * Owns the journal of one log directory. A log that has to make a few new batches durable gives them to the journal, which writes those
 * of all logs together and syncs them at once. So `acks=all` costs one sync, however many partitions have new records. The logs write
 * their own files as without a journal, and sync them later. After a crash the journal restores what these files lack, before any log
 * is opened (restore-log.ts).
 *
 * If the disk can sync the own files of all logs that have new batches at the same time, the journal leaves them to it. That takes no
 * longer, and nothing is written twice. Such logs do not wait until the journal has synced its last batches. The more bytes they have, the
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
import type { Timers } from '@ottla/base/time/timers.ts'
import {
  FILES_MAX,
  type GatheredBatches,
  JournalFiles,
  type JournalFilesOptions,
  type Settle,
} from './journal-files.ts'
import { GroupBuffer, type JournaledRange } from './journal-format.ts'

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
  readonly timers: Timers
  /** Whether it takes batches. Otherwise it only restores what an earlier process has left. */
  readonly isOn: boolean
  /** The logs were closed in order after the last entry, so the journal tells nothing about them. */
  readonly isNeedless: boolean
  /** A version that knows no journal has used the logs after the last entry, and has not closed them. */
  readonly isStale?: boolean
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
  /** The file that is written to, its key, and where the next group begins. */
  #current: { readonly file: DiskFile; readonly key: Buffer; position: number } | null = null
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
    // `#isNeedless` would usually come to the same result, but only after the batches were copied.
    const logs = 1 + this.#dueLogs
    if (this.#next === null && logs <= this.#ownSyncsMax && syncs.turnsFor(logs, directory) <= 1) return false
    if (bytes <= this.#rangeBytesMax) return true
    return bytes <= BUSY_RANGE_BYTES_MAX && syncs.turnsFor(1, directory) > BUSY_TURNS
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
      this.#current = { file: this.#options.disk.open(path), key, position: 0 }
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
    try {
      const bytes = this.#group.seal({ key: current.key, number: this.#groupNumber })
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
      await this.#options.syncs.syncAtOnce(current.file)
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

  /** The next group is empty. */
  #clear(): void {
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
