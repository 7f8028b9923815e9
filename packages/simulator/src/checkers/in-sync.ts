/**
 * Checks at every moment what elections rely on: every replica that the metadata store names as in sync, or as an eligible leader
 * replica, has synced everything that was ever committed. A client would notice a fault only after such a replica was elected.
 *
 * Only for topics where all records have acks=all. Records with acks=1 are committed before the leader has synced them.
 */

import type { Partition } from '@ottla/broker/testing/internals.ts'
import type { MetadataImage } from '@ottla/metadata'
import type { Log } from '@ottla/storage'

export interface Replica {
  readonly brokerId: number
  readonly partition: Pick<
    Partition,
    'topicId' | 'topicName' | 'index' | 'isLeader' | 'isOffline' | 'highWatermark'
  > & {
    readonly log: Pick<Log, 'syncedOffset'>
  }
}

export class InSyncSets {
  readonly #anomalies: string[]
  /** The highest committed offset, by topic id and partition. */
  readonly #committed = new Map<string, number>()
  readonly #told = new Set<string>()
  readonly #keys = new WeakMap<Replica['partition'], string>()

  constructor(anomalies: string[]) {
    this.#anomalies = anomalies
  }

  /** A client has got the record at this offset, or its acknowledgement. Only a committed record may be exposed in this way. */
  exposed({ topicId, index }: Pick<Replica['partition'], 'topicId' | 'index'>, offset: number): void {
    const key = `${topicId} ${index}`
    this.#committed.set(key, Math.max(this.#committed.get(key) ?? 0, offset + 1))
  }

  /** Compares the replicas of running brokers with the in-sync sets in the store. */
  look(replicas: readonly Replica[], { topicsById }: Pick<MetadataImage, 'topicsById'>): void {
    for (const { partition } of replicas) {
      if (!partition.isLeader) continue
      const key = this.#keyOf(partition)
      const known = this.#committed.get(key) ?? 0
      if (partition.highWatermark > known) this.#committed.set(key, partition.highWatermark)
    }
    for (const { brokerId, partition } of replicas) {
      const key = this.#keyOf(partition)
      const committed = this.#committed.get(key) ?? 0
      const { syncedOffset } = partition.log
      if (syncedOffset >= committed || partition.isOffline) continue
      const { isr = [], elr = [] } = topicsById.get(partition.topicId)?.partitions[partition.index] ?? {}
      const set = isr.includes(brokerId) ? 'isr' : elr.includes(brokerId) ? 'elr' : null
      if (set === null || this.#told.has(key)) continue
      this.#told.add(key)
      const name = `${partition.topicName}-${partition.index}`
      this.#anomalies.push(
        `not in sync: broker ${brokerId} of ${name}'s ${set} has synced ${syncedOffset} of ${committed}`,
      )
    }
  }

  #keyOf(partition: Replica['partition']): string {
    const known = this.#keys.get(partition)
    if (known !== undefined) return known
    const key = `${partition.topicId} ${partition.index}`
    this.#keys.set(partition, key)
    return key
  }
}
