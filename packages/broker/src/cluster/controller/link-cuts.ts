/**
 * Decides, from one image, which brokers give way while the link between two live brokers is cut. Each session lists
 * the brokers that its owner cannot reach (membership/peer-watch.ts). The controller asks who may lead, each leader
 * asks who must leave its ISR, and every broker asks who may be the controller. Nothing is stored.
 *
 * Invariant: a cut causes only elections within the ISR, and shrinks that leave `min.insync.replicas`. So a wrong
 * verdict on a link loses no committed record. A replica that cannot reach a live leader succeeds it only if the leader
 * has yielded the partition, so the records with `acks=1` since the cut are kept too.
 */
import {
  AUDIT_MARK,
  controlsAccess,
  isEligible,
  isInternalTopic,
  type MetadataImage,
  type PartitionImage,
  requiredInSync,
  type Uuid,
} from '@ottla/metadata'
import { failureDomains } from './broker-hosts.ts'
import type { DemotablePartition } from './demotions.ts'

/** The broker `from` gets no response from the broker `to`. The opposite direction may work. */
interface Cut {
  readonly from: number
  readonly to: number
}

interface LedPartition extends DemotablePartition {
  readonly state: PartitionImage
}

/** The penalties of a candidate. Each outweighs those before it, and the lowest sum is preferred. */
const PENALTY = { hasCut: 1, isIsolated: 2, cannotCommit: 4, lacksRecords: 8 }
/** The settings of the topics that brokers write themselves, as they do the internal topics. */
const WRITTEN_BY_BROKERS = [AUDIT_MARK, 'errors.deadletterqueue.group.enable']

export class LinkCuts {
  /** The brokers that are cut off from most other hosts. Their cuts do not count against the other ends. */
  readonly isolated = new Set<number>()
  readonly #image: MetadataImage
  readonly #live: ReadonlySet<number>
  /** The brokers at either end of a cut between two brokers that are not isolated. */
  readonly #ends: ReadonlySet<number>
  readonly #domainOf: ReturnType<typeof failureDomains>
  /** All cuts, by the broker that cannot be reached. */
  readonly #incoming: ReadonlyMap<number, readonly Cut[]>

  /** Returns null if no link is cut, as is usual. */
  static of(image: MetadataImage): LinkCuts | null {
    if (!hasCuts(image)) return null
    const live = new Set(image.sessions.keys().filter((id) => isEligible(image, id)))
    const cutsOf = (from: number) => (image.sessions.get(from)!.unreachable ?? []).map((to) => ({ from, to }))
    const cuts = [...live].flatMap(cutsOf).filter(({ to }) => live.has(to))
    return cuts.length === 0 ? null : new LinkCuts(image, live, cuts)
  }

  private constructor(image: MetadataImage, live: ReadonlySet<number>, all: readonly Cut[]) {
    this.#image = image
    this.#live = live
    this.#domainOf = failureDomains(image)
    this.#incoming = Map.groupBy(all, ({ to }) => to)
    let cuts = all
    const leaderships = leadershipsByHost(image)
    for (let id = this.#mostIsolated(cuts, leaderships); id !== null; id = this.#mostIsolated(cuts, leaderships)) {
      this.isolated.add(id)
      cuts = cuts.filter(({ from, to }) => from !== id && to !== id)
    }
    this.#ends = new Set(cuts.flatMap(({ from, to }) => [from, to]))
  }

