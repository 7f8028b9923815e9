/** Decides when a cluster is quiescent: all brokers serve, every replica has all records, and readers have read them. */
import type { Partition } from '@ottla/broker/testing/internals.ts'
import type { SimulatedCluster } from './cluster.ts'
import type { ProduceAndRead } from './workloads/produce-and-read.ts'
import { isAt, nameOf, type TopicPartition } from './workloads/workload.ts'

export class Rest {
  readonly #cluster: SimulatedCluster
  readonly #workload: ProduceAndRead
  readonly #places: readonly TopicPartition[]

  constructor(cluster: SimulatedCluster, workload: ProduceAndRead, places: readonly TopicPartition[]) {
    this.#cluster = cluster
    this.#workload = workload
    this.#places = places
  }

  /** Describes the pending work, or returns null if the cluster is quiescent. */
  unrest(): string | null {
    const cluster = this.#cluster
    const absent = cluster.ids.find((id) => cluster.serving(id) === null)
    if (absent !== undefined) return `broker ${absent} is not serving`
    if (this.#workload.unsettled > 0) return `${this.#workload.unsettled} records are still in flight`
    for (const place of this.#places) {
      const unrest = this.#unrestOf(place)
      if (unrest !== null) return `${nameOf(place)} ${unrest}`
    }
    return null
  }

  /** Returns the leader according to the metadata image, or −1 if there is none. */
  leaderOf(place: TopicPartition): number {
    return this.#imageOf(place)?.leader ?? -1
  }

  /** The leader replica according to the metadata image. */
  leading(place: TopicPartition): Partition | undefined {
    return this.replica(this.leaderOf(place), place)
  }

  /** Returns the broker's replica, or undefined if the broker is not serving or does not host the partition. */
  replica(id: number, place: TopicPartition): Partition | undefined {
    if (id < 0) return undefined
    for (const partition of this.#cluster.serving(id)?.partitions() ?? []) {
      if (partition.index === place.partition && partition.topicName === place.topic) return partition
    }
    return undefined
  }

  inSync(place: TopicPartition): readonly number[] {
    return this.#imageOf(place)?.isr ?? []
  }

  #imageOf({ topic, partition }: TopicPartition) {
    return this.#cluster.image.topicsByName.get(topic)?.partitions[partition]
  }

  #unrestOf(place: TopicPartition): string | null {
    const { leader, isr, replicas } = this.#imageOf(place)!
    if (leader < 0 || isr.length < replicas.length) return `is led by ${leader} with isr ${isr}`
    const led = this.leading(place)
    if (led?.isLeader !== true) return `has a leader that has not learned of its election`
    const { highWatermark, logEndOffset } = led
    if (highWatermark < logEndOffset) return `has its high watermark at ${highWatermark} of ${logEndOffset}`
    if (led.lastStableOffset < highWatermark)
      return `has its last stable offset at ${led.lastStableOffset} of ${highWatermark}`
    const ends = replicas.map((id) => this.replica(id, place)?.logEndOffset)
    if (ends.some((end) => end !== logEndOffset)) return `has the log end offsets ${ends} on its replicas`
    const starts = replicas.map((id) => this.replica(id, place)?.logStartOffset ?? 0)
    if (starts.some((start) => start < led.logStartOffset)) return `has the log start offsets ${starts} on its replicas`
    const readTo = this.#workload.readTo(place)
    const hasEnded = this.#workload.readings.filter(isAt(place)).some(({ error }) => error !== null)
    return readTo < highWatermark && !hasEnded ? `is read up to ${readTo} of ${highWatermark}` : null
  }
}
