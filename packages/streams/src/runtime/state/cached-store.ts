/**
 * The store of an active task: a write-back cache of decoded values in front of the local state store. Uncommitted
 * writes exist only here, so dropping this object rolls them back.
 *
 * Invariant: every key whose current value differs from the value on disk has a cache entry. So an entry is evicted
 * only when its last change has been committed and saved.
 */
import { assert } from '@ottla/base'
import type { RecordBytes } from '@ottla/protocol/records'
import { UnstorableError } from '../../operators/barriers.ts'
import type { Change, ReadonlyStore, Store, StoreCodec, StoreKey, StoreRange } from '../../topology.ts'
import { SortedKeys } from './sorted-keys.ts'
import type { StoreCopy } from './store-copy.ts'

/** The estimated memory of an entry beyond its key and value, in bytes. */
const ENTRY_OVERHEAD_BYTES = 150
/** The estimated size of a changelog record beyond its value, in bytes. */
const CHANGE_OVERHEAD_BYTES = 50
/** A decoded value is assumed to take this many times the size of its encoding. */
const DECODED_SIZE_FACTOR = 2
/** The weight of each sample in the moving average that estimates the size of values that are not encoded yet. */
const NEW_SIZE_WEIGHT = 1 / 64

interface Entry {
  readonly key: StoreKey
  /** Undefined if the key is absent. */
  value: unknown
  /** The estimated memory, which is corrected at each commit. */
  bytes: number
  isDirty: boolean
  /** Whether the changelog may have a value for the key. If not, a deletion needs no tombstone. */
  isLogged: boolean
  /** Whether the entry was used since the last eviction. */
  isUsed: boolean
}

export class CachedStore implements Store {
  readonly copy: StoreCopy
  readonly #codec: StoreCodec
  readonly #entries = new Map<StoreKey, Entry>()
  #dirty: Entry[] = []
  /** The changes that checkpoints have taken and that are not committed yet, oldest first. */
  #uncommitted: readonly Change[] = []
  /**
   * Whether the cache has all entries, so that no read needs the local state store. This is true for an initially empty
   * store until the first eviction.
   */
  #isComplete: boolean
  /** The sorted keys that a range scan must consider. The index is built by the first range scan. */
  #index: SortedKeys | null = null
  /**
   * A key range that is known to have no values. It lets an operator that deletes from the front avoid rescanning its
   * tombstones.
   */
  #gap = { from: '', to: '' }
  #bytes = 0
  #newValueBytes = 100

  /** The local state store must have no unsaved changes. */
  constructor(copy: StoreCopy, codec: StoreCodec) {
    assert(!copy.hasUnsavedChanges, 'The local copy must have no unsaved changes when its cache is created')
    this.copy = copy
    this.#codec = codec
    this.#isComplete = copy.isEmpty
  }

  /** The estimated memory of the cache. */
  get bytes(): number {
    return this.#bytes
  }

  /** The estimated size of the uncommitted writes. */
  get dirtyBytes(): number {
    return this.#dirty.length * (CHANGE_OVERHEAD_BYTES + this.#newValueBytes)
  }

  get(key: StoreKey): unknown {
    const entry = this.#entries.get(key)
    if (entry === undefined) return this.#isComplete ? undefined : this.#load(key, this.copy.get(key))
    entry.isUsed = true
    return entry.value
  }

