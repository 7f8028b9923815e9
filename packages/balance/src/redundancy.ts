/**
 * The rule for every change of a partition's replicas: count the in-sync replicas that are left after the worst loss of
 * one broker, of one host and of one rack. A step that lowers one of these counts weakens the partition. The balancer
 * never takes such a step, the planner only to drain a broker, and an operator is warned first. No side effects.
 */
import { namesAcrossRacks } from '@ottla/base'
import type { RunningReassignment } from '@ottla/client/admin'
import { type BalancedPartition, type ClusterState, isRunning, keyOf } from './cluster-state.ts'

const LOSSES = ['broker', 'host', 'rack'] as const
/** Sharing a host with one replica is worse than sharing a rack with any number of them. */
const HOST_CROWDING = 2 ** 16

export interface Weakening {
  readonly loss: (typeof LOSSES)[number]
  /** The in-sync replicas that are left after the worst such loss. */
  readonly before: number
  readonly after: number
}

/** A reassignment, or with a `to` of null the cancellation of one. */
export interface Request {
  readonly topic: string
  readonly partition: number
  readonly to: readonly number[] | null
}

export type Weakened = Weakening & Pick<Request, 'topic' | 'partition'>

interface Assignments {
  readonly state: ClusterState
  readonly running: readonly RunningReassignment[]
}

/**
 * The brokers that fail together. Without racks, each host is a rack. A broker whose host is unknown shares it with no
 * other.
 */
export class FailureDomains {
  /** Each domain is represented by the id of one of its brokers. */
  readonly #domains: Readonly<Record<Weakening['loss'], ReadonlyMap<number, number>>>

  constructor({ brokers, hosts, racks }: Omit<ClusterState, 'partitions'>) {
    const balancers = namesAcrossRacks(brokers)
    const allHosts = hosts ?? new Map(brokers.map(({ id, host }) => [id, host]))
    const hostNames = new Map([...allHosts].filter(([, host]) => host !== undefined && !balancers.has(host)))
    const rackNames = new Map(Array.from(hostNames, ([id, host]) => [id, `\0${host}`]))
    for (const [id, rack] of [...(racks ?? []), ...brokers.map(({ id, rack }) => [id, rack] as const)])
      if (rack !== null) rackNames.set(id, rack)
    this.#domains = { broker: new Map(), host: representativesOf(hostNames), rack: representativesOf(rackNames) }
  }

  /**
   * Returns the smallest loss that leaves fewer of the replicas `after` than of those `before`, or null if there is
   * none.
   */
  weakening(before: readonly number[], after: readonly number[]): Weakening | null {
    const loss = LOSSES.find((one) => this.#survivors(after, one) < this.#survivors(before, one))
    if (loss === undefined) return null
    return { loss, before: this.#survivors(before, loss), after: this.#survivors(after, loss) }
  }

  /**
   * Ranks the brokers that could take the place of the replica on `from`: the fewer other replicas share its host and
   * rack, the lower.
   */
  crowding(replicas: readonly number[], { from, to }: { readonly from: number; readonly to: number }): number {
    let crowding = 0
    for (const id of replicas) {
      if (id === from) continue
      if (this.#failTogether(id, to, 'host')) crowding += HOST_CROWDING
      if (this.#failTogether(id, to, 'rack')) crowding++
    }
    return crowding
  }

  sharesHost(replicas: readonly number[]): boolean {
    return this.#survivors(replicas, 'host') < this.#survivors(replicas, 'broker')
  }

  #survivors(replicas: readonly number[], loss: Weakening['loss']): number {
    let fewest = replicas.length
    for (const lost of replicas) {
      let left = 0
      for (const id of replicas) if (!this.#failTogether(id, lost, loss)) left++
      fewest = Math.min(fewest, left)
    }
    return fewest
  }

  #failTogether(one: number, other: number, loss: Weakening['loss']): boolean {
    const domains = this.#domains[loss]
    return (domains.get(one) ?? one) === (domains.get(other) ?? other)
  }
}

/** Returns the partitions that the requests would weaken, at once or when their moves end. */
export function weakenedBy({ state, running }: Assignments, requests: readonly Request[]): Weakened[] {
  if (requests.length === 0) return []
  const domains = new FailureDomains(state)
  const partitions = new Map(state.partitions.map((one) => [keyOf(one), one]))
  const moves = new Map(running.map((move) => [keyOf(move), move]))
  return requests.flatMap(({ topic, partition, to }) => {
    const key = keyOf({ topic, partition })
    const current = partitions.get(key)
    if (current === undefined) return []
    const { replicas = current.replicas, adding = [] } = moves.get(key) ?? {}
    const inSync = replicas.filter((id) => isInSync(state, current, id))
    const original = inSync.filter((id) => !adding.includes(id))
    // A new replica that is no longer wanted is deleted at once. An original one stays until all of `to` are in sync.
    const kept = inSync.filter((id) => original.includes(id) || to?.includes(id) === true)
    // A move may have more in-sync replicas than it ends with. Giving up that surplus is no loss.
    const atEnd = to === null ? null : domains.weakening(inSync.length > to.length ? original : inSync, to)
    const weakening = domains.weakening(inSync, kept) ?? atEnd
    return weakening === null ? [] : [{ topic, partition, ...weakening }]
  })
}

/** Returns the requests that weaken no partition. */
export function harmless<Step extends Request>(cluster: Assignments, requests: readonly Step[]): Step[] {
  const weakened = new Set(weakenedBy(cluster, requests).map(keyOf))
  return requests.filter((request) => !weakened.has(keyOf(request)))
}

/** Takes a broker that has a replica of the partition. The ISR may still list a broker that has stopped. */
export function isInSync(state: ClusterState, { lagging = [] }: BalancedPartition, id: number): boolean {
  return !lagging.includes(id) && isRunning(state, id)
}

function representativesOf(names: ReadonlyMap<number, string | undefined>): Map<number, number> {
  const byName = new Map(Array.from(names, ([id, name]) => [name, id]))
  return new Map(Array.from(names, ([id, name]) => [id, byName.get(name)!]))
}
