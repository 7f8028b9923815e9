/**
 * The types of the package. They have the names and shapes that programs written for kafkajs 2.2 use. This file is
 * written by hand, because those programs need real enums, which the project's dialect of TypeScript lacks. The
 * implementation is checked against it.
 *
 * Durations are in ms. Offsets and timestamps are decimal strings.
 */
/// <reference types="node" />
import type { Socket } from 'node:net'
import type { ConnectionOptions } from 'node:tls'

type Bytes = Buffer | string
type Awaitable<Value> = Value | Promise<Value>
/** A value that programs use without narrowing it first. */
// biome-ignore lint/suspicious/noExplicitAny: Existing programs would not compile against `unknown`.
type Unchecked = any

// The entry point

/** Creates producers, consumers and admin clients. Each of them has its own connections. */
export class Kafka {
  constructor(config: KafkaConfig)
  admin(config?: AdminConfig): Admin
  consumer(config: ConsumerConfig): Consumer
  producer(config?: ProducerConfig): Producer
  logger(): Logger
}

export interface KafkaConfig {
  /** `host:port` of some brokers. A function is called again when no known broker responds. */
  brokers: string[] | BrokersFunction
  clientId?: string
  /** The options of Node's `tls.connect`, or true for its defaults. */
  ssl?: boolean | ConnectionOptions
  sasl?: Mechanism | SASLOptions
  retry?: RetryOptions
  /** Default: 1,000. */
  connectionTimeout?: number
  /** Default: 10,000. */
  authenticationTimeout?: number
  /** Default: 30,000. */
  requestTimeout?: number
  /** Default: INFO. The environment variable KAFKAJS_LOG_LEVEL overrides it. */
  logLevel?: logLevel
  logCreator?: logCreator
  /** If false, requests still time out, but not before 30 s. */
  enforceRequestTimeout?: boolean
  /** Has no effect: a connection re-authenticates after about 90 % of its session. */
  reauthenticationThreshold?: number
  /** Not supported: the constructor throws. */
  socketFactory?: ISocketFactory
}

export type BrokersFunction = () => Awaitable<string[]>
export type ISocketFactory = (args: ISocketFactoryArgs) => Socket
export interface ISocketFactoryArgs extends Address {
  onConnect: () => void
  ssl: ConnectionOptions
}
interface Address {
  host: string
  port: number
}
interface BrokerAddress extends Address {
  nodeId: number
}

export interface RetryOptions {
  /** The number of attempts after the first. Default: 5. */
  retries?: number
  /** The first backoff. Default: 300. */
  initialRetryTime?: number
  /** The growth of the backoff. Default: 2. */
  multiplier?: number
  /** The longest backoff. Default: 30,000. */
  maxRetryTime?: number
  /** The jitter, as a fraction of the backoff. Default: 0.2. */
  factor?: number
  /** Decides whether a consumer restarts after a crash with a retriable error. Default: it does. */
  restartOnFailure?: (error: Error) => Promise<boolean>
}

// Authentication

export type SASLMechanism = SASLOptions['mechanism']
export type SASLOptions =
  | PasswordSasl<'plain'>
  | PasswordSasl<'scram-sha-256'>
  | PasswordSasl<'scram-sha-512'>
  | { mechanism: 'oauthbearer'; oauthBearerProvider: () => Promise<OauthbearerProviderResponse> }
  | {
      mechanism: 'aws'
      accessKeyId: string
      secretAccessKey: string
      sessionToken?: string
      authorizationIdentity: string
    }
export type SASLMechanismOptions<Name> = Extract<SASLOptions, { mechanism: Name }>
export type SASLMechanismOptionsMap = { [Name in SASLMechanism]: Omit<SASLMechanismOptions<Name>, 'mechanism'> }
type PasswordSasl<Name> = { mechanism: Name; username: string; password: string }
export interface OauthbearerProviderResponse {
  value: string
}

/** A SASL mechanism that the application implements. */
export type Mechanism = {
  mechanism: string
  authenticationProvider: (args: AuthenticationProviderArgs) => Authenticator
}
export type Authenticator = { authenticate: () => Promise<void> }
export interface AuthenticationProviderArgs extends Address {
  logger: Logger
  /** Sends one token. Both the token and the reply begin with their length as a 32-bit integer. */
  // biome-ignore lint/suspicious/noConfusingVoidType: A step without `response` has no result.
  saslAuthenticate: <Parsed>(step: SaslAuthenticateArgs<Parsed>) => Promise<Parsed | void>
}
export type SaslAuthenticateArgs<Parsed> = {
  request: SaslAuthenticationRequest
  response?: SaslAuthenticationResponse<Parsed>
}
export type SaslAuthenticationRequest = { encode: () => Awaitable<Buffer> }
export type SaslAuthenticationResponse<Parsed> = {
  decode: (reply: Buffer) => Awaitable<Buffer>
  parse: (decoded: Buffer) => Parsed
}

