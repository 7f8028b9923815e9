/**
 * Schedules a broker's durability operations in the thread pool: fsyncs of files, fsyncs of directories, and
 * replacements of small files. The owner of a file must wait for its fsync before closing it. Thousands of logs may be
 * queued, so their files are opened only when their fsync begins (`syncUnopened`).
 *
 * Only one fsync of a file or directory runs at a time, and all requests that arrive meanwhile share the next one.
 * Files are served in request order, so a slow or busy file delays the others by at most one fsync.
 *
 * Each log directory has its own concurrency limit, because it may be on a separate disk. So a slow disk delays neither
 * the files of other directories nor the event loop.
 *
 * After `shareBursts`, one sync of the file system may stand in for many fsyncs (shared-syncs.ts), of the logs that
 * `allowSharing`.
 */
import { dirname } from 'node:path'
import { assert } from '../assert.ts'
import { BoundedQueue } from '../bounded-queue.ts'
import { Counter } from '../counters.ts'
import { type Deferred, deferred } from '../deferred.ts'
import type { Clock } from '../time/clock.ts'
import { nextTurn } from '../time/timers.ts'
import { type Disk, DiskError, type DiskFile } from './disk.ts'
import { SharedSyncs, type SharedSyncsOptions } from './shared-syncs.ts'

/**
 * The default limit on concurrent fsyncs. The remainder of libuv's 16 threads stays available for reading old records
 * and deleting files.
 */
const SYNC_CONCURRENCY_DEFAULT = 12

/** The queue capacity. It is never reached in practice: a log has only a few files and its directory in the queue. */
const WAITING_MAX = 2 ** 20

/**
 * Live counts of the fsyncs on one disk. An fsync ends when it succeeds or fails, so the difference is the number in
 * flight.
 */
export interface SyncProgress {
  readonly started: number
  readonly ended: number
}

/**
 * Live totals of the successful fsyncs of single files and directories on one disk. The time excludes the wait in the
 * queue.
 */
export interface SyncTimes {
  readonly count: number
  readonly totalMs: number
}

interface SyncQueueOptions {
  /** It is divided among the directories, and each directory gets at least 1. */
  readonly concurrency?: number
  /** By default all files share one queue. */
  readonly directories?: readonly string[]
  /** Without a clock, `SyncTimes.totalMs` stays 0. */
  readonly clock?: Pick<Clock, 'monotonicMs'>
}

/** A file that was opened for one fsync. */
export interface SyncedFile {
  readonly file: DiskFile
  /** Called when the fsync has ended, even if it failed. */
  readonly release: () => void
}

/** A queue entry, which represents the fsyncs of one file or directory, or one rename. */
interface Task {
  /** The open file, the path of the directory, or a symbol for a task that no other request shares. */
  readonly key: DiskFile | string | symbol
  readonly run: () => Promise<void>
  readonly lane: Lane
  running: boolean
  /** The promise that is shared by all requests that arrive before the task's next run starts. */
  next: Deferred<void> | null
}

/** The fsync queue of one log directory. */
interface Lane {
  readonly directory: string
  readonly waiting: BoundedQueue<Task>
  /** Low-priority tasks, which run one at a time when no other task is waiting. */
  readonly background: BoundedQueue<Task>
  isInBackground: boolean
  running: number
  readonly progress: { started: number; ended: number }
  readonly times: { count: number; totalMs: number }
  shared: SharedSyncs | null
  /** The latest rename of a log that allows sharing, until it has ended. */
  lastRename: Promise<void> | null
}

export class SyncQueue {
  /**
   * Counters of requests, successful fsyncs and failed fsyncs. The difference between requests and fsyncs is the number
   * saved by coalescing.
   */
  readonly requests = new Counter()
  readonly syncs = new Counter()
  readonly failures = new Counter()
  readonly #disk: Disk
  readonly #clock: Pick<Clock, 'monotonicMs'>
  /** The maximum number of concurrent tasks per directory. */
  readonly #concurrency: number
  readonly #tasks = new Map<Task['key'], Task>()
  readonly #lanes: readonly Lane[]
  /** The files that are being replaced. */
  readonly #replacing = new Set<string>()
  /** The number of undisposed calls of `allowSharing`, by directory. */
  readonly #sharing = new Map<string, number>()

