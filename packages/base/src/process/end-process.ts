/**
 * Owns the end of a process whose work is done.
 *
 * `process.exit` may hang: Node then waits for V8's compiler threads, and one of these may wait for a garbage collection on the
 * main thread (nodejs/node issue 54918). `ottla log dump` hung in 3 of 100 runs. A process whose event loop runs empty ends
 * safely. If something keeps the event loop alive, the compiler threads have finished by the time `process.exit` is called.
 */

/** The time for the last handles to close, in ms. */
const LAST_HANDLES_MS = 500

/**
 * Lets the process exit with this code. All output must have been written. Connections that a client leaves open, or an open standard
 * input, delay the exit only briefly.
 */
export function endProcess(exitCode: number): void {
  process.exitCode = exitCode
  setTimeout(() => process.exit(exitCode), LAST_HANDLES_MS).unref()
}
