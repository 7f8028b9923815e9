/**
 * Measures the longest turn of this process's event loop, from the end of one wait for events to the start of the next. libuv
 * measures each turn. A request that arrives at the worst moment waits that long.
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

  /** The longest turn since the last call, in ms; 0 if no turn has ended. */
  takeMs(): number {
    const longestMs = this.#turns.count === 0 ? 0 : this.#turns.max / 1e6
    this.#turns.reset()
    return longestMs
  }

  [Symbol.dispose](): void {
    this.#turns.disable()
  }
}
