/**
 * For tests: finds the objects that are still reachable after a garbage collection. Process memory usage is unreliable
 * for this purpose, because it depends on when the collector and its threads run, and on everything else in the
 * process.
 */
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { systemTimers } from '../time/node-timers.ts'

setFlagsFromString('--expose-gc')
const collect = runInNewContext('gc') as () => void

export class HeldObjects<T extends object> {
  readonly #objects: WeakRef<T>[] = []

  add(object: T): void {
    this.#objects.push(new WeakRef(object))
  }

  /** Returns the objects that are still reachable. */
  async left(): Promise<T[]> {
    // The engine keeps the target of a new WeakRef alive until the end of the turn.
    await systemTimers.sleep(0)
    collect()
    return this.#objects.flatMap((object) => object.deref() ?? [])
  }
}

/** The total size of all live buffers in the process. */
export function usedBufferBytes(): number {
  collect()
  // Another thread frees buffer memory after a collection. The second collection waits until that thread has finished.
  collect()
  return process.memoryUsage().arrayBuffers
}
