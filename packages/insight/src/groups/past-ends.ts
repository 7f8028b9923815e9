/**
 * Knows where partitions ended at times of the past: at the offset of the first record that came later. That does not change any more, so
 * each end is looked up once.
 */
import { type Client, listOffsets } from '@ottla/client'
import { dropOldest } from '../drop-oldest.ts'

export interface PastPlace {
  readonly topic: string
  readonly partition: number
  /** Where the partition ends now. */
  readonly endOffset: number
  readonly atMs: number
}

const KEPT_MAX = 200_000

export class PastEnds {
  readonly #ends = new Map<string, number>()

  /** In the order of the places. */
  async endsOf(client: Client, places: readonly PastPlace[]): Promise<number[]> {
    const unknown = new Map(
      places.filter((place) => !this.#ends.has(keyOf(place))).map((place) => [keyOf(place), place]),
    )
    const queries = [...unknown.values()].map(({ topic, partition, atMs }) => {
      return { topic, partition, at: { timestampMs: atMs } }
    })
    const answers = await listOffsets(client, queries)
    // If nothing has come since, it ended where it ends now.
    const found = new Map(
      [...unknown].map(([key, { endOffset }], i) => [key, answers[i]!.offset < 0 ? endOffset : answers[i]!.offset]),
    )
    const ends = places.map((place) => this.#ends.get(keyOf(place)) ?? found.get(keyOf(place))!)
    for (const [key, offset] of found) this.#ends.set(key, offset)
    dropOldest(this.#ends, KEPT_MAX)
    return ends
  }
}

function keyOf({ topic, partition, atMs }: PastPlace): string {
  return `${atMs} ${partition} ${topic}`
}
