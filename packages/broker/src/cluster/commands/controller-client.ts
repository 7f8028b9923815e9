/**
 * The interface through which the other parts of a broker request changes from the controller, with the types of
 * commands and outcomes. `Controller` executes commands; `ForwardingClient` sends them to it.
 *
 * Every implementation guarantees:
 * - Outcomes are in the order of the commands.
 * - A call resolves when this broker's own image reflects the change, so a created topic can be used immediately.
 * - An unknown outcome is reported as REQUEST_TIMED_OUT, and the command is never sent twice.
 */

import type { BrokerListener, ScramUser, SupportedFeature, TokenImage, Uuid } from '@ottla/metadata'
import { type Acl, type AclFilter, type ErrorName, ProtocolError } from '@ottla/protocol'
import type { ScramMechanism } from '@ottla/protocol/sasl'
import type { MutationQuotaEntity, Paused } from './mutation-quota.ts'
import type {
  AlteredPartition,
  AlteredReassignment,
  AlterPartitions,
  AlterReassignments,
  FailedLogs,
  RunningReassignment,
} from './partition-commands.ts'

/** A change to the SCRAM credential of one user. */
export interface ScramChange {
  readonly user: string
  readonly mechanism: ScramMechanism
  /** The new credential, or null to delete it. */
  readonly credential: ScramUser | null
}

export interface CreateToken {
  /** The owner, the requester and the renewers are principals in the form `type:name`. */
  readonly owner: string
  readonly requester: string
  readonly renewers: readonly string[]
  /** The requested lifetime. If it is not positive, the token gets the maximum lifetime that the settings allow. */
  readonly lifetimeMs: number
}

export interface AlterToken {
  readonly id: string
  /** The principal that requests the change. */
  readonly requester: string
  /** `expire` can also extend the token's expiry time. With a negative period, it removes the token. */
  readonly action: 'renew' | 'expire'
  /**
   * The time from now until the token expires. If it is not positive, `renew` uses the maximum that the settings allow.
   */
  readonly periodMs: number
}

export interface AlterQuotas {
  readonly entity: readonly { readonly type: string; readonly name: string | null }[]
  /** The quotas to change. A null value removes the quota. */
  readonly changes: readonly { readonly name: string; readonly value: number | null }[]
}

export interface ControllerClient {
  createTopics(commands: readonly CreateTopic[], options: MutationOptions): Promise<Outcome<CreatedTopic>[]>
  deleteTopics(ids: readonly Uuid[], options?: QuotaEntityOptions): Promise<Outcome<Paused | null>[]>
  createPartitions(commands: readonly CreatePartitions[], options: MutationOptions): Promise<Outcome<Paused | null>[]>
  alterConfigs(commands: readonly AlterConfig[], options: MutationOptions): Promise<Outcome<null>[]>
  /** Creates the ACLs. An ACL that already exists is left unchanged. */
  createAcls(acls: readonly Acl[]): Promise<Outcome<null>[]>
  /** Deletes ACLs, and returns the ACLs that each filter matched. */
  deleteAcls(filters: readonly AclFilter[]): Promise<Outcome<Acl[][]>>
  alterScramUsers(changes: readonly ScramChange[]): Promise<Outcome<null>[]>
  createToken(command: CreateToken): Promise<Outcome<TokenImage>>
  /** Renews or expires a delegation token, and returns its new expiry time. */
  alterToken(command: AlterToken): Promise<Outcome<number>>
  /** Alters client quotas. Rejects an entity that is listed twice. */
  alterQuotas(alterations: readonly AlterQuotas[], options: MutationOptions): Promise<Outcome<null>[]>
  /** Applies the feature updates atomically. */
  updateFeatures(updates: readonly FeatureUpdate[], options: MutationOptions): Promise<Outcome<null>>
  allocateProducerIds(): Promise<Outcome<ProducerIdBlock>>
  /** Changes ISRs at the request of a leader (Kafka's AlterPartition). Several requests may share one commit. */
  alterPartitions(request: AlterPartitions): Promise<Outcome<AlteredPartition[]>>
  electLeaders(elections: ElectLeaders): Promise<Outcome<ElectedPartition[]>>
  alterReassignments(command: AlterReassignments): Promise<Outcome<AlteredReassignment[]>>
  /**
   * Lists ongoing reassignments of the `requested` partitions, or of all partitions if it is null. The result reflects
   * all changes that completed before the call.
   */
  listReassignments(requested: ElectLeaders['partitions']): Promise<Outcome<RunningReassignment[]>>
  unregisterBroker(brokerId: number): Promise<Outcome<null>>
  /**
   * Reports failed logs of the calling broker, so that the controller elects other replicas. The call is safe to retry.
   */
  reportFailedLogs(failed: FailedLogs): Promise<Outcome<null>>
}

/** The client on whose behalf a broker calls the controller. */
export interface Caller {
  /** The principal, in the form `type:name`. */
  readonly principal: string
  /** The client's groups, in the form `Group:NAME`. Null if they are unknown. */
  readonly groups: ReadonlySet<string> | null
  /** The client's IP address. */
  readonly address: string
}

export type Outcome<Success> = Success | ProtocolError

