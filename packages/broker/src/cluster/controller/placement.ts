/**
 * Places replicas on brokers. Leaders are assigned round robin, and followers are spread over machines and racks. The
 * functions are pure, because the caller supplies the random start index.
 *
 * Replicas share a host or a machine only if there are too few of them, and a rack only if there are too few racks. If
 * all brokers are in one rack, or none has a rack, machines are treated as racks. A host is a name (broker-hosts.ts),
 * and a machine is a boot id: containers with their own names can share a machine, and only the name survives a reboot.
 *
 * Brokers are arranged in a ring in which racks alternate. Partitions are placed in rounds, and each round has one
 * partition per broker. Each replica goes to the allowed broker with the fewest replicas of the topic so far. Ties are
 * broken by an order that is the same for each leader, relative to its position in the ring. With racks of equal size,
 * a full round therefore gives each broker the same number of leaders and replicas. The tie-break order shifts with
 * each round, and the followers of a leader alternate as the second replica, so that the leaderships of a failed broker
 * are spread over the other brokers. With unequal racks they are spread less evenly, because balanced replica counts
 * take precedence. A fenced broker, which may come back, is chosen only if no unfenced broker is left, or to keep two
 * replicas off one host. It is never the leader.
 */
import { assert, getOrInsert, namesAcrossRacks } from '@ottla/base'
import { isEligible, type MetadataImage } from '@ottla/metadata'
import { hostOfBroker } from './broker-hosts.ts'
import { isCordoned } from './cordoned-brokers.ts'

/**
 * When partitions are added, only this many of the topic's most recent placement rounds are considered for balancing,
 * so that the cost does not grow with the size of the topic.
 */
const EXISTING_ROUNDS_MAX = 32

export interface PlaceableBroker {
  readonly id: number
  readonly rack: string | null
  /** Brokers with the same value run on the same machine. If omitted, the broker has its own machine. */
  readonly machine?: string
  /** If omitted, the broker has its own host. */
  readonly host?: string | undefined
  readonly fenced: boolean
}

export interface PlacementRequest {
  /** The replicas of the topic's existing partitions, each with the preferred leader first. */
  readonly existing?: readonly (readonly number[])[]
  readonly count: number
  readonly replicationFactor: number
  /**
   * The start index, which can be any non-negative integer. It selects the first leader, and the initial shift of the
   * follower order, in rounds.
   */
  readonly start: number
}

/** The brokers that may get new replicas. */
export function placeableBrokers(image: MetadataImage): PlaceableBroker[] {
  return [...image.brokers.keys()].filter((id) => !isCordoned(image, id)).map((id) => placeableBroker(image, id)!)
}

/**
 * Returns null if the broker is not registered. A stopping broker is treated as fenced, because it would not hand over
 * a leadership that it received during its shutdown.
 */
export function placeableBroker(image: MetadataImage, id: number): PlaceableBroker | null {
  const broker = image.brokers.get(id)
  if (broker === undefined) return null
  const supports = image.supports.get(id)
  const machine = supports?.incarnation === broker.incarnation ? supports.machine : undefined
  const host = hostOfBroker(image, id)
  return { id, rack: broker.rack, host, fenced: !isEligible(image, id), ...(machine !== undefined && { machine }) }
}

