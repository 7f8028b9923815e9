/**
 * The interface for background threads. A background thread runs until its owner is disposed, and communicates through
 * messages and shared memory. It is for work that must not wait for the event loop, such as renewing a lease. For
 * finite jobs, see threads.ts.
 *
 * The thread's module calls `serveBackgroundThread` at its top level, and does nothing else there.
 */
export interface BackgroundThreads {
  /** Starts a thread that runs the module. The thread does not keep the process alive. */
  start(module: URL, options: BackgroundThreadOptions): BackgroundThread
}

export interface BackgroundThreadOptions {
  /** The initial data. It is copied to the thread, except for SharedArrayBuffers, which are shared. */
  readonly data: unknown
  /**
   * The limit of the thread's heap. A thread that reaches it fails. Node's flag `--max-old-space-size` overrides it.
   */
  readonly heapBytesMax?: number
  /** The thread's environment variables. Default: a copy of the process's current ones. */
  readonly environment?: Readonly<Record<string, string | undefined>>
  readonly onMessage: (message: unknown) => void
  /** Called at most once, if the thread throws or exits unexpectedly. */
  readonly onFailure: (error: Error) => void
}

export interface BackgroundThread extends AsyncDisposable {
  /** Copies the message to the thread. */
  post(message: unknown): void
  /** Keeps the process alive until the thread is disposed. */
  keepProcess(): void
}

/** The API for the code inside the thread. */
export interface BackgroundThreadHost {
  readonly data: unknown
  onMessage: (message: unknown) => void
  post(message: unknown): void
}
