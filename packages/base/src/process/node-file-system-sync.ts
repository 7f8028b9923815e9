/**
 * Implements FileSystemSync with a thread (syncfs-thread.ts), which runs only while it is needed. syncfs(2) reports the
 * writeback errors since its descriptor was opened, each of them once. So the descriptor is opened before the logs are
 * written, and the first failure is final.
 */
import { dirname } from 'node:path'
import { assert } from '../assert.ts'
import { type Deferred, deferred } from '../deferred.ts'
import type { Disk, DiskFile } from '../disk/disk.ts'
import type { FileSystemSync, SyncVerdict } from '../disk/file-system-sync.ts'
import type { Logger } from '../logging/logger.ts'
import type { BackgroundThread, BackgroundThreads } from '../threads/background-thread.ts'
import { errorMessageOf } from '../thrown.ts'
import type { Timer, Timers } from '../time/timers.ts'

/** An idle thread ends after this time, which frees its memory. */
const IDLE_MS_MAX = 10_000

export interface SyncfsTarget {
  readonly descriptor: number
  readonly anchorPath: string
}

export type SyncfsRequest =
  { readonly type: 'sync'; readonly fileCount: number } | { readonly type: 'check'; readonly paths: readonly string[] }

export type SyncfsOutcome = 'synced' | 'declined' | 'failed'

interface Ports {
  readonly disk: Disk
  readonly threads: BackgroundThreads
  readonly timers: Timers
  readonly logger: Logger
}

export class NodeFileSystemSync implements FileSystemSync {
  readonly #anchorPath: string
  readonly #ports: Ports
  readonly #anchor: DiskFile | null = null
  #thread: BackgroundThread | null = null
  #response: Deferred<unknown> | null = null
  #idleTimer: Timer | null = null
  #isEnded = false

  /** The anchor is any regular file on the file system. It is not changed, and may be replaced later. */
  constructor(anchorPath: string, ports: Ports) {
    this.#anchorPath = anchorPath
    this.#ports = ports
    try {
      if (process.platform === 'linux') this.#anchor = ports.disk.open(anchorPath, { readOnly: true })
    } catch (error) {
      this.#failed(error)
    }
  }

  get isUsable(): boolean {
    return !this.#isEnded && this.#anchor?.descriptor != null
  }

  async sync(fileCount: number): Promise<boolean> {
    const outcome = (await this.#ask({ type: 'sync', fileCount })) as SyncfsOutcome | null
    if (outcome !== 'failed') return outcome === 'synced'
    this.#isEnded = true
    this.#ports.logger.warn(
      'syncfs has failed, so files are fsynced one by one. Check the disk, unless a system call filter rejects the call',
      { event: 'log-directory.syncfs-failed', directory: dirname(this.#anchorPath) },
    )
    return false
  }

  async check(paths: readonly string[]): Promise<readonly SyncVerdict[]> {
    return ((await this.#ask({ type: 'check', paths })) as SyncVerdict[] | null) ?? paths.map(() => 'unknown')
  }

  /** Resolves to null if the thread has failed. */
  async #ask(request: SyncfsRequest): Promise<unknown> {
    if (!this.isUsable) return null
    assert(this.#response === null, 'Calls of a file system sync must not overlap')
    this.#response = deferred()
    this.#idleTimer?.cancel()
    try {
      this.#thread ??= this.#startThread()
      this.#thread.post(request)
    } catch (error) {
      this.#failed(error)
    }
    const response = await this.#response.promise
    this.#response = null
    this.#idleTimer = this.#ports.timers.after(IDLE_MS_MAX, () => void this.#endThread())
    return response
  }

  #startThread(): BackgroundThread {
    const thread = this.#ports.threads.start(new URL('./syncfs-thread.ts', import.meta.url), {
      data: { descriptor: this.#anchor!.descriptor!, anchorPath: this.#anchorPath } satisfies SyncfsTarget,
      onMessage: (response) => this.#response?.resolve(response),
      onFailure: (error) => this.#failed(error),
    })
    // During a shutdown, the thread's response may be all that the process waits for.
    thread.keepProcess()
    return thread
  }

  async #endThread(): Promise<void> {
    const thread = this.#thread
    this.#thread = null
    this.#idleTimer?.cancel()
    await thread?.[Symbol.asyncDispose]()
  }

  #failed(error: unknown): void {
    this.#isEnded = true
    this.#response?.resolve(null)
    this.#ports.logger.info(`Files are fsynced one by one instead of with syncfs: ${errorMessageOf(error)}`, {
      event: 'log-directory.syncfs-unavailable',
      directory: dirname(this.#anchorPath),
    })
  }

  /** Does not wait for a call in progress, which may be a slow sync that its group has abandoned. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#isEnded = true
    if (this.#response === null) await this.#close()
    else void this.#close()
  }

  /**
   * The call in progress uses the descriptor, and a check may have consumed an error, so the thread must respond first.
   */
  async #close(): Promise<void> {
    await this.#response?.promise
    await this.#endThread()
    this.#anchor?.close()
  }
}
