/**
 * Balances the number of partitions for which each broker is the preferred leader. It only reorders replicas, so no
 * data is copied. This file has no side effects.
 *
 * A broker that leads too many partitions transfers the leadership of one partition to another replica. If that
 * replica's broker then leads too many, it transfers another leadership in turn. The shortest such chain that ends at a
 * broker with too few leaderships is used.
 */
import type { Placement, Way } from './placement.ts'
import { AIM, COUNT_LIMIT, countBounds, isWithin } from './tolerances.ts'

export function evenLeaders(placement: Placement): void {
  const leading = new PreferredLeaders(placement)
  // Each chain of leader transfers starts at a broker that leads too many partitions, or ends at one that leads too
  // few.
  for (let steps = placement.count; steps > 0; steps--) if (!leading.transferOne()) return
}

/** The last transfer of a chain that ends at a broker. Null for the broker at which the chain starts. */
type Link = { readonly from: number; readonly index: number } | null

class PreferredLeaders {
  readonly #placement: Placement
  /**
   * The partitions whose leadership can be transferred, indexed by the current leader and then by the receiving broker.
   */
  readonly #transferable = new Map<number, Map<number, Set<number>>>()
  readonly #most: number
  readonly #least: number
  /** Whether light partitions may change their leader whatever the loads are. */
  readonly #isUrgent: boolean

  constructor(placement: Placement) {
    this.#placement = placement
    for (const id of placement.brokers) this.#transferable.set(id, new Map())
    for (let index = 0; index < placement.count; index++) {
      const leader = placement.leaderOf(index)
      if (leader !== undefined && !placement.isFixed(index)) this.#note(index, leader, 'add')
    }
    const mean = placement.meanOf('leaders')
    const bounds = countBounds(mean, AIM)
    this.#most = bounds.most
    this.#least = bounds.least
    const limits = countBounds(mean, COUNT_LIMIT)
    this.#isUrgent = placement.hasCopies || placement.brokers.some((id) => !isWithin(this.#countOf(id), limits))
  }

  /** Returns false if the leaders are balanced, or no leadership can be transferred. */
  transferOne(): boolean {
    const byCount = this.#placement.brokers.toSorted((a, b) => this.#countOf(b) - this.#countOf(a) || a - b)
    const lowest = byCount.toReversed()
    const tooMany = byCount.filter((id) => this.#countOf(id) > this.#most)
    const tooFew = lowest.filter((id) => this.#countOf(id) < this.#least)
    for (const from of tooMany) if (this.#transferAlongChain(from, (id) => this.#countOf(id) < this.#most)) return true
    const spare = byCount.filter((id) => this.#countOf(id) > this.#least)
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
      for (const [to, indexes] of next.sort(([a], [b]) => this.#countOf(a) - this.#countOf(b) || a - b)) {
        const index = indexes.values().find((one) => this.#mayTransfer(one, { from: id, to }))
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
    }
  }

  #note(index: number, leader: number, change: 'add' | 'delete'): void {
    const row = this.#transferable.get(leader)!
    for (const id of this.#placement.replicasOf(index)) {
      if (id === leader || !this.#placement.mayLead(id)) continue
      if (!row.has(id)) row.set(id, new Set())
      row.get(id)![change](index)
    }
  }

  #mayTransfer(index: number, way: Way): boolean {
    const placement = this.#placement
    const load = placement.costOf(index).leader
    return (this.#isUrgent && placement.isLight(index, load)) || !placement.loads.isHarmedBy({ ...way, load })
  }

  #countOf(id: number): number {
    return this.#placement.amountOn(id, 'leaders')
  }
}
