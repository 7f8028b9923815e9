/**
 * Tracks the planned location of each replica during planning, and implements the steps that move replicas. plan.ts decides the order of
 * the steps. Planning is deterministic: the same cluster state always yields the same plan.
 *
 * The weight of a partition is its size in bytes plus a small constant. Without the constant, empty partitions would never move to a new
 * broker.
 */
import { firstIndex, getOrInsert, namesAcrossRacks } from '@ottla/base'
import type { BalancedBroker, ClusterState } from './cluster-state.ts'
import { type Cost, costsOf, Loads } from './loads.ts'

/**
 * Brokers are balanced if none deviates from the mean by more than this fraction. It is half of the documented 10 % tolerance, because
 * writes continue while replicas move.
 */
export const TOLERANCE = 0.05
/** The constant part of a partition's weight, as a fraction of the mean partition size. */
const EMPTY_WEIGHT = 0.01
/** The maximum number of similarly sized replicas to compare when choosing the move that distributes a topic most evenly. */
const SIMILAR_REPLICAS_MAX = 16
const SIMILAR_SIZE_RATIO = 0.9

interface Placed {
  readonly topic: string
  readonly weight: number
  readonly cost: Cost
  readonly isFixed: boolean
  readonly isPinned: boolean
  readonly replicas: number[]
  /** The replicas before planning. Moving a replica back to one of these brokers copies no data. */
  readonly original: readonly number[]
  /** The number of replicas on offline brokers. The other replicas cannot move until the offline replicas are back in sync. */
  offlineCount: number
}

interface Holder {
  readonly id: number
  /** The broker's rack. If no racks are configured, each host is treated as a rack. */
  readonly rack: string
  weight: number
  /** The total weight of replicas that may still be copied to this broker's disks. Brokers on one disk share the object. */
  readonly disk: { capacity: number }
  /** A counter that increases whenever the broker gains or loses a replica. */
  version: number
  /** The indexes of the partitions on this broker, heaviest first. */
  readonly held: number[]
  readonly topics: Map<string, number>
}

/** Returns the host or the rack of a broker. */
type Domain = (id: number) => string

export class Placement {
  readonly loads: Loads
  readonly #holders: ReadonlyMap<number, Holder>
  readonly #partitions: readonly Placed[]
  readonly #hosts: ReadonlyMap<number, string | undefined>
  readonly #hostOf: Domain = (id) => this.#hosts.get(id) ?? ownDomain(id)
  readonly #rackOf: Domain = (id) => this.#holders.get(id)?.rack ?? ownDomain(id)
  /**
   * The broker pairs for which no useful move was found, with each broker's version counter at that time. Within one call of `evenBytes`, a
   * pair is retried only after one of its brokers has changed.
   */
  readonly #exhaustedPairs = new Map<string, string>()
  #changes = 0