// Logging

export enum logLevel {
  NOTHING = 0,
  ERROR = 1,
  WARN = 2,
  INFO = 4,
  DEBUG = 5,
}
export type Logger = Record<'debug' | 'info' | 'warn' | 'error', (message: string, fields?: object) => void> & {
  setLogLevel: (level: logLevel) => void
  namespace: (name: string, level?: logLevel) => Logger
}
export type logCreator = (level: logLevel) => (entry: LogEntry) => void
export interface LogEntry {
  level: logLevel
  /** The name of the level. */
  label: string
  namespace: string
  log: LoggerEntryContent
}
export interface LoggerEntryContent extends Record<string, Unchecked> {
  readonly message: string
  readonly timestamp: string
}

// Partitions and offsets

export type TopicPartition = { topic: string; partition: number }
export type TopicPartitions = { topic: string; partitions: number[] }
export type TopicPartitionOffset = { topic: string; partition: number; offset: string }
export type TopicPartitionOffsetAndMetadata = TopicPartitionOffset & { metadata?: string | null }
export interface PartitionOffset {
  partition: number
  offset: string
}
export interface TopicOffsets {
  topic: string
  partitions: PartitionOffset[]
}
export interface Offsets {
  topics: TopicOffsets[]
}
export interface OffsetsByTopicPartition extends Offsets {}
export type SeekEntry = PartitionOffset
export type PartitionMetadata = {
  partitionId: number
  /** −1 if the partition has no leader. */
  leader: number
  isr: number[]
  replicas: number[]
  offlineReplicas?: number[]
  partitionErrorCode: number
}

// Instrumentation events

export interface InstrumentationEvent<Payload> {
  type: string
  payload: Payload
  timestamp: number
  id: string
}
export type RemoveInstrumentationEventListener<_Name> = () => void
export type ValueOf<Table> = Table[keyof Table]

/** The connection, the logger and the events that producers, consumers and admin clients have in common. */
type Connectable<Role extends string, Payloads> = {
  connect(): Promise<void>
  disconnect(): Promise<void>
  logger(): Logger
  /** Adds a listener, and returns a function that removes it. */
  on<Name extends ValueOf<EventNames<Role, Payloads>>>(
    name: Name,
    listener: (event: InstrumentationEvent<PayloadOf<Role, Payloads, Name>>) => void,
  ): () => void
  on(name: ValueOf<EventNames<Role, Payloads>>, listener: (event: InstrumentationEvent<Unchecked>) => void): () => void
}

/** The payload of one event. It is unchecked if the name is one of several. */
type PayloadOf<Role extends string, Payloads, Name> =
  ValueOf<{
    [Key in keyof Payloads]: [Name] extends [EventName<Role, Key>] ? [Payloads[Key]] : never
  }> extends infer Found
    ? [Found] extends [never]
      ? Unchecked
      : (Found & [unknown])[0]
    : never

type NetworkEventKey = 'REQUEST' | 'REQUEST_TIMEOUT' | 'REQUEST_QUEUE_SIZE'
type EventName<
  Role extends string,
  Key,
> = `${Role}.${Key extends NetworkEventKey ? 'network.' : ''}${Lowercase<Key & string>}`
type EventNames<Role extends string, Payloads> = { [Key in keyof Payloads]: EventName<Role, Key> }

interface RequestPayload {
  broker: string
  clientId: string
  apiName: string
  apiKey: number
  apiVersion: number
  correlationId: number
  createdAt: number
  sentAt: number
  pendingDuration: number
}
interface CommonPayloads {
  CONNECT: null
  DISCONNECT: null
  REQUEST: RequestPayload & { size: number; duration: number }
  REQUEST_TIMEOUT: RequestPayload
  REQUEST_QUEUE_SIZE: { broker: string; clientId: string; queueSize: number }
}
interface MemberPayload {
  groupId: string
  memberId: string
}
export interface IBatchProcessEvent
  extends Record<'firstOffset' | 'lastOffset' | 'highWatermark' | 'offsetLag' | 'offsetLagLow', string> {
  topic: string
  partition: number
  batchSize: number
}
interface ConsumerPayloads extends CommonPayloads {
  GROUP_JOIN: MemberPayload & {
    memberAssignment: IMemberAssignment
    groupProtocol: string
    leaderId: string
    isLeader: boolean
    duration: number
  }
  REBALANCING: MemberPayload
  RECEIVED_UNSUBSCRIBED_TOPICS: MemberPayload & { generationId: number } & Record<
      'assignedTopics' | 'topicsSubscribed' | 'topicsNotSubscribed',
      string[]
    >
  HEARTBEAT: MemberPayload & { groupGenerationId: number }
  COMMIT_OFFSETS: MemberPayload & Offsets & { groupGenerationId: number }
  FETCH_START: { nodeId: number }
  FETCH: { nodeId: number; duration: number; numberOfBatches: number }
  START_BATCH_PROCESS: IBatchProcessEvent
  END_BATCH_PROCESS: IBatchProcessEvent & { duration: number }
  STOP: null
  CRASH: { groupId: string; error: Error; restart: boolean }
}

