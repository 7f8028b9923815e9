/**
 * Lets a burst of fsyncs in one log directory share syncs of the whole file system, as a group commit. Thousands of
 * logs cause such a burst when they are recovered or closed together. Callers wait for each step as they do for an
 * fsync, so their order of writes holds.
 *
 * Invariant: a request succeeds without its own fsync only if a sync of its file system began after the request, no
 * writeback on that file system has failed since the broker opened its logs, and the file has no earlier writeback
 * error. In any doubt, it gets its fsync.
 */
import { type Deferred, deferred } from '../deferred.ts'
import type { Clock } from '../time/clock.ts'
import type { Timers } from '../time/timers.ts'
import { withTimeout } from '../time/with-timeout.ts'
import { DiskError } from './disk.ts'
import type { FileSystemSync, SyncVerdict } from './file-system-sync.ts'

export interface SharedSyncLimits {
  /** A request belongs to a burst if at least this many paths are waiting to become durable. */
  readonly pendingMin: number
  /** Sharing begins with this request of a burst. A smaller burst ends sooner with fsyncs. */
  readonly burstMin: number
  /** A smaller group gets fsyncs, because the sync costs several flushes. */
  readonly groupMin: number
  /**
   * A sync also writes the pages of other programs. The syncs of a burst may together take this much longer than the
   * fsyncs that they replace. After that, the group gets its fsyncs.
   */
  readonly waitMsMax: number
}

const DEFAULT_LIMITS: SharedSyncLimits = { pendingMin: 16, burstMin: 128, groupMin: 8, waitMsMax: 2000 }
/** A burst ends this long after its last request or group. */
const BURST_GAP_MS_MAX = 1000
/**
 * The time that the fsyncs of a group would take: some turns of a busy event loop, and a flush of a rented disk for
 * each path.
 */
const FSYNCS_MS = { group: 100, path: 1 }
/** Nothing is shared for this multiple of `waitMsMax` after a group has waited in vain. */
const PAUSE_FACTORS = { overdue: 30, declined: 0.5 }

export interface SharedSyncsOptions {
  readonly fileSystem: FileSystemSync
  readonly clock: Clock
  readonly timers: Timers
  /**
   * Whether the broker serves clients. Nothing is shared then, because all fsyncs would queue behind the pages of other
   * programs.
   */
  readonly isServing?: () => boolean
  readonly limits?: SharedSyncLimits | undefined
}

/** The directory's queue of fsyncs. */
interface Host {
  /** Resolves when the requests that are about to be made have been made. */
  readonly gathered: () => Promise<void>
  /** Called before and after the check of a successful sync. */
  readonly onStarted: () => void
  readonly onEnded: (verdicts: readonly SyncVerdict[]) => void
}

export class SharedSyncs {
  readonly #options: SharedSyncsOptions
  readonly #limits: SharedSyncLimits
  readonly #host: Host
  /** The paths that wait for a group or an fsync. */
  readonly #pending = new Set<string>()
  #burstCount = 0
  #burstEndMs = Number.NEGATIVE_INFINITY
  /** By how much the syncs of this burst have been slower than fsyncs. */
  #lostMs = 0
  #pauseEndMs = Number.NEGATIVE_INFINITY
  #nextGroup = new Map<string, Deferred<SyncVerdict>>()
  #isRunning = false
  /** Whether a sync is in progress that no group waits for any more. */
  #isOverdue = false

  constructor(options: SharedSyncsOptions, host: Host) {
    this.#options = options
    this.#limits = options.limits ?? DEFAULT_LIMITS
    this.#host = host
  }

  /**
   * Makes the file or directory durable, with the next group or else with `fsync`. `prepare` is called before it joins
   * a group. Rejects with DiskError.
   */
  async sync(path: string, fsync: () => Promise<void>, prepare?: () => void): Promise<void> {
    this.#pending.add(path)
    try {
      const verdict = this.#countRequest() && this.#isAvailable ? await this.#join(path, prepare) : 'unknown'
      if (verdict === 'failed') throw new DiskError(`Cannot sync "${path}": an earlier write has failed`, 'EIO')
      if (verdict === 'unknown') await fsync()
    } finally {
      this.#pending.delete(path)
    }
  }

  get #isAvailable(): boolean {
    const { fileSystem, clock, isServing } = this.#options
    return !isServing?.() && fileSystem.isUsable && !this.#isOverdue && clock.monotonicMs() >= this.#pauseEndMs
  }

  /** Returns whether a burst is in progress that is large enough to share. */
  #countRequest(): boolean {
    if (this.#options.clock.monotonicMs() > this.#burstEndMs && !this.#isRunning) {
      this.#burstCount = 0
      this.#lostMs = 0
    }
    if (this.#pending.size >= this.#limits.pendingMin) {
      this.#burstCount++
      this.#prolongBurst()
    }
    return this.#burstCount >= this.#limits.burstMin
  }

  #prolongBurst(): void {
    this.#burstEndMs = this.#options.clock.monotonicMs() + BURST_GAP_MS_MAX
  }

  #join(path: string, prepare?: () => void): Promise<SyncVerdict> {
    prepare?.()
    const verdict = this.#nextGroup.get(path) ?? deferred<SyncVerdict>()
    this.#nextGroup.set(path, verdict)
    if (!this.#isRunning) void this.#runGroups()
    return verdict.promise
  }

  async #runGroups(): Promise<void> {
    this.#isRunning = true
    while (this.#nextGroup.size > 0) {
      await this.#host.gathered()
      const group = this.#nextGroup
      this.#nextGroup = new Map()
      const isShared = this.#isAvailable && group.size >= this.#limits.groupMin
      const verdicts = isShared ? await this.#syncGroup(group) : []
      if (group.size >= this.#limits.pendingMin) this.#prolongBurst()
      for (const [index, { resolve }] of [...group.values()].entries()) resolve(verdicts[index] ?? 'unknown')
    }
    this.#isRunning = false
  }

  /** Returns no verdicts if the sync has not succeeded. */
  async #syncGroup(group: ReadonlyMap<string, unknown>): Promise<readonly SyncVerdict[]> {
    if (!(await this.#syncInTime(group.size))) {
      const pauseMs = this.#limits.waitMsMax * (this.#isOverdue ? PAUSE_FACTORS.overdue : PAUSE_FACTORS.declined)
      this.#pauseEndMs = this.#options.clock.monotonicMs() + pauseMs
      return []
    }
    this.#host.onStarted()
    // The check consumes errors, so it has no timeout.
    const verdicts = await this.#options.fileSystem.check([...group.keys()])
    this.#host.onEnded(verdicts)
    return verdicts
  }

  async #syncInTime(fileCount: number): Promise<boolean> {
    const { fileSystem, timers, clock } = this.#options
    const { waitMsMax } = this.#limits
    const startMs = clock.monotonicMs()
    const savedMs = FSYNCS_MS.group + fileCount * FSYNCS_MS.path
    const syncing = fileSystem.sync(fileCount)
    const onTimeout = (): boolean => {
      this.#isOverdue = true
      void syncing.then(() => {
        this.#isOverdue = false
      })
      return false
    }
    const timeoutMs = Math.max(0, waitMsMax - Math.max(0, this.#lostMs - savedMs))
    const isSynced = await withTimeout(() => syncing, { timers, timeoutMs, onTimeout })
    if (isSynced) this.#lostMs = Math.max(0, this.#lostMs + clock.monotonicMs() - startMs - savedMs)
    return isSynced
  }
}