/** The outcome of a command that the controller may or may not have executed. */
export function timedOut(): ProtocolError {
  return new ProtocolError('REQUEST_TIMED_OUT')
}

/** The outcome of a command that was not executed, because the receiving broker is not the controller. */
export function notController(): ProtocolError {
  return new ProtocolError('NOT_CONTROLLER')
}

export interface QuotaEntityOptions {
  /** The quota entity that is charged for created or deleted partitions. If omitted, nothing is charged. */
  readonly quotaEntity?: MutationQuotaEntity | undefined
}

export interface MutationOptions extends QuotaEntityOptions {
  /** Whether to run all checks without changing anything. */
  readonly validateOnly: boolean
}

export interface CreateTopic {
  readonly name: string
  /** The number of partitions, or -1 for the broker's default. */
  readonly partitionCount: number
  /** The replication factor, or -1 for the broker's default. */
  readonly replicationFactor: number
  /** The manual replica assignments. If the list is empty, the controller places the replicas. */
  readonly assignments: readonly ReplicaAssignment[]
  readonly configs: readonly { readonly name: string; readonly value: string | null }[]
}

export interface CreatedTopic extends Paused {
  /** The topic id. As in Kafka, a `validateOnly` request returns a random id. */
  readonly id: Uuid
  readonly partitionCount: number
  readonly replicationFactor: number
  /** The topic-level overrides. */
  readonly configs: ReadonlyMap<string, string>
  /** See `TopicImage`. */
  readonly defaults?: ReadonlyMap<string, string>
}

export interface ReplicaAssignment {
  readonly index: number
  readonly replicas: readonly number[]
}

export interface CreatePartitions {
  readonly name: string
  /** The new partition count. */
  readonly count: number
  /** The replicas of each added partition. If null, the controller places them. */
  readonly assignments: readonly (readonly number[])[] | null
}

export type ConfigOperation = 'set' | 'delete' | 'append' | 'subtract'

export type AlteredResourceType = 'topic' | 'broker' | 'group' | 'client-metrics' | 'link'

export interface AlterConfig {
  readonly type: AlteredResourceType
  /**
   * The resource name. For a broker resource, this is the broker id, or an empty string for the cluster-wide default.
   */
  readonly name: string
  /**
   * Whether the changes replace the whole configuration. True for AlterConfigs, which removes the values that it does
   * not list.
   */
  readonly complete: boolean
  readonly changes: readonly ConfigChange[]
}

export interface ConfigChange {
  readonly operation: ConfigOperation
  readonly key: string
  /** The value. It can be null only if the operation is `delete`. */
  readonly value: string | null
}

export interface FeatureUpdate {
  readonly name: string
  /** The level to finalize; 0 disables the feature. */
  readonly level: number
  readonly direction: 'upgrade' | 'safe downgrade' | 'unsafe downgrade' | 'unknown'
}

export interface ElectLeaders {
  /**
   * An `unclean` election chooses a leader that lacks acknowledged records if no other replica can lead, regardless of
   * the topic's settings.
   */
  readonly election: 'preferred' | 'unclean'
  /** The partitions to elect leaders for, or null for all partitions. */
  readonly partitions: readonly { readonly topic: string; readonly index: number }[] | null
}

export interface ElectedPartition {
  readonly topic: string
  readonly index: number
  /** The reason why the election failed, or null if a leader was elected. */
  readonly error: ErrorName | null
  /** A description of each replica's log, if an unclean election compared them. Earlier versions omit it. */
  readonly replicas?: string
}

export interface ProducerIdBlock {
  readonly first: number
  readonly count: number
}

export interface RegisterBroker {
  readonly id: number
  readonly incarnation: Uuid
  readonly rack: string | null
  readonly listeners: readonly BrokerListener[]
  /** The ids of the broker's log directories. */
  readonly directories: readonly Uuid[]
  /** The data generation of each log directory, by directory id. */
  readonly generations: ReadonlyMap<Uuid, number>
  /** Whether the broker is standalone, that is, has no external metadata store. Absent means false. */
  readonly isAlone?: boolean
  /**
   * Whether the log directory with this id contains the partition's log. Called only if the broker has lost data.
   * Default: false.
   */
  readonly hasLog?: (directory: Uuid, partition: { readonly topicName: string; readonly index: number }) => boolean
  /** The broker epoch of the previous process if it shut down cleanly, otherwise null. */
  readonly stoppedEpoch: number | null
  /** The supported features. The first broker of a cluster finalizes their initial levels. */
  readonly features: readonly SupportedFeature[]
  /** Whether the broker has an authorizer. */
  readonly controlsAccess?: boolean
  /** The broker's security settings, which should be equal on all brokers. */
  readonly protection?: ReadonlyMap<string, string>
  /** Which reads and writes the broker audits. Null without `audit.enable`. */
  readonly auditedAccess?: ReadonlyMap<string, string> | null
  /** The broker's static settings that delete data or lower durability. */
  readonly defaults?: ReadonlyMap<string, string>
  /** The machine id, which is the same for all brokers on one machine. Null if the system provides none. */
  readonly machine?: string | null
  /** The log directories that are cordoned in the broker's configuration file. */
  readonly cordoned?: readonly string[]
}