/** The replicas of each partition, the leader first. The caller has checked that there are enough brokers. */
export function placeReplicas(brokers: readonly PlaceableBroker[], request: PlacementRequest): number[][] {
  const all = withMachinesAsRacks(withinRacks(brokers))
  const circle = alternateRacks(all.filter((broker) => !broker.fenced))
  const fenced = all.filter((broker) => broker.fenced)
  assert(circle.length > 0, 'Replica placement requires at least one unfenced broker')
  assert(request.replicationFactor <= all.length, 'The replication factor must not exceed the number of brokers')
  const { count, replicationFactor, start } = request
  const rounds = Math.floor((request.existing?.length ?? 0) / circle.length)
  const existing = request.existing?.slice(Math.max(0, rounds - EXISTING_ROUNDS_MAX) * circle.length) ?? []
  const held = new Tally(existing.flat())
  const led = new Tally(existing.map(([leader]) => leader!))
  const successors = new Successors(existing)
  const fromStart = rotated(circle, start)
  const placed: number[][] = []
  for (let first = 0; first < count; first += circle.length) {
    const shift = Math.floor((start + first) / circle.length)
    const round = Array.from({ length: Math.min(circle.length, count - first) }, () => {
      const leader = held.fewest(led.fewest(fromStart))[0]!
      return {
        replicas: [led.add(held.add(leader))],
        candidates: [...followerOrder(leader, circle, shift), ...fenced],
      }
    })
    // Place the second replica of every partition in the round first, then the third, and so on. With racks of equal
    // size, each pass gives each broker one replica.
    for (let size = 1; size < replicationFactor; size++) {
      for (const { replicas, candidates } of round) {
        const left = candidates.filter((broker) => !replicas.includes(broker))
        replicas.push(held.add(held.fewest(bestSpread(left, replicas))[0]!))
      }
    }
    for (const { replicas } of round) placed.push(successors.ordered(replicas).map((broker) => broker.id))
  }
  return placed
}

/** Counts, for each leader, how often each broker is the second replica, which takes over if the leader fails. */
class Successors {
  readonly #byLeader = new Map<number, Tally>()

  constructor(existing: readonly (readonly number[])[]) {
    for (const [leader, partitions] of Map.groupBy(existing, ([first]) => first!)) {
      this.#byLeader.set(leader, new Tally(partitions.flatMap((replicas) => replicas.slice(1, 2))))
    }
  }

  /**
   * Reorders the replicas so that the second replica is the follower that has least often been second for this leader,
   * preferring a follower in another rack.
   */
  ordered(replicas: readonly PlaceableBroker[]): readonly PlaceableBroker[] {
    const [leader, ...followers] = replicas
    if (leader === undefined || followers.length === 0) return replicas
    const tally = getOrInsert(this.#byLeader, leader.id, () => new Tally([]))
    const second = tally.add(tally.fewest(bestSpread(followers, [leader]))[0]!)
    return [leader, second, ...followers.filter((broker) => broker !== second)]
  }
}

/** Counts a topic's replicas or leaders per broker. */
class Tally {
  readonly #counts = new Map<number, number>()

  constructor(ids: readonly number[]) {
    for (const id of ids) this.#counts.set(id, this.#of(id) + 1)
  }

  add(broker: PlaceableBroker): PlaceableBroker {
    this.#counts.set(broker.id, this.#of(broker.id) + 1)
    return broker
  }

