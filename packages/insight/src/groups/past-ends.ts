/**
 * Caches the end offsets that partitions had at past times. The end offset at a time is the offset of the first record
 * after that time. These values never change, so each offset is looked up only once.
 */
import { type Client, listOffsets } from '@ottla/client'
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
    const results = await listOffsets(client, queries)
    // If no record has arrived since that time, the past end offset equals the current end offset.
    const found = new Map(
      [...unknown].map(([key, { endOffset }], i) => [key, results[i]!.offset < 0 ? endOffset : results[i]!.offset]),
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
