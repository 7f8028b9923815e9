/**
 * The state of the cluster at one revision of the metadata store, as an immutable value with pure lookups.
 * `image-builder.ts` builds it from the store's documents. Images of successive revisions share everything that did not
 * change, so `before.topicsById.get(id) === after.topicsById.get(id)` means that the topic is unchanged.
 */
import type { Acl, QuotaEntity, Uuid } from '@ottla/protocol'
import type { ScramMechanism } from '@ottla/protocol/sasl'
import { type AclIndex, EMPTY_ACL_INDEX } from './acl-index.ts'
import { type History, NO_HISTORY } from './history.ts'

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
  /** The store revision at which this incarnation registered. A later incarnation has a higher epoch. */
  readonly epoch: number
  readonly incarnation: Uuid
  readonly rack: string | null
  readonly listeners: readonly BrokerListener[]
  /** A fenced broker leads no partition, joins no ISR, and is hidden from clients. */
  readonly fenced: boolean
  /** The ids of the broker's log directories. Empty if it was registered by a version that did not record them. */
  readonly directories: readonly Uuid[]
  /**
   * Whether the broker restarted with a missing log directory, or with an outdated copy of its data, and so may have
   * lost records (KIP-858). Cleared when the broker is unfenced.
   */
  readonly lostData: boolean
  /**
   * Whether `lostData` is due to an outdated copy. Only then does `intactLogs` cover the partitions with a single
   * replica. Cleared with `lostData`. Absent means false.
   */
  readonly staleData?: boolean
  /**
   * If `lostData` is set, the partitions whose logs are intact, by topic id. All other logs are lost. Absent means
   * none.
   */
  readonly intactLogs?: ReadonlyMap<Uuid, ReadonlySet<number>>
  /**
   * Whether the broker's previous process had an unclean shutdown, so that its logs may lack their last records.
   * Cleared when the broker is unfenced. Absent means false.
   */
  readonly stoppedUncleanly?: boolean
  /**
   * Whether the machine may also have rebooted, so that all writes without an fsync may be lost. Cleared with
   * `stoppedUncleanly`.
   */
  readonly lostPageCache?: boolean
  /** The document's revision, which each update uses for compare-and-swap. */
  readonly revision: number
}

/** A run of a broker with `audit.enable` (`packages/broker/src/audit/runs.ts`). */
export interface AuditRun {
  readonly id: string
  readonly brokerId: number
  readonly incarnation: Uuid
  readonly startedMs: number
}

/** The feature levels that a broker supports (`features.ts`). */
export interface SupportsImage {
  /** The incarnation that wrote these levels. They do not apply to another incarnation with the same broker id. */
  readonly incarnation: Uuid
  /** The minimum and maximum level of each feature that the broker supports. */
  readonly ranges: ReadonlyMap<string, readonly [min: number, max: number]>
  /**
   * Whether the broker has an authorizer, in which case other brokers must identify themselves to it. Absent means
   * false.
   */
  readonly controlsAccess?: boolean
  /** The broker's security settings, with their values. Absent for earlier versions and in tests. */
  readonly protection?: ReadonlyMap<string, string>
  /** The settings of `audit.access`. Absent without `audit.enable`, and for releases before 2.0. */
  readonly auditedAccess?: ReadonlyMap<string, string>
  /**
   * The static settings that delete data or lower durability, as far as they are set. Absent for releases before 3.0,
   * until another broker has asked for them.
   */
  readonly defaults?: ReadonlyMap<string, string>
  /** A host identifier, shared by all brokers on the same machine. Absent if unknown. */
  readonly machine?: string
  /**
   * The log directories that are cordoned in the broker's static configuration (cordoned-brokers.ts). Absent means
   * none.
   */
  readonly cordoned?: readonly string[]
}

/** The data that a broker had before it started on a stale copy (`displaced-logs.ts`). */
export interface DisplacedData {
  /** The ids of the directories that were stale. */
  readonly directories: readonly Uuid[]
  /** The displaced directories have a generation in this range. The stale copy has one outside it. */
  readonly generationMin: number
  readonly generationMax: number
  /** The partitions whose only replica the broker had, each with its leader epoch once it has no leader. */
  readonly logs: readonly { readonly topicId: Uuid; readonly index: number; readonly leaderEpoch: number }[]
}

/** A broker's latest report of its log directories (`data-generations.ts`). */
export interface BrokerDataImage {
  /** The minimum data generation that these directories had at the time of the report. */
  readonly generation: number
  /** The path of each directory, by its id. */
  readonly directories: ReadonlyMap<Uuid, string>
  /** Directories that were missing when the broker started, and that partitions are waiting for. Absent means none. */
  readonly missing?: ReadonlyMap<Uuid, string>
  /** Present while sole replicas wait for the data that a stale copy has displaced. */
  readonly displaced?: DisplacedData
  /** The document's revision, which each update uses for compare-and-swap. */
  readonly revision: number
}

