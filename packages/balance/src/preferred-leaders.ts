/**
 * Balances the number of partitions for which each broker is the preferred leader. It only reorders replicas, so no
 * data is copied. This file has no side effects.
 *
 * A broker that leads too many partitions transfers the leadership of one partition to another replica. If that
 * replica's broker then leads too many, it transfers another leadership in turn. The shortest such chain that ends at a
 * broker with too few leaderships is used.
 */
import type { BalancedBroker } from './cluster-state.ts'
import { type Placement, TOLERANCE } from './placement.ts'

export function evenLeaders(placement: Placement, brokers: readonly BalancedBroker[]): void {
  const leading = new PreferredLeaders(placement, brokers)
  // Each chain of leader transfers starts at a broker that leads too many partitions, or ends at one that leads too
  // few.
  for (let steps = placement.count; steps > 0; steps--) if (!leading.transferOne()) return
}

/** Returns the minimum and maximum leader count per broker that is considered balanced. */
export function boundsOfLeaders(counts: readonly number[]): { readonly least: number; readonly most: number } {
  const mean = counts.reduce((sum, count) => sum + count, 0) / counts.length
  return {
    least: Math.min(Math.floor(mean), Math.ceil(mean * (1 - TOLERANCE))),
    most: Math.max(Math.ceil(mean), Math.floor(mean * (1 + TOLERANCE))),
  }
}

/** The last transfer of a chain that ends at a broker. Null for the broker at which the chain starts. */
type Link = { readonly from: number; readonly index: number } | null

class PreferredLeaders {
  readonly #placement: Placement
  /**
   * The partitions whose leadership can be transferred, indexed by the current leader and then by the receiving broker.
   */
  readonly #transferable = new Map<number, Map<number, Set<number>>>()
  readonly #counts = new Map<number, number>()
  readonly #most: number
  readonly #least: number

  constructor(placement: Placement, brokers: readonly BalancedBroker[]) {
    this.#placement = placement
    for (const { id } of brokers) {
      this.#counts.set(id, 0)
      this.#transferable.set(id, new Map())
    }
    for (let index = 0; index < placement.count; index++) {
      const leader = placement.leaderOf(index)
      if (leader === undefined) continue
      this.#count(leader, 1)
      if (!placement.isFixed(index)) this.#note(index, leader, 'add')
    }
    const bounds = boundsOfLeaders([...this.#counts.values()])
    this.#most = bounds.most
    this.#least = bounds.least
  }

  /** Returns false if the leaders are balanced, or no leadership can be transferred. */
  transferOne(): boolean {
    const byCount = [...this.#counts].sort(([a, m], [b, n]) => n - m || a - b).map(([id]) => id)
    const lowest = byCount.toReversed()
    const tooMany = byCount.filter((id) => this.#counts.get(id)! > this.#most)
    const tooFew = lowest.filter((id) => this.#counts.get(id)! < this.#least)
    for (const from of tooMany)
      if (this.#transferAlongChain(from, (id) => this.#counts.get(id)! < this.#most)) return true
    const spare = byCount.filter((id) => this.#counts.get(id)! > this.#least)
    for (const to of tooFew)
      for (const from of spare) if (this.#transferAlongChain(from, (id) => id === to)) return true
    return false
  }

  /** Finds the chain with a breadth-first search, so that as few partitions as possible change their leader. */
  #transferAlongChain(from: number, isEnd: (id: number) => boolean): boolean {
    const reached = new Map<number, Link>([[from, null]])
    const queue = [from]
    for (const id of queue) {
      const next = [...this.#transferable.get(id)!].filter(([to, indexes]) => indexes.size > 0 && !reached.has(to))
      // At the same distance, prefer the broker that leads the fewest partitions.
      for (const [to, indexes] of next.sort(([a], [b]) => this.#counts.get(a)! - this.#counts.get(b)! || a - b)) {
        const index = indexes.values().find((one) => this.#placement.mayLead(one, to))
        if (index === undefined) continue
        reached.set(to, { from: id, index })
        queue.push(to)
        if (!isEnd(to)) continue
        this.#applyChain(to, reached)
        return true
      }
    }
    return false
  }

  #applyChain(end: number, reached: ReadonlyMap<number, Link>): void {
    for (let to = end; reached.get(to) !== null; to = reached.get(to)!.from) {
      const { from, index } = reached.get(to)!
      this.#note(index, from, 'delete')
      this.#placement.prefer(index, to)
      this.#note(index, to, 'add')
      this.#count(from, -1)
      this.#count(to, 1)
    }
  }

  #note(index: number, leader: number, change: 'add' | 'delete'): void {
    const row = this.#transferable.get(leader)!
    for (const id of this.#placement.replicasOf(index)) {
      if (id === leader || !this.#counts.has(id)) continue
      if (!row.has(id)) row.set(id, new Set())
      row.get(id)![change](index)
    }
  }

  #count(id: number, change: number): void {
    this.#counts.set(id, this.#counts.get(id)! + change)
  }
}
