/**
 * Tracks the planned location of each replica during planning, and implements the steps that move replicas. plan.ts
 * decides the order of the steps. Planning is deterministic: the same cluster state always yields the same plan.
 *
 * The weight of a partition is its size in bytes plus a small constant. Without the constant, empty partitions would
 * never move to a new broker.
 */
import { firstIndex, getOrInsert } from '@ottla/base'
import type { BalancedBroker, ClusterState } from './cluster-state.ts'
import { type Cost, costsOf, Loads } from './loads.ts'
import { FailureDomains } from './redundancy.ts'

/**
 * Brokers are balanced if none deviates from the mean by more than this fraction. It is half of the documented 10 %
 * tolerance, because writes continue while replicas move.
 */
export const TOLERANCE = 0.05
/** The constant part of a partition's weight, as a fraction of the mean partition size. */
const EMPTY_WEIGHT = 0.01
/**
 * The maximum number of similarly sized replicas to compare when choosing the move that distributes a topic most
 * evenly.
 */
const SIMILAR_REPLICAS_MAX = 16
const SIMILAR_SIZE_RATIO = 0.9

interface Placed {
  readonly topic: string
  readonly bytes: number
  readonly weight: number
  readonly cost: Cost
  readonly isFixed: boolean
  readonly isPinned: boolean
  readonly replicas: number[]
  /** The replicas before planning. Moving a replica back to one of these brokers copies no data. */
  readonly original: readonly number[]
  /** The running brokers on which its log has failed. */
  readonly failedOn: readonly number[] | undefined
  /**
   * The number of replicas on offline brokers. The other replicas cannot move until the offline replicas are back in
   * sync.
   */
  offlineCount: number
}

interface Holder {
  readonly id: number
  readonly replicaBytesMax: number
  weight: number
  /**
   * The total weight of replicas that may still be copied to this broker's disks. Brokers on one disk share the object.
   */
  readonly disk: { capacity: number }
  /** A counter that increases whenever the broker gains or loses a replica. */
  version: number
  /** The indexes of the partitions on this broker, heaviest first. */
  readonly held: number[]
  readonly topics: Map<string, number>
}

export class Placement {
  readonly loads: Loads
  readonly #holders: ReadonlyMap<number, Holder>
  readonly #partitions: readonly Placed[]
  readonly #domains: FailureDomains
  /**
   * The broker pairs for which no useful move was found, with each broker's version counter at that time. Within one
   * call of `evenBytes`, a pair is retried only after one of its brokers has changed.
   */
  readonly #exhaustedPairs = new Map<string, string>()
  #changes = 0

