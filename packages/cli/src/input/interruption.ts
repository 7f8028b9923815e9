/** Stops reading an unbounded input, such as a terminal or a pipe, when the user interrupts the command. */
import { deferred } from '@ottla/base'

/** Throws the signal's abort reason when the signal aborts. */
export async function* untilAborted<T>(source: AsyncIterable<T>, signal: AbortSignal): AsyncGenerator<T> {
  signal.throwIfAborted()
  const interrupted = deferred<never>()
  interrupted.promise.catch(() => {})
  const abort = (): void => interrupted.reject(signal.reason)
  signal.addEventListener('abort', abort, { once: true })
  const items = source[Symbol.asyncIterator]()
  try {
    for (;;) {
      const { done, value } = await Promise.race([items.next(), interrupted.promise])
      if (done === true) return
      yield value
    }
  } finally {
    signal.removeEventListener('abort', abort)
  }
}