export type AdminEvents = EventNames<'admin', CommonPayloads>
export type ProducerEvents = EventNames<'producer', CommonPayloads>
export type ConsumerEvents = EventNames<'consumer', ConsumerPayloads>

type EventOf<Key extends keyof ConsumerPayloads> = InstrumentationEvent<ConsumerPayloads[Key]>
export type ConnectEvent = EventOf<'CONNECT'>
export type DisconnectEvent = EventOf<'DISCONNECT'>
export type RequestEvent = EventOf<'REQUEST'>
export type RequestTimeoutEvent = EventOf<'REQUEST_TIMEOUT'>
export type RequestQueueSizeEvent = EventOf<'REQUEST_QUEUE_SIZE'>
export type ConsumerGroupJoinEvent = EventOf<'GROUP_JOIN'>
export type ConsumerRebalancingEvent = EventOf<'REBALANCING'>
/** Programs import this name with its spelling mistake. */
export type ConsumerReceivedUnsubcribedTopicsEvent = EventOf<'RECEIVED_UNSUBSCRIBED_TOPICS'>
export type ConsumerHeartbeatEvent = EventOf<'HEARTBEAT'>
export type ConsumerCommitOffsetsEvent = EventOf<'COMMIT_OFFSETS'>
export type ConsumerFetchStartEvent = EventOf<'FETCH_START'>
export type ConsumerFetchEvent = EventOf<'FETCH'>
export type ConsumerStartBatchProcessEvent = EventOf<'START_BATCH_PROCESS'>
export type ConsumerEndBatchProcessEvent = EventOf<'END_BATCH_PROCESS'>
export type ConsumerCrashEvent = EventOf<'CRASH'>

// Producers

interface ClusterConfig {
  retry?: RetryOptions
  /** Default: true. */
  allowAutoTopicCreation?: boolean
  /** The age after which metadata is refreshed. Default: 300,000. */
  metadataMaxAge?: number
  /** The limit for each connection. The order of records does not depend on it. */
  maxInFlightRequests?: number
}

export interface ProducerConfig extends ClusterConfig {
  createPartitioner?: ICustomPartitioner
  /** Rejects `acks` other than −1. Sends with that default are idempotent in any case. */
  idempotent?: boolean
  transactionalId?: string
  /** Default: 60,000. */
  transactionTimeout?: number
}

export type Sender = {
  /** Resolves with one entry for each partition that was written, or with none if `acks` is 0. */
  send(record: ProducerRecord): Promise<RecordMetadata[]>
  sendBatch(batch: ProducerBatch): Promise<RecordMetadata[]>
}
export type Producer = Sender &
  Connectable<'producer', CommonPayloads> & {
    readonly events: ProducerEvents
    /** Begins a transaction. The producer needs a `transactionalId`, and has one transaction at a time. */
    transaction(): Promise<Transaction>
    isIdempotent(): boolean
  }
export type Transaction = Sender & {
  isActive(): boolean
  sendOffsets(offsets: { consumerGroupId: string } & Offsets): Promise<void>
  abort(): Promise<void>
  commit(): Promise<void>
}

interface SendOptions {
  /** −1 for all in-sync replicas (the default), 1 for the leader, or 0 for none. */
  acks?: number
  compression?: CompressionTypes
  /** Has no effect: `requestTimeout` applies. */
  timeout?: number
}
export interface TopicMessages {
  topic: string
  messages: Message[]
}
export interface ProducerRecord extends TopicMessages, SendOptions {}
export interface ProducerBatch extends SendOptions {
  topicMessages?: TopicMessages[]
}
export interface Message {
  value: Bytes | null
  key?: Bytes | null
  headers?: IHeaders
  timestamp?: string
  partition?: number
}
/** An array stands for several headers with the same name. */
export interface IHeaders {
  [name: string]: Bytes | Bytes[] | undefined
}
export type RecordMetadata = { topicName: string; partition: number; errorCode: number } & Partial<
  Record<'baseOffset' | 'logAppendTime' | 'logStartOffset' | 'offset' | 'timestamp', string>
