/**
 * Balances leaders by moving replicas, in cases where reordering replicas is not enough. For example, a new broker may
 * hold its share of the bytes in a few large partitions, so that it has too few replicas to lead its share of
 * partitions. This file has no side effects.
 *
 * A broker that leads too many partitions transfers its smallest partitions to a broker that leads too few, as long as
 * the disk usage of both stays balanced. Otherwise the receiving broker returns one replica of the same size: either a
 * replica that it does not lead, or a replica that it leads in exchange for several smaller ones. Smaller replicas are
 * tried first, to minimize data movement.
 */
import { firstIndex } from '@ottla/base'
import type { BalancedBroker } from './cluster-state.ts'
import { type Placement, TOLERANCE } from './placement.ts'
import { boundsOfLeaders } from './preferred-leaders.ts'

/**
 * The maximum number of candidate replicas for a swap, and the maximum number of replicas that a broker receives in one
 * step.
 */
const EXCHANGES_MAX = 256
const GOT_MAX = 512

export function moveLeaders(placement: Placement, brokers: readonly BalancedBroker[]): void {
  const moves = new LeaderMoves(placement, brokers)
  // Each step brings a broker with too many or too few leaders closer to the mean.
  for (let steps = placement.count; steps > 0; steps--) if (!moves.moveSome()) return
}

interface Pair {
  readonly from: number
  readonly to: number
  /** The maximum number of leaderships that may move from `from` to `to`. */
  readonly gainMax: number
}

/**
 * The range of total replica weight that can be transferred without unbalancing either broker or worsening an existing
 * imbalance.
 */
interface Range {
  readonly least: number
  readonly most: number
}

class LeaderMoves {
  readonly #placement: Placement
  readonly #counts = new Map<number, number>()
  readonly #most: number
  readonly #least: number
  readonly #meanWeight: number
  /**
   * The broker pairs for which no move was found, with each broker's version counter at that time. A pair is retried
   * only after one of its brokers has changed.
   */
  readonly #exhaustedPairs = new Map<string, string>()

