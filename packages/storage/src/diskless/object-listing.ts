/**
 * Lists the shared objects in the store by broker and writer. Keys that `objectKey` cannot have produced are ignored.
 */
import type { Uuid } from '@ottla/protocol'
import type { TimedStore } from '../remote/timed-store.ts'
import { afterFolder, foldersIn } from '../remote/topic-descriptor.ts'
import { type ObjectName, objectPrefix, parseObjectKey, writerPrefix } from '../segment/diskless-reference.ts'
import type { ObjectNumbers } from './referenced-objects.ts'

export interface ObjectListingOptions {
  readonly store: Pick<TimedStore, 'list'>
  readonly clusterId: () => string
}

/** The objects of one writer at the time of a listing. */
export interface FoundWriter {
  readonly id: Uuid
  /** All of the writer's objects have a lower number. */
  readonly belowNumber: number
  readonly objects: number
  readonly bytes: number
  /** The store's modification time of the newest object. */
  readonly modifiedMs: number
}

/** All methods reject with ObjectStoreError. */
export class ObjectListing {
  readonly #options: ObjectListingOptions

  constructor(options: ObjectListingOptions) {
    this.#options = options
  }

  /** Lists the brokers that have objects, using at most one request per broker. */
  async brokerIds(): Promise<number[]> {
    const { store, clusterId } = this.#options
    const folders = await Array.fromAsync(foldersIn(store, objectPrefix(clusterId())))
    return folders.filter((name) => /^(0|[1-9]\d{0,9})$/.test(name)).map(Number)
  }

  /**
   * Lists the writers of a broker. Skips the caller's own objects without listing them, because they make up most of
   * the objects.
   */
  async writersOf(
    brokerId: number,
    { isOwn }: { readonly isOwn: (writer: Uuid) => boolean },
  ): Promise<{ readonly others: readonly FoundWriter[]; readonly hasOwn: boolean }> {
    const { store, clusterId } = this.#options
    const prefix = objectPrefix(clusterId(), brokerId)
    const others = new Map<Uuid, FoundWriter>()
    let hasOwn = false
    for (let after = prefix; ;) {
      const page = await store.list(prefix, { after })
      if (page.length === 0) return { others: [...others.values()], hasOwn }
      for (const { key, size, modifiedMs } of page) {
        const name = parseObjectKey(clusterId(), key)
        after = key
        if (name === null) continue
        if (isOwn(name.writer)) {
          hasOwn = true
          after = afterFolder(writerPrefix(clusterId(), name))
          continue
        }
        const { objects = 0, bytes = 0, modifiedMs: newestMs = 0 } = others.get(name.writer) ?? {}
        // A writer's keys sort in the order of their numbers.
        others.set(name.writer, {
          id: name.writer,
          belowNumber: name.number + 1,
          objects: objects + 1,
          bytes: bytes + size,
          modifiedMs: Math.max(modifiedMs, newestMs),
        })
      }
    }
  }

  /** The keys of the writer's objects with a lower number than `end`, apart from the `retained` ones, page by page. */
  async *keysBelow(end: ObjectName, retained: readonly ObjectNumbers[] = []): AsyncGenerator<readonly string[]> {
    const { store, clusterId } = this.#options
    const prefix = writerPrefix(clusterId(), end)
    const isWanted = (number: number): boolean =>
      number < end.number && !retained.some(({ from, to }) => from <= number && number < to)
    for (let after = prefix, isLast = end.number === 0; !isLast;) {
      const page = await store.list(prefix, { after })
      const numbered = page.flatMap(({ key }) => {
        const name = parseObjectKey(clusterId(), key)
        return name === null ? [] : [{ key, number: name.number }]
      })
      const keys = numbered.filter(({ number }) => isWanted(number)).map(({ key }) => key)
      if (keys.length > 0) yield keys
      isLast = page.length === 0 || numbered.some(({ number }) => number >= end.number - 1)
      after = page.at(-1)?.key ?? after
    }
  }
}