>

export interface PartitionerArgs {
  message: Message
  topic: string
  partitionMetadata: PartitionMetadata[]
}
export type ICustomPartitioner = () => (args: PartitionerArgs) => number
export type DefaultPartitioner = ICustomPartitioner
export type LegacyPartitioner = ICustomPartitioner
export const Partitioners: Record<
  'DefaultPartitioner' | 'JavaCompatiblePartitioner' | 'LegacyPartitioner',
  ICustomPartitioner
>

export enum CompressionTypes {
  None = 0,
  GZIP = 1,
  Snappy = 2,
  LZ4 = 3,
  ZSTD = 4,
}
/**
 * All four codecs are built in. A codec that a program registers here is not called, because it must write the same
 * format.
 */
export const CompressionCodecs: Record<Exclude<CompressionTypes, CompressionTypes.None>, () => Unchecked>

// Consumers

export interface ConsumerConfig extends ClusterConfig {
  groupId: string
  /** Default: `PartitionAssigners.roundRobin`. */
  partitionAssigners?: PartitionAssigner[]
  /** Default: 30,000. */
  sessionTimeout?: number
  /** Default: 3,000. */
  heartbeatInterval?: number
  /** Default: 60,000. */
  rebalanceTimeout?: number
  /** Whether records of open and aborted transactions are delivered. Default: false. */
  readUncommitted?: boolean
  rackId?: string
  /** The least bytes of a fetch. Default: 1. */
  minBytes?: number
  /** How long a fetch waits for `minBytes`. Default: 5,000. */
  maxWaitTimeInMs?: number
  /** Default: 10 MiB. */
  maxBytes?: number
  /** Default: 1 MiB. */
  maxBytesPerPartition?: number
}

/** Without `partitions`, all partitions of the topic. */
type PartitionSelection = { topic: string; partitions?: number[] }

export type Consumer = Connectable<'consumer', ConsumerPayloads> & {
  readonly events: ConsumerEvents
  /** Adds topics before `run`. A regular expression matches the topics that exist now. */
  subscribe(subscription: ConsumerSubscribeTopic | ConsumerSubscribeTopics): Promise<void>
  /** Resolves when the consumer has joined its group or has crashed. */
  run(config?: ConsumerRunConfig): Promise<void>
  /** Waits for running handlers, commits, and leaves the group. */
  stop(): Promise<void>
  pause(selection: PartitionSelection[]): void
  resume(selection: PartitionSelection[]): void
  paused(): TopicPartitions[]
  /** Sets the next offset of a partition. −2 is its beginning, and −1 its end. */
  seek(target: TopicPartitionOffset): void
  commitOffsets(offsets: TopicPartitionOffsetAndMetadata[]): Promise<void>
  describeGroup(): Promise<GroupDescription>
}
export type ConsumerSubscribeTopic = { fromBeginning?: boolean; topic: RegExp | string }
export type ConsumerSubscribeTopics = { fromBeginning?: boolean; topics: (RegExp | string)[] }

export type ConsumerRunConfig = {
  eachMessage?: EachMessageHandler
  eachBatch?: EachBatchHandler
  /** Default: 1. */
  partitionsConsumedConcurrently?: number
  /** Whether a batch counts as processed when `eachBatch` returns. Default: true. */
  eachBatchAutoResolve?: boolean
  /** Whether processed offsets are committed after each batch. Default: true. */
  autoCommit?: boolean
  /** Also commits within a batch, after this many messages. */
  autoCommitThreshold?: number | null
  /** Also commits within a batch, after this time. */
  autoCommitInterval?: number | null
}

interface HandlerControls {
  /** Reports that a long handler is making progress. Rejects if the group is rebalancing. */
  heartbeat(): Promise<void>
  /** Pauses the partition, and returns a function that resumes it. */
  pause(): () => void
}
export interface EachMessagePayload extends HandlerControls, TopicPartition {
  message: KafkaMessage
}
export interface EachBatchPayload extends HandlerControls {
  batch: Batch
  /** Marks the messages up to this offset as processed. */
  resolveOffset(offset: string): void
  uncommittedOffsets(): OffsetsByTopicPartition
  /**
   * Commits the given offsets. Without any, commits the processed offsets if the threshold or the interval is reached.
   */
  commitOffsetsIfNecessary(offsets?: Offsets): Promise<void>
  /** Whether a seek has made the rest of the batch obsolete. */
  isStale(): boolean
  isRunning(): boolean
}
export type ConsumerEachMessagePayload = EachMessagePayload
export type ConsumerEachBatchPayload = EachBatchPayload
export type EachMessageHandler = (payload: EachMessagePayload) => Promise<void>
export type EachBatchHandler = (payload: EachBatchPayload) => Promise<void>

