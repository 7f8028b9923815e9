/**
 * A request on its way to a group, and the interface of a group, for all group protocols. `classic/`, `consumer/`, `share/` and `streams/` implement them;
 * `group-machine.ts` creates, replaces and removes the groups.
 *
 * State that is in the log changes in `apply` alone, both in normal operation and in a replay.
 */

import type { MetadataImage, Uuid } from '@ottla/metadata'
import type { ErrorName } from '@ottla/protocol'
import type { CoordinatorRecord, RecordOrigin, Step, Ticket, TimerStart } from '../runtime/state-machine.ts'
import type { GroupRecord } from './group-records.ts'
import type { GroupSettings } from './group-settings.ts'

/**
 * The epoch of a consumer, share or streams group before its first change, as in Kafka 4.4. So its first member gets epoch 2. Kafka lets a
 * member wait in this epoch for its first assignment (KIP-1263), because epoch 0 means that a member joins.
 */
export const FIRST_EPOCH = 1

/** The parts of a broker that a group machine uses. All functions are synchronous and have no side effects. */
export interface MachineEnvironment {
  /** The newest published image. */
  image(): MetadataImage
  /** The settings of the broker, changed by those of the group itself (ConfigResource GROUP). */
  settings(groupId: string): GroupSettings
  /** 36 characters, in Java's format. Member ids of both protocols use it. */
  newUuid(): string
}

/** The parts that a group uses: those of its machine, and what the machine knows of the log. */
export interface GroupEnvironment extends MachineEnvironment {
  /** The high watermark at which the present members of the group are committed. 0 if they are committed already. */
  requiredHighWatermark(groupId: string): number
}

/** A request with its sender, and the ticket by which the sender gets the reply. */
export interface Call<Request, Reply> {
  readonly request: Request
  readonly caller: Caller
  readonly ticket: Ticket<Reply>
}

/** The sender of a request. */
export interface Caller {
  readonly clientId: string
  /** As Kafka shows it: `/127.0.0.1`. */
  readonly clientHost: string
  readonly apiVersion: number
  /** The number of the connection that the request came by. The broker numbers its connections in rising order. */
  readonly connectionId: number
  /** Whether the sender may see the topic (permission Describe on Topic). */
  mayDescribeTopic(name: string): boolean
}

/** A group as ListGroups shows it. */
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
  /** The error for all partitions. Null: the offsets may be committed. */
  readonly error: ErrorName | null
  /** The errors of single partitions. Left out: each partition may be committed. */
  readonly partitionError?: (topic: CommittedTopic, partition: number) => ErrorName | null
  /** A commit may renew the session of its member. */
  readonly timers: readonly TimerStart[]
}

export interface FetchRequest {
  /** Clients that are not members send null, and an epoch below 0. */
  readonly memberId: string | null
  readonly memberEpoch: number
}

/**
 * From when on committed offsets age if no live member subscribes to their topic. `kept`: they do not age. `from
 * commit`: each offset ages from its commit. `fromMs`: each offset ages from this time (wall clock), at which the group
 * became empty, or from its commit if that is later.
 */
export type OffsetAging = 'kept' | 'from commit' | { readonly fromMs: number }

export interface Group {
  readonly groupId: string
  readonly kind: GroupKind
  /** Null or empty for a group that has only offsets. */
  readonly protocolType: string | null
  /** Kafka's name of the state, as ListGroups and the describe APIs show it. */
  state(): string
  memberCount(): number
  isEmpty(): boolean
  checkCommit(request: CommitRequest, nowMs: number): CommitCheck
  /** An error for the whole group, or null. */
  checkFetch(request: FetchRequest): ErrorName | null
  /** The topics to which a live member subscribes. Null if they are not known. */
  subscribedTopics(): ReadonlySet<string> | null
  offsetAging(): OffsetAging
  /** Gets all records of this group's types, except the tombstone that removes the group itself from the machine. */
  apply(record: GroupRecord, origin: RecordOrigin): void
  /** The records that remove the group from the log. They do not include its offsets. */
  tombstones(): CoordinatorRecord[]
  /** The replay has ended. All sessions start anew. */
  loaded(nowMs: number): Step
  /**
   * This broker does not coordinate the group any more, or the group is replaced. The step answers all waiting
   * requests.
   */
  unloaded(): Step
  /** For tests and the simulator: asserts what must be true between two events. */
  verify(): void
}

export function listedGroup(group: Group): ListedGroup {
  const { groupId, protocolType, kind } = group
  return { groupId, protocolType: protocolType ?? '', groupState: group.state(), groupType: kind }
}
