/** Runs the actions that have the same name one after the other. */
import { Semaphore } from '@ottla/base'

export class Turns {
  readonly #byName = new Map<string, { readonly turn: Semaphore; users: number }>()

  async inTurn<T>(name: string, act: () => Promise<T>): Promise<T> {
    const own = this.#byName.get(name) ?? { turn: new Semaphore({ permitsMax: 1 }), users: 0 }
    this.#byName.set(name, own)
    own.users++
    await own.turn.acquire()
    try {
      return await act()
    } finally {
      own.turn.release()
      if (--own.users === 0) this.#byName.delete(name)
    }
  }
}
