/**
 * Applies the leader's replication quota (KIP-73) to one follower fetch. While the quota is exhausted, throttled
 * partitions return no records, unless the follower is in their ISR. Consumer fetches are not subject to this quota.
 */

import type { Partition } from '../../partition/partition.ts'
import { isSendingThrottled } from '../../partition/throttle/throttled-replicas.ts'
import type { BrokerParts } from '../request/broker-parts.ts'

type Parts = Pick<BrokerParts, 'partitions' | 'clock'>

export class SendingThrottle {
  readonly #followerId: number
  readonly #parts: Parts
  /** The number of bytes that have been granted since `begin`. */
  #grantedBytes = 0
  /** The partitions that were fully throttled; null if there are none. */
  #heldBack: Set<Partition> | null = null

  constructor(followerId: number, parts: Parts) {
    this.#followerId = followerId
    this.#parts = parts
  }

  /** Called each time the fetch starts reading its partitions. */
  begin(): void {
    this.#grantedBytes = 0
    this.#heldBack = null
  }

  /** Returns how many of `wantedBytes` the fetch may read from the partition, which may be 0. */
  grant(partition: Partition, wantedBytes: number): number {
    if (!isSendingThrottled(partition, this.#followerId)) return wantedBytes
    const { partitions, clock } = this.#parts
    const available = partitions.quotas.leader.availableBytes(clock.monotonicMs()) - this.#grantedBytes
    const granted = Math.floor(Math.max(0, Math.min(wantedBytes, available)))
    this.#grantedBytes += granted
    if (granted === 0 && wantedBytes > 0) {
      this.#heldBack ??= new Set()
      this.#heldBack.add(partition)
    }
    return granted
  }

  hasHeldBack(partition: Partition): boolean {
    return this.#heldBack?.has(partition) === true
  }

  sent(partition: Partition, bytes: number): void {
    if (!isSendingThrottled(partition, this.#followerId)) return
    this.#parts.partitions.quotas.leader.record(bytes, this.#parts.clock.monotonicMs())
  }
}
