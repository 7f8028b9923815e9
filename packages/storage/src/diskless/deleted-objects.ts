/**
 * Records which shared objects were deleted. A replica that was offline may still have references to deleted objects.
 * If both this replica and the previous leader were elected uncleanly, no broker has uploaded the referenced records.
 * The records are lost, and the partition's upload continues without them. A missing object alone does not prove such a
 * loss: `object.store` may point to the wrong location, in which case nothing may be discarded.
 *
 * The object store holds one ledger per broker. The broker updates its own ledger, and the controller takes over once
 * the broker is removed: `{ "version": 1, "writers": [["writer", 17], …] }`. The writer's objects with a lower number
 * were deleted, or are about to be. New writers are appended. An earlier release may have added the field
 * `quarantined`, which is ignored.
 */
import { bytesSource, hasFailed } from '@ottla/base/objects'
import type { Uuid } from '@ottla/protocol'
import type { TimedStore } from '../remote/timed-store.ts'
import { deletedKey, isReference, locationOf, withoutRecords } from '../segment/diskless-reference.ts'

const VERSION = 1
/**
 * The maximum number of writers in a ledger. Each start of a broker with diskless topics adds a writer, and the oldest
 * are evicted.
 */
const WRITERS_MAX = 1000
/** The maximum size of a ledger. Earlier releases cannot read a larger one. */
const BYTES_MAX = 64 * 1024

export interface DeletedObjectsOptions {
  readonly store: Pick<TimedStore, 'get' | 'put'>
  readonly clusterId: () => string
}

/** For each writer, an object number. All of the writer's objects with a lower number are deleted. */
export type Ledger = ReadonlyMap<Uuid, number>

interface StoredLedger {
  readonly deleted: Ledger
  /** The version of the ledger object, or null if it does not exist. */
  readonly version: string | null
}

interface LedgerDocument {
  readonly version: number
  readonly writers: readonly (readonly [Uuid, number])[]
}

export class DeletedObjects {
  readonly #options: DeletedObjectsOptions

  constructor(options: DeletedObjectsOptions) {
    this.#options = options
  }

  /**
   * Called before objects are deleted. Resolves to the whole ledger. Rejects with ObjectStoreError, including when
   * another process has changed the ledger concurrently.
   */
  async add(brokerId: number, deleted: Ledger): Promise<Ledger> {
    const { store, clusterId } = this.#options
    const before = await this.read(brokerId)
    const all = new Map(before.deleted)
    for (const [writer, number] of deleted) all.set(writer, Math.max(number, all.get(writer) ?? 0))
    const after = new Map([...all].slice(-WRITERS_MAX))
    const text = format(after)
    if (text !== format(before.deleted)) {
      const condition = before.version === null ? { onlyIfAbsent: true } : { ifMatch: before.version }
      await store.put(deletedKey(clusterId(), brokerId), bytesSource(Buffer.from(text)), condition)
    }
    return after
  }

  /**
   * Returns the batches, with each reference to a deleted object replaced by an empty batch. Rejects with
   * ObjectStoreError.
   */
  async emptied(batches: readonly Buffer[]): Promise<readonly Buffer[]> {
    const brokerIds = new Set(
      batches.filter((one) => isReference(one, 0)).map((one) => locationOf(one, 0).object.brokerId),
    )
    const lists = new Map<number, Ledger>()
    for (const id of brokerIds) lists.set(id, (await this.read(id)).deleted)
    return batches.map((batch) => {
      if (!isReference(batch, 0)) return batch
      const { brokerId, writer, number } = locationOf(batch, 0).object
      return number < (lists.get(brokerId)!.get(writer) ?? 0) ? withoutRecords(batch) : batch
    })
  }

  /** Rejects with ObjectStoreError. */
  async read(brokerId: number): Promise<StoredLedger> {
    const { store, clusterId } = this.#options
    try {
      const range = { position: 0, bytesMax: BYTES_MAX }
      const { content, version } = await store.get(deletedKey(clusterId(), brokerId), range)
      return { deleted: parse(content.toString()), version }
    } catch (error) {
      if (hasFailed(error, 'absent')) return { deleted: new Map(), version: null }
      throw error
    }
  }
}

function format(deleted: Ledger): string {
  return JSON.stringify({ version: VERSION, writers: [...deleted] } satisfies LedgerDocument)
}

/** Returns an empty ledger if this release cannot parse the text. No record is then treated as lost. */
function parse(text: string): Ledger {
  try {
    const { version, writers } = JSON.parse(text) as LedgerDocument
    return new Map(version === VERSION ? writers : [])
  } catch {
    return new Map()
  }
}
