/**
 * Finds the partitions that another client moves. The move of a small partition begins and ends between two
 * observations, so it shows only as a change of replicas that the balancer has not asked for.
 */

import { keyOf } from '../cluster-state.ts'
import type { RunningMove } from '../moves.ts'
import type { Snapshot } from '../snapshot.ts'

/** How long after its last sight a move of the balancer may still show as a change. */
const OWN_MS = 60_000

export class OthersMoves {
  #replicas = new Map<string, readonly number[]>()
  readonly #ownMs = new Map<string, number>()

  noteOwn(key: string, nowMs: number): void {
    this.#ownMs.set(key, nowMs)
  }

  /** Returns the keys of the partitions that others are moving, or have moved since the previous call. */
  find(
    { state }: Pick<Snapshot, 'state'>,
    { foreign, nowMs }: { foreign: readonly RunningMove[]; nowMs: number },
  ): string[] {
    const running = new Map(foreign.map((move) => [keyOf(move), move]))
    const before = this.#replicas
    this.#replicas = new Map(state.partitions.map((one) => [keyOf(one), one.replicas]))
    const moved = state.partitions.filter((one) => {
      const key = keyOf(one)
      const from = running.get(key)?.from ?? before.get(key) ?? one.replicas
      // The controller adds replicas to internal topics when brokers join.
      if (one.inSync !== undefined && one.replicas.length > from.length) return false
      return running.has(key) || (!this.#ownMs.has(key) && from.join() !== one.replicas.join())
    })
    for (const [key, atMs] of this.#ownMs) if (nowMs - atMs > OWN_MS) this.#ownMs.delete(key)
    return moved.map(keyOf)
  }
}
