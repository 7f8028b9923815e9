/**
 * Caches the end offsets that partitions had at past times. The end offset at a time is the offset of the first record
 * after that time. These values never change, so each offset is looked up only once.
 */
import type { Client } from '@ottla/client'
import { listExistingOffsets } from '@ottla/client/admin'
import { dropOldest } from '../drop-oldest.ts'

export interface PartitionAtTime {
  readonly topic: string
  readonly partition: number
  /** The current end offset of the partition. */
  readonly endOffset: number
  readonly atMs: number
}

const CACHED_MAX = 200_000

export class PastEnds {
  readonly #ends = new Map<string, number>()

  /** Returns the historical end offsets, in the same order as `lookups`. */
  async endsOf(client: Client, lookups: readonly PartitionAtTime[]): Promise<number[]> {
    const unknown = new Map(
      lookups.filter((lookup) => !this.#ends.has(keyOf(lookup))).map((lookup) => [keyOf(lookup), lookup]),
    )
    const queries = [...unknown.values()].map(({ topic, partition, atMs }) => {
      return { topic, partition, at: { timestampMs: atMs } }
    })
    const offsets = (await listExistingOffsets(client, queries)).map((result) => result?.offset ?? -1)
    // If no record has arrived since that time, the past end offset equals the current end offset. A topic that has just
    // been deleted counts as one without records.
    const found = new Map(
      [...unknown].map(([key, { endOffset }], i) => [key, offsets[i]! < 0 ? endOffset : offsets[i]!]),
    )
    const ends = lookups.map((lookup) => this.#ends.get(keyOf(lookup)) ?? found.get(keyOf(lookup))!)
    for (const [key, offset] of found) this.#ends.set(key, offset)
    dropOldest(this.#ends, CACHED_MAX)
    return ends
  }
}

function keyOf({ topic, partition, atMs }: PartitionAtTime): string {
  return `${atMs} ${partition} ${topic}`
}
