/**
 * Measures the longest event loop iteration of this process, from the end of one wait for events to the start of the
 * next. libuv measures each iteration. The result is the worst-case delay of an incoming request.
 */
import { monitorEventLoopDelay } from 'node:perf_hooks'

/** Node's type definitions do not include this option yet. */
const watchTurns = monitorEventLoopDelay as (options: {
  readonly samplePerIteration: boolean
}) => ReturnType<typeof monitorEventLoopDelay>

export class LongestTurn implements Disposable {
  readonly #turns = watchTurns({ samplePerIteration: true })

  /** Starts measuring, and continues until the object is disposed. */
  constructor() {
    this.#turns.enable()
  }

  /** The longest event loop iteration since the last call, in ms; 0 if no iteration has ended. */
  takeMs(): number {
    const longestMs = this.#turns.count === 0 ? 0 : this.#turns.max / 1e6
    this.#turns.reset()
    return longestMs
  }

  [Symbol.dispose](): void {
    this.#turns.disable()
  }
}
