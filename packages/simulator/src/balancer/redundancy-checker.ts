/**
 * Checks that the balancer weakens no partition, against the metadata store. It does not use the balancer's code for
 * the rule, but tries the loss of each rack and each broker. In the simulator, every broker has its own host.
 */
import type { ReasonedMove } from '@ottla/balance'
import type { PartitionImage } from '@ottla/metadata'
import type { SimulatedCluster } from '../cluster.ts'

export class RedundancyChecker {
  readonly #cluster: SimulatedCluster
  readonly #noticeMs: number
  /** When each replica was last out of sync, by its partition and broker. */
  readonly #behindMs = new Map<string, number>()
  /** The new replicas of each partition that were in sync at the last inspection. */
  readonly #copies = new Map<string, readonly number[]>()

  /** The balancer may take `noticeMs` to learn that a replica is in sync. */
  constructor(cluster: SimulatedCluster, noticeMs: number) {
    this.#cluster = cluster
    this.#noticeMs = noticeMs
  }

  /**
   * Returns a violation if the partition has lost a new replica that was in sync. Only the balancer may change the
   * partition.
   */
  inspect(name: string, { replicas, isr, addingReplicas = [] }: PartitionImage): string | null {
    const nowMs = this.#cluster.time.monotonicMs()
    const dropped = this.#copies
      .get(name)
      ?.find((id) => !replicas.includes(id) && this.#wasInSync(`${name} ${id}`, nowMs))
    const inSync = isr.filter((id) => this.#cluster.serving(id) !== null && this.#cluster.image.sessions.has(id))
    for (const id of replicas) if (!inSync.includes(id)) this.#behindMs.set(`${name} ${id}`, nowMs)
    this.#copies.set(
      name,
      addingReplicas.filter((id) => inSync.includes(id)),
    )
    return dropped === undefined ? null : `${name} has lost its new replica on broker ${dropped}, which was in sync`
  }

  /**
   * Returns a violation if the move leaves fewer replicas after the worst loss than were in sync when its step began.
   */
  check({ topic, partition, from, to }: ReasonedMove, beganMs: number): string | null {
    const name = `${topic}-${partition}`
    const before = from.filter((id) => this.#wasInSync(`${name} ${id}`, beganMs))
    const rackOf = (id: number) => this.#cluster.image.brokers.get(id)?.rack ?? id
    for (const domainOf of [rackOf, (id: number) => id]) {
      const survivors = (ids: readonly number[]): number =>
        Math.min(...this.#cluster.ids.map((lost) => ids.filter((id) => domainOf(id) !== domainOf(lost)).length))
      if (survivors(to) < survivors(before)) return `the move of ${name} from ${from} to ${to} weakens it`
    }
    return null
  }

  #wasInSync(replica: string, atMs: number): boolean {
    return (this.#behindMs.get(replica) ?? Number.NEGATIVE_INFINITY) < atMs - this.#noticeMs
  }
}
