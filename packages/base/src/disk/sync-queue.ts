/**
 * Schedules what makes the files of a broker durable, in the thread pool: syncs of files, syncs of the names in a directory, and
 * replacements of small files. Owns no file: before the owner of a file closes it, it waits for its sync.
 *
 * Only one sync of a file or directory runs at a time. All requests that arrive meanwhile share the next sync. Files take turns in
 * the order of their requests. So a slow or busy file delays the others by at most one sync.
 *
 * Each log directory may run its own number of syncs at the same time, because it may be on a disk of its own. So a slow disk
 * delays neither the files of other directories nor the event loop.
 */
import { dirname } from 'node:path'
import { assert } from '../assert.ts'
import { BoundedQueue } from '../bounded-queue.ts'
import { Counter } from '../counters.ts'
import { type Deferred, deferred } from '../deferred.ts'
import { type Disk, DiskError, type DiskFile } from './disk.ts'

/** libuv's thread pool has 16 threads. The others stay free for reads of old records and for deletions. */
export const SYNC_CONCURRENCY_DEFAULT = 12

/** A file or directory is in the queue at most once, and no process can open this many files. */
const WAITING_MAX = 2 ** 20

/** The syncs of one file or directory, or one rename. */
interface Task {
  /** The open file, the path of the directory, or a symbol for a rename. */
  readonly key: DiskFile | string | symbol
  readonly run: () => Promise<void>
  readonly lane: Lane
  running: boolean
  /** Shared by all requests that arrive before the next run starts. */
  next: Deferred<void> | null
}

/** The queue of one log directory. */
interface Lane {
  readonly directory: string
  readonly waiting: BoundedQueue<Task>
  /** Starts one at a time, where nothing else waits. */
  readonly background: BoundedQueue<Task>
  isInBackground: boolean
  running: number
}

export class SyncQueue {
  /** Requests, successful syncs, and failed syncs. Requests minus syncs is the number of syncs saved by sharing. */
  readonly requests = new Counter()
  readonly syncs = new Counter()
  readonly failures = new Counter()
  readonly #disk: Disk
  /** The most tasks of one directory that run at the same time. */
  readonly #concurrency: number
  readonly #tasks = new Map<Task['key'], Task>()
  readonly #lanes: readonly Lane[]
  /** The files that are being replaced. */
  readonly #replacing = new Set<string>()

