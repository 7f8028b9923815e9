/**
 * Measures the traffic of each partition between two readings. Ottla's brokers count bytes and requests. Apache Kafka's
 * protocol shows only how the end offsets grow, so there the produced bytes are estimated from the mean size of a
 * record, and consumers are not seen.
 */
import { type Client, listOffsets } from '@ottla/client'
import { adminRequest, errorOf } from '@ottla/client/admin'
import { UnsupportedVersionError } from '@ottla/client/errors'
import { RESPONSE_MS_MAX } from '@ottla/insight/cluster'
import { DescribeLoad } from '@ottla/protocol/apis/10012-describe-load.ts'
import { type ClusterState, keyOf, type Traffic } from './cluster-state.ts'

/** The traffic of the partitions, by `keyOf`. */
export type TrafficByPartition = ReadonlyMap<string, Traffic>

export const NO_TRAFFIC: Traffic = { bytesIn: 0, bytesOut: 0, requests: 0 }

/** How long a single plan watches the traffic. */
const SAMPLE_MS = 2_000

/** The counters of one broker. */
interface Reading {
  readonly atMs: number
  /** `bytesIn` counts units of `unitBytes`: bytes, or records. */
  readonly counters: ReadonlyMap<string, Traffic & { readonly unitBytes: number }>
  /** Whether the counters are offsets, which do not start at 0 when a broker becomes the leader. */
  readonly isOfOffsets: boolean
}

export class TrafficMeter {
  readonly #client: Client
  #readings = new Map<number, Reading>()

  constructor(client: Client) {
    this.#client = client
  }

  /** Returns the traffic since the previous call. A broker that has not responded both times contributes nothing. */
  async read(state: ClusterState, signal: AbortSignal): Promise<TrafficByPartition> {
    const previous = this.#readings
    const readings = new Map<number, Reading>()
    const read = async (id: number) => readings.set(id, await this.#readBroker(id, { state, signal }))
    await Promise.allSettled(state.brokers.map(({ id }) => read(id)))
    signal.throwIfAborted()
    this.#readings = readings
    const traffic = new Map<string, Traffic>()
    for (const [id, reading] of readings) {
      const earlier = previous.get(id)
      if (earlier?.isOfOffsets === reading.isOfOffsets && earlier.atMs < reading.atMs)
        addRates(traffic, earlier, reading)
    }
    return traffic
  }

  async #readBroker(nodeId: number, { state, signal }: { state: ClusterState; signal: AbortSignal }): Promise<Reading> {
    const options = { signal, timeoutMs: RESPONSE_MS_MAX }
    const { clock } = this.#client.ports
    try {
      const call = { api: DescribeLoad, request: { includePartitions: true }, reads: true, nodeId, versionMin: 1 }
      const { errorCode, partitions } = await adminRequest(this.#client, call, options)
      const error = errorOf(`describe the load of broker ${nodeId}`, errorCode)
      if (error !== null) throw error
      const counters = new Map(partitions.map((row) => [keyOf(row), { ...row, unitBytes: 1 }]))
      return { atMs: clock.monotonicMs(), counters, isOfOffsets: false }
    } catch (error) {
      if (!(error instanceof UnsupportedVersionError)) throw error
    }
    const led = state.partitions.filter(({ leader }) => leader === nodeId)
    const offsets = (at: 'beginning' | 'end') =>
      listOffsets(
        this.#client,
        led.map(({ topic, partition }) => ({ topic, partition, at })),
        options,
      )
    const starts = await offsets('beginning')
    const ends = await offsets('end')
    const counters = led.map((partition, i) => {
      const unitBytes = partition.bytes / Math.max(1, ends[i]!.offset - starts[i]!.offset)
      return [keyOf(partition), { ...NO_TRAFFIC, bytesIn: ends[i]!.offset, unitBytes }] as const
    })
    return { atMs: clock.monotonicMs(), counters: new Map(counters), isOfOffsets: true }
  }
}

function addRates(traffic: Map<string, Traffic>, earlier: Reading, later: Reading): void {
  const seconds = (later.atMs - earlier.atMs) / 1000
  for (const [key, now] of later.counters) {
    const before = earlier.counters.get(key) ?? (later.isOfOffsets ? now : NO_TRAFFIC)
    // A restart resets the counters.
    const rate = (name: keyof Traffic): number => Math.max(0, now[name] - before[name]) / seconds
    const sum = traffic.get(key) ?? NO_TRAFFIC
    traffic.set(key, {
      bytesIn: sum.bytesIn + rate('bytesIn') * now.unitBytes,
      bytesOut: sum.bytesOut + rate('bytesOut'),
      requests: sum.requests + rate('requests'),
    })
  }
}

/** Watches the traffic for SAMPLE_MS, unless the cluster has no records. */
export async function sampleTraffic(
  client: Client,
  state: ClusterState,
  { signal }: { readonly signal: AbortSignal },
): Promise<TrafficByPartition> {
  if (state.partitions.every(({ bytes }) => bytes === 0)) return new Map()
  const meter = new TrafficMeter(client)
  await meter.read(state, signal)
  await client.ports.timers.sleep(SAMPLE_MS, { signal })
  return await meter.read(state, signal)
}

export function withTraffic(state: ClusterState, traffic: TrafficByPartition): ClusterState {
  const partitions = state.partitions.map((one) => ({ ...one, traffic: traffic.get(keyOf(one)) ?? NO_TRAFFIC }))
  return { ...state, partitions }
}
