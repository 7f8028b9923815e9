/**
 * The port to background threads. A background thread runs until its owner is disposed, and uses messages and shared memory. It
 * is for work that must not wait for the event loop, such as keeping a lease alive. threads.ts is for jobs that end.
 *
 * The module of the thread calls `serveBackgroundThread` at its top level, and does nothing else there.
 */
export interface BackgroundThreads {
  /** Starts a thread that runs the module. The thread does not keep the process alive. */
  start(module: URL, options: BackgroundThreadOptions): BackgroundThread
}

export interface BackgroundThreadOptions {
  /** Copied to the thread, except SharedArrayBuffers, which are shared. */
  readonly data: unknown
  readonly onMessage: (message: unknown) => void
  /** The thread has ended by itself: it has thrown this error, or has exited. Called at most once. */
  readonly onFailure: (error: Error) => void
}

export interface BackgroundThread extends AsyncDisposable {
  /** Copies the message to the thread. */
  post(message: unknown): void
  /** From now on the process does not end by itself until the thread is disposed. */
  keepProcess(): void
}

/** What the code inside the thread uses. */
export interface BackgroundThreadHost {
  readonly data: unknown
  onMessage: (message: unknown) => void
  post(message: unknown): void
}
