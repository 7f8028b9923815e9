/**
 * Decides from which of its topics a queue's worker fetches next. A session asks its broker for one topic after
 * another, from the highest priority to the lowest, and starts over when it gets records. Only when all are empty does
 * it wait for any of them. While one broker has records of a topic, no session fetches a lower one. This class has no
 * side effects besides `onChange`.
 */
import type { SharedPartition } from './share-membership.ts'

export interface FetchPlan {
  readonly partitions: readonly SharedPartition[]
  /** How long the broker may wait for records, in ms. */
  readonly waitMs: number
  /** The rank of the one topic that is asked for. Absent if the fetch waits for any topic. */
  readonly rank?: number
}

/** The maximum time that the broker blocks a fetch while waiting for records, in ms. */
export const WAIT_MS = 500
/**
 * A broker answers a fetch without a wait with nothing while another member is reading the partition, so the end of a
 * backlog is confirmed with a short wait. The first fetch of a topic waits fully, because the broker may have to load
 * the group's state.
 */
const CONFIRM_MS = 5

export class TopicPriorities {
  readonly #topics: readonly string[]
  readonly #onChange: () => void
  /** For each broker that has a backlog, the rank of its topic. Rank 0 is the highest priority. */
  readonly #backlogs = new Map<number, number>()
  /** For each broker, the rank below which the current round has found all topics empty. */
  readonly #cursors = new Map<number, number>()

  /** The brokers and ranks that have answered a fetch, as `NODE RANK`. */
  readonly #answered = new Set<string>()

  /** `topics` are in the order of their priority. `onChange` is called when sessions may fetch more than before. */
  constructor(topics: readonly string[], onChange: () => void) {
    this.#topics = topics
    this.#onChange = onChange
  }

  /**
   * Returns the next fetch from a broker that leads these partitions. It has no partitions if the session must wait.
   */
  plan(nodeId: number, led: readonly SharedPartition[]): FetchPlan {
    if (!led.some((one) => this.#rankOf(one) === this.#backlogs.get(nodeId))) this.#setBacklog(nodeId, null)
    const lowest = Math.min(...this.#backlogs.entries().flatMap(([id, rank]) => (id === nodeId ? [] : [rank])))
    const allowed = led.filter((one) => this.#rankOf(one) <= lowest)
    const cursor = this.#cursors.get(nodeId) ?? 0
    const rank = Math.min(...allowed.map((one) => this.#rankOf(one)).filter((one) => one >= cursor))
    const asked = allowed.filter((one) => this.#rankOf(one) === rank)
    if (asked.length === 0) return { partitions: allowed, waitMs: WAIT_MS }
    const confirmMs = this.#backlogs.get(nodeId) === rank ? CONFIRM_MS : 0
    return { partitions: asked, waitMs: this.#answered.has(`${nodeId} ${rank}`) ? confirmMs : WAIT_MS, rank }
  }

  /** Called with the records that a fetch has returned. */
  fetched(
    nodeId: number,
    { plan, records }: { plan: FetchPlan; records: readonly { readonly topic: string }[] },
  ): void {
    const { rank: asked = Number.POSITIVE_INFINITY } = plan
    this.#answered.add(`${nodeId} ${asked}`)
    if (records.length > 0) this.#setBacklog(nodeId, Math.min(...records.map((one) => this.#rankOf(one))))
    else if (asked >= (this.#backlogs.get(nodeId) ?? 0)) this.#setBacklog(nodeId, null)
    this.#cursors.set(nodeId, records.length > 0 || plan.rank === undefined ? 0 : asked + 1)
  }

  /** Called when the session does not fetch now. What its round has found may be outdated by the time it continues. */
  rested(nodeId: number): void {
    this.#cursors.delete(nodeId)
  }

  /** Called after a failed request, so that an unreachable broker does not hold back the others. */
  failed(nodeId: number): void {
    this.rested(nodeId)
    this.#setBacklog(nodeId, null)
  }

  #setBacklog(nodeId: number, rank: number | null): void {
    const before = this.#backlogs.get(nodeId)
    if (rank === null) this.#backlogs.delete(nodeId)
    else this.#backlogs.set(nodeId, rank)
    if (before !== undefined && before < (rank ?? Number.POSITIVE_INFINITY)) this.#onChange()
  }

  #rankOf({ topic }: { readonly topic: string }): number {
    return this.#topics.indexOf(topic)
  }
}
