/**
 * Weighs a tiered partition by the size to which it will grow again. With KIP-1023, a new replica copies only what is
 * not in the object store. Judged by its disk, its broker would still look empty, and get more and more partitions.
 */
import { type Client, listOffsets, type OffsetSpec } from '@ottla/client'
import { describeConfigs, describeRemoteLogs } from '@ottla/client/admin'
import { type BalancedPartition, keyOf } from './cluster-state.ts'
import { type Snapshot, sizesOn } from './snapshot.ts'

/** How long an estimate is used while the replicas of its partition stay the same. */
const ESTIMATE_AGE_MS_MAX = 60_000
const RESPONSE_MS_MAX = 3_000
const RETENTIONS = ['retention.ms', 'retention.bytes', 'local.retention.ms', 'local.retention.bytes']
/** The value of a local retention that stands for the topic's retention. */
const AS_TOPIC = -2

interface Estimate {
  readonly layout: string
  readonly atMs: number
  /** 0 for a partition whose leader has all that it would keep. */
  readonly bytes: number
}

interface Asking {
  readonly leader: number
  readonly localBytes: ReadonlyMap<string, number>
  readonly options: { readonly signal: AbortSignal; readonly timeoutMs: number }
}

export class TieredSizes {
  readonly #client: Client
  #estimates = new Map<string, Estimate>()
  #weights = new Map<string, number>()

  constructor(client: Client) {
    this.#client = client
  }

  /**
   * Raises the sizes of these partitions, and takes the difference from their brokers' free space. Rejects only if the
   * signal aborts.
   */
  async weigh(snapshot: Snapshot, { signal }: { readonly signal: AbortSignal }): Promise<Snapshot> {
    const { state, directories } = snapshot
    await this.#refresh(snapshot, signal)
    const estimateOf = (one: BalancedPartition): number => this.#estimates.get(keyOf(one))?.bytes ?? 0
    const partitions = state.partitions.map((one) =>
      estimateOf(one) > one.bytes ? { ...one, bytes: estimateOf(one) } : one,
    )
    this.#weights = new Map(partitions.map((one) => [keyOf(one), one.bytes]))
    const growing = partitions.filter((one) => estimateOf(one) > 0 && !one.isMoving)
    const brokers = state.brokers.map((broker) => {
      const held = growing.filter(({ replicas }) => replicas.includes(broker.id))
      if (held.length === 0 || broker.freeBytes === undefined || broker.freeBytes < 0) return broker
      const sizes = sizesOn(directories, broker.id)
      const growthBytes = held.reduce((sum, one) => sum + one.bytes - (sizes.get(keyOf(one)) ?? 0), 0)
      return { ...broker, freeBytes: Math.max(0, broker.freeBytes - growthBytes) }
    })
    return { ...snapshot, state: { ...state, brokers, partitions } }
  }

  async #refresh({ state: { partitions }, directories }: Snapshot, signal: AbortSignal): Promise<void> {
    const atMs = this.#client.ports.clock.monotonicMs()
    const before = this.#estimates
    const estimates = new Map<string, Estimate>()
    const outdated: BalancedPartition[] = []
    for (const one of partitions) {
      const known = before.get(keyOf(one))
      if (known?.layout === layoutOf(one) && atMs - known.atMs < ESTIMATE_AGE_MS_MAX) estimates.set(keyOf(one), known)
      else if (one.leader >= 0) outdated.push(one)
    }
    const ask = async ([leader, led]: [number, BalancedPartition[]]): Promise<void> => {
      const asking = {
        leader,
        localBytes: sizesOn(directories, leader),
        options: { signal, timeoutMs: RESPONSE_MS_MAX },
      }
      const found = await this.#estimate(led, asking).catch(() => null)
      for (const one of led) {
        const key = keyOf(one)
        const bytes = found === null ? null : found.get(key)
        // A new leader may not know its remote log yet. Until the next estimate, the partition weighs what it did
        // before its move.
        const earlierBytes = before.get(key)?.layout === layoutOf(one) ? 0 : (this.#weights.get(key) ?? 0)
        estimates.set(key, { layout: layoutOf(one), atMs, bytes: bytes === null ? earlierBytes : (bytes ?? 0) })
      }
    }
    await Promise.all(
      Array.from(
        Map.groupBy(outdated, ({ leader }) => leader),
        ask,
      ),
    )
    signal.throwIfAborted()
    this.#estimates = estimates
  }