  /** `brokers` are those that may hold replicas. */
  constructor({ brokers, partitions, hosts }: ClusterState) {
    const totalBytes = partitions.reduce((sum, { bytes }) => sum + bytes, 0)
    // The constant part of the weight is an integer, so that sums of weights do not depend on the order of additions.
    const extra = Math.max(1, Math.round((EMPTY_WEIGHT * totalBytes) / Math.max(1, partitions.length)))
    this.#holders = holdersOf(brokers)
    const shared = namesAcrossRacks(brokers)
    const named = hosts ?? new Map(brokers.map(({ id, host }) => [id, host]))
    this.#hosts = new Map([...named].filter(([, host]) => !shared.has(host)))
    const costs = costsOf(partitions)
    this.loads = new Loads(this.#holders.keys())
    this.#partitions = partitions.map(({ topic, bytes, isMoving, isPinned = false, replicas, leader }, index) => {
      const offlineCount = replicas.filter((id) => !this.#holders.has(id)).length
      // Replicas are copied from the leader, so a move without a leader would never complete.
      const isFixed = isMoving || leader < 0
      return {
        topic,
        weight: bytes + extra,
        cost: costs[index]!,
        isFixed,
        isPinned,
        replicas: [...replicas],
        original: replicas,
        offlineCount,
      }
    })
    for (const index of [...this.#partitions.keys()].sort((a, b) => this.#order(a, b))) {
      for (const id of this.#partitions[index]!.replicas) this.#hold(this.#holders.get(id), index, 'heaviest first')
      this.#account(index, 1)
    }
  }

  replicasOf(index: number): readonly number[] {
    return this.#partitions[index]!.replicas
  }

  /** Returns the planned leader, which is the first replica on a running broker. */
  leaderOf(index: number): number | undefined {
    return this.replicasOf(index).find((id) => this.#holders.has(id))
  }

  /** A counter that increases with every planning step. */
  get changes(): number {
    return this.#changes
  }

  /** Returns the indexes of the partitions on the broker, heaviest first. */
  heldBy(id: number): readonly number[] {
    return this.#holders.get(id)!.held
  }

  weightHeldBy(id: number): number {
    return this.#holders.get(id)!.weight
  }

  /** The total weight that may still be copied to this broker. */
  capacityOf(id: number): number {
    return this.#holders.get(id)!.disk.capacity
  }

  /** Returns a counter that increases whenever the broker gains or loses a replica. */
  versionOf(id: number): number {
    return this.#holders.get(id)!.version
  }

  weightOf(index: number): number {
    return this.#partitions[index]!.weight
  }

  costOf(index: number): Cost {
    return this.#partitions[index]!.cost
  }

  /** The load that the partition puts on the broker of one of its replicas. */
  loadOf(index: number, id: number): number {
    const { replica, leader } = this.costOf(index)
    return leader > 0 && this.leaderOf(index) === id ? replica + leader : replica
  }

  /** Whether this replica may become the preferred leader. Its broker must be running and not cordoned, and have capacity for the load. */
  mayLead(index: number, id: number): boolean {
    if (!this.#holders.has(id) || this.capacityOf(id) < 0) return false
    return !this.loads.isHarmedBy({ from: this.leaderOf(index)!, to: id, load: this.costOf(index).leader })
  }

  get count(): number {
    return this.#partitions.length
  }

  isFixed(index: number): boolean {
    return this.#partitions[index]!.isFixed
  }

  /** Whether the move is possible and keeps the partition on as many hosts and racks, and the loads as even, as before. */
  mayMove(index: number, from: number, to: number): boolean {
    return this.#mayMove(index, this.#holders.get(from)!, this.#holders.get(to)!)
  }

  /** Moves a replica. The new replica takes the position of the old one in the replica list. */
  move(index: number, from: number, to: number): void {
    this.#move(index, from, this.#holders.get(to)!)
  }

  /** Makes `id` the preferred leader by swapping it with the previous preferred leader in the replica list. */
  prefer(index: number, id: number): void {
    const { replicas } = this.#partitions[index]!
    const first = replicas.indexOf(this.leaderOf(index)!)
    const at = replicas.indexOf(id)
    this.#account(index, -1)
    ;[replicas[first], replicas[at]] = [replicas[at]!, replicas[first]!]
    this.#account(index, 1)
    this.#changes++
  }

  /**
   * Moves a replica off a broker. The target is the broker that spreads the partition best, and ties go to the least loaded broker. Returns
   * false if no broker can host the replica with a spread of at least `spreadMin`.
   */
  moveOffBroker(index: number, from: number, spreadMin = 0): boolean {
    let best: { holder: Holder; spread: number } | null = null
    for (const holder of this.#holders.values()) {
      if (holder.id === from || this.replicasOf(index).includes(holder.id) || !this.#hasCapacity(index, holder))
        continue
      const spread = this.#spreadOf(this.replicasOf(index).map((id) => (id === from ? holder.id : id)))
      const isBetter =
        best === null || spread > best.spread || (spread === best.spread && holder.weight < best.holder.weight)
      if (isBetter && spread >= spreadMin) best = { holder, spread }
    }
    if (best !== null) this.#move(index, from, best.holder)
    return best !== null
  }

  /** Moves a replica off a running broker, if that keeps the partition on as many hosts and racks. Returns whether it has moved. */
  relieve(index: number, from: number): boolean {
    const { replicas, isFixed, offlineCount } = this.#partitions[index]!
    return !isFixed && offlineCount === 0 && this.moveOffBroker(index, from, this.#spreadOf(replicas))
  }

  /** Among the brokers that lack disk space for the partition, returns the broker with the smallest shortfall. */
  smallestShortfall(index: number): { readonly broker: number; readonly bytes: number } | null {
    const others = [...this.#holders.values()].filter(({ id }) => !this.replicasOf(index).includes(id))
    const lacks = others.map(({ id, disk }) => ({ broker: id, bytes: Math.ceil(this.weightOf(index) - disk.capacity) }))
    return lacks.sort((a, b) => a.bytes - b.bytes)[0] ?? null
  }

  /** Whether the partition has several replicas on one host. */
  sharesHost(index: number): boolean {
    const replicas = this.replicasOf(index)
    return new Set(replicas.map(this.#hostOf)).size < replicas.length
  }

  /** Moves a replica to an unused host or rack for each partition that has two replicas in one. */
  spread(): void {
    for (const [index, { replicas, isFixed, offlineCount }] of this.#partitions.entries()) {
      if (isFixed || offlineCount > 0) continue
      for (const domainOf of [this.#hostOf, this.#rackOf]) {
        for (let steps = replicas.length; steps > 0; steps--) if (!this.#spreadOne(index, domainOf)) break
      }
    }
  }

  /** Moves replicas from overloaded to underloaded brokers, until all are balanced or no move improves the balance. */
  evenBytes(): void {
    // Retry all pairs, because a replica on a third broker that blocked a move may have moved since.
    this.#exhaustedPairs.clear()
    // Each move lowers the sum of the squared loads, so this terminates. The bound guards against rounding errors in large sums.
    for (let steps = this.#partitions.length * 4; steps > 0; steps--) if (!this.#evenOne()) return
  }

  /**
   * Makes one move, preferably from a broker above the mean to a broker below it. If rack constraints prevent that, moves a replica between
   * any two brokers with unequal loads.
   */
  #evenOne(): boolean {
    const mean = this.meanWeight
    return this.#evenPair(mean, mean) || this.#evenPair(mean, null)
  }

  #evenPair(mean: number, between: number | null): boolean {
    const low = mean * (1 - TOLERANCE)
    const high = mean * (1 + TOLERANCE)
    const byLoad = [...this.#holders.values()].sort((a, b) => b.weight - a.weight || a.id - b.id)
    for (const giver of byLoad) {
      for (const taker of byLoad.toReversed()) {
        if (giver.weight <= taker.weight || (giver.weight <= high && taker.weight >= low)) break
        const middle = between ?? (giver.weight + taker.weight) / 2
        if (giver.weight <= middle || taker.weight >= middle) break
        if (between === null && giver.weight - taker.weight <= high - low) break
        if (this.#giveOne(giver, taker, middle)) return true
      }
    }
    return false
  }

  get meanWeight(): number {
    let weight = 0
    for (const holder of this.#holders.values()) weight += holder.weight
    return weight / Math.max(1, this.#holders.size)
  }

  /**
   * Moves the heaviest replica for which neither broker's load crosses the mean. If there is none, moves the lightest replica that improves
   * the balance.
   */
  #giveOne(giver: Holder, taker: Holder, mean: number): boolean {
    const tried = `${giver.id}>${taker.id}@${mean}`
    const versions = `${giver.version} ${taker.version}`
    if (this.#exhaustedPairs.get(tried) === versions) return false
    const fits = Math.min(giver.weight - mean, mean - taker.weight)
    const helps = giver.weight - taker.weight
    let lightest: number | null = null
    for (let at = 0; at < giver.held.length; at++) {
      const index = giver.held[at]!
      const { weight } = this.#partitions[index]!
      if (weight >= helps || !this.#mayMove(index, giver, taker)) continue
      if (weight > fits) lightest = index
      else {
        this.#move(this.#bestOfSimilarSize(at, giver, taker), giver.id, taker)
        return true
      }
    }
    // The move must improve the balance by a margin. Otherwise the two brokers would merely swap their loads.
    if (lightest === null || this.#partitions[lightest]!.weight > helps * (1 - TOLERANCE)) {
      this.#exhaustedPairs.set(tried, versions)
      return false
    }
    this.#move(lightest, giver.id, taker)
    return true
  }

  /**
   * Considers the replicas of about the same weight as the replica at index `at`, and returns the one whose move distributes its topic most
   * evenly between the two brokers.
   */
  #bestOfSimilarSize(at: number, giver: Holder, taker: Holder): number {
    const first = giver.held[at]!
    const weightMin = this.#partitions[first]!.weight * SIMILAR_SIZE_RATIO
    let best = { index: first, surplus: Number.NEGATIVE_INFINITY }
    for (const index of giver.held.slice(at, at + SIMILAR_REPLICAS_MAX)) {
      const { topic, weight } = this.#partitions[index]!
      if (weight < weightMin) break
      const surplus = (giver.topics.get(topic) ?? 0) - (taker.topics.get(topic) ?? 0)
      if (surplus > best.surplus && this.#mayMove(index, giver, taker)) best = { index, surplus }
    }
    return best.index
  }

  #mayMove(index: number, from: Holder, to: Holder): boolean {
    const { replicas, isFixed, isPinned, offlineCount } = this.#partitions[index]!
    if (isFixed || isPinned || offlineCount > 0 || replicas.includes(to.id) || !this.#hasCapacity(index, to))
      return false
    const move = { from: from.id, to: to.id }
    if (this.loads.isHarmedBy({ ...move, load: this.loadOf(index, from.id) })) return false
    return keepsDomains(replicas, move, this.#rackOf) && keepsDomains(replicas, move, this.#hostOf)
  }

  /** Whether the partition fits on the broker. Outgoing replicas free no space, because they are deleted only a minute after the move. */
  #hasCapacity(index: number, to: Holder): boolean {
    const { original, weight } = this.#partitions[index]!
    return original.includes(to.id) || weight <= to.disk.capacity
  }

  #spreadOne(index: number, domainOf: Domain): boolean {
    const { replicas } = this.#partitions[index]!
    const taken = replicas.map(domainOf)
    // Move the last replica in a shared domain, because the first replica is the preferred leader.
    const doubled = replicas.findLast((id, i) => this.#holders.has(id) && taken.indexOf(taken[i]!) !== i)
    if (doubled === undefined || this.#holders.keys().every((id) => taken.includes(domainOf(id)))) return false
    return this.moveOffBroker(index, doubled, this.#spreadOf(replicas) + 1)
  }

  /** A number that grows with the hosts of the replicas, and for equally many hosts with their racks. */
  #spreadOf(replicas: readonly number[]): number {
    return new Set(replicas.map(this.#hostOf)).size * replicas.length + new Set(replicas.map(this.#rackOf)).size
  }

  #move(index: number, from: number, to: Holder): void {
    const { replicas, original, topic, weight } = this.#partitions[index]!
    this.#account(index, -1)
    replicas[replicas.indexOf(from)] = to.id
    this.#account(index, 1)
    if (!original.includes(to.id)) to.disk.capacity -= weight
    this.#changes++
    const holder = this.#holders.get(from)
    if (holder === undefined) this.#partitions[index]!.offlineCount--
    else {
      holder.held.splice(this.#indexIn(holder, index), 1)
      holder.weight -= weight
      if (!original.includes(from)) holder.disk.capacity += weight
      holder.version++
      holder.topics.set(topic, holder.topics.get(topic)! - 1)
    }
    this.#hold(to, index, 'anywhere')
  }

  /** Adds the partition's load to its brokers, or subtracts it. */
  #account(index: number, sign: 1 | -1): void {
    const { replicas, cost } = this.#partitions[index]!
    for (const id of replicas) this.loads.add(id, sign * cost.replica)
    this.loads.add(this.leaderOf(index), sign * cost.leader)
  }

  #hold(holder: Holder | undefined, index: number, insertion: 'heaviest first' | 'anywhere'): void {
    if (holder === undefined) return
    const { topic, weight } = this.#partitions[index]!
    if (insertion === 'anywhere') holder.held.splice(this.#indexIn(holder, index), 0, index)
    else holder.held.push(index)
    holder.weight += weight
    holder.version++
    holder.topics.set(topic, (holder.topics.get(topic) ?? 0) + 1)
  }

  /** The position of the partition in the sorted list, or the position where it must be inserted. */
  #indexIn({ held }: Holder, index: number): number {
    return firstIndex((at) => this.#order(held[at]!, index) >= 0, { to: held.length })
  }

  #order(a: number, b: number): number {
    return this.#partitions[b]!.weight - this.#partitions[a]!.weight || a - b
  }
}

/** Whether the replicas span as many domains after the move as before. */
function keepsDomains(replicas: readonly number[], move: { from: number; to: number }, domainOf: Domain): boolean {
  const [from, to] = [domainOf(move.from), domainOf(move.to)]
  let isLeft = from !== to
  let isNew = true
  for (const id of replicas) {
    if (id === move.from) continue
    const domain = domainOf(id)
    if (domain === from) isLeft = false
    if (domain === to) isNew = false
  }
  return !isLeft || isNew
}

function holdersOf(brokers: readonly BalancedBroker[]): Map<number, Holder> {
  const disks = new Map<string | number, Holder['disk']>()
  return new Map(
    brokers.map(({ id, rack, host, disk, freeBytes: capacity = Number.POSITIVE_INFINITY }) => [
      id,
      {
        id,
        rack: rack ?? (host === undefined ? ownDomain(id) : `\0${host}`),
        weight: 0,
        disk: getOrInsert(disks, disk ?? id, () => ({ capacity })),
        version: 0,
        held: [],
        topics: new Map(),
      },
    ]),
  )
}

function ownDomain(id: number): string {
  return `\0${id}`
}
