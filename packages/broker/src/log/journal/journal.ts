/**
 * Owns the journal of one log directory. A log that has to make a few new batches durable gives them to the journal, which writes those
 * of all logs together and syncs them at once. So `acks=all` costs one sync, however many partitions have new records. The logs write
 * their own files as without a journal, and sync them later. After a crash the journal restores what these files lack, before any log
 * is opened (restore-log.ts).
 *
 * The journal does not always pay: sync-choice.ts says when a log syncs its own file instead. Such a log does not wait until the journal has
 * synced its last batches.
 *
 * Bounds: when a file of the journal is full or a minute old, it ends, and the logs with batches in it settle: they sync their own files,
 * a few at a time (journal-files.ts). While there are `FILES_MAX` files, the journal takes no more batches, and each log syncs its own
 * files. So a journal stays small, and a start short.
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
import type { WithProbes } from '../../probes/probes.ts'
import { isDiskFull } from '../log-errors.ts'
import { GroupWriter } from './group-writer.ts'
import {
  FILES_MAX,
  type GatheredBatches,
  JournalFiles,
  type JournalFilesOptions,
  type Settle,
} from './journal-files.ts'
import { GroupBuffer, type JournaledRange } from './journal-format.ts'
import { type ChoiceLimits, SyncChoice } from './sync-choice.ts'

/** With more bytes, the next file begins. */
const FILE_BYTES_MAX = 16 * 1024 * 1024
/** After this time the logs settle and the file is removed, so that deleted records do not stay in it. */
const FILE_MS_MAX = 60_000
/** A larger group would delay all logs for the sake of one. */
const GROUP_BYTES_MAX = 8 * 1024 * 1024

/** For tests. */
export interface JournalLimits extends ChoiceLimits {
  /** Default: `FILE_BYTES_MAX`. */
  readonly fileBytesMax?: number
  /** Default: `FILE_MS_MAX`. */
  readonly fileMsMax?: number
}

export interface JournalOptions extends WithProbes, JournalFilesOptions, JournalLimits {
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
  readonly groups: GroupWriter
  readonly key: Buffer
  readonly begunMs: number
}

export class Journal {
  readonly choice: SyncChoice
  readonly #options: JournalOptions
  readonly #files: JournalFiles
  readonly #fileBytesMax: number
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
  #isSyncing = false
  /** The journal is the faster way for a log of the next group. */
  #isFaster = false
  #groupNumber = 0
  #isOn: boolean

  private constructor(options: JournalOptions) {
    this.#options = options
    this.#files = new JournalFiles(options)
    this.#fileBytesMax = options.fileBytesMax ?? FILE_BYTES_MAX
    this.choice = new SyncChoice(options)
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

  /**
   * Whether a log whose round begins with so many new bytes should write them twice, rather than sync its own file. `unsettledBytes` of
   * the log are durable in the journal alone.
   */
  isWorth(bytes: number, unsettledBytes = 0): boolean {
    const state = { unsettledBytes, groupBytes: this.#group.bytes, isSyncing: this.#isSyncing }
    if (this.#isOn && this.choice.isJournalFaster(bytes, state) && this.#isReady()) {
      this.#isFaster = true
      return true
    }
    return this.choice.isWorthSharing(bytes, this.#next !== null)
  }

  /** Whether a file has room for the next group. If not, one begins meanwhile: a log's own sync takes less time than that. */
  #isReady(): boolean {
    if (!this.#isCurrentFull) return true
    if (this.#writing === null && !this.#isFull) this.#work(this.#beginFile())
    return false
  }

  /**
   * Takes a copy of the batches. Resolves to true when they are durable, and to false if the log has to sync its own files. Null if the
   * journal takes nothing now, which means the same.
   */
  append(range: JournaledRange, parts: readonly Buffer[], settle: Settle): Promise<boolean> | null {
    if (!this.#isOn || this.#group.bytes + range.bytes > GROUP_BYTES_MAX || this.#isFull) return null
    if (this.#options.probes?.buggify('journal.append-refused')) return null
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
    return this.#current === null || this.#current.groups.isFull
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
    this.#options.probes?.reach('journal.forgetting')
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

  /** Called regularly. */
  checkFiles(): void {
    this.#lookForFiles()
    const { clock, fileMsMax = FILE_MS_MAX } = this.#options
    const isOld = this.#current !== null && clock.monotonicMs() - this.#current.begunMs >= fileMsMax
    // An earlier file is still needed by a log that has failed. Each further file would bring the journal closer to `FILES_MAX`.
    if (isOld && this.#files.count === 1) void this.#empty().catch(() => {})
  }

  /**
   * If a file was removed while the broker runs, the logs settle, and the journal goes on with another one: a loss of
   * power would take what was in the lost file alone.
   */
  #lookForFiles(): void {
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
    this.#work(this.#writeNext(this.#next))
  }

  /** The next group waits for this work on the files. */
  #work(work: Promise<unknown>): void {
    this.#writing = work.then(() => {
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
    if (this.#isFaster || !this.choice.areOwnSyncsBetter(this.#gathered.size, this.#group.bytes)) return false
    return this.#gathered.values().every((batches) => batches !== null)
  }

  /** False if the disk takes no file. */
  async #beginFile(): Promise<boolean> {
    // A full journal still takes what has to be forgotten.
    if (this.#current !== null && (!this.#isCurrentFull || this.#files.count >= FILES_MAX)) return true
    this.#endFile()
    try {
      const { path, key } = await this.#files.begin()
      const begunMs = this.#options.clock.monotonicMs()
      this.#current = { groups: new GroupWriter(this.#options.disk.open(path), this.#fileBytesMax), key, begunMs }
      this.#options.probes?.reach('journal.file-begun')
      return true
    } catch (error) {
      this.#failed(error)
      return false
    }
  }

  #endFile(): void {
    this.#isFileOver = false
    this.#current?.groups.file.close()
    this.#current = null
    this.#files.end()
  }

  async #writeGroup(): Promise<boolean> {
    assert(this.#current !== null, 'A file is open')
    const { groups, key } = this.#current
    const { bytes } = this.#group
    try {
      groups.write(this.#group.seal({ key, number: this.#groupNumber }))
      this.#groupNumber++
    } catch (error) {
      this.#failed(error)
      return this.#refuse()
    }
    for (const [name, batches] of this.#gathered) this.#files.note(name, batches)
    this.#options.probes?.reach('journal.group-written')
    const renewed = this.#renewed
    this.#clear()
    try {
      await this.#sync(groups.file, bytes)
      for (const name of renewed) this.#files.noteOld(name, false)
      return true
    } catch (error) {
      this.#failed(error)
      if (isDiskFull(error)) {
        // The group would look like damage if the disk has lost it, and later ones follow.
        groups.takeBack()
        this.#groupNumber--
      }
      return false
    }
  }

  async #sync(file: DiskFile, bytes: number): Promise<void> {
    const timed = this.choice.time('journal', bytes)
    this.#isSyncing = true
    try {
      await this.#options.syncs.syncAtOnce(file)
      timed?.()
    } finally {
      this.#isSyncing = false
    }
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
    if (isDiskFull(error) || !this.#isOn) return
    this.#isOn = false
    const { logger, directory } = this.#options
    logger.error(
      'The journal of a log directory has failed: until the next start each partition syncs its own files, which takes longer. Look at the disk',
      { directory, error },
    )
    void this.#empty().catch(() => {})
  }
}
