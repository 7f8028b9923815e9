/** The interface of all simulated workloads, and the types in which they report their observations. */

import type { ConsumerRecord } from '@ottla/client/consumer'

export interface Workload extends AsyncDisposable {
  /** Called when all faults have healed. The workload starts no new work, and finishes what is in progress. */
  quiesce(): void
  /** Describes the pending work, or returns null if the workload is quiescent. Time advances between calls. */
  unrest(): string | null
  /** Called every few simulated milliseconds. */
  inspect?(): void
  /** Called when all clients and brokers have stopped. Returns descriptions of the violated guarantees. */
  check(logs: FinalLogs): string[]
}

export interface TopicPartition {
  readonly topic: string
  readonly partition: number
}

export interface Seen {
  readonly offset: number
  /** A value that is unique to the record. A tombstone carries this value in a header. */
  readonly value: string
  /** The key, which is absent if the record has none. */
  readonly key?: string
}

export function seenOf({ offset, key, value, headers }: ConsumerRecord): Seen {
  const own = value ?? headers.find((header) => header.key === OWN_HEADER)?.value ?? null
  return { offset, value: String(own), ...(key === null ? {} : { key: String(key) }) }
}

/** The header that identifies a tombstone. */
export const OWN_HEADER = 'own'

/** The final log of a partition. */
export interface FinalLog extends TopicPartition {
  readonly records: readonly Seen[]
}

export type FinalLogs = (topicPartition: TopicPartition) => FinalLog

export function nameOf({ topic, partition }: TopicPartition): string {
  return `${topic}-${partition}`
}

export function isAt(topicPartition: TopicPartition): (other: TopicPartition) => boolean {
  return ({ topic, partition }) => topic === topicPartition.topic && partition === topicPartition.partition
}