/** A broker's session. The store removes its key when the broker's lease expires or is revoked. */
export interface SessionImage {
  /** The incarnation that owns the session. It may differ from the registered incarnation. */
  readonly incarnation: Uuid
  /** Whether the broker is in controlled shutdown, and so must no longer lead partitions. */
  readonly stopping: boolean
  /**
   * Whether a disk of the broker is below its reserve or hangs, so that it leads only where no other in-sync replica
   * can write.
   */
  readonly cannotWrite?: boolean
  /** The live brokers from which this one has had no response for a session timeout. Absent if there are none. */
  readonly unreachable?: readonly number[]
  /**
   * The partitions that this leader leaves to followers that cannot reach it, because they have all records that it
   * has acknowledged. Absent if there are none.
   */
  readonly yielded?: ReadonlyMap<Uuid, ReadonlySet<number>>
  /** The session key's revision, which each update uses for compare-and-swap. */
  readonly revision: number
}

/** The replicas of a running broker whose logs have failed, or whose disks are impaired. */
export interface OfflineReplicasImage {
  /** The epoch of the broker that wrote the document. It does not apply to a later registration. */
  readonly epoch: number
  /** The partition indexes of the failed logs, by topic id. */
  readonly replicas: ReadonlyMap<Uuid, ReadonlySet<number>>
  /** The logs with a batch that only other replicas can read. Absent if there are none. */
  readonly damaged?: ReadonlyMap<Uuid, ReadonlySet<number>>
  /**
   * The logs that are open, but are to be fetched again, or are in a directory that has failed or hangs. Absent if
   * there are none.
   */
  readonly failing?: ReadonlyMap<Uuid, ReadonlySet<number>>
  /** The logs that ask to be demoted because their disk is slow, and the revision since which there are any. */
  readonly slow?: { readonly since: number; readonly replicas: ReadonlyMap<Uuid, ReadonlySet<number>> }
  readonly revision: number
}

export interface PartitionImage {
  readonly index: number
  /**
   * The replicas in order of preference: the first is the preferred leader. Never empty, and without duplicates. During
   * a reassignment, the target replicas come first, followed by the replicas being removed.
   */
  readonly replicas: readonly number[]
  /** The in-sync replicas, a subset of `replicas`. */
  readonly isr: readonly number[]
  /** The leader's broker id, which is a member of `isr`, or NO_LEADER. */
  readonly leader: number
  /** Incremented on each leader change. */
  readonly leaderEpoch: number
  /** Incremented on each change to the partition. */
  readonly partitionEpoch: number
  /**
   * The eligible leader replicas (KIP-966), while the ISR is smaller than `min.insync.replicas`. Disjoint from `isr`.
   */
  readonly elr?: readonly number[]
  /**
   * Replicas that would be in `isr` or `elr`, but whose broker had an unclean shutdown (KIP-966). They had all
   * committed records but may have lost the most recent records, so they are elected only after their logs have been
   * compared. Absent means none.
   */
  readonly lastKnownElr?: readonly number[]
  /**
   * The last candidate, while the partition has no leader and no candidate because this replica may have lost some of
   * its records. The logs of all replicas are then compared, and the election is unclean.
   */
  readonly damagedReplica?: number
  /** Members of `replicas` that the ongoing reassignment is adding (KIP-455). Absent means none. */
  readonly addingReplicas?: readonly number[]
  /** Members of `replicas` that are removed once all target replicas are in sync. Absent means none. */
  readonly removingReplicas?: readonly number[]
}

export interface TopicImage {
  readonly id: Uuid
  readonly name: string
  /** Whether this is one of Kafka's internal topics, which clients may read but not write. */
  readonly internal: boolean
  /** The topic's overrides. See `packages/config/src/topic-config.ts` for the effective values. */
  readonly configs: ReadonlyMap<string, string>
  /**
   * The safeguards that the cluster has chosen for this topic, and what a mirror inherits from its source. They are
   * kept apart from the overrides, because tools such as Terraform remove every override that their user did not write,
   * and MirrorMaker copies it.
   */
  readonly defaults?: ReadonlyMap<string, string> | undefined
  /** The partitions in index order, without gaps: `partitions[i].index === i`. */
  readonly partitions: readonly PartitionImage[]
  /** The topic document's revision, which each update uses for compare-and-swap. */
  readonly revision: number
  /** See `createdRevisionOf`. */
  readonly createdRevision?: number
  /**
   * A random id for the last time that tiering was enabled on the existing topic, from level 5 of `ottla.metadata` on.
   * Two enablings therefore share no objects, even if a restore has made the cluster forget the first one.
   */
  readonly tierId?: Uuid
}

