/**
 * The pauses and pending seeks of a running consumer. They outlast rebalances, and may name partitions that it does not
 * own yet.
 */
import { type GroupPartition, partitionKey } from '@ottla/client/consumer'

export type Selection = readonly { readonly topic: string; readonly partitions?: readonly number[] }[]

export class Controls {
  /** For each topic, whether it is paused as a whole, and the partitions for which the opposite holds. */
  readonly #pauses = new Map<string, { readonly isPaused: boolean; readonly exceptions: Set<number> }>()
  /** The target offsets, by `partitionKey`. */
  readonly seeks = new Map<string, { readonly offset: number }>()

  setPaused(selection: Selection, isPaused: boolean): void {
    for (const { topic, partitions } of selection) {
      const known = partitions === undefined ? undefined : this.#pauses.get(topic)
      const state = known ?? { isPaused: partitions === undefined && isPaused, exceptions: new Set<number>() }
      this.#pauses.set(topic, state)
      for (const partition of partitions ?? []) {
        if (state.isPaused === isPaused) state.exceptions.delete(Number(partition))
        else state.exceptions.add(Number(partition))
      }
    }
  }

  isPaused({ topic, partition }: GroupPartition): boolean {
    const state = this.#pauses.get(topic)
    return state !== undefined && state.isPaused !== state.exceptions.has(partition)
  }

  seek(target: GroupPartition & { readonly offset: number }): void {
    this.seeks.set(partitionKey(target), { offset: target.offset })
  }
}