  /** Whether a better connected broker may be the controller (see `ControllerElection` for the authorizer's part). */
  isPassedOverAsController(id: number): boolean {
    const live = [...this.#live]
    const authorizing = live.filter((other) => controlsAccess(this.#image, other))
    const penaltyOf = (one: number): number => this.#penaltyOf(one, { servesBrokers: true })
    return (authorizing.length > 0 ? authorizing : live).some((other) => penaltyOf(other) < penaltyOf(id))
  }

  /**
   * Whether another ISR member should lead instead. A single cut moves only the partitions whose leaders must talk to
   * every broker, and those that would otherwise have too few replicas.
   */
  isPassedOver(id: number, partition: LedPartition): boolean {
    const { leader, index } = partition.state
    const isYielded = this.#image.sessions.get(leader)?.yielded?.get(partition.topicId)?.has(index) === true
    return this.#isPassedOver(id, partition, { isYielded })
  }

  /** Whether the leader should give way, but only to a replica that cannot reach it. */
  shouldYield(partition: LedPartition): boolean {
    const { leader } = partition.state
    if (!this.#incoming.has(leader)) return false
    const isReplaced = (isYielded: boolean): boolean => this.#isPassedOver(leader, partition, { isYielded })
    return isReplaced(true) && !isReplaced(false)
  }

  /**
   * Returns the ISR members that the leader should do without, because they cannot reach it. A leader that is about to
   * be replaced keeps them all, because one of them may be its successor.
   */
  dispensableFollowers(partition: LedPartition): number[] {
    const { leader } = partition.state
    const cut = partition.state.isr.filter((id) => this.#isCut({ from: id, to: leader }))
    return cut.length > 0 && this.#canCommit(leader, partition) && !this.isPassedOver(leader, partition) ? cut : []
  }

  #isPassedOver(id: number, partition: LedPartition, { isYielded }: { isYielded: boolean }): boolean {
    const { leader, isr } = partition.state
    const servesBrokers = this.#servesBrokers(partition.topicId)
    // A coordinator answers only for committed records, and its successor repeats the others.
    const mayLoseTail = isYielded || isInternalTopic(this.#image.topicsById.get(partition.topicId)?.name ?? '')
    const penaltyOf = (one: number): number =>
      this.#penaltyOf(one, { servesBrokers }) +
      (this.#canCommit(one, partition) ? 0 : PENALTY.cannotCommit) +
      (!mayLoseTail && this.#mayLackRecords(one, leader) ? PENALTY.lacksRecords : 0)
    const own = penaltyOf(id)
    return own > 0 && isr.some((other) => this.#live.has(other) && penaltyOf(other) < own)
  }

  #penaltyOf(id: number, { servesBrokers }: { servesBrokers: boolean }): number {
    if (this.isolated.has(id)) return PENALTY.isIsolated
    return servesBrokers && this.#ends.has(id) ? PENALTY.hasCut : 0
  }

  #canCommit(leader: number, { state, minInSyncReplicas }: DemotablePartition): boolean {
    const reaching = state.isr.filter((id) => this.#live.has(id) && !this.#isCut({ from: id, to: leader }))
    return reaching.length >= requiredInSync(state, minInSyncReplicas)
  }

  /** The brokers of a host lose a link together, but each reports it in its own commit. */
  #mayLackRecords(id: number, leader: number): boolean {
    const cuts = this.#incoming.get(leader) ?? []
    return id !== leader && cuts.some(({ from }) => this.#domainOf(from) === this.#domainOf(id))
  }

  #isCut({ from, to }: Cut): boolean {
    return this.#image.sessions.get(from)?.unreachable?.includes(to) === true
  }

  #servesBrokers(topicId: Uuid): boolean {
    const topic = this.#image.topicsById.get(topicId)
    if (topic === undefined) return false
    return isInternalTopic(topic.name) || WRITTEN_BY_BROKERS.some((key) => topic.configs.get(key) === 'true')
  }

  /**
   * Returns the broker with cuts to the most hosts, if those are more than half of the other hosts. A tie is usual
   * between two hosts. It goes against the broker that cannot be reached, because its clients may not reach it either,
   * and then against the host that leads fewer partitions, such as a new one with wrong credentials.
   */
  #mostIsolated(cuts: readonly Cut[], leaderships: ReadonlyMap<string | number, number>): number | null {
    const domainOf = this.#domainOf
    const otherHosts = new Set(this.#live.difference(this.isolated).values().map(domainOf)).size - 1
    const incoming = Map.groupBy(cuts, ({ to }) => to)
    const outgoing = Map.groupBy(cuts, ({ from }) => from)
    const candidates = Array.from(new Set([...incoming.keys(), ...outgoing.keys()]), (id) => {
      const reporters = new Set(incoming.get(id)?.map(({ from }) => domainOf(from)))
      const hosts = reporters.union(new Set(outgoing.get(id)?.map(({ to }) => domainOf(to)))).size
      return { id, hosts, reporters: reporters.size, led: leaderships.get(domainOf(id)) ?? 0 }
    })
    const [worst] = candidates.sort(
      (a, b) => b.hosts - a.hosts || b.reporters - a.reporters || a.led - b.led || b.id - a.id,
    )
    return worst !== undefined && worst.hosts * 2 > otherHosts ? worst.id : null
  }
}

/** The controller's role counts as half a leadership, so that it only breaks a tie. */
function leadershipsByHost(image: MetadataImage): ReadonlyMap<string | number, number> {
  const byBroker = new Map([[image.controllerId, 0.5]])
  for (const { partitions } of image.topicsById.values())
    for (const { leader } of partitions) byBroker.set(leader, (byBroker.get(leader) ?? 0) + 1)
  const domainOf = failureDomains(image)
  const byHost = new Map<string | number, number>()
  for (const [id, count] of byBroker) byHost.set(domainOf(id), (byHost.get(domainOf(id)) ?? 0) + count)
  return byHost
}

export function hasCuts({ sessions }: MetadataImage): boolean {
  return sessions.values().some(({ unreachable }) => unreachable !== undefined)
}