/** The name of the topic's folder in the object store. */
export function folderOf({ id, tierId }: Pick<TopicImage, 'id' | 'tierId'>): Uuid {
  return tierId ?? id
}

/**
 * Returns the revision at which the topic was created. If an earlier release has modified the topic, returns the
 * revision of the last such change instead.
 */
export function createdRevisionOf(topic: TopicImage): number {
  // Cap the creation revision, because a document that was copied from another store may contain a revision from the
  // original store.
  return Math.min(topic.createdRevision ?? topic.revision, topic.revision)
}

/**
 * A document that holds a consecutive range of a topic's partitions. Its topic may not exist yet, or may have been
 * deleted: see `documents.ts`.
 */
export interface PartitionsDocument {
  readonly first: number
  readonly revision: number
  readonly partitions: readonly PartitionImage[]
}

/** The resource types whose dynamic configuration is stored in a separate document. */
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

export interface UnresponsiveReport {
  /** The revision of the reported broker's session key. */
  readonly sessionRevision: number
  readonly revision: number
}

export interface ProducerIdsImage {
  /** The first producer id that has not been allocated to a broker. */
  readonly next: number
  /** The document's revision; 0 before the first allocation. */
  readonly revision: number
}

/** The object store of the cluster. Earlier versions ignore this document. */
export interface ObjectStoreImage {
  /**
   * The value of `object.store` on the broker that wrote the document. Others may reach the same store under another
   * name.
   */
  readonly location: string
  /** Set until the store is initialized: the broker that chose the location. */
  readonly proposedBy?: number
  readonly revision: number
}

export interface FeaturesImage {
  /** The finalized level of each feature. A feature that is missing has level 0. */
  readonly levels: ReadonlyMap<string, number>
  /**
   * The revision of the document, which ApiVersions returns as the finalized features epoch. -1 if nothing is
   * finalized.
   */
  readonly epoch: number
}

export function scramUserKey({ mechanism, user }: Pick<ScramUser, 'mechanism' | 'user'>): string {
  return `${mechanism}/${user}`
}

/** A user's SCRAM credential. The bytes are base64, and the password cannot be derived from them. */
export interface ScramUser {
  readonly user: string
  readonly mechanism: ScramMechanism
  readonly salt: string
  readonly storedKey: string
  readonly serverKey: string
  readonly iterations: number
}

/** A delegation token (KIP-48). Its secret is not stored, but derived from the id and `delegation.token.secret.key`. */
export interface TokenImage {
  readonly id: string
  /** Principals, as `type:name`. */
  readonly owner: string
  readonly requester: string
  readonly renewers: readonly string[]
  /** The issue time, in wall-clock milliseconds. */
  readonly issuedMs: number
  /** The upper bound for `expiryMs`. */
  readonly maxMs: number
  readonly expiryMs: number
}

export interface MetadataImage {
  /** The last store revision that this image includes, or 0 if nothing has been read yet. */
  readonly revision: number
  /**
   * Whether this image was read in full because the watch could not continue from the previous image. A missing topic
   * or replica then does not prove a deletion: an etcd snapshot that was restored with a bumped revision looks like a
   * compaction.
   */
  readonly isReloaded: boolean
  /** The cluster id. Empty until the first broker has registered. */
  readonly clusterId: string
  /** The controller's broker id, or NO_CONTROLLER if none is elected. */
  readonly controllerId: number
  /**
   * The revision at which the controller was elected. Each commit of the controller is conditional on this revision,
   * which fences earlier controllers.
   */
  readonly controllerEpoch: number
  /** The name of the controller's inter-broker listener. Null if the controller's version does not record it. */
  readonly controllerListener: string | null
  readonly brokers: ReadonlyMap<number, BrokerRegistration>
  readonly supports: ReadonlyMap<number, SupportsImage>
  readonly brokerData: ReadonlyMap<number, BrokerDataImage>
  readonly sessions: ReadonlyMap<number, SessionImage>
  /** Followers' reports of unresponsive leaders, keyed by `unresponsiveReportKey`. */
  readonly silentReports: ReadonlyMap<string, UnresponsiveReport>
  /** By broker id. A broker without offline replicas has no entry. */
  readonly offlineReplicas: ReadonlyMap<number, OfflineReplicasImage>
  readonly topicsById: ReadonlyMap<Uuid, TopicImage>
  readonly topicsByName: ReadonlyMap<string, TopicImage>
  /** The most recently deleted topics, by id. Only `ottla bucket attach` uses such an id again. */
  readonly tombstones: ReadonlyMap<Uuid, { readonly revision: number }>
  /** The revision of the latest election that may have lost committed records, or 0 if there was none. */
  readonly uncleanElectionRevision: number
  /** The dynamic configurations, keyed by `configKey`. */
  readonly configs: ReadonlyMap<string, ConfigImage>
  /** The ACLs, by document key. */
  readonly acls: ReadonlyMap<string, Acl>
  /** The same ACLs, for `findAcls`. */
  readonly aclIndex: AclIndex
  /** The client quotas, by document key. */
  readonly quotas: ReadonlyMap<string, QuotasImage>
  /** The SCRAM credentials, keyed by `scramUserKey`. */
  readonly scramUsers: ReadonlyMap<string, ScramUser>
  /** The runs of brokers that may hold audit events that are not stored, keyed by id. */
  readonly auditRuns: ReadonlyMap<string, AuditRun>
  /** The delegation tokens, keyed by id. Includes expired tokens until the controller removes them. */
  readonly tokens: ReadonlyMap<string, TokenImage>
  readonly features: FeaturesImage
  readonly producerIds: ProducerIdsImage
  readonly objectStore: ObjectStoreImage | null
  readonly history: History
  /** Keyed by topic id, and sorted by `first`. Includes ids whose topic does not exist yet or has been deleted. */
  readonly partitionsDocuments: ReadonlyMap<Uuid, readonly PartitionsDocument[]>
}

