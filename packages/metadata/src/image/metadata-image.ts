/**
 * The state of the cluster at one revision of the metadata store, as an immutable value with pure look-ups.
 * `image-builder.ts` makes it from the store's documents. Images of successive revisions share everything that did not
 * change, so `before.topicsById.get(id) === after.topicsById.get(id)` means that the topic is unchanged.
 */
import type { Acl, QuotaEntity, Uuid } from '@ottla/protocol'
import type { ScramMechanism } from '@ottla/protocol/sasl'

/** The value of `leader` in a partition without a leader. */
export const NO_LEADER = -1

export type SecurityProtocol = 'PLAINTEXT' | 'SSL' | 'SASL_PLAINTEXT' | 'SASL_SSL'

export interface BrokerListener {
  readonly name: string
  /** The advertised host, to which clients connect. */
  readonly host: string
  readonly port: number
  readonly securityProtocol: SecurityProtocol
}

export interface BrokerRegistration {
  readonly id: number
  /** The store's revision at which this incarnation registered. A later incarnation has a higher epoch. */
  readonly epoch: number
  readonly incarnation: Uuid
  readonly rack: string | null
  readonly listeners: readonly BrokerListener[]
  /** A fenced broker leads no partition, joins no ISR, and is hidden from clients. */
  readonly fenced: boolean
  /** The ids of its log directories; empty if a version registered it that did not write them. */
  readonly directories: readonly Uuid[]
  /**
   * The broker came back without one of its log directories, or with an older copy of its data. So it may lack records that it
   * had (KIP-858). Until it is unfenced.
   */
  readonly lostData: boolean
  /**
   * With `lostData`: the logs that were not affected, as partition indexes by topic id. All other logs are lost. Left out: none.
   */
  readonly intactLogs?: ReadonlyMap<Uuid, ReadonlySet<number>>
  /**
   * The last process of the broker did not shut down cleanly, so its logs may lack their last records. Until the broker is
   * unfenced. Left out: no.
   */
  readonly stoppedUncleanly?: boolean
  /** The revision of its document, which every change of it compares. */
  readonly revision: number
}

/** The feature levels that a broker supports (`features.ts`). */
export interface SupportsImage {
  /** The process that wrote them. They say nothing about another process with the same broker id. */
  readonly incarnation: Uuid
  /** The lowest and the highest level of each feature that it knows. */
  readonly ranges: ReadonlyMap<string, readonly [min: number, max: number]>
  /** Whether the broker has an authorizer: then other brokers have to introduce themselves. Left out: no. */
  readonly controlsAccess?: boolean
  /** The settings that protect the broker, with their values. Left out: an earlier version, or a test. */
  readonly protection?: ReadonlyMap<string, string>
  /** Brokers with the same text run on the same machine. Left out: unknown. */
  readonly machine?: string
  /** The log directories that its file cordons (cordoned-brokers.ts). Left out: none. */
  readonly cordoned?: readonly string[]
}

/** What a broker has told last about its log directories (`data-generations.ts`). */
export interface BrokerDataImage {
  /** Each of these directories had at least this generation of the data. */
  readonly generation: number
  /** The path of each directory, by its id. */
  readonly directories: ReadonlyMap<Uuid, string>
  /** Directories that the broker was started without, and that partitions wait for. Left out: none. */
  readonly missing?: ReadonlyMap<Uuid, string>
  /** The revision of the document, which every change of it compares. */
  readonly revision: number
}

/** A broker's session. The store removes its key when the broker's lease ends. */
export interface SessionImage {
  /** The process that has the session. It may not be the registered one. */
  readonly incarnation: Uuid
  /** The broker is in controlled shutdown, and must not lead any more. */
  readonly stopping: boolean
  /** The revision of the session key, which every change of it compares. */
  readonly revision: number
}

export interface PartitionImage {
  readonly index: number
  /**
   * In order of preference: the first is the preferred leader. Never empty, no broker twice. During a reassignment: the target
   * replicas in their order, then the removed replicas.
   */
  readonly replicas: readonly number[]
  /** A subset of `replicas`. */
  readonly isr: readonly number[]
  /** A member of `isr`, or NO_LEADER. */
  readonly leader: number
  /** +1 at each change of the leader. */
  readonly leaderEpoch: number
  /** +1 at each change of anything here. */
  readonly partitionEpoch: number
  /** Eligible leader replicas (KIP-966), while fewer than `min.insync.replicas` are in `isr`; none of them is in it. */
  readonly elr?: readonly number[]
  /**
   * Replicas that would be in `isr` or `elr`, but whose broker had an unclean shutdown (KIP-966). They had all committed records,
   * and may have lost the last ones, so they lead only after their logs were compared. Left out: none.
   */
  readonly lastKnownElr?: readonly number[]
  /** Members of `replicas` that the running reassignment adds (KIP-455). Left out: none. */
  readonly addingReplicas?: readonly number[]
  /** Members of `replicas` that are removed when all target replicas are in sync. Left out: none. */
  readonly removingReplicas?: readonly number[]
}

