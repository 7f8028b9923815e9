/**
 * The planner's model of how traffic loads the brokers. A load is in bytes per second: every replica receives what is
 * produced, and the leader also serves the followers, the consumers and the requests.
 */
import type { BalancedPartition } from './cluster-state.ts'

/** A request counts as this many bytes, because small requests are limited by CPU time and not by bandwidth. */
const REQUEST_BYTES = 8 * 1024
/** A broker's load is even if it is within this fraction of the mean, or within SLACK_MIN of it. */
const LOAD_TOLERANCE = 0.1
const SLACK_MIN = 64 * 1024

/** The load that a partition puts on each replica, and in addition on its leader. */
export interface Cost {
  readonly replica: number
  readonly leader: number
}

/** A transfer of load from one broker to another. */
export interface Shift {
  readonly from: number
  readonly to: number
  readonly load: number
}

const IDLE: Cost = { replica: 0, leader: 0 }

/** Partitions whose traffic is too low to matter, even if it were all on one broker, cost nothing. */
export function costsOf(partitions: readonly BalancedPartition[]): Cost[] {
  return partitions.map(({ traffic, replicas }) => {
    if (traffic === undefined) return IDLE
    const { bytesIn, bytesOut, requests } = traffic
    // Costs are integers, so that their sums do not depend on the order of additions.
    const replica = Math.round(bytesIn)
    const leader = Math.round(bytesIn * (replicas.length - 1) + bytesOut + requests * REQUEST_BYTES)
    return replica + leader < SLACK_MIN / partitions.length ? IDLE : { replica, leader }
  })
}

export class Loads {
  readonly #byBroker: Map<number, number>
  #total = 0

  constructor(brokers: Iterable<number>) {
    this.#byBroker = new Map(Array.from(brokers, (id) => [id, 0]))
  }

  of(id: number): number {
    return this.#byBroker.get(id)!
  }

  /** Ignores a broker that is not running. */
  add(id: number | undefined, load: number): void {
    if (id === undefined || !this.#byBroker.has(id)) return
    this.#byBroker.set(id, this.of(id) + load)
    this.#total += load
  }

  /** The broker's load as a multiple of the mean. */
  shareOf(id: number): number {
    return this.of(id) / this.#mean
  }

  /** By how much the brokers exceed their tolerance, as a multiple of the mean. The worst broker counts most. */
  get overload(): number {
    const excess = Array.from(this.#byBroker.values(), (load) => Math.max(0, load - this.#mean - this.#slack))
    return Math.hypot(...excess) / Math.max(1, this.#mean)
  }

  isOverloaded(id: number): boolean {
    return this.of(id) > this.#mean + this.#slack
  }

  /**
   * Whether the shift makes the loads more even, by a margin that keeps two brokers from merely swapping their loads.
   */
  isImprovedBy({ from, to, load }: Shift): boolean {
    const isUneven = this.isOverloaded(from) || this.of(to) < this.#mean - this.#slack
    return load > 0 && isUneven && this.of(from) - this.of(to) - load >= this.#slack / 2
  }

  /** Whether the shift makes the loads less even. The steps that balance bytes and leader counts must not do that. */
  isHarmedBy({ from, to, load }: Shift): boolean {
    if (load === 0) return false
    const excess = (value: number): number => Math.max(0, Math.abs(value - this.#mean) - this.#slack) ** 2
    return excess(this.of(from) - load) + excess(this.of(to) + load) > excess(this.of(from)) + excess(this.of(to))
  }

  get #mean(): number {
    return this.#total / this.#byBroker.size
  }

  get #slack(): number {
    return Math.max(SLACK_MIN, this.#mean * LOAD_TOLERANCE)
  }
}
