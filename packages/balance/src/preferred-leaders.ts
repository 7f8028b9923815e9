/**
 * Balances the number of partitions for which each broker is the preferred leader. It only reorders replicas, so no
 * data is copied. This file has no side effects.
 *
 * A broker that leads too many partitions transfers the leadership of one partition to another replica. If that
 * replica's broker then leads too many, it transfers another leadership in turn. The shortest such chain that ends at a
 * broker with too few leaderships is used. Then the leaders of each major topic are spread, as far as the totals stay even.
 */
import type { Way } from './cluster-state.ts'
import { keepsRanks } from './goals.ts'
import type { Placement } from './placement.ts'
import { AIM, COUNT_LIMIT, countBounds, isWithin } from './tolerances.ts'
import type { TopicFilter, TopicShares } from './topic-shares.ts'

/** A later pass over a topic finds the transfers that an earlier one has made possible. */
const PASSES_MAX = 10

export function evenLeaders(placement: Placement): void {
  const leading = new PreferredLeaders(placement)
  // Each chain of leader transfers starts at a broker that leads too many partitions, or ends at one that leads too
  // few.
  for (let steps = placement.count; steps > 0 && leading.transferOne(); steps--);
  for (const topic of placement.topics.values()) if (topic.isMajor) leading.spread(topic)
}

/** The last transfer of a chain that ends at a broker. Null for the broker at which the chain starts. */
type Link = { readonly from: number; readonly index: number } | null

interface Chain {
  readonly isEnd: (id: number) => boolean
  /** By default, partitions of all topics may take part. */
  readonly isHarmless?: TopicFilter
}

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
    for (const from of tooMany)
      if (this.#transferAlongChain(from, { isEnd: (id) => this.#countOf(id) < this.#most })) return true
    const spare = byCount.filter((id) => this.#countOf(id) > this.#least)
    for (const to of tooFew)
      for (const from of spare) if (this.#transferAlongChain(from, { isEnd: (id) => id === to })) return true
    return false
  }

  /**
   * Evens out the leaders of one topic. It starts only if the plan copies replicas anyway, or a broker leads under half
   * or over twice its share.
   */
  spread(topic: TopicShares): void {
    const placement = this.#placement
    const { leaders } = topic
    if (!placement.hasCopies && !placement.brokers.some((id) => leaders.isShort(id) || leaders.isCrowded(id))) return
    const { least, most } = countBounds(leaders.mean, AIM)
    for (let pass = 0, changes = -1; pass < PASSES_MAX && changes !== placement.changes; pass++) {
      changes = placement.changes
      for (const index of topic.indexes) {
        const from = placement.leaderOf(index)
        if (from === undefined) continue
        const takers = placement.replicasOf(index).filter((to) => {
          const isNeeded = leaders.surplus({ from, to }) >= 2 && (leaders.on(from) > most || leaders.on(to) < least)
          return isNeeded && this.#transferable.get(from)!.get(to)?.has(index) === true
        })
        takers.sort((a, b) => leaders.on(a) - leaders.on(b)).some((to) => this.#transferForTopic(index, { from, to }))
      }
    }
  }

  /**
   * Transfers a leadership for the sake of its topic. If the taker then leads too many partitions, or the giver too few,
   * the chain goes on with other partitions, if necessary back to the giver. These may make another major topic less
   * even only to bring this one within half and twice its share, and only if the other stays within those bounds.
   */
  #transferForTopic(index: number, way: Way): boolean {
    const placement = this.#placement
    const { from, to } = way
    if (!this.#mayTransfer(index, way)) return false
    const isEnd = (end: number): boolean =>
      end === from || keepsRanks(placement, { goal: 'leaders of a topic', shift: { from, to: end, leaders: 1 } })
    const { leaders } = placement.topicOf(index)
    const isUrgent = leaders.isShort(to) || leaders.isCrowded(from)
    const isHarmless = ({ isMajor, leaders: others }: TopicShares, step: Way): boolean =>
      !isMajor ||
      others.surplus(step) >= 1 ||
      (isUrgent && !others.isShort(step.from, -1) && !others.isCrowded(step.to, 1))
    if (!isEnd(to) && !this.#transferAlongChain(to, { isEnd, isHarmless })) return false
    this.#transfer(index, way)
    return true
  }

  /** Finds the chain with a breadth-first search, so that as few partitions as possible change their leader. */
  #transferAlongChain(from: number, { isEnd, isHarmless = () => true }: Chain): boolean {
    const reached = new Map<number, Link>([[from, null]])
    const queue = [from]
    for (const id of queue) {
      const next = [...this.#transferable.get(id)!].filter(([to, indexes]) => indexes.size > 0 && !reached.has(to))
      // At the same distance, prefer the broker that leads the fewest partitions.
      for (const [to] of next.sort(([a], [b]) => this.#countOf(a) - this.#countOf(b) || a - b)) {
        const index = this.#bestForTopics({ from: id, to }, isHarmless)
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

  /** Of the partitions that may take this way, returns one whose topic's leaders become the most even. */
  #bestForTopics(way: Way, isHarmless: TopicFilter): number | undefined {
    let best: { readonly index: number; readonly surplus: number } | undefined
    for (const index of this.#transferable.get(way.from)!.get(way.to)!) {
      const topic = this.#placement.topicOf(index)
      const surplus = topic.leaders.surplus(way)
      if (best !== undefined && surplus <= best.surplus) continue
      if (isHarmless(topic, way) && this.#mayTransfer(index, way)) best = { index, surplus }
    }
    return best?.index
  }

  #applyChain(end: number, reached: ReadonlyMap<number, Link>): void {
    for (let to = end; reached.get(to) !== null; to = reached.get(to)!.from) {
      const { from, index } = reached.get(to)!
      this.#transfer(index, { from, to })
    }
  }

  #transfer(index: number, { from, to }: Way): void {
    this.#note(index, from, 'delete')
    this.#placement.prefer(index, to)
    this.#note(index, to, 'add')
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
    const isExempt = this.#isUrgent && placement.isLight(index, load)
    return keepsRanks(placement, { goal: 'leaders', shift: { ...way, load: isExempt ? 0 : load } })
  }

  #countOf(id: number): number {
    return this.#placement.amountOn(id, 'leaders')
  }
}
