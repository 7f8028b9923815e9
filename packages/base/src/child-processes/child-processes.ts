/**
 * The interface for child processes that run an Ottla module and exchange messages with this process. It is used for
 * components that need their own event loop, heap and file descriptors, and whose crash must not take down this
 * process.
 *
 * The child's module calls `parentChannel` at its top level.
 */
export interface ChildProcesses {
  /** Starts a process that runs the module. Its output goes to standard error. `ps` and `top` show the label. */
  start(module: URL, label: string): ChildProcess
}

export interface ChildProcess {
  /** The process id, or undefined if the process could not be started. */
  readonly pid: number | undefined
  readonly channel: MessageChannel
  /**
   * Resolves with a description of the exit, once the process has exited and its last message has been read. Never
   * rejects.
   */
  readonly ended: Promise<string>
  /** Kills the process immediately. */
  kill(): void
}

/** An ordered, message-oriented channel between two processes. */
export interface MessageChannel {
  /** Sends a JSON copy of the message. Does nothing if the other process has exited. */
  post(message: unknown): void
  /** Registers the message handler. Messages that arrive before this call are queued. */
  listen(onMessage: (message: unknown) => void): void
}

/** The channel to the process that started this one. */
export interface ParentChannel extends MessageChannel {
  /** Sends a final message and closes the channel, so that this process can exit. */
  end(message: unknown): void
}
