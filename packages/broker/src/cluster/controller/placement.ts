/**
 * Places replicas on brokers: leaders round robin, followers spread over machines and racks. Pure: the caller supplies the random start.
 *
 * Replicas share a machine only if there are too few machines, and a rack only if there are too few racks. If all brokers are in one rack,
 * or none has a rack, machines are treated as racks.
 *
 * Brokers are arranged in a ring in which racks alternate, and partitions are placed in rounds of one for each broker. Each replica goes to
 * the allowed broker with the fewest replicas of the topic so far. Ties are broken by an order that is the same for each leader, relative
 * to its position in the ring. So with racks of equal size, a full round gives each broker the same number of leaders and replicas. That
 * order shifts with each round, and the followers of a leader take turns as the second replica, so that the leaderships of a failed broker
 * are spread out. With unequal racks they are spread less evenly, because balanced replica counts take precedence. A fenced broker (which
 * may return) is chosen only when no unfenced one is left, and never as the leader.
 */
import { assert, getOrInsert } from '@ottla/base'
import { isEligible, type MetadataImage } from '@ottla/metadata'
import { isCordoned } from './cordoned-brokers.ts'

/** Added partitions are balanced against this many of the topic's last rounds, so that their cost does not grow with the topic. */
const EXISTING_ROUNDS_MAX = 32

export interface PlaceableBroker {
  readonly id: number
  readonly rack: string | null
  /** Brokers with the same value run on the same machine. If omitted, the broker has its own machine. */
  readonly machine?: string
  readonly fenced: boolean
}

export interface PlacementRequest {
  /** The replicas of the topic's existing partitions, each with the preferred leader first. */
  readonly existing?: readonly (readonly number[])[]
  readonly count: number
  readonly replicationFactor: number
  /** Any non-negative integer. It selects the first leader, and by how many rounds its followers are shifted. */
  readonly start: number
}

/** The brokers that may get new replicas. */
export function placeableBrokers(image: MetadataImage): PlaceableBroker[] {
  return [...image.brokers.keys()].filter((id) => !isCordoned(image, id)).map((id) => placeableBroker(image, id)!)
}

/**
 * Returns null if the broker is not registered. A stopping broker is treated as fenced, because it would not hand over a new leadership.
 */
export function placeableBroker(image: MetadataImage, id: number): PlaceableBroker | null {
  const broker = image.brokers.get(id)
  if (broker === undefined) return null
  const supports = image.supports.get(id)
  const machine = supports?.incarnation === broker.incarnation ? supports.machine : undefined
  return { id, rack: broker.rack, fenced: !isEligible(image, id), ...(machine !== undefined && { machine }) }
}

