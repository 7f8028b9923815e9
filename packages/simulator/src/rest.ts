/**
 * Decides when a cluster is quiescent: all brokers serve, every replica has all records, and readers have read them.
 */
import type { Partition } from '@ottla/broker/testing/internals.ts'
import type { SimulatedCluster } from './cluster.ts'
import type { ProduceAndRead } from './workloads/produce-and-read.ts'
import { isAt, nameOf, type TopicPartition } from './workloads/workload.ts'

export class Rest {
  readonly #cluster: SimulatedCluster
  readonly #workload: ProduceAndRead
  readonly #topicPartitions: readonly TopicPartition[]

  constructor(cluster: SimulatedCluster, workload: ProduceAndRead, topicPartitions: readonly TopicPartition[]) {
    this.#cluster = cluster
    this.#workload = workload
    this.#topicPartitions = topicPartitions
  }

  /** Describes the pending work, or returns null if the cluster is quiescent. */
  unrest(): string | null {
    const cluster = this.#cluster
    const absent = cluster.ids.find((id) => cluster.serving(id) === null)
    if (absent !== undefined) return `broker ${absent} is not serving`
    if (this.#workload.unsettled > 0) return `${this.#workload.unsettled} records are still in flight`
    for (const topicPartition of this.#topicPartitions) {
      const unrest = this.#unrestOf(topicPartition)
      if (unrest !== null) return `${nameOf(topicPartition)} ${unrest}`
    }
    return null
  }

  /** Returns the leader according to the metadata image, or −1 if there is none. */
  leaderOf(topicPartition: TopicPartition): number {
    return this.#imageOf(topicPartition)?.leader ?? -1
  }

  /** The leader replica according to the metadata image. */
  leading(topicPartition: TopicPartition): Partition | undefined {
    return this.replica(this.leaderOf(topicPartition), topicPartition)
  }

  /** Returns the broker's replica, or undefined if the broker is not serving or does not host the partition. */
  replica(id: number, topicPartition: TopicPartition): Partition | undefined {
    if (id < 0) return undefined
    for (const partition of this.#cluster.serving(id)?.partitions() ?? []) {
      if (partition.index === topicPartition.partition && partition.topicName === topicPartition.topic) return partition
    }
    return undefined
  }

  inSync(topicPartition: TopicPartition): readonly number[] {
    return this.#imageOf(topicPartition)?.isr ?? []
  }

  #imageOf({ topic, partition }: TopicPartition) {
    return this.#cluster.image.topicsByName.get(topic)?.partitions[partition]
  }

  #unrestOf(topicPartition: TopicPartition): string | null {
    const { leader, isr, replicas } = this.#imageOf(topicPartition)!
    if (leader < 0 || isr.length < replicas.length) return `is led by ${leader} with isr ${isr}`
    const led = this.leading(topicPartition)
    if (led?.isLeader !== true) return `has a leader that has not learned of its election`
    const { highWatermark, logEndOffset } = led
    if (highWatermark < logEndOffset) return `has its high watermark at ${highWatermark} of ${logEndOffset}`
    if (led.lastStableOffset < highWatermark)
      return `has its last stable offset at ${led.lastStableOffset} of ${highWatermark}`
    const ends = replicas.map((id) => this.replica(id, topicPartition)?.logEndOffset)
    if (ends.some((end) => end !== logEndOffset)) return `has the log end offsets ${ends} on its replicas`
    const starts = replicas.map((id) => this.replica(id, topicPartition)?.logStartOffset ?? 0)
    if (starts.some((start) => start < led.logStartOffset)) return `has the log start offsets ${starts} on its replicas`
    const readTo = this.#workload.readTo(topicPartition)
    const hasEnded = this.#workload.readings.filter(isAt(topicPartition)).some(({ error }) => error !== null)
    return readTo < highWatermark && !hasEnded ? `is read up to ${readTo} of ${highWatermark}` : null
  }
}
