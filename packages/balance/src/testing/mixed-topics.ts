/** Generates clusters with a few topics of mixed sizes, whose traffic follows the time of day, and judges their plans. */
import { type Random, seededRandom } from '@ottla/base'
import { type BalancedPartition, type ClusterState, keyOf, type Traffic } from '../cluster-state.ts'

const GB = 1e9

/** Each takes the hour of the day, and returns the share of a topic's peak traffic. */
const RHYTHMS = {
  steady: () => 1,
  'by day': (hour) => (hour >= 8 && hour < 20 ? 1 : 0),
  'quiet nights': (hour) => (hour >= 8 && hour < 20 ? 1 : 0.01),
  'nightly batch': (hour) => (hour >= 1 && hour < 5 ? 1 : 0),
  wave: (hour) => (1 + Math.sin((Math.PI * hour) / 12)) / 2,
} satisfies Record<string, (hour: number) => number>

export interface MixedCluster {
  /** The brokers that have just joined are empty. */
  readonly state: ClusterState
  /** Each call returns another sample, up to a tenth from the usual traffic at this hour of the day. */
  readonly trafficAt: (hour: number) => Map<string, Traffic>
}

export function mixedCluster(seed: number, { hasGrown }: { readonly hasGrown: boolean }): MixedCluster {
  const random = seededRandom(`mixed ${seed}`)
  const racks = pick(random, [1, 1, 3])
  const old = racks * (racks === 1 ? 3 + random.below(6) : 1 + random.below(2))
  const added = hasGrown ? racks * (racks === 1 ? 1 + random.below(3) : 1) : 0
  const rhythms = Object.values(RHYTHMS)
  const usual = pick(random, rhythms)
  const topics = Array.from({ length: pick(random, [1, 2, 3, 3, 5, 8]) }, (_, at) => {
    const typicalBytes = at === 0 ? 50 * GB : 50 * GB * 0.01 ** random.float()
    const partitions = topicOf(random, { topic: `t${at}`, typicalBytes, brokers: old })
    // A topic with a short retention has more traffic for its size.
    const perSecond = pick(random, [1, 1, 1, 0.1, 10]) / 50_000
    return { partitions, perSecond, rhythm: random.below(3) === 0 ? pick(random, rhythms) : usual }
  })
  if (random.below(2) === 0) {
    const partitions = topicOf(random, { topic: 'tiny', typicalBytes: 1e6, brokers: old })
    topics.push({ partitions, perSecond: pick(random, [0.001, 0.1]), rhythm: usual })
  }
  const brokers = Array.from({ length: old + added }, (_, at) => ({
    id: at + 1,
    rack: racks === 1 ? null : `r${at % racks}`,
  }))
  const trafficAt = (hour: number) =>
    new Map(
      topics.flatMap(({ partitions, perSecond, rhythm }) =>
        partitions.map((one) => {
          const bytesIn = one.bytes * perSecond * rhythm(hour) * (0.9 + 0.2 * random.float())
          return [keyOf(one), { bytesIn, bytesOut: 2 * bytesIn, requests: bytesIn / 200_000 }] as const
        }),
      ),
    )
  return { state: { brokers, partitions: topics.flatMap(({ partitions }) => partitions) }, trafficAt }
}

/** Returns the major topics of which some broker has no replica. They have 12 partitions, and 5 % of the bytes. */
export function skippedTopics({ brokers, partitions }: ClusterState): string[] {
  return [...Map.groupBy(partitions, ({ topic }) => topic)]
    .filter(([, own]) => own.length >= 12 && storedBytes(own) >= 0.05 * storedBytes(partitions))
    .filter(([, own]) => brokers.some(({ id }) => !own.some(({ replicas }) => replicas.includes(id))))
    .map(([topic]) => topic)
}

/** The bytes that must be copied for every broker to have the mean. */
export function leastBytes(state: ClusterState): number {
  const mean = storedBytes(state.partitions) / state.brokers.length
  return bytesByBroker(state).reduce((sum, bytes) => sum + Math.max(0, mean - bytes), 0)
}

export function bytesByBroker({ brokers, partitions }: ClusterState): number[] {
  return brokers.map(({ id }) => partitions.reduce((sum, one) => sum + (one.replicas.includes(id) ? one.bytes : 0), 0))
}

function storedBytes(partitions: readonly BalancedPartition[]): number {
  return partitions.reduce((sum, { bytes, replicas }) => sum + bytes * replicas.length, 0)
}

function topicOf(
  random: Random,
  { topic, typicalBytes, brokers }: { readonly topic: string; readonly typicalBytes: number; readonly brokers: number },
): BalancedPartition[] {
  const first = random.below(brokers)
  const factor = pick(random, [3, 3, 3, 2])
  const skew = pick(random, [0, 0.1, 0.4])
  return Array.from({ length: pick(random, [6, 12, 12, 16, 24, 32]) }, (_, partition) => {
    const replicas = Array.from({ length: factor }, (_, at) => 1 + ((first + partition + at) % brokers))
    const bytes = Math.round(typicalBytes * (1 + skew * (2 * random.float() - 1)))
    return { topic, partition, replicas, leader: replicas[0]!, bytes, isMoving: false }
  })
}

function pick<Value>(random: Random, values: readonly Value[]): Value {
  return values[random.below(values.length)]!
}
