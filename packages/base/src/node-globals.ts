/**
 * The globals of Node that a test environment such as jsdom removes, or replaces with a browser's. In the built
 * packages, the code and the bundled libraries import them from this file (packages/ottla/build-plugins.ts).
 *
 * Signals are shared with the application, so they stay those of its realm, and gain the standard members
 * that they lack.
 */
import { util } from './node-modules.ts'
import { realTime } from './time/clock.ts'

export const { setTimeout, clearTimeout, setInterval, clearInterval, setImmediate, clearImmediate } = realTime
export const { TextDecoder, TextEncoder } = util
export const { URL } = process.getBuiltinModule('node:url')

export const { AbortController, AbortSignal } = withAbortMembers(globalThis)

type Aborts = Pick<typeof globalThis, 'AbortController' | 'AbortSignal'>

/** Adds what jsdom lacks before its version 26, and so under Jest 29. */
function withAbortMembers(realm: Aborts): Aborts {
  realm.AbortSignal.prototype.throwIfAborted ??= function (this: globalThis.AbortSignal) {
    if (this.aborted) throw this.reason
  }
  realm.AbortSignal.any ??= (signals) => {
    const first = signals.find(({ aborted }) => aborted)
    if (first !== undefined) return realm.AbortSignal.abort(first.reason)
    const any = new realm.AbortController()
    for (const one of signals) one.addEventListener('abort', () => any.abort(one.reason), { signal: any.signal })
    return any.signal
  }
  realm.AbortSignal.timeout ??= (delayMs) => {
    const timeout = new realm.AbortController()
    setTimeout(() => timeout.abort(new DOMException('The operation timed out', 'TimeoutError')), delayMs).unref()
    return timeout.signal
  }
  return realm
}