export type Batch = TopicPartition & {
  messages: KafkaMessage[]
  highWatermark: string
  firstOffset(): string | null
  lastOffset(): string
  /** The lag after the last message of the batch. */
  offsetLag(): string
  /** The lag after the first message of the batch. */
  offsetLagLow(): string
  isEmpty(): boolean
}
interface ReceivedFields {
  offset: string
  timestamp: string
  attributes: number
  key: Buffer | null
  value: Buffer | null
}
export interface RecordBatchEntry extends ReceivedFields {
  headers: IHeaders
  size?: never
}
/** A message in a format before Kafka 0.11, which is never delivered. */
export interface MessageSetEntry extends ReceivedFields {
  size: number
  headers?: never
}
export type KafkaMessage = RecordBatchEntry | MessageSetEntry

// Assigners

export type Assignment = { [topic: string]: number[] }
export interface IMemberAssignment extends Assignment {}
export type PartitionAssigner = (context: { groupId: string; cluster: Cluster; logger: Logger }) => Assigner
export type Assigner = {
  /** The protocol name, which all members of a group must have in common. */
  name: string
  version: number
  protocol(subscription: { topics: string[] }): GroupState
  /** Called on the group's leader. */
  assign(group: { topics: string[]; members: GroupMember[] }): Promise<GroupMemberAssignment[]>
}
export type GroupState = { metadata: Buffer; name: string }
export type GroupMember = { memberMetadata: Buffer; memberId: string }
export type GroupMemberAssignment = { memberAssignment: Buffer; memberId: string }
export const PartitionAssigners: Record<'roundRobin', PartitionAssigner>

export interface ISerializer<Value> {
  decode(bytes: Buffer): Value | null
  encode(value: Value): Buffer
}
export type MemberMetadata = { topics: string[]; userData: Buffer; version: number }
export type MemberAssignment = { assignment: Assignment; userData: Buffer; version: number }
export const AssignerProtocol: {
  MemberAssignment: ISerializer<MemberAssignment>
  MemberMetadata: ISerializer<MemberMetadata>
}

/** What an assigner can learn about the cluster. */
export type Cluster = Session & {
  findTopicPartitionMetadata(topic: string): PartitionMetadata[]
  findLeaderForPartitions(topic: string, partitions: number[]): { [nodeId: string]: number[] }
  getNodeIds(): number[]
  metadata(): Promise<BrokerMetadata>
  refreshMetadata(): Promise<void>
  refreshMetadataIfNecessary(): Promise<void>
  addTargetTopic(topic: string): Promise<void>
  addMultipleTargetTopics(topics: string[]): Promise<void>
  defaultOffset(start: { fromBeginning: boolean }): number
  fetchTopicsOffset(
    topics: { topic: string; partitions: { partition: number }[]; fromBeginning?: boolean; fromTimestamp?: number }[],
  ): Promise<TopicOffsets[]>
  /** This method and the following ones throw KafkaJSNotImplemented. */
  findBroker(broker: { nodeId: string }): Promise<Broker>
  findControllerBroker(): Promise<Broker>
  findGroupCoordinator(group: { groupId: string }): Promise<Broker>
  findGroupCoordinatorMetadata(group: { groupId: string }): Promise<CoordinatorMetadata>
  removeBroker(address: Address): void
}
type Session = { isConnected(): boolean; connect(): Promise<void>; disconnect(): Promise<void> }
export interface BrokerMetadata {
  topicMetadata: { topic: string; partitionMetadata: PartitionMetadata[]; topicErrorCode: number }[]
  brokers: (BrokerAddress & { rack?: string })[]
}
export interface CoordinatorMetadata {
  coordinator: BrokerAddress
  errorCode: number
}
export interface ApiVersions {
  [apiKey: number]: Record<'minVersion' | 'maxVersion', number>
}
type RawRequest = 'fetch' | 'produce' | 'offsetCommit' | 'describeGroups' | 'alterPartitionReassignments'
/** No object of this type exists at run time. */
export interface Broker
  extends Session,
    Record<RawRequest, (request: Unchecked) => Promise<Unchecked>>,
    Pick<Admin, 'listPartitionReassignments'> {
  metadata(topics: string[]): Promise<BrokerMetadata>
  apiVersions(): Promise<ApiVersions>
  offsetFetch(request: Offsets & { groupId: string }): Promise<{ responses: TopicOffsets[] }>
}
export type ConsumerGroup = { coordinator: Broker; generationId: number; groupId: string; memberId: string }

