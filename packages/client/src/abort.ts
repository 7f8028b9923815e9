/** Helpers for functions that take an optional AbortSignal. */
import { deferred } from '@ottla/base'

/** Extracts the signal, to pass it in the options of another call. */
export function abortOf(options: { readonly signal?: AbortSignal }): { signal?: AbortSignal } {
  return options.signal === undefined ? {} : { signal: options.signal }
}

/** Settles like the promise, or rejects with the signal's reason if the signal aborts first. The underlying operation is not cancelled. */
export async function unlessAborted<T>(promise: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (signal === undefined) return await promise
  // The promise may reject after the caller has stopped waiting, which must not cause an unhandled rejection.
  promise.catch(() => {})
  signal.throwIfAborted()
  const aborted = deferred<never>()
  const abort = (): void => aborted.reject(signal.reason)
  signal.addEventListener('abort', abort, { once: true })
  try {
    return await Promise.race([promise, aborted.promise])
  } finally {
    signal.removeEventListener('abort', abort)
  }
}
