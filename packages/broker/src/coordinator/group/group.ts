/**
 * The request types and the group interface that all group protocols share. `classic/`, `consumer/`, `share/` and
 * `streams/` implement the interface; `group-machine.ts` creates, replaces and removes the groups.
 *
 * Persistent state changes only in `apply`, both in normal operation and during replay.
 */

import type { SharedLimit } from '@ottla/base'
import type { MetadataImage, Uuid } from '@ottla/metadata'
import type { ErrorName } from '@ottla/protocol'
import type { CoordinatorRecord, RecordOrigin, Step, Ticket, TimerStart } from '../runtime/state-machine.ts'
import type { GroupRecord } from './group-records.ts'
import type { GroupSettings } from './group-settings.ts'

/**
 * The initial epoch of a consumer, share or streams group, as in Kafka 4.4, so the first member receives epoch 2. Kafka
 * lets a member wait in this epoch for its first assignment (KIP-1263), because epoch 0 means that a member is joining.
 */
export const FIRST_EPOCH = 1

/** The parts of the broker that a group state machine uses. All functions are synchronous and have no side effects. */
export interface MachineEnvironment {
  /** The latest published metadata image. */
  image(): MetadataImage
  /** The broker's settings, with the group's own overrides applied (ConfigResource GROUP). */
  settings(groupId: string): GroupSettings
  /** Returns a 36-character UUID in Java's format. Both protocols use it for member ids. */
  newUuid(): string
  /** The limit on the pending member ids of all groups of the broker. */
  readonly allPendingIds?: SharedLimit | undefined
}

/** The dependencies of a group: the environment of its state machine, plus the state machine's view of the log. */
export interface GroupEnvironment extends MachineEnvironment {
  /**
   * The high watermark that the log must reach for the group's current members to be committed, or 0 if they are
   * already committed.
   */
  requiredHighWatermark(groupId: string): number
}

/** A request, its sender, and the ticket through which the sender receives the response. */
export interface Call<Request, Reply> {
  readonly request: Request
  readonly caller: Caller
  readonly ticket: Ticket<Reply>
}

/** The sender of a request. */
export interface Caller {
  readonly principal: string
  readonly clientId: string
  /** The client's host in Kafka's format, for example `/127.0.0.1`. */
  readonly clientHost: string
  readonly apiVersion: number
  /** The id of the connection on which the request arrived. The broker assigns connection ids in increasing order. */
  readonly connectionId: number
  /** Whether the sender has the Describe permission on the topic. */
  mayDescribeTopic(name: string): boolean
}

/** A group's entry in a ListGroups response. */
export interface ListedGroup {
  readonly groupId: string
  readonly protocolType: string
  readonly groupState: string
  readonly groupType: GroupKind
}

export type GroupKind = 'classic' | 'consumer' | 'share' | 'streams'

export interface CommitRequest {
  readonly memberId: string
  readonly groupInstanceId: string | null
  readonly generationOrEpoch: number
  /** The version of OffsetCommit or of TxnOffsetCommit. */
  readonly apiVersion: number
  readonly isTransactional: boolean
}

export interface CommittedTopic {
  readonly name: string
  readonly topicId: Uuid
}

export interface CommitCheck {
  /** The error for all partitions, or null if the offsets may be committed. */
  readonly error: ErrorName | null
  /** Returns the error for a single partition. If omitted, every partition may be committed. */
  readonly partitionError?: (topic: CommittedTopic, partition: number) => ErrorName | null
  /** The timers to restart, because a commit may renew the member's session. */
  readonly timers: readonly TimerStart[]
}

export interface FetchRequest {
  /** The member id. A client that is not a member sends null, together with a negative epoch. */
  readonly memberId: string | null
  readonly memberEpoch: number
}

/**
 * The start of the retention period for committed offsets whose topic has no live subscriber. `kept`: the offsets never
 * expire. `from commit`: the period starts at each offset's commit. `fromMs`: the period starts at this wall-clock
 * time, when the group became empty, or at the offset's commit if that is later.
 */
export type OffsetAging = 'kept' | 'from commit' | { readonly fromMs: number }

export interface Group {
  readonly groupId: string
  readonly kind: GroupKind
  /** The protocol type, which is null or empty for a group that has only offsets. */
  readonly protocolType: string | null
  /** Kafka's name for the state, as returned by ListGroups and the describe APIs. */
  state(): string
  memberCount(): number
  isEmpty(): boolean
  checkCommit(request: CommitRequest, nowMs: number): CommitCheck
  /** Returns an error for the whole group, or null if the fetch is allowed. */
  checkFetch(request: FetchRequest): ErrorName | null
  /** The topics that live members subscribe to, or null if unknown. */
  subscribedTopics(): ReadonlySet<string> | null
  offsetAging(): OffsetAging
  /**
   * Applies a record of this group. It is called for every record except the tombstone that removes the group itself
   * from the state machine.
   */
  apply(record: GroupRecord, origin: RecordOrigin): void
  /** The records that remove the group from the log. They do not include its offsets. */
  tombstones(): CoordinatorRecord[]
  /** Called when replay has finished. Restarts all sessions. */
  loaded(nowMs: number): Step
  /**
   * Called when this broker stops coordinating the group, or the group is replaced. The step completes all pending
   * requests.
   */
  unloaded(): Step
  /** For tests and the simulator: asserts the invariants that hold between events. */
  verify(): void
}

export function listedGroup(group: Group): ListedGroup {
  const { groupId, protocolType, kind } = group
  return { groupId, protocolType: protocolType ?? '', groupState: group.state(), groupType: kind }
}
