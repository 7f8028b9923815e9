/**
 * For tests: which objects the program still holds after a collection of garbage. The memory of the process depends on when the collector and
 * its threads run, and on everything else in the process.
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

  /** Those that something still refers to. */
  async left(): Promise<T[]> {
    // Until the end of the turn the engine itself holds what a WeakRef was made for.
    await systemTimers.sleep(0)
    collect()
    return this.#objects.flatMap((object) => object.deref() ?? [])
  }
}

/** The bytes of all buffers in the process that are in use. */
export function usedBufferBytes(): number {
  collect()
  // Another thread frees the memory of buffers after a collection. The next one waits for it.
  collect()
  return process.memoryUsage().arrayBuffers
}
