/** Owns the options of a group consumer, and the parts of them for its fetcher and its membership. */

import type { Backoff } from '../retry.ts'
import type { FetchOptions } from './fetch-options.ts'
import type { AssignorName } from './group/classic-assignors.ts'
import type { DeadLetterOptions } from './group/dead-letters.ts'
import type { GroupPartition, Subscription } from './group/membership.ts'

export interface GroupConsumerOptions extends Omit<FetchOptions, 'onOutOfRange'> {
  readonly group: string
  /** The names of the topics. A topic that does not exist yet is read when it does. Give either these or `pattern`. */
  readonly topics?: readonly string[]
  /** A regular expression for whole topic names. Internal topics are left out. */
  readonly pattern?: string
  /** `consumer` is the protocol of KIP-848. `auto`, the default, uses it if the broker supports it. */
  readonly protocol?: 'consumer' | 'classic' | 'auto'
  /**
   * For the classic protocol, the preferred one first. `cooperative-sticky` when left out. `RoundRobinAssigner` is the name that
   * kafkajs uses for `roundrobin`: with it, the member can join a group of kafkajs consumers.
   */
  readonly assignors?: readonly AssignorName[]
  /** For the consumer protocol: `uniform` or `range`. The broker decides when left out. */
  readonly serverAssignor?: string
  /** Makes this a static member (KIP-345): it may be away for the session timeout without a rebalance. */
  readonly groupInstanceId?: string
  /**
   * For the classic protocol: the group removes a member without heartbeats after this long, in ms. 45,000 when left
   * out.
   */
  readonly sessionTimeoutMs?: number
  /** For the classic protocol, in ms. A third of the session timeout, and at most 3,000, when left out. */
  readonly heartbeatIntervalMs?: number
  /** How long the group waits until the member has released its partitions, in ms. Default: processingTimeoutMs. */
  readonly rebalanceTimeoutMs?: number
  /**
   * The longest time that the program may take for a record or batch, in ms; counted for each partition. 300,000 when left
   * out.
   */
  readonly processingTimeoutMs?: number
  /**
   * Where to begin if the group has no offset, or if the log does not have it. `end` when left out, as in Kafka. That is
   * the end at the moment of `join`. Partitions that are added later are read from their beginning.
   */
  readonly from?: 'beginning' | 'end' | 'error'
  /**
   * How often the offsets of processed records are committed. Every 5,000 ms when left out. With false, only `commit`
   * does it.
   */
  readonly autoCommit?: { readonly everyMs: number } | false
  /** Called before the first records of these partitions. */
  readonly onAssigned?: (partitions: readonly GroupPartition[]) => void | Promise<void>
  /** Called after the last records of these partitions. Their offsets can still be committed. */
  readonly onRevoked?: (partitions: readonly GroupPartition[]) => void | Promise<void>
  /**
   * Called instead of `onRevoked` when other members may already read these partitions, or may read again what the program
   * still works on: after a lost session, and after `processingTimeoutMs`.
   */
  readonly onLost?: (partitions: readonly GroupPartition[]) => void | Promise<void>
}

/** An offset, or with a time the first record that is at least as new. If there is none, reading continues at the end. */
export type SeekTarget = number | 'beginning' | 'end' | { readonly timestampMs: number }

/** Records with one key are handled one after another, those with different keys at the same time. Only for `forEach`. */
export interface KeyedConcurrency {
  /**
   * How many records of a partition the program may have at the same time. Some of them may wait for others with their key. Records
   * without a key have no order.
   */
  readonly keys: number
  /** How many partitions are processed at the same time. 1 when left out. */
  readonly partitions?: number
}

/** Of `forEach` and `forEachBatch`. */
export interface ForEachOptions {
  /** Ends the call with the signal's reason when the current records or batches are processed. */
  readonly signal?: AbortSignal
  /**
   * How many partitions are processed at the same time, each one in order. 1 when left out. More than the member has
   * partitions has no effect. With `keys`, also records of one partition are handled at the same time.
   */
  readonly concurrency?: number | KeyedConcurrency
  /**
   * How often a record or batch is handled before its handler has failed for good. 1 when left out. Then the call rejects, or the
   * record goes to `deadLetters`. The counts begin anew with each call.
   */
  readonly attempts?: number
  /**
   * The pause before the second attempt, and the longest one, in ms. The pause doubles with each attempt. From 1,000 to 60,000 when
   * left out. Records of the same partition wait, those of others do not.
   */
  readonly backoff?: Backoff
  /** Where records go whose handler has failed for good. After that they count as processed. */
  readonly deadLetters?: DeadLetterOptions
}

export function subscriptionOf({ topics = [], pattern }: GroupConsumerOptions): Subscription {
  return pattern === undefined ? { topics } : { pattern }
}

export function fetchOptions(options: GroupConsumerOptions): FetchOptions {
  const { fetchWaitMs, fetchBytesMin, fetchBytesMax, partitionBytesMax, bufferBytesMax, topicTimeoutMs } = options
  const { isolation, rack } = options
  const all = {
    isolation,
    rack,
    fetchWaitMs,
    fetchBytesMin,
    fetchBytesMax,
    partitionBytesMax,
    bufferBytesMax,
    topicTimeoutMs,
  }
  return Object.fromEntries(Object.entries(all).filter(([, value]) => value !== undefined))
}
