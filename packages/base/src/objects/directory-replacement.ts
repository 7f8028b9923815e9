/**
 * Replaces a file in a shared directory only if it has the expected version. A file system has no atomic
 * compare-and-swap, so all processes take a lock. In Node only SQLite can take such a lock, and SQLite blocks on the
 * file system, so the work runs in a dedicated thread (replacement-thread.ts). A hung file server then blocks only
 * these calls.
 */
import { type Deferred, deferred } from '../deferred.ts'
import type { BackgroundThread, BackgroundThreads } from '../threads/background-thread.ts'

export interface Replacement {
  /** The directory that contains the lock file. */
  readonly locked: string
  readonly path: string
  /** The expected `fileVersion` of the file at `path`, or null to replace any. */
  readonly version: string | null
  /** The path of the replacement file. */
  readonly by: string
}

export interface ReplacementRequest extends Replacement {
  readonly id: number
}

export type ReplacementResponse =
  | { readonly id: number; readonly isReplaced: boolean }
  | { readonly id: number; readonly code: string; readonly message: string }

export function fileVersion(file: { readonly ino: number; readonly mtimeMs: number; readonly size: number }): string {
  return `${file.ino}-${file.mtimeMs}-${file.size}`
}

/**
 * Whether a rename may have failed because its target is open, which Windows does not allow. The thread retries such a
 * rename.
 */
export function isOpenElsewhere(code: string): boolean {
  return process.platform === 'win32' && ['EPERM', 'EBUSY'].includes(code)
}

export class DirectoryReplacement implements AsyncDisposable {
  readonly #threads: BackgroundThreads
  readonly #waiting = new Map<number, Deferred<boolean>>()
  #thread: BackgroundThread | null = null
  #last = 0

  constructor(threads: BackgroundThreads) {
    this.#threads = threads
  }

  /**
   * Replaces the file. Resolves with false if it does not have the expected version. Rejects on a file system error.
   */
  replace(replacement: Replacement): Promise<boolean> {
    const replaced = deferred<boolean>()
    const id = ++this.#last
    this.#waiting.set(id, replaced)
    this.#thread ??= this.#threads.start(new URL('./replacement-thread.ts', import.meta.url), {
      data: null,
      onMessage: (response) => this.#onResponse(response as ReplacementResponse),
      onFailure: (error) => this.#failed(error),
    })
    // Keep the process alive while a replacement is pending.
    this.#thread.keepProcess()
    this.#thread.post({ ...replacement, id } satisfies ReplacementRequest)
    return replaced.promise
  }

  #onResponse(response: ReplacementResponse): void {
    const replaced = this.#waiting.get(response.id)
    this.#waiting.delete(response.id)
    if ('isReplaced' in response) replaced?.resolve(response.isReplaced)
    else replaced?.reject(Object.assign(new Error(response.message), { code: response.code }))
  }

  /** Fails all pending replacements after the thread has exited. The next call starts a new thread. */
  #failed(cause: Error): void {
    this.#thread = null
    const error = new Error(`the file replacement thread exited: ${cause.message}`, { cause })
    for (const replaced of this.#waiting.values()) replaced.reject(Object.assign(error, { code: 'EIO' }))
    this.#waiting.clear()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const ended = this.#thread?.[Symbol.asyncDispose]()
    this.#thread = null
    // Wait for the thread only if it is idle. A thread that hangs in a file system call is abandoned, and terminates
    // with the process.
    if (this.#waiting.size === 0) await ended
  }
}
