/**
 * Handles termination signals: the first SIGINT or SIGTERM starts a graceful shutdown. If the user sends the same
 * signal again, the system kills the process immediately, even if the event loop is blocked.
 *
 * A signal may arrive twice at the same time: the terminal sends it to both npm and its child process, and npm forwards
 * it to the child again.
 *
 * Windows has no SIGTERM. There Node raises SIGBREAK for Ctrl+Break, which service wrappers can send, and SIGHUP when
 * the console window is closed, a few seconds before Windows kills the process.
 */
import type { Timers } from '../time/timers.ts'

/** A second signal within this time is treated as a duplicate of the first. */
const DUPLICATE_SIGNAL_MS = 1000

/** The exit codes that a shell reports for processes killed by a signal. */
export const SIGNAL_EXIT_CODES = { SIGHUP: 129, SIGINT: 130, SIGTERM: 143, SIGBREAK: 149 } as const

export type TerminationSignal = keyof typeof SIGNAL_EXIT_CODES

/** The members of `process` that are needed here. */
export interface SignalledProcess {
  readonly platform?: string
  on(signal: TerminationSignal, listener: () => void): unknown
  off(signal: TerminationSignal, listener: () => void): unknown
}

/** Calls `end` once, on the first termination signal. */
export function onTerminationSignal(
  end: (signal: TerminationSignal) => void,
  { process, timers }: { readonly process: SignalledProcess; readonly timers: Pick<Timers, 'after'> },
): void {
  let isSignalled = false
  const ofWindows = process.platform === 'win32' ? (['SIGBREAK', 'SIGHUP'] as const) : []
  for (const signal of ['SIGINT', 'SIGTERM', ...ofWindows] as const) {
    const heed = (): void => {
      if (isSignalled) return
      isSignalled = true
      timers.after(DUPLICATE_SIGNAL_MS, () => process.off(signal, heed))
      end(signal)
    }
    process.on(signal, heed)
  }
}