  /**
   * Returns a size for each partition whose leader lacks records that are within its local retention, or null if that
   * size is unknown.
   */
  async #estimate(led: readonly BalancedPartition[], asking: Asking): Promise<Map<string, number | null>> {
    const client = this.#client
    const { leader, localBytes, options } = asking
    const offsets = async (some: readonly BalancedPartition[], at: (topic: string) => OffsetSpec) => {
      const queries = some.map(({ topic, partition }) => ({ topic, partition, at: at(topic) }))
      return new Map((await listOffsets(client, queries, options)).map((one) => [keyOf(one), one.offset]))
    }
    // In this order, a start that advances between the requests does not look like a remote log.
    const localStarts = await offsets(led, () => 'local-beginning')
    const starts = await offsets(led, () => 'beginning')
    const tiered = led.filter((one) => starts.get(keyOf(one))! < localStarts.get(keyOf(one))!)
    const found = new Map<string, number | null>()
    for (const [topic, own] of Map.groupBy(tiered, (one) => one.topic)) {
      const retention = await localRetentionOf(client, topic, options)
      const timestampMs = Math.max(0, client.ports.clock.wallMs() - retention.ms)
      const keptFrom = await offsets(own, () => (timestampMs === 0 ? 'beginning' : { timestampMs }))
      const missingOf = (key: string): number =>
        keptFrom.get(key)! < 0 ? 0 : localStarts.get(key)! - keptFrom.get(key)!
      const short = own.filter(
        (one) => missingOf(keyOf(one)) > 0 && (localBytes.get(keyOf(one)) ?? 0) < retention.bytes,
      )
      if (short.length === 0) continue
      const remote = await describeRemoteLogs(client, { ...options, topic, nodeIds: [leader] })
      // Apache Kafka does not report the size of a remote log, so there the local records give the size of a record.
      const lasts = await offsets(short, () => (remote.length > 0 ? 'last-copied' : 'end'))
      for (const one of short) {
        const key = keyOf(one)
        const local = localBytes.get(key) ?? 0
        const recordBytes =
          remote.length > 0
            ? (remote.find(({ partition }) => partition === one.partition)?.remoteBytes ?? -1) /
              (lasts.get(key)! + 1 - starts.get(key)!)
            : local / (lasts.get(key)! - localStarts.get(key)!)
        const isKnown = recordBytes > 0 && Number.isFinite(recordBytes) && lasts.get(key)! >= 0
        found.set(key, isKnown ? Math.round(Math.min(retention.bytes, local + missingOf(key) * recordBytes)) : null)
      }
    }
    return found
  }
}

function layoutOf({ replicas, leader, isMoving }: BalancedPartition): string {
  return `${replicas} ${leader} ${isMoving}`
}

async function localRetentionOf(client: Client, topic: string, options: Asking['options']) {
  const [described] = await describeConfigs(client, [{ type: 'topic', name: topic }], { ...options, names: RETENTIONS })
  if (described!.error !== null) throw described!.error
  const numberOf = (name: string): number => Number(described!.entries.find((one) => one.name === name)?.value)
  const limitOf = (name: string): number => {
    const limit = numberOf(`local.${name}`) === AS_TOPIC ? numberOf(name) : numberOf(`local.${name}`)
    return limit >= 0 ? limit : Number.POSITIVE_INFINITY
  }
  return { ms: limitOf('retention.ms'), bytes: limitOf('retention.bytes') }
}
