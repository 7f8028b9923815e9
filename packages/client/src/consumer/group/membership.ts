/**
 * The interface between a consumer and the two group protocols. A membership keeps the member in its group, and reports
 * assigned and revoked partitions, so that the consumer can start and stop reading them. This file also defines the
 * errors that are fatal to a consumer.
 */
import { type ErrorName, ProtocolError } from '@ottla/protocol'
import type { Client } from '../../client.ts'
import type { Lane } from '../../connections.ts'
import type { Coordinator } from '../../coordinator.ts'
import type { SessionLease } from './session-lease.ts'

export interface GroupPartition {
  readonly topic: string
  readonly partition: number
}

/** The member's identity, which the coordinator validates in OffsetCommit and OffsetFetch. */
export interface MemberIdentity {
  readonly memberId: string
  /** The generation (classic) or the member epoch. */
  readonly epoch: number
  readonly groupInstanceId: string | null
}

/** The callbacks through which a membership notifies the consumer. */
export interface MembershipHost {
  /**
   * Stops delivering records of these partitions. Resolves when the application has processed the delivered records and
   * the offsets are committed, so that the partitions can be reassigned. A call of `lose` ends the wait.
   */
  revoke(partitions: readonly GroupPartition[]): Promise<void>
  /**
   * Called when other members may already own all of this member's partitions. Stops delivering records, and commits
   * nothing.
   */
  lose(): Promise<void>
  /** Starts reading the partitions. */
  assign(partitions: readonly GroupPartition[]): Promise<void>
  /** Called on a fatal error, which is then reported to the application. */
  fail(error: Error): void
}

export interface MembershipOptions {
  readonly client: Client
  readonly coordinator: Coordinator
  readonly host: MembershipHost
  /** The connection lane for joins and heartbeats, so that they do not delay other requests. */
  readonly lane: Lane
  /** The membership renews this lease with each heartbeat that succeeds. */
  readonly session: SessionLease
  readonly subscription: Subscription
  /** The client's rack, or null if it has none. */
  readonly rack: string | null
  readonly groupInstanceId: string | null
  readonly sessionTimeoutMs: number
  readonly rebalanceTimeoutMs: number
}

/** A list of topic names, or a pattern that must match whole topic names. */
export type Subscription = { readonly topics: readonly string[] } | { readonly pattern: string }

export interface Membership {
  readonly identity: MemberIdentity
  /** Maintains the group membership until the signal aborts or `fail` is called. Never rejects. */
  run(signal: AbortSignal): Promise<void>
  /** Loses all partitions and rejoins, as if the group had removed the member. */
  giveUp(): void
  /** Replaces the member's subscription. */
  subscribe(topics: readonly string[]): void
  /**
   * Called after `run` has ended. Notifies the group that the member is leaving, so that the group need not wait for
   * the session timeout.
   */
  leave(options: LeaveOptions): Promise<void>
}

export interface LeaveOptions {
  readonly signal: AbortSignal
  /** For the broker's log and `ottla group describe` (KIP-800). */
  readonly reason?: string
}

/** Why a member joins again after `giveUp`. */
export const LEASE_ENDED = 'its session may have expired while it processed records'

/** Troubleshooting hints for the errors that are fatal to a group member. */
const ADVICE: Partial<Record<ErrorName, string>> = {
  FENCED_INSTANCE_ID: 'another member has taken over this group.instance.id: give each member a unique id',
  UNRELEASED_INSTANCE_ID:
    'a live member holds this group.instance.id: stop it, wait for its session to expire, or give each member a unique id',
  GROUP_MAX_SIZE_REACHED: "the group has reached the broker's maximum group size",
  INCONSISTENT_GROUP_PROTOCOL:
    'this member has no assignor in common with the other members, or uses a different protocol type',
  INVALID_SESSION_TIMEOUT: "sessionTimeoutMs is outside the broker's group.min/max.session.timeout.ms",
  UNSUPPORTED_ASSIGNOR: "the broker's group.consumer.assignors does not list the assignor",
  GROUP_ID_NOT_FOUND:
    'the group id belongs to a non-empty group of another type: use the classic protocol, or another group id',
  UNSUPPORTED_VERSION: 'the broker does not support this group protocol: use the classic protocol',
}

export function groupError(what: string, error: ErrorName, message: string | null = null): ProtocolError {
  const reason = ADVICE[error] ?? (message === null || message === '' ? new ProtocolError(error).message : message)
  return new ProtocolError(error, `Cannot ${what}: ${reason} (${error})`)
}

export function partitionKey({ topic, partition }: GroupPartition): string {
  return `${partition} ${topic}`
}

/** Returns the partitions of `all` that are not in `some`. */
export function without<P extends GroupPartition>(
  all: readonly P[],
  some: readonly P[],
  keyOf: (one: P) => string = partitionKey,
): P[] {
  const keys = new Set(some.map(keyOf))
  return all.filter((one) => !keys.has(keyOf(one)))
}

/** Groups the partitions by topic, as requests do. */
export function byTopic(partitions: readonly GroupPartition[]): { topic: string; partitions: number[] }[] {
  const topics = new Map<string, number[]>()
  for (const { topic, partition } of partitions) {
    const row = topics.get(topic)
    if (row === undefined) topics.set(topic, [partition])
    else row.push(partition)
  }
  return [...topics].map(([topic, numbers]) => ({ topic, partitions: numbers.sort((a, b) => a - b) }))
}

export function fromTopics(
  topics: readonly { readonly topic: string; readonly partitions: readonly number[] }[],
): GroupPartition[] {
  return topics.flatMap(({ topic, partitions }) => partitions.map((partition) => ({ topic, partition })))
}

/**
 * Returns the error for a commit to a partition that the member no longer owns. A null `topicPartition` means all
 * partitions.
 */
export function lostError(group: string, topicPartition: GroupPartition | null): ProtocolError {
  const where = topicPartition === null ? 'its partitions' : `"${topicPartition.topic}-${topicPartition.partition}"`
  return groupError(`commit offsets of group "${group}"`, 'ILLEGAL_GENERATION', `the member has lost ${where}`)
}
