/**
 * Stops the benchmark after Ctrl-C: it kills the running commands and starts no new ones. The run then unwinds, which
 * stops the brokers and removes their data.
 */
import { onTerminationSignal, SIGNAL_EXIT_CODES, type TerminationSignal } from '@ottla/base/process'
import { systemTimers } from '@ottla/base/time'

export const interruption = new AbortController()

/** The error that signals that the benchmark was interrupted. */
export class InterruptedError extends Error {
  readonly exitCode: number

  constructor(exitCode: number) {
    super('The bench was interrupted')
    this.name = 'InterruptedError'
    this.exitCode = exitCode
  }
}

export function listenForInterruption(): void {
  const end = (signal: TerminationSignal): void => interruption.abort(new InterruptedError(SIGNAL_EXIT_CODES[signal]))
  onTerminationSignal(end, { process, timers: systemTimers })
}
