/**
 * Continuously checks the invariant that elections rely on: every replica in the ISR or ELR, according to the metadata
 * store, has fsynced all committed records. A client would notice a violation only after that replica was elected.
 *
 * Applies only to topics where all records use acks=all. Records with acks=1 are committed before the leader fsyncs
 * them.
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
  readonly #reported = new Set<string>()
  readonly #keys = new WeakMap<Replica['partition'], string>()

  constructor(anomalies: string[]) {
    this.#anomalies = anomalies
  }

  /**
   * Records that a client consumed the record at this offset, or received an acknowledgement for it. Only committed
   * records may be exposed in this way.
   */
  exposed({ topicId, index }: Pick<Replica['partition'], 'topicId' | 'index'>, offset: number): void {
    const key = `${topicId} ${index}`
    this.#committed.set(key, Math.max(this.#committed.get(key) ?? 0, offset + 1))
  }

  /** Compares the replicas of running brokers with the ISRs in the metadata store. */
  inspect(replicas: readonly Replica[], { topicsById }: Pick<MetadataImage, 'topicsById'>): void {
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
      if (set === null || this.#reported.has(key)) continue
      this.#reported.add(key)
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