export interface TopicImage {
  readonly id: Uuid
  readonly name: string
  /** An internal topic of Kafka, which clients may read but not write. */
  readonly internal: boolean
  /** The topic's own values. See `packages/config/src/topic-config.ts` for the effective ones. */
  readonly configs: ReadonlyMap<string, string>
  /** Dense: `partitions[i].index === i`. */
  readonly partitions: readonly PartitionImage[]
  /** The revision of the topic's document, which every change of it compares. */
  readonly revision: number
  /** See `createdRevisionOf`. */
  readonly createdRevision?: number
}

/** The revision at which the topic was created. For a topic that an earlier release has changed, that of its last such change. */
export function createdRevisionOf(topic: TopicImage): number {
  // A document that was copied to another store has a revision of the first one.
  return Math.min(topic.createdRevision ?? topic.revision, topic.revision)
}

/** A document with consecutive partitions. Its topic may not exist yet, or any more: see `documents.ts`. */
export interface PartitionsDocument {
  readonly first: number
  readonly revision: number
  readonly partitions: readonly PartitionImage[]
}

/** The resource types whose dynamic configuration has a document of its own. */
export type ConfigResourceType = 'broker' | 'group' | 'client-metrics' | 'link'

export interface ConfigImage {
  readonly values: ReadonlyMap<string, string>
  readonly revision: number
}

/** The client quotas of an entity. */
export interface QuotasImage {
  readonly entity: QuotaEntity
  readonly values: ReadonlyMap<string, number>
  readonly revision: number
}

export interface SilentReport {
  /** The revision of the session key that the report is about. */
  readonly sessionRevision: number
  readonly revision: number
}

export interface ProducerIdsImage {
  /** The first producer id that no broker has got yet. */
  readonly next: number
  /** 0 before the first allocation. */
  readonly revision: number
}

export interface FeaturesImage {
  /** The finalized level of each feature. A feature that is missing has level 0. */
  readonly levels: ReadonlyMap<string, number>
  /** The revision of the document, which ApiVersions returns as the epoch. -1 if nothing is finalized. */
  readonly epoch: number
}

export function scramUserKey({ mechanism, user }: Pick<ScramUser, 'mechanism' | 'user'>): string {
  return `${mechanism}/${user}`
}

/** What a user logs in with by SCRAM. The bytes are base64; no password can be made from them. */
export interface ScramUser {
  readonly user: string
  readonly mechanism: ScramMechanism
  readonly salt: string
  readonly storedKey: string
  readonly serverKey: string
  readonly iterations: number
}

/** A delegation token (KIP-48). Its secret is not stored: it is made from the id and `delegation.token.secret.key`. */
export interface TokenImage {
  readonly id: string
  /** Principals, as `type:name`. */
  readonly owner: string
  readonly requester: string
  readonly renewers: readonly string[]
  /** In wall time. */
  readonly issuedMs: number
  /** The latest `expiryMs` that it can get. */
  readonly maxMs: number
  readonly expiryMs: number
}

export interface MetadataImage {
  /** The last revision of the store that this image includes. 0: nothing was read yet. */
  readonly revision: number
  /** Empty until the first broker has registered. */
  readonly clusterId: string
  /** NO_CONTROLLER while none is elected. */
  readonly controllerId: number
  /** The revision at which the controller was elected. Each commit of the controller compares it. */
  readonly controllerEpoch: number
  /** The name of the controller's listener for other brokers; null if its version does not write it. */
  readonly controllerListener: string | null
  readonly brokers: ReadonlyMap<number, BrokerRegistration>
  readonly supports: ReadonlyMap<number, SupportsImage>
  readonly brokerData: ReadonlyMap<number, BrokerDataImage>
  readonly sessions: ReadonlyMap<number, SessionImage>
  /** Reports of followers whose leader does not answer, by `silentReportKey`. */
  readonly silentReports: ReadonlyMap<string, SilentReport>
  readonly topicsById: ReadonlyMap<Uuid, TopicImage>
  readonly topicsByName: ReadonlyMap<string, TopicImage>
  /** Keyed by `configKey`. */
  readonly configs: ReadonlyMap<string, ConfigImage>
  /** The access control lists, by the keys of their documents. */
  readonly acls: ReadonlyMap<string, Acl>
  /** The client quotas, by the keys of their documents. */
  readonly quotas: ReadonlyMap<string, QuotasImage>
  /** By `scramUserKey`. */
  readonly scramUsers: ReadonlyMap<string, ScramUser>
  /** By id. Also those that have expired, until the controller removes them. */
  readonly tokens: ReadonlyMap<string, TokenImage>
  readonly features: FeaturesImage
  readonly producerIds: ProducerIdsImage
  /** By topic id, in order of `first`. Includes ids whose topic does not exist yet, or any more. */
  readonly partitionsDocuments: ReadonlyMap<Uuid, readonly PartitionsDocument[]>
}

