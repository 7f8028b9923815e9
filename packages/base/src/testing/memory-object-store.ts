/** An ObjectStore in memory, for tests. */

import {
  assertKey,
  assertRange,
  LIST_LENGTH_MAX,
  type ListOptions,
  type ObjectEntry,
  type ObjectPart,
  type ObjectRange,
  type ObjectSource,
  type ObjectStore,
  ObjectStoreError,
  type PutOptions,
  readWhole,
} from '../objects/object-store.ts'
import { type Clock, systemClock } from '../time/clock.ts'

interface StoredObject {
  readonly content: Buffer
  readonly version: string
  readonly modifiedMs: number
}

export class MemoryObjectStore implements ObjectStore {
  readonly #clock: Clock
  readonly #objects = new Map<string, StoredObject>()
  #changes = 0

  constructor({ clock = systemClock }: { readonly clock?: Clock } = {}) {
    this.#clock = clock
  }

  async put(key: string, source: ObjectSource, options: PutOptions = {}): Promise<string> {
    assertKey(key)
    const content = await readWhole(source, options.signal)
    const current = this.#objects.get(key)
    if (options.onlyIfAbsent && current !== undefined) throw preconditionFailed(key, 'it exists')
    if (options.ifMatch !== undefined && options.ifMatch !== current?.version)
      throw preconditionFailed(key, 'it has changed')
    const version = String(++this.#changes)
    this.#objects.set(key, { content, version, modifiedMs: this.#clock.wallMs() })
    return version
  }

  async get(key: string, range: ObjectRange): Promise<ObjectPart> {
    assertKey(key)
    assertRange(range)
    range.signal?.throwIfAborted()
    const found = this.#objects.get(key)
    if (found === undefined) throw new ObjectStoreError(`Cannot read object "${key}": it does not exist`, 'absent')
    const { content, version } = found
    const part = content.subarray(range.position, range.position + range.bytesMax)
    return { content: Buffer.from(part), size: content.length, version }
  }

  async delete(keys: readonly string[]): Promise<void> {
    for (const key of keys) {
      assertKey(key)
      this.#objects.delete(key)
    }
  }

  async list(prefix: string, { after = '' }: ListOptions = {}): Promise<readonly ObjectEntry[]> {
    const keys = Array.from(this.#objects.keys()).filter((key) => key.startsWith(prefix) && key > after)
    return keys
      .toSorted((left, right) => (left < right ? -1 : 1))
      .slice(0, LIST_LENGTH_MAX)
      .map((key) => {
        const { content, modifiedMs } = this.#objects.get(key)!
        return { key, size: content.length, modifiedMs }
      })
  }

  /** Does nothing, because this store has no incomplete uploads. */
  async removeUploads(): Promise<void> {}

  async [Symbol.asyncDispose](): Promise<void> {}
}

function preconditionFailed(key: string, why: string): ObjectStoreError {
  return new ObjectStoreError(`Cannot store object "${key}": ${why}`, 'precondition-failed')
}
