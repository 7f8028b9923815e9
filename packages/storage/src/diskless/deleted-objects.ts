/**
 * Records which shared objects were deleted. A replica that was offline may still have references to deleted objects. If both this replica
 * and the previous leader were elected uncleanly, no broker has uploaded the referenced records. The records are lost, and the partition's
 * upload continues without them. A missing object alone does not prove such a loss: `object.store` may point to the wrong location, in
 * which case nothing may be discarded.
 *
 * The object store holds one ledger per broker. The broker updates its own ledger, and the controller takes over once the broker is
 * removed:
 * `{ "version": 1, "writers": [["writer", 17], …], "quarantined": [["writer", 40, 1700000000000, 600], …] }`.
 *
 * - `writers`: the writer's objects with a lower number were deleted, or are about to be. New writers are appended.
 * - `quarantined`: the writer's objects with a lower number have been quarantined since the given time, and brokers have been running for
 *   the given number of seconds since then (object-sweep.ts). Earlier releases drop the field or the seconds when they write, which
 *   restarts the quarantine.
 */
import { bytesSource, hasFailed } from '@ottla/base/objects'
import type { Uuid } from '@ottla/protocol'
import type { TimedStore } from '../remote/timed-store.ts'
import { deletedKey, isReference, placeOf, withoutRecords } from '../segment/diskless-reference.ts'

const VERSION = 1
/** The maximum number of writers in a ledger. Each start of a broker with diskless topics adds a writer, and the oldest are evicted. */
const WRITERS_MAX = 1000
/** The maximum number of quarantined writers. The objects of further writers are retained until the list has space for them. */
export const QUARANTINED_MAX = 400
/** The maximum size of a ledger. It fits both lists at their limits, and earlier releases cannot read a larger ledger. */
const BYTES_MAX = 64 * 1024

export interface DeletedObjectsOptions {
  readonly store: Pick<TimedStore, 'get' | 'put'>
  readonly clusterId: () => string
}

export interface Quarantine {
  readonly belowNumber: number
  /** Wall-clock time, by which earlier releases end the quarantine. */
  readonly sinceMs: number
  readonly elapsedSeconds: number
}

/** Both maps are keyed by writer. */
export interface Ledger {
  /** For each writer, an object number. All of the writer's objects with a lower number are deleted. */
  readonly deleted: ReadonlyMap<Uuid, number>
  readonly quarantined: ReadonlyMap<Uuid, Quarantine>
}

interface StoredLedger extends Ledger {
  /** The version of the ledger object, or null if it does not exist. */
  readonly version: string | null
}

interface LedgerDocument {
  readonly version: number
  readonly writers: readonly (readonly [Uuid, number])[]
  readonly quarantined?: readonly (readonly [Uuid, number, number, number?])[]
}

const EMPTY: Ledger = { deleted: new Map(), quarantined: new Map() }

export class DeletedObjects {
  readonly #options: DeletedObjectsOptions

  constructor(options: DeletedObjectsOptions) {
    this.#options = options
  }

  /**
   * Called before objects are deleted. `decide` returns the additional deletions, and the complete new quarantine list. Rejects with
   * ObjectStoreError, including when another process has changed the ledger concurrently.
   */
  async update(
    brokerId: number,
    decide: (ledger: Ledger) => Ledger,
  ): Promise<{ readonly before: Ledger; readonly after: Ledger }> {
    const { store, clusterId } = this.#options
    const before = await this.read(brokerId)
    const { deleted, quarantined } = decide(before)
    const all = new Map(before.deleted)
    for (const [writer, number] of deleted) all.set(writer, Math.max(number, all.get(writer) ?? 0))
    const after = { deleted: new Map([...all].slice(-WRITERS_MAX)), quarantined }
    const text = format(after)
    if (text !== format(before)) {
      const condition = before.version === null ? { onlyIfAbsent: true } : { ifMatch: before.version }
      await store.put(deletedKey(clusterId(), brokerId), bytesSource(Buffer.from(text)), condition)
    }
    return { before, after }
  }

  /** Returns the batches, with each reference to a deleted object replaced by an empty batch. Rejects with ObjectStoreError. */
  async emptied(batches: readonly Buffer[]): Promise<readonly Buffer[]> {
    const brokerIds = new Set(
      batches.filter((one) => isReference(one, 0)).map((one) => placeOf(one, 0).object.brokerId),
    )
    const lists = new Map<number, Ledger['deleted']>()
    for (const id of brokerIds) lists.set(id, (await this.read(id)).deleted)
    return batches.map((batch) => {
      if (!isReference(batch, 0)) return batch
      const { brokerId, writer, number } = placeOf(batch, 0).object
      return number < (lists.get(brokerId)!.get(writer) ?? 0) ? withoutRecords(batch) : batch
    })
  }

  /** Rejects with ObjectStoreError. */
  async read(brokerId: number): Promise<StoredLedger> {
    const { store, clusterId } = this.#options
    try {
      const range = { position: 0, bytesMax: BYTES_MAX }
      const { content, version } = await store.get(deletedKey(clusterId(), brokerId), range)
      return { ...parse(content.toString()), version }
    } catch (error) {
      if (hasFailed(error, 'absent')) return { ...EMPTY, version: null }
      throw error
    }
  }
}

function format({ deleted, quarantined }: Ledger): string {
  return JSON.stringify({
    version: VERSION,
    writers: [...deleted],
    quarantined: Array.from(quarantined, ([writer, one]) => [writer, one.belowNumber, one.sinceMs, one.elapsedSeconds]),
  } satisfies LedgerDocument)
}

/** Returns an empty ledger if this release cannot parse the text. No record is then treated as lost, and each quarantine restarts. */
function parse(text: string): Ledger {
  try {
    const { version, writers, quarantined = [] } = JSON.parse(text) as LedgerDocument
    if (version !== VERSION) return EMPTY
    return {
      deleted: new Map(writers),
      quarantined: new Map(
        quarantined.map(([writer, belowNumber, sinceMs, elapsedSeconds = 0]) => [
          writer,
          { belowNumber, sinceMs, elapsedSeconds },
        ]),
      ),
    }
  } catch (error) {
    if (error instanceof SyntaxError) return EMPTY
    throw error
  }
}