  constructor(placement: Placement, brokers: readonly BalancedBroker[]) {
    this.#placement = placement
    for (const { id } of brokers) this.#counts.set(id, 0)
    for (let index = 0; index < placement.count; index++) this.#count(placement.leaderOf(index), 1)
    const bounds = boundsOfLeaders([...this.#counts.values()])
    this.#most = bounds.most
    this.#least = bounds.least
    this.#meanWeight = placement.meanWeight
  }

  /** Returns false if the leaders are balanced, or if no move is possible. */
  moveSome(): boolean {
    for (const pair of this.#pairs()) {
      const key = `${pair.from}>${pair.to}`
      const versions = `${this.#placement.versionOf(pair.from)} ${this.#placement.versionOf(pair.to)}`
      if (this.#exhaustedPairs.get(key) === versions) continue
      if (this.#moveBetween(pair)) return true
      this.#exhaustedPairs.set(key, versions)
    }
    return false
  }

  /**
   * Yields pairs of brokers, starting with the brokers that have the most and the fewest leaders. In each pair, at
   * least one broker is out of balance.
   */
  *#pairs(): Generator<Pair> {
    const byCount = [...this.#counts].sort(([a, m], [b, n]) => n - m || a - b)
    for (const [from, many] of byCount) {
      for (const [to, few] of byCount.toReversed()) {
        if (from === to || (many <= this.#most && few >= this.#least)) break
        const gainMax = this.#gainMax(many, few)
        if (gainMax > 0 || few < this.#least) yield { from, to, gainMax }
      }
    }
  }

  /**
   * Returns the largest number of leaderships whose transfer improves the combined balance of the two brokers. One
   * broker may become less balanced if the other improves by more.
   */
  #gainMax(many: number, few: number): number {
    const beyond = (count: number) => Math.max(0, count - this.#most, this.#least - count)
    const isNearer = (gain: number) => beyond(many - gain) + beyond(few + gain) < beyond(many) + beyond(few)
    let gain = many - few - 1
    while (gain > 0 && !isNearer(gain)) gain--
    return gain
  }

  #moveBetween(pair: Pair): boolean {
    const { from, to } = pair
    const movable = this.#movable(from, to)
    const led = movable.filter((index) => this.#placement.leaderOf(index) === from)
    if (pair.gainMax > 0 && this.#exchange(led, pair)) return true
    const missing = this.#least - this.#counts.get(to)!
    const spare = this.#most - this.#counts.get(from)!
    // Moving partitions that a third broker leads also helps, provided that the third broker has surplus leaderships.
    return missing > 0 && spare > 0 && this.#exchange(this.#ledByOthers(movable, from), { from, to, gainMax: missing })
  }

  /**
   * Returns the movable partitions that other brokers lead, limited so that no broker drops below the minimum leader
   * count.
   */
  #ledByOthers(movable: readonly number[], from: number): number[] {
    const taken = new Map<number, number>()
    return movable.filter((index) => {
      const leader = this.#placement.leaderOf(index)!
      const count = taken.get(leader) ?? 0
      if (leader === from || this.#counts.get(leader)! - count <= this.#least) return false
      taken.set(leader, count + 1)
      return true
    })
  }

  /**
   * Moves partitions from `led` (sorted by size) to `to`, swapping a replica back if needed. Returns whether a move was
   * made.
   */
  #exchange(led: readonly number[], pair: Pair): boolean {
    const { from, to, gainMax } = pair
    if (led.length === 0) return false
    const range = this.#rangeOf(pair)
    const capacity = this.#placement.capacityOf(to)
    const alone = this.#fitting(led, { ...range, most: Math.min(range.most, capacity) }, { countMin: 1, countMax: 1 })
    if (alone.length > 0) {
      this.#move(alone, pair)
      return true
    }
    for (const given of this.#movable(to, from).slice(0, EXCHANGES_MAX)) {
      const weight = this.#placement.weightOf(given)
      const isLed = this.#placement.leaderOf(given) === to
      const lost = isLed ? 1 : 0
      const counts = { countMin: 1 + lost, countMax: Math.min(GOT_MAX, gainMax + lost) }
      const most = Math.min(range.most + weight, capacity)
      const got = this.#fitting(led, { least: range.least + weight, most }, counts)
      if (got.length === 0) continue
      this.#move(got, pair)
      this.#placeOne(given, { from: to, to: from }, isLed)
      return true
    }
    return false
  }

  /**
   * Returns the partitions that may move from one broker to the other, smallest first. Those with traffic are placed by
   * their load.
   */
  #movable(from: number, to: number): number[] {
    return this.#placement
      .heldBy(from)
      .filter((index) => this.#placement.loadOf(index, this.#placement.leaderOf(index)!) === 0)
      .filter((index) => this.#placement.mayMove(index, from, to))
      .reverse()
  }

  #rangeOf({ from, to }: Pair): Range {
    const [giver, taker] = [this.#placement.weightHeldBy(from), this.#placement.weightHeldBy(to)]
    const slack = this.#meanWeight * TOLERANCE
    // Rack constraints may keep both brokers above or below the mean. In that case, they are considered balanced when
    // their loads are equal.
    const isApart =
      Math.min(giver, taker) > this.#meanWeight + slack || Math.max(giver, taker) < this.#meanWeight - slack
    const middle = isApart ? (giver + taker) / 2 : this.#meanWeight
    const [low, high] = [middle - slack, middle + slack]
    // A broker that is already out of balance must not move further from the mean.
    return {
      least: Math.max(Math.min(low, taker) - taker, giver - Math.max(high, giver)),
      most: Math.min(Math.max(high, taker) - taker, giver - Math.min(low, giver)),
    }
  }

  /**
   * Returns the smallest set of partitions whose total weight is in the range. They are consecutive in order of weight,
   * except that the last one may be heavier.
   */
  #fitting(led: readonly number[], range: Range, counts: { countMin: number; countMax: number }): number[] {
    const sums = [0]
    for (const index of led) sums.push(sums.at(-1)! + this.#placement.weightOf(index))
    for (let count = counts.countMin; count <= Math.min(counts.countMax, led.length); count++) {
      if (sums[count]! > range.most) break
      const sumAt = (start: number) => sums[start + count]! - sums[start]!
      const starts = led.length - count + 1
      const start = firstIndex((at) => sumAt(at) >= range.least, { to: starts })
      if (start < starts && sumAt(start) <= range.most) return led.slice(start, start + count)
      const before = led.slice(start - 1, start - 1 + count - 1)
      const rest = start === 0 ? null : sums[start + count - 2]! - sums[start - 1]!
      if (rest === null) continue
      const weightAt = (at: number) => this.#placement.weightOf(led[at]!)
      const last = firstIndex((at) => rest + weightAt(at) >= range.least, { from: start + count - 2, to: led.length })
      if (last < led.length && rest + weightAt(last) <= range.most) return [...before, led[last]!]
    }
    return []
  }

  #move(indexes: readonly number[], way: Pick<Pair, 'from' | 'to'>): void {
    for (const index of indexes) this.#placeOne(index, way, true)
  }

  #placeOne(index: number, { from, to }: Pick<Pair, 'from' | 'to'>, leads: boolean): void {
    this.#count(this.#placement.leaderOf(index), -1)
    this.#placement.move(index, from, to)
    if (leads && this.#placement.leaderOf(index) !== to) this.#placement.prefer(index, to)
    this.#count(this.#placement.leaderOf(index), 1)
  }

  #count(id: number | undefined, change: number): void {
    if (id !== undefined) this.#counts.set(id, this.#counts.get(id)! + change)
  }
}