// Admin

export interface AdminConfig {
  retry?: RetryOptions
}
type Timed = { timeout?: number }
type Change = Timed & { validateOnly?: boolean }
type OfGroup = { groupId: string; topic: string }

export type Admin = Connectable<'admin', CommonPayloads> & {
  readonly events: AdminEvents
  describeCluster(): Promise<{ clusterId: string; controller: number | null; brokers: BrokerAddress[] }>

  listTopics(): Promise<string[]>
  fetchTopicMetadata(query?: { topics: string[] }): Promise<{ topics: ITopicMetadata[] }>
  /** Resolves with false if some of the topics already existed. */
  createTopics(change: Change & { topics: ITopicConfig[]; waitForLeaders?: boolean }): Promise<boolean>
  createPartitions(change: Change & { topicPartitions: ITopicPartitionConfig[] }): Promise<boolean>
  deleteTopics(change: Timed & { topics: string[] }): Promise<void>
  /** Deletes the records below the offsets. −1 deletes all. */
  deleteTopicRecords(change: TopicOffsets): Promise<void>
  fetchTopicOffsets(topic: string): Promise<(PartitionOffset & Record<'low' | 'high', string>)[]>
  fetchTopicOffsetsByTimestamp(topic: string, timestamp?: number): Promise<PartitionOffset[]>
  alterPartitionReassignments(change: Timed & { topics: PartitionReassignment[] }): Promise<void>
  listPartitionReassignments(query: Timed & { topics?: TopicPartitions[] }): Promise<ListPartitionReassignmentsResponse>

  listGroups(): Promise<{ groups: GroupOverview[] }>
  describeGroups(groupIds: string[]): Promise<GroupDescriptions>
  deleteGroups(groupIds: string[]): Promise<DeleteGroupsResult[]>
  /** With `resolveOffsets`, replaces −1 and −2 by real offsets, and commits them. */
  fetchOffsets(query: {
    groupId: string
    topics?: string[]
    resolveOffsets?: boolean
  }): Promise<{ topic: string; partitions: FetchOffsetsPartition[] }[]>
  /** The group must have no members, also for `resetOffsets`. */
  setOffsets(change: OfGroup & { partitions: PartitionOffset[] }): Promise<void>
  resetOffsets(change: OfGroup & { earliest: boolean }): Promise<void>

  describeConfigs(query: {
    includeSynonyms: boolean
    resources: ResourceConfigQuery[]
  }): Promise<DescribeConfigResponse>
  /** Replaces all settings of each resource. */
  alterConfigs(change: { resources: IResourceConfig[]; validateOnly: boolean }): Promise<Unchecked>

  createAcls(change: { acl: AclEntry[] }): Promise<boolean>
  describeAcls(filter: AclFilter): Promise<DescribeAclResponse>
  deleteAcls(change: { filters: AclFilter[] }): Promise<DeleteAclResponse>
}

export interface ITopicMetadata {
  name: string
  partitions: PartitionMetadata[]
}
export interface ITopicConfig {
  topic: string
  configEntries?: IResourceConfigEntry[]
  /** Default: the broker's, as for `replicationFactor`. */
  numPartitions?: number
  replicationFactor?: number
  replicaAssignment?: ReplicaAssignment[]
}
export interface ITopicPartitionConfig {
  topic: string
  /** The new total. */
  count: number
  /** The replicas of each added partition. */
  assignments?: number[][]
}
export interface ReplicaAssignment {
  partition: number
  replicas: number[]
}
export interface PartitionReassignment {
  topic: string
  partitionAssignment: ReplicaAssignment[]
}
export interface ListPartitionReassignmentsResponse {
  topics: OngoingTopicReassignment[]
}
export interface OngoingTopicReassignment {
  topic: string
  partitions: OngoingPartitionReassignment[]
}
export interface OngoingPartitionReassignment extends Partial<Record<'addingReplicas' | 'removingReplicas', number[]>> {
  partitionIndex: number
  replicas: number[]
}

export type FetchOffsetsPartition = { partition: number; offset: string; metadata: string | null }
export type GroupOverview = Record<'groupId' | 'protocolType', string>
export type GroupDescription = GroupOverview & {
  state: ConsumerGroupState
  protocol: string
  members: MemberDescription[]
}
export type GroupDescriptions = { groups: GroupDescription[] }
export type MemberDescription = GroupMember & GroupMemberAssignment & Record<'clientId' | 'clientHost', string>
export type ConsumerGroupState = 'Empty' | 'Stable' | `${'Preparing' | 'Completing'}Rebalance` | 'Dead' | 'Unknown'
export type DeleteGroupsResult = { groupId: string; error?: KafkaJSProtocolError; errorCode?: number }

