/**
 * The interface through which the other parts of a broker ask the controller for changes.
 * Owns the types of commands and outcomes. `Controller` carries commands out; `ForwardingClient` sends them to it.
 *
 * Every implementation promises:
 * - Outcomes have the order of the commands.
 * - A call resolves when this broker's own image shows the change, so a created topic can be used at once.
 * - An unknown outcome is REQUEST_TIMED_OUT, and the command is never sent twice.
 */

import type { BrokerListener, ScramUser, SupportedFeature, TokenImage, Uuid } from '@ottla/metadata'
import { type Acl, type AclFilter, type ErrorName, ProtocolError } from '@ottla/protocol'
import type { ScramMechanism } from '@ottla/protocol/sasl'
import type { Paused, Payer } from './mutation-quota.ts'
import type {
  AlteredPartition,
  AlteredReassignment,
  AlterPartitions,
  AlterReassignments,
  FailedLogs,
  RunningReassignment,
} from './partition-commands.ts'

/** One change of one user. */
export interface ScramChange {
  readonly user: string
  readonly mechanism: ScramMechanism
  /** Null deletes what the user logs in with. */
  readonly credential: ScramUser | null
}

export interface CreateToken {
  /** Principals, as `type:name`. */
  readonly owner: string
  readonly requester: string
  readonly renewers: readonly string[]
  /** Not positive: as long as the settings allow. */
  readonly lifetimeMs: number
}

export interface AlterToken {
  readonly id: string
  /** The principal that asks for the change. */
  readonly requester: string
  /** `expire` also lengthens. With a negative period it removes the token. */
  readonly action: 'renew' | 'expire'
  /** From now on. Not positive with `renew`: as long as the settings allow. */
  readonly periodMs: number
}

export interface AlterQuotas {
  readonly entity: readonly { readonly type: string; readonly name: string | null }[]
  /** The value null removes a quota. */
  readonly changes: readonly { readonly name: string; readonly value: number | null }[]
}

export interface ControllerClient {
  createTopics(commands: readonly CreateTopic[], options: MutationOptions): Promise<Outcome<CreatedTopic>[]>
  deleteTopics(ids: readonly Uuid[], options?: PaidOptions): Promise<Outcome<Paused | null>[]>
  createPartitions(commands: readonly CreatePartitions[], options: MutationOptions): Promise<Outcome<Paused | null>[]>
  alterConfigs(commands: readonly AlterConfig[], options: MutationOptions): Promise<Outcome<null>[]>
  /** Entries that exist already stay as they are. */
  createAcls(acls: readonly Acl[]): Promise<Outcome<null>[]>
  /** Answers what each filter found. */
  deleteAcls(filters: readonly AclFilter[]): Promise<Outcome<Acl[][]>>
  alterScramUsers(changes: readonly ScramChange[]): Promise<Outcome<null>[]>
  createToken(command: CreateToken): Promise<Outcome<TokenImage>>
  /** Answers when the token expires from now on. */
  alterToken(command: AlterToken): Promise<Outcome<number>>
  /** An entity that comes twice is refused. */
  alterQuotas(alterations: readonly AlterQuotas[], options: MutationOptions): Promise<Outcome<null>[]>
  /** Applies all updates or none. */
  updateFeatures(updates: readonly FeatureUpdate[], options: MutationOptions): Promise<Outcome<null>>
  allocateProducerIds(): Promise<Outcome<ProducerIdBlock>>
  /** Changes in-sync sets at the request of a leader (Kafka's AlterPartition). Several requests may share one commit. */
  alterPartitions(request: AlterPartitions): Promise<Outcome<AlteredPartition[]>>
  electLeaders(elections: ElectLeaders): Promise<Outcome<ElectedPartition[]>>
  alterReassignments(command: AlterReassignments): Promise<Outcome<AlteredReassignment[]>>
  /** The running reassignments of these partitions, or of all if null. The answer includes all changes answered before. */
  listReassignments(asked: ElectLeaders['partitions']): Promise<Outcome<RunningReassignment[]>>
  unregisterBroker(brokerId: number): Promise<Outcome<null>>
  /** Reports logs of the calling broker that have failed, so that other replicas lead. May be repeated. */
  reportFailedLogs(failed: FailedLogs): Promise<Outcome<null>>
}