/** The replicas of each partition, the leader first. The caller has checked that there are enough brokers. */
export function placeReplicas(brokers: readonly PlaceableBroker[], request: PlacementRequest): number[][] {
  const all = withMachinesAsRacks(brokers)
  const circle = alternateRacks(all.filter((broker) => !broker.fenced))
  const fenced = all.filter((broker) => broker.fenced)
  assert(circle.length > 0, 'Placement needs a broker that is not fenced')
  assert(request.replicationFactor <= all.length, 'Placement needs a broker for each replica')
  const { count, replicationFactor, start } = request
  const rounds = Math.floor((request.existing?.length ?? 0) / circle.length)
  const existing = request.existing?.slice(Math.max(0, rounds - EXISTING_ROUNDS_MAX) * circle.length) ?? []
  const held = new Tally(existing.flat())
  const led = new Tally(existing.map(([leader]) => leader!))
  const successors = new Successors(existing)
  const fromStart = turned(circle, start)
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
    // All second replicas of the round are placed first, then all third ones. With equal racks, each pass gives each broker one replica.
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

/** For each leader, how often each broker is the second replica, which takes over if the leader fails. */
class Successors {
  readonly #byLeader = new Map<number, Tally>()

  constructor(existing: readonly (readonly number[])[]) {
    for (const [leader, partitions] of Map.groupBy(existing, ([first]) => first!)) {
      this.#byLeader.set(leader, new Tally(partitions.flatMap((replicas) => replicas.slice(1, 2))))
    }
  }

  /** Reorders the replicas: the second is the follower that has least often been second for this leader, in another rack if possible. */
  ordered(replicas: readonly PlaceableBroker[]): readonly PlaceableBroker[] {
    const [leader, ...followers] = replicas
    if (leader === undefined || followers.length === 0) return replicas
    const tally = getOrInsert(this.#byLeader, leader.id, () => new Tally([]))
    const second = tally.add(tally.fewest(bestSpread(followers, [leader]))[0]!)
    return [leader, second, ...followers.filter((broker) => broker !== second)]
  }
}

/** How many replicas or leaderships of a topic each broker has. */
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

/** The other brokers of the ring, sorted by the distance from the leader's rack, and from the leader's position within its rack. */
function followerOrder(leader: PlaceableBroker, circle: readonly PlaceableBroker[], shift: number): PlaceableBroker[] {
  const racks = [...Map.groupBy(circle, (broker) => broker.rack).values()]
  const ownRack = racks.findIndex((members) => members.includes(leader))
  const column = racks[ownRack]!.indexOf(leader)
  const [own, ...others] = turned(racks, ownRack).map((members) => turned(members, column))
  const deepest = Math.max(...racks.map((members) => members.length))
  const inTurn = [...turned(others, Math.floor(shift / deepest)), own!.slice(1)]
  return inTurn.flatMap((members) => turned(members, shift))
}

function turned<Item>(items: readonly Item[], by: number): readonly Item[] {
  const first = items.length === 0 ? 0 : by % items.length
  return [...items.slice(first), ...items.slice(0, first)]
}

/** Returns the ids of up to `count` candidates, preferring earlier ones where machines and racks leave a choice. */
export function spreadOverRacks(
  candidates: readonly PlaceableBroker[],
  { beside, count }: { beside: readonly PlaceableBroker[]; count: number },
): number[] {
  const chosen: PlaceableBroker[] = []
  while (chosen.length < Math.min(count, candidates.length)) {
    const left = candidates.filter((broker) => !chosen.includes(broker))
    chosen.push(bestSpread(left, [...beside, ...chosen])[0]!)
  }
  return chosen.map((broker) => broker.id)
}

/**
 * The candidates that share the fewest machines with the replicas, and then the fewest racks. Includes fenced ones only if all are fenced.
 */
function bestSpread(candidates: readonly PlaceableBroker[], replicas: readonly PlaceableBroker[]): PlaceableBroker[] {
  const unfenced = candidates.filter((broker) => !broker.fenced)
  return lowest(unfenced.length > 0 ? unfenced : candidates, ({ machine, rack }) => {
    const onMachine = machine === undefined ? 0 : replicas.filter((other) => other.machine === machine).length
    return onMachine * (replicas.length + 1) + replicas.filter((other) => other.rack === rack).length
  })
}

function lowest(brokers: readonly PlaceableBroker[], costOf: (broker: PlaceableBroker) => number): PlaceableBroker[] {
  const costs = brokers.map(costOf)
  const least = Math.min(...costs)
  return brokers.filter((_, i) => costs[i] === least)
}

/** Returns the brokers unchanged if there are several racks, or if no two brokers share a machine. */
function withMachinesAsRacks(brokers: readonly PlaceableBroker[]): readonly PlaceableBroker[] {
  const machines = Map.groupBy(brokers, ({ id, machine }) => machine ?? id)
  if (machines.size === brokers.length || new Set(brokers.map(({ rack }) => rack)).size > 1) return brokers
  // Name each machine by its lowest broker id, because a machine's own id may change when it reboots.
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

/** The first broker of each rack, then the second of each, and so on. */
function columnsOf(racks: readonly (readonly PlaceableBroker[])[]): PlaceableBroker[] {
  const deepest = Math.max(0, ...racks.map((members) => members.length))
  return Array.from({ length: deepest }, (_, column) => racks.flatMap((members) => members[column] ?? [])).flat()
}
