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