/** The client for which a broker asks the controller. */
export interface Caller {
  /** `type:name` */
  readonly principal: string
  /** Its IP address. */
  readonly address: string
}

export type Outcome<Success> = Success | ProtocolError

/** The outcome of a command that the controller may have carried out, or not. */
export function timedOut(): ProtocolError {
  return new ProtocolError('REQUEST_TIMED_OUT')
}

/** The outcome of a command that was not carried out, because the broker that got it is not the controller. */
export function notController(): ProtocolError {
  return new ProtocolError('NOT_CONTROLLER')
}

export interface PaidOptions {
  /** The client whose quota counts the partitions that are created or deleted. Left out: they cost nothing. */
  readonly payer?: Payer
}

export interface MutationOptions extends PaidOptions {
  /** Makes all checks, and changes nothing. */
  readonly validateOnly: boolean
}

export interface CreateTopic {
  readonly name: string
  /** -1: the broker's default. */
  readonly partitionCount: number
  /** -1: the broker's default. */
  readonly replicationFactor: number
  /** Empty: the controller places the replicas. */
  readonly assignments: readonly ReplicaAssignment[]
  readonly configs: readonly { readonly name: string; readonly value: string | null }[]
}

export interface CreatedTopic extends Paused {
  /** With `validateOnly` a random id, as in Kafka. */
  readonly id: Uuid
  readonly partitionCount: number
  readonly replicationFactor: number
  /** The topic's own values. */
  readonly configs: ReadonlyMap<string, string>
}

export interface ReplicaAssignment {
  readonly index: number
  readonly replicas: readonly number[]
}

export interface CreatePartitions {
  readonly name: string
  /** The new total. */
  readonly count: number
  /** The replicas of each added partition; null: the controller places them. */
  readonly assignments: readonly (readonly number[])[] | null
}

export type ConfigOperation = 'set' | 'delete' | 'append' | 'subtract'

export type AlteredResourceType = 'topic' | 'broker' | 'group' | 'client-metrics' | 'link'

export interface AlterConfig {
  readonly type: AlteredResourceType
  /** Of type broker: an id, or empty for the default of all brokers. */
  readonly name: string
  /** True for AlterConfigs: values that are not named are removed. */
  readonly complete: boolean
  readonly changes: readonly ConfigChange[]
}

export interface ConfigChange {
  readonly operation: ConfigOperation
  readonly key: string
  /** Null only with `delete`. */
  readonly value: string | null
}

export interface FeatureUpdate {
  readonly name: string
  /** The level to finalize; 0 switches the feature off. */
  readonly level: number
  readonly direction: 'upgrade' | 'safe downgrade' | 'unsafe downgrade' | 'unknown'
}

export interface ElectLeaders {
  /** `unclean`: elects a leader that lacks acknowledged records if there is no other, whatever the topic's settings are. */
  readonly election: 'preferred' | 'unclean'
  /** Null: all partitions. */
  readonly partitions: readonly { readonly topic: string; readonly index: number }[] | null
}

export interface ElectedPartition {
  readonly topic: string
  readonly index: number
  /** Null: elected. */
  readonly error: ErrorName | null
  /** What each replica has, in words, if an unclean election has compared them. Earlier versions leave this out. */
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
  /** The ids of its log directories. */
  readonly directories: readonly Uuid[]
  /** The generation of the data in each log directory, by its id. */
  readonly generations: ReadonlyMap<Uuid, number>
  /** Whether the log directory with this id has the log of a partition. Asked only if the broker has lost data. Left out: none has. */
  readonly hasLog?: (directory: Uuid, partition: { readonly topicName: string; readonly index: number }) => boolean
  /** The broker epoch of the last process, if it shut down cleanly; otherwise null. */
  readonly stoppedEpoch: number | null
  /** The supported features. The first broker of a cluster finalizes their initial levels. */
  readonly features: readonly SupportedFeature[]
  /** Whether it has an authorizer. */
  readonly controlsAccess?: boolean
  /** The settings that protect it, which all brokers should have in common, with their values. */
  readonly protection?: ReadonlyMap<string, string>
  /** A text that all brokers on its machine have, and no others. Null if the system has none. */
  readonly machine?: string | null
  /** The log directories that its file cordons. */
  readonly cordoned?: readonly string[]
}