  /** The drained brokers may hold no replicas. */
  constructor(state: ClusterState, drained: readonly number[] = []) {
    const { brokers, partitions } = state
    const totalBytes = partitions.reduce((sum, { bytes }) => sum + bytes, 0)
    // The constant part of the weight is an integer, so that sums of weights do not depend on the order of additions.
    const extra = Math.max(1, Math.round((EMPTY_WEIGHT * totalBytes) / Math.max(1, partitions.length)))
    this.#holders = holdersOf(brokers.filter(({ id }) => !drained.includes(id)))
    this.#domains = new FailureDomains(state)
    const costs = costsOf(partitions)
    this.loads = new Loads(this.#holders.keys())
    this.#partitions = partitions.map(
      ({ topic, bytes, isMoving, isPinned = false, replicas, leader, offline }, index) => {
        const offlineCount = replicas.filter((id) => !this.#holders.has(id)).length
        // Replicas are copied from the leader, so a move without a leader would never complete.
        const isFixed = isMoving || leader < 0
        return {
          topic,
          bytes,
          weight: bytes + extra,
          cost: costs[index]!,
          isFixed,
          isPinned,
          replicas: [...replicas],
          original: replicas,
          failedOn: offline,
          offlineCount,
        }
      },
    )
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

  /**
   * Whether this replica may become the preferred leader. Its broker must be running and not cordoned, and have
   * capacity for the load.
   */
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

  /** Whether the move is possible and keeps the partition as well spread, and the loads as even, as before. */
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
   * Moves a replica that cannot stay. It weakens the partition only if every broker with room would. Returns false if
   * none has room.
   */
  moveOffBroker(index: number, from: number): boolean {
    return this.#moveToBest(index, from, {}) || this.#moveToBest(index, from, { mayWeaken: true })
  }

  /** Moves a replica off a running broker, if that keeps the partition as well spread. Returns whether it has moved. */
  relieve(index: number, from: number): boolean {
    const { isFixed, offlineCount } = this.#partitions[index]!
    return (
      !isFixed && offlineCount === 0 && this.#moveToBest(index, from, { crowdingMax: this.#crowdingOf(index, from) })
    )
  }

  /** Among the brokers that lack disk space for the partition, returns the broker with the smallest shortfall. */
  smallestShortfall(index: number): { readonly broker: number; readonly bytes: number } | null {
    const others = [...this.#holders.values()].filter(({ id }) => !this.replicasOf(index).includes(id))
    const lacks = others.map(({ id, disk, replicaBytesMax }) => {
      return { broker: id, bytes: Math.ceil(this.weightOf(index) - Math.min(disk.capacity, replicaBytesMax)) }
    })
    return lacks.sort((a, b) => a.bytes - b.bytes)[0] ?? null
  }

  /** Whether the partition has several replicas on one host. */
  sharesHost(index: number): boolean {
    return this.#domains.sharesHost(this.replicasOf(index))
  }

  /** Moves replicas to the hosts and racks that have fewer replicas of their partition. */
  spread(): void {
    for (const [index, { replicas, isFixed, isPinned, offlineCount }] of this.#partitions.entries()) {
      if (isFixed || isPinned || offlineCount > 0) continue
      const moveAway = (from: number): boolean => {
        const crowding = this.#crowdingOf(index, from)
        return crowding > 0 && this.#moveToBest(index, from, { crowdingMax: crowding - 1 })
      }
      // The first replica is the preferred leader, so it is the last choice. Each move lowers the crowding, so this
      // terminates.
      while (replicas.toReversed().some(moveAway));
    }
  }

  /** Moves replicas from overloaded to underloaded brokers, until all are balanced or no move improves the balance. */
  evenBytes(): void {
    // Retry all pairs, because a replica on a third broker that blocked a move may have moved since.
    this.#exhaustedPairs.clear()
    // Each move lowers the sum of the squared loads, so this terminates. The bound guards against rounding errors in
    // large sums.
    for (let steps = this.#partitions.length * 4; steps > 0; steps--) if (!this.#evenOne()) return
  }

  /**
   * Makes one move, preferably from a broker above the mean to a broker below it. If rack constraints prevent that,
   * moves a replica between any two brokers with unequal loads.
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
   * Moves the heaviest replica for which neither broker's load crosses the mean. If there is none, moves the lightest
   * replica that improves the balance.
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
   * Considers the replicas of about the same weight as the replica at index `at`, and returns the one whose move
   * distributes its topic most evenly between the two brokers.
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
    const isAsSpread = this.#domains.crowding(replicas, move) <= this.#crowdingOf(index, from.id)
    return isAsSpread && !this.#weakens(index, move)
  }

  /**
   * Whether the partition fits on the broker. Outgoing replicas free no space, because they are deleted only a minute
   * after the move.
   */
  #hasCapacity(index: number, to: Holder): boolean {
    const { original, weight, bytes, failedOn } = this.#partitions[index]!
    if (failedOn?.includes(to.id) === true) return false
    return original.includes(to.id) || (weight <= to.disk.capacity && bytes <= to.replicaBytesMax)
  }

  /**
   * Moves a replica to the least crowded broker, and among equals to the least loaded one. Returns false if no broker
   * qualifies.
   */
  #moveToBest(
    index: number,
    from: number,
    { crowdingMax = Number.POSITIVE_INFINITY, mayWeaken = false }: { crowdingMax?: number; mayWeaken?: boolean },
  ): boolean {
    const replicas = this.replicasOf(index)
    let best: Holder | null = null
    let bestCrowding = crowdingMax
    for (const holder of this.#holders.values()) {
      if (replicas.includes(holder.id)) continue
      const move = { from, to: holder.id }
      const crowding = this.#domains.crowding(replicas, move)
      const isBetter =
        crowding < bestCrowding || (crowding === bestCrowding && (best === null || holder.weight < best.weight))
      if (!isBetter || !this.#hasCapacity(index, holder) || (!mayWeaken && this.#weakens(index, move))) continue
      best = holder
      bestCrowding = crowding
    }
    if (best !== null) this.#move(index, from, best)
    return best !== null
  }

  #crowdingOf(index: number, id: number): number {
    return this.#domains.crowding(this.replicasOf(index), { from: id, to: id })
  }

  /** Counts every replica as in sync, so that the plan also holds when the lagging ones have caught up. */
  #weakens(index: number, { from, to }: { readonly from: number; readonly to: number }): boolean {
    const replicas = this.replicasOf(index)
    return this.#domains.weakening(replicas, replicas.with(replicas.indexOf(from), to)) !== null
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

function holdersOf(brokers: readonly BalancedBroker[]): Map<number, Holder> {
  const disks = new Map<string | number, Holder['disk']>()
  return new Map(
    brokers.map(
      ({ id, disk, freeBytes: capacity = Number.POSITIVE_INFINITY, replicaBytesMax = Number.POSITIVE_INFINITY }) => [
        id,
        {
          id,
          replicaBytesMax,
          weight: 0,
          disk: getOrInsert(disks, disk ?? id, () => ({ capacity })),
          version: 0,
          held: [],
          topics: new Map(),
        },
      ],
    ),
  )
}