  put(key: StoreKey, value: unknown): void {
    const entry = this.#entries.get(key) ?? this.#add(key, this.#newValueBytes)
    if (entry.value === undefined) {
      this.#index?.add(key)
      if (key < this.#gap.to && key >= this.#gap.from) this.#gap.to = key
    }
    this.#write(entry, value)
  }

  delete(key: StoreKey): void {
    const known = this.#entries.get(key)
    if (known === undefined ? this.#isComplete : known.value === undefined) return
    const entry = known ?? this.#add(key, 0)
    this.#write(entry, undefined)
    // If the cache does not hold all entries, the key stays in the index to shadow the value on disk.
    if (this.#isComplete) this.#index?.delete(key)
    else if (known === undefined) this.#index?.add(key)
  }

  range(range: StoreRange): [StoreKey, unknown][] {
    const { from, to, limit, isReverse = false } = range
    if (limit <= 0) return []
    if (isReverse) return this.#merged(range)
    const isInGap = from >= this.#gap.from && from < this.#gap.to
    const start = isInGap ? this.#gap.to : from
    if (start >= to) return []
    const found = this.#merged({ from: start, to, limit })
    this.#gap = { from: isInGap ? this.#gap.from : from, to: found[0]?.[0] ?? to }
    return found
  }

  /** The caller must later pass the changes to `committed`, in order, or discard the store. */
  takeChanges(): Change[] {
    const { partition } = this.copy.name
    const changes: Change[] = []
    for (const entry of this.#dirty) {
      const { key } = entry
      const value = entry.value === undefined ? null : this.#encode(entry)
      if (value !== null || entry.isLogged)
        changes.push({ partition, key: Buffer.from(key, 'latin1'), value, storeKey: key })
      if (value !== null && this.#codec.detach !== undefined) entry.value = this.#codec.detach(entry.value, value)
      entry.isDirty = false
      entry.isLogged = value !== null
      this.#resize(entry, value?.length ?? 0)
      if (value !== null) this.#newValueBytes += (value.length - this.#newValueBytes) * NEW_SIZE_WEIGHT
      else if (this.#isComplete) this.#remove(entry)
    }
    this.#dirty = []
    if (changes.length > 0) this.#uncommitted = this.#uncommitted.concat(changes)
    return changes
  }

  #encode({ key, value }: Entry): RecordBytes {
    try {
      return this.#codec.encode(value)
    } catch (cause) {
      throw new UnstorableError(key, cause)
    }
  }

  /**
   * Applies changes to the local state store after Kafka has committed them. `nextOffset` may be too low, because a
   * replay is idempotent.
   */
  committed(changes: readonly Change[], nextOffset: number): void {
    for (const { storeKey, value } of changes) this.copy.apply(storeKey, value)
    this.#uncommitted = this.#uncommitted.slice(changes.length)
    this.copy.nextOffset = Math.max(this.copy.nextOffset, nextOffset)
  }

  /**
   * Evicts entries down to this size: first absent keys, then those that were not used since the last eviction, oldest
   * first.
   */
  evict(bytesMax: number): void {
    if (this.#bytes <= bytesMax) return
    const pinned = new Set(this.copy.unsavedKeys())
    for (const { storeKey } of this.#uncommitted) pinned.add(storeKey)
    // A complete cache forgets deleted keys, whose values may still be on disk.
    if (this.#isComplete) for (const key of pinned) if (!this.#entries.has(key)) this.#add(key, 0).isLogged = false
    this.#isComplete = false
    this.#index = null
    const evict = (entry: Entry): void => void (entry.isDirty || pinned.has(entry.key) || this.#remove(entry))
    for (const entry of this.#entries.values()) if (entry.value === undefined) evict(entry)
    for (let pass = 0; pass < 2 && this.#bytes > bytesMax; pass++) {
      for (const entry of this.#entries.values()) {
        if (!entry.isUsed && this.#bytes > bytesMax) evict(entry)
        entry.isUsed = false
      }
    }
  }

  /** Merges the cache entries with the rows on disk, which are read in pages. */
  #merged(range: StoreRange): [StoreKey, unknown][] {
    const { from, to, limit, isReverse = false } = range
    this.#index ??= new SortedKeys(this.#entries.keys())
    const keys = isReverse ? this.#index.descending(from, to) : this.#index.ascending(from, to)
    const rows = this.#isComplete ? null : rowsOf(this.copy, range)
    const found: [StoreKey, unknown][] = []
    const loaded: [StoreKey, number, unknown][] = []
    let key = keys.next().value
    let row = rows?.next().value
    while (found.length < limit && (key !== undefined || row !== undefined)) {
      if (row !== undefined && (key === undefined || (isReverse ? row[0] > key : row[0] < key))) {
        const value = this.#codec.decode(row[1])
        found.push([row[0], value])
        loaded.push([row[0], row[1].length, value])
        if (found.length < limit) row = rows!.next().value
        continue
      }
      const value = this.#entries.get(key!)!.value
      if (value !== undefined) found.push([key!, value])
      if (row?.[0] === key) row = rows!.next().value
      key = keys.next().value
    }
    for (const [rowKey, bytes, value] of loaded) this.#cache(rowKey, bytes).value = value
    return found
  }

  /** Adds a value from disk to the cache. Absent keys are cached too. */
  #load(key: StoreKey, bytes: Buffer | undefined): unknown {
    if (bytes === undefined) {
      this.#add(key, 0).isLogged = false
      return undefined
    }
    const value = this.#codec.decode(bytes)
    this.#cache(key, bytes.length).value = value
    return value
  }

  #cache(key: StoreKey, valueBytes: number): Entry {
    this.#index?.add(key)
    return this.#add(key, valueBytes)
  }

  #add(key: StoreKey, valueBytes: number): Entry {
    const entry = { key, value: undefined, bytes: 0, isDirty: false, isLogged: !this.#isComplete, isUsed: false }
    this.#resize(entry, valueBytes)
    this.#entries.set(key, entry)
    return entry
  }

  #write(entry: Entry, value: unknown): void {
    entry.value = value
    if (entry.isDirty) return
    entry.isDirty = true
    this.#dirty.push(entry)
  }

  #resize(entry: Entry, valueBytes: number): void {
    const bytes = ENTRY_OVERHEAD_BYTES + entry.key.length + Math.ceil(DECODED_SIZE_FACTOR * valueBytes)
    this.#bytes += bytes - entry.bytes
    entry.bytes = bytes
  }

  #remove(entry: Entry): void {
    this.#entries.delete(entry.key)
    this.#bytes -= entry.bytes
    this.#index?.delete(entry.key)
  }
}

/** A read-only view of the local state store that bypasses the cache, for interactive queries. */
export function savedView(copy: StoreCopy, codec: StoreCodec): ReadonlyStore {
  return {
    get: (key) => {
      const bytes = copy.get(key)
      return bytes === undefined ? undefined : codec.decode(bytes)
    },
    range: (range) => {
      if (copy.hasUnsavedChanges) Array.from(copy.save())
      return copy.range(range).map(([key, bytes]) => [key, codec.decode(bytes)])
    },
  }
}

/** Reads rows in pages of increasing size, because tombstones in the cache may hide many rows. */
function* rowsOf(copy: StoreCopy, range: StoreRange): Generator<[StoreKey, Buffer], void, void> {
  for (let page = range; ;) {
    const rows = copy.range(page)
    yield* rows
    if (rows.length < page.limit) return
    const last = rows.at(-1)![0]
    page = { ...page, limit: 2 * page.limit, ...(page.isReverse === true ? { to: last } : { from: `${last}\0` }) }
  }
}