  constructor(disk: Disk, options: SyncQueueOptions = {}) {
    const { concurrency = SYNC_CONCURRENCY_DEFAULT, directories = [''] } = options
    assert(concurrency >= 1 && directories.length >= 1, `Invalid fsync concurrency ${concurrency}`)
    this.#disk = disk
    this.#clock = options.clock ?? { monotonicMs: () => 0 }
    this.#concurrency = Math.max(1, Math.floor(concurrency / directories.length))
    this.#lanes = directories.map((directory) => {
      const queue = () => new BoundedQueue<Task>({ lengthMax: WAITING_MAX })
      const progress = { started: 0, ended: 0 }
      return {
        directory,
        waiting: queue(),
        background: queue(),
        isInBackground: false,
        running: 0,
        progress,
        times: { count: 0, totalMs: 0 },
        shared: null,
        lastRename: null,
      }
    })
  }

  /** Lets bursts of fsyncs in this directory share syncs of its file system, each of which counts as one fsync. */
  shareBursts(directory: string, options: SharedSyncsOptions): void {
    const lane = this.#laneOf(directory)
    lane.shared = new SharedSyncs(options, {
      gathered: async () => {
        await nextTurn(options.timers)
        if (lane.lastRename === null) return
        // Each queued rename is followed by an fsync of its directory.
        await lane.lastRename.catch(() => {})
        await nextTurn(options.timers)
      },
      onStarted: () => void lane.progress.started++,
      onEnded: (verdicts) => {
        lane.progress.ended++
        this.syncs.add()
        this.failures.add(verdicts.filter((verdict) => verdict === 'failed').length)
      },
    })
  }

  /**
   * Until the result is disposed, requests for one log's directory and its files may wait for a sync of the file
   * system. That can take much longer than an fsync, so it is only for logs that are being created, recovered or
   * closed.
   */
  allowSharing(directory: string): Disposable {
    const add = (change: number): void => {
      const count = (this.#sharing.get(directory) ?? 0) + change
      if (count === 0) this.#sharing.delete(directory)
      else this.#sharing.set(directory, count)
    }
    add(1)
    return { [Symbol.dispose]: () => add(-1) }
  }

  #mayShare(path: string): boolean {
    return this.#sharing.size > 0 && (this.#sharing.has(path) || this.#sharing.has(dirname(path)))
  }

  /** The number of files and directories that are waiting for an fsync, excluding those queued by `syncNamesLater`. */
  get waitingFiles(): number {
    return this.#lanes.reduce((sum, { waiting }) => sum + waiting.length, 0)
  }

  get runningSyncs(): number {
    return this.#lanes.reduce((sum, { running }) => sum + running, 0)
  }

  /** The progress of the fsyncs and renames in one of the directories. */
  progressOf(directory: string): SyncProgress {
    return this.#laneOf(directory).progress
  }

  timesOf(directory: string): SyncTimes {
    return this.#laneOf(directory).times
  }

  /**
   * Counts an operation that bypasses the queue in the progress of its directory, so that a hang is noticed. Returns
   * `operation`.
   */
  track(path: string, operation: Promise<void>): Promise<void> {
    const { progress } = this.#laneOf(path)
    const end = (): void => void progress.ended++
    progress.started++
    operation.then(end, end)
    return operation
  }

  /**
   * Resolves when a sync that started after this call has completed, which covers all earlier writes. If the sync
   * fails, all requests that share it reject with its DiskError.
   */
  sync(file: DiskFile): Promise<void> {
    return this.#countedSync(file, file.path, () => file.sync())
  }

  /**
   * Like `sync`, but the file holds no descriptor while it waits: `open` is called when the fsync begins, and returns
   * null if none is needed any more. Requests are not shared, so the caller must request one fsync of a file at a time.
   *
   * `open` is not called if a sync of the file system covers the file.
   */
  syncUnopened(path: string, open: () => SyncedFile | null): Promise<void> {
    this.requests.add()
    return this.#sharedOr(path, () => this.#openAndSync(path, open))
  }

  /** See `SharedSyncs.sync`. */
  #sharedOr(path: string, fsync: () => Promise<void>, prepare?: () => void): Promise<void> {
    if (!this.#mayShare(path)) return fsync()
    return this.#laneOf(path).shared?.sync(path, fsync, prepare) ?? fsync()
  }

  #openAndSync(path: string, open: () => SyncedFile | null): Promise<void> {
    return this.#request(Symbol(path), path, async () => {
      const opened = open()
      if (opened === null) return
      try {
        await this.#counted(path, () => opened.file.sync())()
      } finally {
        opened.release()
      }
    })
  }

  /**
   * Like `sync`, but bypasses the queue, for a file that many other files depend on. The caller must request one fsync
   * at a time.
   */
  async syncAtOnce(file: DiskFile): Promise<void> {
    this.requests.add()
    await this.track(file.path, this.#counted(file.path, () => file.sync())())
  }

  /** Like `sync`, for a directory: covers all entries that were created, renamed or removed before the call. */
  syncNames(directory: string): Promise<void> {
    return this.#countedSync(directory, directory, () => this.#disk.syncNames(directory))
  }

  /**
   * Like `syncNames`, but at low priority: runs only when no other task is waiting, one directory at a time. Does
   * nothing if `isNeeded` returns false by then. It may always share a sync of the file system.
   */
  syncNamesLater(directory: string, isNeeded: () => boolean): Promise<void> {
    using _ = this.allowSharing(directory)
    return this.#sharedOr(directory, () => this.#syncInBackground(directory, isNeeded))
  }

  #syncInBackground(directory: string, isNeeded: () => boolean): Promise<void> {
    const lane = this.#laneOf(directory)
    const sync = this.#counted(directory, () => this.#disk.syncNames(directory))
    const run = async (): Promise<void> => {
      if (!isNeeded()) return
      lane.isInBackground = true
      await sync().finally(() => {
        lane.isInBackground = false
      })
    }
    const next = deferred<void>()
    const task = { key: Symbol(directory), run, lane, running: false, next }
    assert(lane.background.push(task), `More than ${WAITING_MAX} directories are queued for fsync`)
    this.#startNext(lane)
    return next.promise
  }

  /**
   * Replaces a small file durably and atomically: writes `path.tmp`, fsyncs it, renames it and fsyncs the directory.
   * After a crash the file has the old or the new content, never a mixture. Rejects with DiskError, in which case the
   * file may have either content.
   *
   * The caller must not replace the same file concurrently.
   */
  async replaceFile(path: string, content: Uint8Array): Promise<void> {
    await this.replaceUnsyncedName(path, content)
    await this.syncNames(dirname(path))
  }

  /** Like `replaceFile`, but the caller fsyncs the directory, together with its other changes. */
  async replaceUnsyncedName(path: string, content: Uint8Array): Promise<void> {
    assert(!this.#replacing.has(path), `"${path}" is already being replaced`)
    this.#replacing.add(path)
    const temporary = `${path}.tmp`
    const write = (): SyncedFile => this.#writeNew(temporary, content)
    const fsync = (): Promise<void> => this.#openAndSync(temporary, write)
    this.requests.add()
    try {
      await this.#sharedOr(temporary, fsync, () => write().release())
      await this.#rename(temporary, path)
    } catch (error) {
      // After a failed sync the kernel may treat the lost pages as clean. Remove the file, so that the next attempt
      // uses a new one.
      this.#tryRemove(temporary)
      throw error
    } finally {
      this.#replacing.delete(path)
    }
  }

  #rename(from: string, to: string): Promise<void> {
    const renaming = this.#request(Symbol(from), to, () => this.#disk.replaceName(from, to))
    if (!this.#mayShare(to)) return renaming
    const lane = this.#laneOf(to)
    lane.lastRename = renaming
    return renaming.finally(() => {
      if (lane.lastRename === renaming) lane.lastRename = null
    })
  }

  #writeNew(path: string, content: Uint8Array): SyncedFile {
    const file = this.#disk.open(path, { create: true })
    try {
      // ext4 starts the writeback of a truncated file when it is closed, which would be on the event loop.
      if (file.size() > 0) file.truncate(0)
      file.write(content, 0)
    } catch (error) {
      file.close()
      throw error
    }
    return { file, release: () => file.close() }
  }

  #tryRemove(path: string): void {
    try {
      this.#disk.remove(path)
    } catch (error) {
      // Ignore a failed removal, which may have the same cause as the failed replacement. The caller receives the
      // original error.
      if (!(error instanceof DiskError)) throw error
    }
  }

  #countedSync(key: DiskFile | string, path: string, sync: () => Promise<void>): Promise<void> {
    this.requests.add()
    return this.#sharedOr(path, () => this.#request(key, path, this.#counted(path, sync)))
  }

  #counted(path: string, sync: () => Promise<void>): () => Promise<void> {
    return async () => {
      try {
        const startMs = this.#clock.monotonicMs()
        await sync()
        this.syncs.add()
        const { times } = this.#laneOf(path)
        times.count++
        times.totalMs += this.#clock.monotonicMs() - startMs
      } catch (error) {
        this.failures.add()
        throw error
      }
    }
  }

  /**
   * Resolves when a call of `run` that started after this request has completed. Requests with the same key share that
   * call.
   */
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

  /** Returns the queue for a path. A path outside all log directories uses the queue of the first directory. */
  #laneOf(path: string): Lane {
    const [first] = this.#lanes
    if (this.#lanes.length === 1) return first!
    return this.#lanes.find(({ directory }) => path === directory || path.startsWith(`${directory}/`)) ?? first!
  }

  #enqueue(task: Task): void {
    assert(task.lane.waiting.push(task), `More than ${WAITING_MAX} files are queued for fsync`)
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
    assert(current !== null && !task.running, 'A sync task must not be started twice')
    task.next = null
    task.running = true
    task.lane.running++
    task.lane.progress.started++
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
    task.lane.progress.ended++
    if (task.next !== null) this.#enqueue(task)
    else this.#tasks.delete(task.key)
    this.#startNext(task.lane)
  }
}
