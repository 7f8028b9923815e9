/** Generates clusters that have just grown, with skewed sizes and traffic, empty topics, racks and unequal disks. */
import { type Random, seededRandom } from '@ottla/base'
import { type BalancedPartition, type ClusterState, keyOf } from '../cluster-state.ts'
import type { Move } from '../plan.ts'

const MB = 1e6

/** Each returns the typical size of a topic's partitions. */
const SIZES = {
  'few large, many empty': (random) => (random.below(12) === 0 ? 1000 * MB : 0),
  'few large, many nearly empty': (random) => (random.below(12) === 0 ? 1000 * MB : random.below(MB)),
  'two sizes': (random) => (random.below(8) === 0 ? 1000 * MB : 100 * MB),
  'by powers': (random) => 10 ** random.below(10),
  'long tail': (random) => 1000 * MB * random.float() ** 4,
  alike: () => 100 * MB,
} satisfies Record<string, (random: Random) => number>

export interface Generated {
  readonly state: ClusterState
  readonly sizes: keyof typeof SIZES
  /** Whether its racks are equal and its disks have room, so that only the sizes can prevent an even result. */
  readonly isUnconstrained: boolean
  readonly hasTraffic: boolean
}

export function generatedCluster(seed: number, options: { readonly brokers?: number } = {}): Generated {
  const random = seededRandom(`cluster ${seed}`)
  const pick = <Value>(values: readonly Value[]): Value => values[random.below(values.length)]!
  const { brokers: count = 4 + Math.floor(97 * random.float() ** 4) } = options
  const old = Math.max(3, count - 1 - random.below(Math.ceil(count / 2)))
  const racks = pick([1, 1, 2, 3])
  const sizes = pick(Object.keys(SIZES) as Generated['sizes'][])
  const factors = pick([[3], [3], [2], [1], [1, 2, 3]])
  const hasTraffic = random.below(4) === 0
  const wanted = count * pick([10, 30, 60])
  const partitions: BalancedPartition[] = []
  for (let topic = 0; partitions.length < wanted; topic++) {
    const typical = SIZES[sizes](random)
    const factor = pick(factors)
    const first = random.below(old)
    for (let partition = 0, length = pick([1, 3, 7, 12]); partition < length; partition++) {
      const replicas = Array.from({ length: factor }, (_, at) => 1 + ((first + partition + at) % old))
      const bytes = Math.round(typical * (0.8 + 0.4 * random.float()))
      const traffic = { bytesIn: bytes / 1000, bytesOut: bytes / 1000, requests: random.below(2) }
      const placed = { topic: `t${topic}`, partition, replicas, leader: replicas[0]!, bytes, isMoving: false }
      partitions.push(hasTraffic ? { ...placed, traffic } : placed)
    }
  }
  const share = partitions.reduce((sum, one) => sum + one.bytes * one.replicas.length, 0) / count
  const hasSmallDisks = random.below(4) === 0
  const brokers = Array.from({ length: count }, (_, at) => ({
    id: at + 1,
    rack: racks === 1 ? null : `r${at % racks}`,
    ...(hasSmallDisks && { freeBytes: Math.round(share * pick([0, 0.3, 1, 4])) }),
  }))
  return { state: { brokers, partitions }, sizes, hasTraffic, isUnconstrained: !hasSmallDisks && count % racks === 0 }
}

/** Returns the cluster after the moves. An empty replica takes some space, as do those that have left a disk. */
export function afterMoves(state: ClusterState, moves: readonly Move[]): ClusterState {
  const targets = new Map(moves.map((move) => [keyOf(move), move.to]))
  const copied = new Map<number, number>()
  const partitions = state.partitions.map((one) => {
    const replicas = targets.get(keyOf(one)) ?? one.replicas
    for (const id of replicas)
      if (!one.replicas.includes(id)) copied.set(id, (copied.get(id) ?? 0) + Math.max(1, one.bytes))
    return { ...one, replicas, leader: replicas[0]! }
  })
  const brokers = state.brokers.map((broker) =>
    broker.freeBytes === undefined ? broker : { ...broker, freeBytes: broker.freeBytes - (copied.get(broker.id) ?? 0) },
  )
  return { ...state, brokers, partitions }
}