export const NO_CONTROLLER = -1

export const emptyImage: MetadataImage = {
  revision: 0,
  clusterId: '',
  controllerId: NO_CONTROLLER,
  controllerEpoch: 0,
  controllerListener: null,
  brokers: new Map(),
  supports: new Map(),
  brokerData: new Map(),
  sessions: new Map(),
  silentReports: new Map(),
  topicsById: new Map(),
  topicsByName: new Map(),
  configs: new Map(),
  acls: new Map(),
  quotas: new Map(),
  scramUsers: new Map(),
  tokens: new Map(),
  features: { levels: new Map(), epoch: -1 },
  producerIds: { next: 0, revision: 0 },
  partitionsDocuments: new Map(),
}

const INTERNAL_TOPICS: ReadonlySet<string> = new Set([
  '__consumer_offsets',
  '__transaction_state',
  '__share_group_state',
])

export function isInternalTopic(name: string): boolean {
  return INTERNAL_TOPICS.has(name)
}

export function configKey(type: ConfigResourceType, name: string): string {
  return `${type}/${name}`
}

/** The names of all resources of a type that have dynamic configuration. */
export function configuredNames(image: MetadataImage, type: ConfigResourceType): string[] {
  const prefix = configKey(type, '')
  return [...image.configs.keys()].filter((key) => key.startsWith(prefix)).map((key) => key.slice(prefix.length))
}

const NO_CONFIG: ConfigImage = { values: new Map(), revision: 0 }

/** The dynamic configuration of a resource; of type broker the name is an id, or empty for the cluster's default. */
export function dynamicConfig(image: MetadataImage, type: ConfigResourceType, name: string): ConfigImage {
  return image.configs.get(configKey(type, name)) ?? NO_CONFIG
}

export function partitionOf(image: MetadataImage, topicId: Uuid, index: number): PartitionImage | undefined {
  return image.topicsById.get(topicId)?.partitions[index]
}

export function isAlive(image: MetadataImage, brokerId: number): boolean {
  return image.brokers.get(brokerId)?.fenced === false
}

/** Whether the broker has an authorizer. */
export function controlsAccess(image: Pick<MetadataImage, 'brokers' | 'supports'>, brokerId: number): boolean {
  const told = image.supports.get(brokerId)
  return told?.controlsAccess === true && told.incarnation === image.brokers.get(brokerId)?.incarnation
}

/** Whether a reassignment of the partition is running. */
export function isReassigned({ addingReplicas = [], removingReplicas = [] }: PartitionImage): boolean {
  return addingReplicas.length > 0 || removingReplicas.length > 0
}

/**
 * How many replicas must be in sync for `acks=all`: `min.insync.replicas`, and at most the number of replicas. Replicas that a
 * reassignment adds do not count before its end, when all target replicas are in sync. Otherwise a topic that gets more replicas
 * would take no records until they have copied everything. Leader and controller must agree on this number, because eligible
 * leader replicas depend on it.
 */
export function requiredInSync(
  { replicas, addingReplicas = [] }: Pick<PartitionImage, 'replicas' | 'addingReplicas'>,
  minInSyncReplicas: number,
): number {
  return Math.min(minInSyncReplicas, replicas.length - addingReplicas.length)
}

/** Whether the partition has a leader that serves. A fenced broker stays the `leader` of a partition without other replicas. */
export function hasLeader(image: MetadataImage, { leader }: Pick<PartitionImage, 'leader'>): boolean {
  return isAlive(image, leader)
}

/** Whether the broker may lead or be in sync: it is not fenced, and not in controlled shutdown. */
export function isEligible(image: MetadataImage, brokerId: number): boolean {
  return isAlive(image, brokerId) && image.sessions.get(brokerId)?.stopping !== true
}

/** In order of their ids. */
export function aliveBrokers(image: MetadataImage): BrokerRegistration[] {
  return [...image.brokers.values()].filter((broker) => !broker.fenced).sort((a, b) => a.id - b.id)
}

/** The broker's address on this listener; undefined if it has no such listener. */
export function endpointOf(broker: BrokerRegistration, listener: string): BrokerListener | undefined {
  return broker.listeners.find((candidate) => candidate.name === listener)
}