export const NO_CONTROLLER = -1

export const emptyImage: MetadataImage = {
  revision: 0,
  isReloaded: false,
  clusterId: '',
  controllerId: NO_CONTROLLER,
  controllerEpoch: 0,
  controllerListener: null,
  brokers: new Map(),
  supports: new Map(),
  brokerData: new Map(),
  sessions: new Map(),
  silentReports: new Map(),
  offlineReplicas: new Map(),
  topicsById: new Map(),
  topicsByName: new Map(),
  tombstones: new Map(),
  uncleanElectionRevision: 0,
  configs: new Map(),
  acls: new Map(),
  aclIndex: EMPTY_ACL_INDEX,
  quotas: new Map(),
  scramUsers: new Map(),
  auditRuns: new Map(),
  tokens: new Map(),
  features: { levels: new Map(), epoch: -1 },
  producerIds: { next: 0, revision: 0 },
  objectStore: null,
  history: NO_HISTORY,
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

/** The topic setting that marks the audit topic. Its name cannot, because a user's topic may already have that name. */
export const AUDIT_MARK = 'audit.trail'

export function isAuditTopic(configs: ReadonlyMap<string, string>): boolean {
  return configs.has(AUDIT_MARK)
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

/** The dynamic configuration of a resource. For a broker, the name is its id, or empty for the cluster-wide default. */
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
  const reported = image.supports.get(brokerId)
  return reported?.controlsAccess === true && reported.incarnation === image.brokers.get(brokerId)?.incarnation
}

/** Whether the partition is being reassigned. */
export function isReassigned({ addingReplicas = [], removingReplicas = [] }: PartitionImage): boolean {
  return addingReplicas.length > 0 || removingReplicas.length > 0
}

/**
 * The ISR size required for `acks=all`: `min.insync.replicas`, capped at the number of replicas. Replicas being added
 * by a reassignment are excluded until all target replicas are in sync and the reassignment completes. Otherwise
 * raising a topic's replication factor would block writes until the new replicas had caught up. The leader and the
 * controller must agree on this number, because the ELR depends on it.
 */
export function requiredInSync(
  { replicas, addingReplicas }: Pick<PartitionImage, 'replicas' | 'addingReplicas'>,
  minInSyncReplicas: number,
): number {
  return Math.min(minInSyncReplicas, replicas.length - (addingReplicas?.length ?? 0))
}

/**
 * Whether the partition has an active leader. A fenced broker remains the `leader` of a partition that has no other
 * replicas.
 */
export function hasLeader(image: MetadataImage, { leader }: Pick<PartitionImage, 'leader'>): boolean {
  return isAlive(image, leader)
}

/** Whether the broker may lead or join an ISR: it is neither fenced nor in controlled shutdown. */
export function isEligible(image: MetadataImage, brokerId: number): boolean {
  return isAlive(image, brokerId) && image.sessions.get(brokerId)?.stopping !== true
}

/** Returns the live brokers, sorted by id. */
export function aliveBrokers(image: MetadataImage): BrokerRegistration[] {
  return [...image.brokers.values()].filter((broker) => !broker.fenced).sort((a, b) => a.id - b.id)
}

/** The broker's address on this listener; undefined if it has no such listener. */
export function endpointOf(broker: BrokerRegistration, listener: string): BrokerListener | undefined {
  return broker.listeners.find((candidate) => candidate.name === listener)
}