export enum ConfigResourceTypes {
  UNKNOWN = 0,
  TOPIC = 2,
  BROKER = 4,
  BROKER_LOGGER = 8,
}
interface ConfigResource {
  type: ConfigResourceTypes
  name: string
}
export interface ResourceConfigQuery extends ConfigResource {
  configNames?: string[]
}
export interface IResourceConfig extends ConfigResource {
  configEntries: IResourceConfigEntry[]
}
export interface IResourceConfigEntry extends Record<'name' | 'value', string> {}
export interface ConfigSynonyms extends Record<'configName' | 'configValue', string> {
  configSource: ConfigSource
}
export interface ConfigEntries extends ConfigSynonyms, Record<'isDefault' | 'isSensitive' | 'readOnly', boolean> {
  configSynonyms: ConfigSynonyms[]
}
export interface DescribeConfigResponse extends Throttled {
  resources: (Required<Outcome> & {
    resourceType: ConfigResourceTypes
    resourceName: string
    configEntries: ConfigEntries[]
  })[]
}
interface Throttled {
  throttleTime: number
}
interface Outcome {
  errorCode: number
  errorMessage?: string
}

export enum ConfigSource {
  UNKNOWN = 0,
  TOPIC_CONFIG = 1,
  DYNAMIC_BROKER_CONFIG = 2,
  DYNAMIC_DEFAULT_BROKER_CONFIG = 3,
  STATIC_BROKER_CONFIG = 4,
  DEFAULT_CONFIG = 5,
  DYNAMIC_BROKER_LOGGER_CONFIG = 6,
}
export enum AclResourceTypes {
  UNKNOWN = 0,
  ANY = 1,
  TOPIC = 2,
  GROUP = 3,
  CLUSTER = 4,
  TRANSACTIONAL_ID = 5,
  DELEGATION_TOKEN = 6,
}
export enum ResourcePatternTypes {
  UNKNOWN = 0,
  ANY = 1,
  MATCH = 2,
  LITERAL = 3,
  PREFIXED = 4,
}
export enum AclPermissionTypes {
  UNKNOWN = 0,
  ANY = 1,
  DENY = 2,
  ALLOW = 3,
}
export enum AclOperationTypes {
  UNKNOWN = 0,
  ANY = 1,
  ALL = 2,
  READ = 3,
  WRITE = 4,
  CREATE = 5,
  DELETE = 6,
  ALTER = 7,
  DESCRIBE = 8,
  CLUSTER_ACTION = 9,
  DESCRIBE_CONFIGS = 10,
  ALTER_CONFIGS = 11,
  IDEMPOTENT_WRITE = 12,
}
export interface AclResource {
  resourceName: string
  resourceType: AclResourceTypes
  resourcePatternType: ResourcePatternTypes
}
export interface Acl extends Record<'principal' | 'host', string> {
  permissionType: AclPermissionTypes
  operation: AclOperationTypes
}
export type AclEntry = AclResource & Acl
type AclName = 'resourceName' | 'principal' | 'host'
/** An omitted name matches all. */
export interface AclFilter extends Omit<AclEntry, AclName>, Partial<Pick<AclEntry, AclName>> {}
export type DescribeAclResource = { acls: Acl[] } & AclResource
export interface DescribeAclResponse extends Outcome, Throttled {
  resources: DescribeAclResource[]
}
export interface MatchingAcl extends Outcome, AclResource, Acl {}
export interface DeleteAclFilterResponses extends Outcome {
  matchingAcls: MatchingAcl[]
}
export interface DeleteAclResponse extends Throttled {
  filterResponses: DeleteAclFilterResponses[]
}

// Errors

type Reason = string | Error

export class KafkaJSError extends Error {
  constructor(reason: Reason, details?: KafkaJSErrorMetadata)
  /** Whether the same call may succeed later. */
  readonly retriable: boolean
  readonly cause?: Error
  readonly helpUrl?: string
}
export interface KafkaJSErrorMetadata
  extends Partial<{ retriable: boolean; topic: string; partitionId: number; metadata: PartitionMetadata }> {}

export class KafkaJSNonRetriableError extends KafkaJSError {
  constructor(reason: Reason)
}

