/**
 * The port to child processes that run a module of ours and exchange messages with this process. For parts that need an event
 * loop, a heap and open files of their own, and whose crash must not end this process.
 *
 * The module of the child calls `parentChannel` at its top level.
 */
export interface ChildProcesses {
  /** Starts a process that runs the module. What it prints goes to standard error. `ps` and `top` show the label. */
  start(module: URL, label: string): ChildProcess
}

export interface ChildProcess {
  /** Undefined if the process could not be started. */
  readonly pid: number | undefined
  readonly channel: MessageChannel
  /** Resolves when the process has ended and its last message has been read, with how it ended. Never rejects. */
  readonly ended: Promise<string>
  /** Ends the process at once. */
  kill(): void
}

/** Carries messages between two processes: each whole, and in order. */
export interface MessageChannel {
  /** Sends a copy, as JSON. Does nothing when the other process has ended. */
  post(message: unknown): void
  /** Messages that arrive before this is called wait for it. */
  listen(onMessage: (message: unknown) => void): void
}

/** The channel to the process that started this one. */
export interface ParentChannel extends MessageChannel {
  /** Sends a last message and closes the channel, so that this process can end by itself. */
  end(message: unknown): void
}
