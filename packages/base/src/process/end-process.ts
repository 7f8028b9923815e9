/**
 * Exits the process once its work is done.
 *
 * `process.exit` can hang: Node waits for V8's compiler threads, which may in turn wait for a garbage collection on the
 * main thread (nodejs/node issue 54918). `ottla log dump` hung in 3 of 100 runs. So the process preferably exits by
 * letting its event loop drain, which is safe. If something keeps the event loop alive, `process.exit` is called after
 * a delay, when the compiler threads have finished.
 */

/** How long to wait for the remaining handles to close, in ms. */
const LAST_HANDLES_MS = 500

/**
 * Lets the process exit with this code. All output must have been written. Connections that a client leaves open, or an
 * open standard input, delay the exit only briefly.
 */
export function endProcess(exitCode: number): void {
  process.exitCode = exitCode
  setTimeout(() => process.exit(exitCode), LAST_HANDLES_MS).unref()
}
