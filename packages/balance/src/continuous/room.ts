/** The disk space that is left for the moves that start in one step. */
import { type ClusterState, keyOf } from '../cluster-state.ts'
import type { Snapshot } from '../snapshot.ts'

export class Room {
  readonly #bytes: Map<number, number>

  /** In `usable`, the moves in progress have already taken their share of each broker's free space. */
  constructor({ state, running }: Snapshot, usable: ClusterState) {
    const sizes = new Map(running.length === 0 ? [] : state.partitions.map((one) => [keyOf(one), one.bytes]))
    this.#bytes = new Map(
      usable.brokers.map(({ id, freeBytes = Number.POSITIVE_INFINITY }, index) => {
        // A broker may put all arriving replicas into one log directory, so they must fit there together.
        const { replicaBytesMax = Number.POSITIVE_INFINITY } = state.brokers[index]!
        const arriving = running.filter(({ adding }) => adding.includes(id))
        const arrivingBytes = arriving.reduce((sum, move) => sum + (sizes.get(keyOf(move)) ?? 0), 0)
        return [id, Math.min(freeBytes, replicaBytesMax - arrivingBytes)]
      }),
    )
  }

  /** Reserves the space of one replica on each of the brokers. Returns false, and reserves nothing, if one lacks it. */
  take(brokers: readonly number[], bytes: number): boolean {
    if (brokers.some((id) => this.#bytes.get(id)! <= bytes)) return false
    for (const id of brokers) this.#bytes.set(id, this.#bytes.get(id)! - bytes)
    return true
  }
}
