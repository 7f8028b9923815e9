/** Counts each topic's replicas and leaders on each broker. Even totals can hide a topic that misses some brokers. */
import type { BalancedPartition, Way } from './cluster-state.ts'
import { MAJOR_SHARE } from './tolerances.ts'

/** The replicas of one topic, or its leaders. */
export class Shares {
  readonly #counts = new Map<number, number>()
  readonly #brokerCount: number
  #total = 0

  constructor(brokerCount: number) {
    this.#brokerCount = brokerCount
  }

  /** A broker's share. */
  get mean(): number {
    return this.#total / this.#brokerCount
  }

  on(id: number): number {
    return this.#counts.get(id) ?? 0
  }

  add(id: number, count: number): void {
    this.#counts.set(id, this.on(id) + count)
    this.#total += count
  }

  /** How many more the giver has than the taker. A transfer makes them more even from 2, and less even below 1. */
  surplus({ from, to }: Way): number {
    return this.on(from) - this.on(to)
  }

  /** Whether the broker has under half of its share after this change, although there is enough for every broker. */
  isShort(id: number, change = 0): boolean {
    return this.mean >= 1 && this.on(id) + change < this.mean / 2
  }

  /** Whether the broker has over twice its share after this change, and more than one. */
  isCrowded(id: number, change = 0): boolean {
    return this.on(id) + change > Math.max(1, 2 * this.mean)
  }
}

export interface TopicShares {
  /** The indexes of its partitions in the cluster's state. */
  readonly indexes: readonly number[]
  readonly isMajor: boolean
  readonly replicas: Shares
  readonly leaders: Shares
}

/** Whether a replica or a leadership of this topic may take this way. */
export type TopicFilter = (topic: TopicShares, way: Way) => boolean

/** Returns each topic by its name, with nothing counted yet. */
export function topicsOf(partitions: readonly BalancedPartition[], brokerCount: number): Map<string, TopicShares> {
  const stored = partitions.map(({ bytes, replicas }) => bytes * replicas.length)
  const totalBytes = stored.reduce((sum, bytes) => sum + bytes, 0)
  const byName = Map.groupBy(partitions.keys(), (index) => partitions[index]!.topic)
  return new Map(
    Array.from(byName, ([name, indexes]) => {
      const bytes = indexes.reduce((sum, index) => sum + stored[index]!, 0)
      const isMajor = bytes > 0 && bytes >= MAJOR_SHARE * totalBytes
      return [name, { indexes, isMajor, replicas: new Shares(brokerCount), leaders: new Shares(brokerCount) }]
    }),
  )
}
