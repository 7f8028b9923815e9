/**
 * The object store as one process sees it. After the end of the process no call settles, so that its code does not go on to the next step.
 * What it has asked for may still happen.
 */
import { deferred } from '@ottla/base/deferred.ts'
import type {
  ListOptions,
  ObjectEntry,
  ObjectPart,
  ObjectRange,
  ObjectSource,
  ObjectStore,
  PutOptions,
} from '@ottla/base/objects/object-store.ts'

export class ProcessObjects implements ObjectStore {
  readonly #store: ObjectStore
  #isOver = false

  constructor(store: ObjectStore) {
    this.#store = store
  }

  end(): void {
    this.#isOver = true
  }

  put(key: string, source: ObjectSource, options?: PutOptions): Promise<string> {
    return this.#whileAlive(() => this.#store.put(key, source, options))
  }

  get(key: string, range: ObjectRange): Promise<ObjectPart> {
    return this.#whileAlive(() => this.#store.get(key, range))
  }

  delete(keys: readonly string[]): Promise<void> {
    return this.#whileAlive(() => this.#store.delete(keys))
  }

  list(prefix: string, options?: ListOptions): Promise<readonly ObjectEntry[]> {
    return this.#whileAlive(() => this.#store.list(prefix, options))
  }

  removeUploads(options: { readonly beganBeforeMs: number; readonly prefix?: string }): Promise<void> {
    return this.#whileAlive(() => this.#store.removeUploads(options))
  }

  async #whileAlive<T>(ask: () => Promise<T>): Promise<T> {
    if (this.#isOver) return deferred<never>().promise
    const [outcome] = await Promise.allSettled([ask()])
    if (this.#isOver) return deferred<never>().promise
    if (outcome.status === 'rejected') throw outcome.reason
    return outcome.value
  }

  async [Symbol.asyncDispose](): Promise<void> {}
}