  /** Returns the brokers with the lowest count, in their original order. */
  fewest(brokers: readonly PlaceableBroker[]): PlaceableBroker[] {
    return lowest(brokers, ({ id }) => this.#of(id))
  }

  #of(id: number): number {
    return this.#counts.get(id) ?? 0
  }
}

/**
 * Sorts the other brokers in the ring by their rack's distance from the leader's rack, and by their in-rack offset from
 * the leader.
 */
function followerOrder(leader: PlaceableBroker, circle: readonly PlaceableBroker[], shift: number): PlaceableBroker[] {
  const racks = [...Map.groupBy(circle, (broker) => broker.rack).values()]
  const ownRack = racks.findIndex((members) => members.includes(leader))
  const column = racks[ownRack]!.indexOf(leader)
  const [own, ...others] = rotated(racks, ownRack).map((members) => rotated(members, column))
  const deepest = Math.max(...racks.map((members) => members.length))
  const rotation = [...rotated(others, Math.floor(shift / deepest)), own!.slice(1)]
  return rotation.flatMap((members) => rotated(members, shift))
}

function rotated<Item>(items: readonly Item[], by: number): readonly Item[] {
  const first = items.length === 0 ? 0 : by % items.length
  return [...items.slice(first), ...items.slice(0, first)]
}

/**
 * Returns the ids of up to `count` candidates, spread over machines and racks. Among equally good candidates, earlier
 * ones are preferred.
 */
export function spreadOverRacks(
  candidates: readonly PlaceableBroker[],
  { beside, count }: { beside: readonly PlaceableBroker[]; count: number },
): number[] {
  const others = withinRacks([...candidates, ...beside]).slice(0, candidates.length)
  const chosen: PlaceableBroker[] = []
  while (chosen.length < Math.min(count, others.length)) {
    const left = others.filter((broker) => !chosen.includes(broker))
    chosen.push(bestSpread(left, [...beside, ...chosen])[0]!)
  }
  return chosen.map((broker) => broker.id)
}

/**
 * Returns the candidates that share a host with the fewest existing replicas. Among those, it prefers unfenced ones,
 * then those that share the fewest machines, and then the fewest racks.
 */
function bestSpread(candidates: readonly PlaceableBroker[], replicas: readonly PlaceableBroker[]): PlaceableBroker[] {
  const apart = lowest(candidates, ({ host }) =>
    host === undefined ? 0 : replicas.filter((other) => other.host === host).length,
  )
  const unfenced = apart.filter((broker) => !broker.fenced)
  return lowest(unfenced.length > 0 ? unfenced : apart, ({ machine, rack }) => {
    const onMachine = machine === undefined ? 0 : replicas.filter((other) => other.machine === machine).length
    return onMachine * (replicas.length + 1) + replicas.filter((other) => other.rack === rack).length
  })
}

function lowest(brokers: readonly PlaceableBroker[], costOf: (broker: PlaceableBroker) => number): PlaceableBroker[] {
  const costs = brokers.map(costOf)
  const least = Math.min(...costs)
  return brokers.filter((_, i) => costs[i] === least)
}

/** Drops the host names that span racks. Each host is then within one rack, so separating hosts first costs no rack. */
function withinRacks(brokers: readonly PlaceableBroker[]): PlaceableBroker[] {
  const shared = namesAcrossRacks(brokers)
  return brokers.map((broker) => (shared.has(broker.host) ? { ...broker, host: undefined } : broker))
}

/**
 * Treats each machine as a rack. Returns the brokers unchanged if there are several racks, or if no two brokers share a
 * machine.
 */
function withMachinesAsRacks(brokers: readonly PlaceableBroker[]): readonly PlaceableBroker[] {
  const machines = Map.groupBy(brokers, ({ id, machine }) => machine ?? id)
  if (machines.size === brokers.length || new Set(brokers.map(({ rack }) => rack)).size > 1) return brokers
  // Identify each machine by its lowest broker id, because the machine id may change when it reboots.
  const names = new Map([...machines].map(([machine, all]) => [machine, Math.min(...all.map(({ id }) => id))]))
  return brokers.map((broker) => ({
    ...broker,
    rack: String(names.get(broker.machine ?? broker.id)).padStart(10, '0'),
  }))
}

function alternateRacks(brokers: readonly PlaceableBroker[]): PlaceableBroker[] {
  const racks = Map.groupBy(
    brokers.toSorted((a, b) => a.id - b.id),
    (broker) => broker.rack ?? '',
  )
  return columnsOf([...racks].toSorted(([a], [b]) => (a < b ? -1 : 1)).map(([, members]) => alternateMachines(members)))
}

function alternateMachines(brokers: readonly PlaceableBroker[]): PlaceableBroker[] {
  return columnsOf([...Map.groupBy(brokers, ({ id, machine }) => machine ?? id).values()])
}

/** Interleaves the racks: returns the first broker of each rack, then the second broker of each rack, and so on. */
function columnsOf(racks: readonly (readonly PlaceableBroker[])[]): PlaceableBroker[] {
  const deepest = Math.max(0, ...racks.map((members) => members.length))
  return Array.from({ length: deepest }, (_, column) => racks.flatMap((members) => members[column] ?? [])).flat()
}