  /** `concurrency` is for all directories together, but each gets at least 1. Default: one directory for all files. */
  constructor(disk: Disk, options: { concurrency?: number; directories?: readonly string[] } = {}) {
    const { concurrency = SYNC_CONCURRENCY_DEFAULT, directories = [''] } = options
    assert(concurrency >= 1 && directories.length >= 1, `Cannot run ${concurrency} syncs at once`)
    this.#disk = disk
    this.#concurrency = Math.max(1, Math.floor(concurrency / directories.length))
    this.#lanes = directories.map((directory) => {
      const queue = () => new BoundedQueue<Task>({ lengthMax: WAITING_MAX })
      return { directory, waiting: queue(), background: queue(), isInBackground: false, running: 0 }
    })
  }

  /** The number of files and directories that wait for a sync, without those of `syncNamesLater`. */
  get waitingFiles(): number {
    return this.#lanes.reduce((sum, { waiting }) => sum + waiting.length, 0)
  }

  get runningSyncs(): number {
    return this.#lanes.reduce((sum, { running }) => sum + running, 0)
  }

  /**
   * Resolves when a sync that started after this call has ended. It covers all writes before the call. If the sync fails, all
   * requests that share it reject with its DiskError.
   */
  sync(file: DiskFile): Promise<void> {
    return this.#countedSync(file, file.path, () => file.sync())
  }

  /** As `sync`, but before all that waits: for a file that many others depend on. The caller asks for one sync at a time. */
  async syncAtOnce(file: DiskFile): Promise<void> {
    this.requests.add()
    await this.#counted(() => file.sync())()
  }

  /** As `sync`, for the names in a directory: covers all that were created, changed or removed before the call. */
  syncNames(directory: string): Promise<void> {
    return this.#countedSync(directory, directory, () => this.#disk.syncNames(directory))
  }

  /**
   * As `syncNames`, but begins only while nothing else waits, one directory after the other. Does nothing if `isNeeded` is false
   * by then.
   */
  syncNamesLater(directory: string, isNeeded: () => boolean): Promise<void> {
    const lane = this.#laneOf(directory)
    const sync = this.#counted(() => this.#disk.syncNames(directory))
    const run = async (): Promise<void> => {
      if (!isNeeded()) return
      lane.isInBackground = true
      await sync().finally(() => {
        lane.isInBackground = false
      })
    }
    const next = deferred<void>()
    const task = { key: Symbol(directory), run, lane, running: false, next }
    assert(lane.background.push(task), `More than ${WAITING_MAX} directories wait for a sync`)
    this.#startNext(lane)
    return next.promise
  }

  /**
   * Replaces a small file durably and atomically: writes `path.tmp`, syncs it, renames it and syncs the directory. After a crash
   * the file has the old or the new content, never a mixture. Rejects with DiskError: then the file has either of them.
   *
   * The caller does not replace the same file again meanwhile.
   */
  async replaceFile(path: string, content: Uint8Array): Promise<void> {
    await this.replaceUnsyncedName(path, content)
    await this.syncNames(dirname(path))
  }

  /** As `replaceFile`, but the caller syncs the directory, together with other changes of its names. */
  async replaceUnsyncedName(path: string, content: Uint8Array): Promise<void> {
    assert(!this.#replacing.has(path), `"${path}" is replaced once at a time`)
    this.#replacing.add(path)
    const temporary = `${path}.tmp`
    try {
      await this.#writeNew(temporary, content)
      await this.#request(Symbol(temporary), path, () => this.#disk.replaceName(temporary, path))
    } catch (error) {
      // After a failed sync the kernel may treat the lost pages as clean. Remove the file, so that the next attempt uses a new one.
      this.#tryRemove(temporary)
      throw error
    } finally {
      this.#replacing.delete(path)
    }
  }

  async #writeNew(path: string, content: Uint8Array): Promise<void> {
    const file = this.#disk.open(path, { create: true })
    try {
      file.truncate(0)
      file.write(content, 0)
      await this.sync(file)
    } finally {
      file.close()
    }
  }

  #tryRemove(path: string): void {
    try {
      this.#disk.remove(path)
    } catch (error) {
      // It may fail for the same reason as the replacement, whose error the caller gets.
      if (!(error instanceof DiskError)) throw error
    }
  }

  #countedSync(key: DiskFile | string, path: string, sync: () => Promise<void>): Promise<void> {
    this.requests.add()
    return this.#request(key, path, this.#counted(sync))
  }

  #counted(sync: () => Promise<void>): () => Promise<void> {
    return async () => {
      try {
        await sync()
        this.syncs.add()
      } catch (error) {
        this.failures.add()
        throw error
      }
    }
  }

  /** Resolves when `run` was called after this call, and has ended. Requests with the same key share it. */
  #request(key: Task['key'], path: string, run: () => Promise<void>): Promise<void> {
    const task = this.#tasks.get(key) ?? { key, run, lane: this.#laneOf(path), running: false, next: null }
    if (task.next !== null) return task.next.promise
    this.#tasks.set(key, task)
    const next = deferred<void>()
    task.next = next
    if (!task.running) this.#enqueue(task)
    this.#startNext(task.lane)
    return next.promise
  }

  /** A path outside all directories uses the queue of the first. */
  #laneOf(path: string): Lane {
    const [first] = this.#lanes
    if (this.#lanes.length === 1) return first!
    return this.#lanes.find(({ directory }) => path === directory || path.startsWith(`${directory}/`)) ?? first!
  }

  #enqueue(task: Task): void {
    assert(task.lane.waiting.push(task), `More than ${WAITING_MAX} files wait for a sync`)
  }

  #startNext(lane: Lane): void {
    while (lane.running < this.#concurrency) {
      const task = lane.waiting.shift() ?? (lane.isInBackground ? undefined : lane.background.shift())
      if (task === undefined) return
      this.#start(task)
    }
  }

  #start(task: Task): void {
    const current = task.next
    assert(current !== null && !task.running, 'A task has started twice')
    task.next = null
    task.running = true
    task.lane.running++
    task.run().then(
      () => {
        this.#finished(task)
        current.resolve()
      },
      (error) => {
        this.#finished(task)
        current.reject(error)
      },
    )
  }

  #finished(task: Task): void {
    task.running = false
    task.lane.running--
    if (task.next !== null) this.#enqueue(task)
    else this.#tasks.delete(task.key)
    this.#startNext(task.lane)
  }
}