/** `cause` is the error of the last attempt. */
export class KafkaJSNumberOfRetriesExceeded extends KafkaJSNonRetriableError {
  constructor(reason: Reason, details?: KafkaJSNumberOfRetriesExceededMetadata)
  readonly retryTime: number
  readonly retryCount: number
  readonly stack: string
}
export interface KafkaJSNumberOfRetriesExceededMetadata extends Record<'retryCount' | 'retryTime', number> {}

/** An error code that a broker has returned. `type` is its name. */
export class KafkaJSProtocolError extends KafkaJSError {
  constructor(reason: Reason)
  readonly type: string
  readonly code: number
}
export class KafkaJSOffsetOutOfRange extends KafkaJSProtocolError {
  constructor(reason: Reason, details?: KafkaJSOffsetOutOfRangeMetadata)
  readonly partition: number
  readonly topic: string
}
export interface KafkaJSOffsetOutOfRangeMetadata extends TopicPartition {}
export class KafkaJSAlterPartitionReassignmentsError extends KafkaJSProtocolError {
  constructor(reason: Reason, topic?: string, partition?: number)
  readonly partition?: number
  readonly topic?: string
}

export class KafkaJSConnectionError extends KafkaJSError {
  constructor(reason: Reason, details?: KafkaJSConnectionErrorMetadata)
  readonly broker: string
}
export interface KafkaJSConnectionErrorMetadata extends Partial<Record<'broker' | 'code', string>> {}
export class KafkaJSRequestTimeoutError extends KafkaJSError {
  constructor(reason: Reason, details?: KafkaJSRequestTimeoutErrorMetadata)
  readonly correlationId: number
  readonly broker: string
  readonly pendingDuration: number
  readonly sentAt: number
  readonly createdAt: number
}
export interface KafkaJSRequestTimeoutErrorMetadata extends Omit<RequestPayload, `api${string}`> {}
export class KafkaJSServerDoesNotSupportApiKey extends KafkaJSNonRetriableError {
  constructor(reason: Reason, details?: KafkaJSServerDoesNotSupportApiKeyMetadata)
  readonly apiName: string
  readonly apiKey: number
}
export interface KafkaJSServerDoesNotSupportApiKeyMetadata extends Pick<RequestPayload, 'apiKey' | 'apiName'> {}

/** Holds one error for each topic or partition that has failed. */
export class KafkaJSAggregateError extends Error {
  constructor(message: Reason, errors: Reason[])
  readonly errors: Reason[]
}
export class KafkaJSDeleteGroupsError extends KafkaJSError {
  constructor(reason: Reason, groups?: KafkaJSDeleteGroupsErrorGroups[])
  readonly groups: DeleteGroupsResult[]
}
export interface KafkaJSDeleteGroupsErrorGroups {
  error: KafkaJSError
  errorCode: number
  groupId: string
}
export class KafkaJSDeleteTopicRecordsError extends KafkaJSError {
  constructor(details: KafkaJSDeleteTopicRecordsErrorTopic)
}
export interface KafkaJSDeleteTopicRecordsErrorTopic {
  partitions: KafkaJSDeleteTopicRecordsErrorPartition[]
  topic: string
}
export interface KafkaJSDeleteTopicRecordsErrorPartition extends PartitionOffset {
  error: KafkaJSError
}

declare class PlainError extends KafkaJSError {
  constructor(reason?: Reason)
}
export class KafkaJSSASLAuthenticationError extends PlainError {}
export class KafkaJSNotImplemented extends PlainError {}
export class KafkaJSBrokerNotFound extends PlainError {}
export class KafkaJSGroupCoordinatorNotFound extends PlainError {}
export class KafkaJSTimeout extends PlainError {}
export class KafkaJSLockTimeout extends PlainError {}
export class KafkaJSPartialMessageError extends PlainError {}
export class KafkaJSUnsupportedMagicByteInMessageSet extends PlainError {}
export class KafkaJSMetadataNotLoaded extends PlainError {}
export class KafkaJSTopicMetadataNotLoaded extends KafkaJSMetadataNotLoaded {
  constructor(reason: Reason, details?: KafkaJSTopicMetadataNotLoadedMetadata)
  readonly topic: string
}
export interface KafkaJSTopicMetadataNotLoadedMetadata {
  topic: string
}
export class KafkaJSStaleTopicMetadataAssignment extends KafkaJSError {
  constructor(reason: Reason, details?: KafkaJSStaleTopicMetadataAssignmentMetadata)
  readonly unknownPartitions: number
  readonly topic: string
}
export interface KafkaJSStaleTopicMetadataAssignmentMetadata {
  unknownPartitions: PartitionMetadata[]
  topic: string
}
