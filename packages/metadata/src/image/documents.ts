/**
 * The documents of the metadata store: their keys, their JSON and their schema versions. `image-builder.ts` builds an
 * image from them.
 *
 *   key                        document (JSON, compact; `v` is the schema version, 1 unless stated)
 *   cluster                    { v, clusterId }                    written once, by the first broker
 *   features                   { v: 2, levels: { name: level } }   finalized features
 *   controller                 { v, broker, listener? }            attached to the controller's lease; its revision is the
 *                                                                  controller's epoch, compared by each of its commits;
 *                                                                  listener: the name of its inter-broker listener
 *   brokers/<id>               { v, incarnation, rack, listeners, fenced, epoch, directories?, lostData?,
 *                                                                    intactLogs?: { topic id: [index] }, stoppedUncleanly?,
 *                                                                    lostPageCache?, staleData? }
 *                                                                  epoch null: the revision of this document
 *   supports/<id>              { v, incarnation, features: { name: [min, max] }, controlsAccess?, protection?: { setting: value },
 *                                auditedAccess?: { setting: value }, defaults?: { setting: value },
 *                                machine?, cordoned? }
 *                                                                  the feature levels that this incarnation of the broker
 *                                                                  supports; a separate document, because controllers of
 *                                                                  earlier versions write registrations without new fields;
 *                                                                  controlsAccess: the broker has an authorizer;
 *                                                                  machine: the same for all brokers of one machine
 *   data/<id>                  { v, generation, directories: { id: path }, missing?: { id: path },
 *                                displaced?: { directories: [id], generationMin, generationMax, logs: [[topic id, index, leaderEpoch]] } }
 *                                                                  the generation of the broker's data: `data-generations.ts`
 *   alive/<id>                 { v, incarnation, stopping,         the broker's session key, from when it is ready to serve;
 *                                cannotWrite?, unreachable?: [id],  attached to the broker's lease
 *                                yielded?: { topic id: [index] } }
 *   silent/<id>/<by>           { v, sign }                         leader <id> does not respond to follower <by>; sign: the
 *                                                                  revision of the leader's session key; attached to <by>'s lease
 *   offline/<id>               { v, epoch, replicas: { topic id: [index] } }
 *                                                                  the broker's replicas whose logs have failed;
 *                                                                  attached to its lease
 *   names/<name>               { v, id }                           prevents duplicate topic names
 *   topics/<id>                { v, name, partitions, configs, createdRevision?, tierId?, defaults?, inherited? }
 *                                                                  partitions: the partition count; inherited: the names in configs
 *                                                                  that are no overrides, but copies of the topic's defaults, which
 *                                                                  0.6.0 and earlier do not read
 *   deleted/<id>               { v }                               the tombstone of a deleted topic; only the newest are retained
 *   unclean-election           { v }                               rewritten with each election that may lose committed records
 *   partitions/<id>/<first>    { v, partitions: [[replicas, isr, leader, leaderEpoch, partitionEpoch, elr?]] }
 *                                                                  consecutive, from index <first> (6 digits) on; v 2
 *                                                                  while one of them is reassigned: its row continues
 *                                                                  [… elr (may be empty), adding, removing]. With a last
 *                                                                  known ELR it continues [… adding, removing, [1, last?],
 *                                                                  others]. `last` is its last member, while there is no
 *                                                                  leader, and is also appended to elr: earlier versions
 *                                                                  read only that member, or treat it as eligible. The 1
 *                                                                  makes them remove crashed brokers from this ELR.
 *                                                                  With a damaged replica it has no candidates, and continues
 *                                                                  [… adding, removing, [2, damaged replica]]
 *   configs/<type>/<name>      { v, values: { key: value } }       type: broker, group, client-metrics, link
 *   acls/<entry>               { v }                               one ACL: a JSON list of
 *                                                                  resource type, pattern type, resource name, principal,
 *                                                                  host, operation and permission
 *   scram/<mechanism>/<user>   { v, salt, storedKey, serverKey, iterations }
 *                                                                  the user's SCRAM credential; the first three are base64
 *   first-users/<mechanism>/<user>  { v }                          marks an initial user that already existed when a broker tried to add it
 *   audit-runs/<id>            { v, brokerId, incarnation, startedMs }
 *                                                                  a run of a broker that may hold audit events that are not stored
 *   tokens/<id>                { v, owner, requester, renewers, issuedMs, maxMs, expiryMs }
 *                                                                  a delegation token, without its secret
 *   quotas/<entity>            { v, values: { quota: limit } }     client quotas; the entity is a JSON list of its types and
 *                                                                  names; the name null is the default
 *   history/…                  see `history.ts`
 *   reports/…                  the brokers' copies of the metadata, while the cluster is on hold; attached to their leases
 *   object-store               { v, location, proposedBy? }        the cluster has initialized an object store; with proposedBy, it
 *                                                                  has not yet, and that broker has chosen the location
 *   producer-ids               { v, next }                         the first id not yet allocated to a broker
 *
 * Validity: a partitions document has at most DOCUMENT_PARTITIONS_MAX partitions. It is sized for PARTITIONS_BYTES_MAX
 * bytes, and never has more than PARTITIONS_BYTES_LIMIT, even after reassignments. Together the documents of a topic
 * hold its partitions without gaps.
 *
 * Mixed versions: a broker stops when it reads a schema version that it does not support. So a format that earlier
 * versions cannot read, or would corrupt when they write the document, gets a new `v`. It is written only when the
 * level of `ottla.metadata` shows that every broker supports it (`features.ts`). A field may be added without a new `v`
 * only if its loss does no harm: a broker ignores unknown fields, and drops them when it writes the document. It never
 * modifies unknown keys.
 *
 * Crash rule: a topic that does not fit into one commit is written with its partitions documents first and the topic
 * document last. It is removed in the opposite order. So a topic exists completely or not at all. Partitions documents
 * without a topic, or beyond its number of partitions, are garbage; the next controller removes them.
 */
import { assert } from '@ottla/base'
import {
  ACL_OPERATIONS,
  ACL_PATTERN_TYPES,
  ACL_PERMISSIONS,
  ACL_RESOURCE_TYPES,
  type Acl,
  QUOTA_ENTITY_TYPES,
  type QuotaEntity,
  type Uuid,
} from '@ottla/protocol'
import { isScram } from '@ottla/protocol/sasl'
import {
  arrayOf,
  decode,
  encode,
  malformed,
  nameIn,
  numberOf,
  objectOf,
  SCHEMA_VERSION,
  stringOf,
  textMap,
} from './document-fields.ts'
import {
  type AuditRun,
  type BrokerDataImage,
  type BrokerListener,
  type BrokerRegistration,
  type ConfigResourceType,
  type DisplacedData,
  isReassigned,
  NO_LEADER,
  type ObjectStoreImage,
  type OfflineReplicasImage,
  type PartitionImage,
  type ScramUser,
  type SecurityProtocol,
  type SessionImage,
  type SupportsImage,
  scramUserKey,
  type TokenImage,
} from './metadata-image.ts'

/** The schema version of the features document. Version 1 has the same fields. */
const FEATURES_SCHEMA_VERSION = 2
/** The schema version of partitions documents that contain a partition being reassigned. */
const MOVING_SCHEMA_VERSION = 2
export const DOCUMENT_PARTITIONS_MAX = 64
export const PARTITIONS_BYTES_MAX = 16 * 1024
/**
 * The hard size limit of a partitions document. It matters when a reassignment gives partitions more replicas than
 * their document was sized for.
 */
const PARTITIONS_BYTES_LIMIT = 64 * 1024
/**
 * The size limit of one partition's row. A document that is full of maximum-size rows stays within
 * PARTITIONS_BYTES_LIMIT.
 */
export const PARTITION_BYTES_MAX = 1000
/** The size of a partition's row without its replica lists: an index, two epochs, brackets and commas. */
const ROW_BYTES_MAX = 64
/** Marks the row of a partition with a `damagedReplica`. */
const DAMAGED = 2

export const CLUSTER_KEY = 'cluster'
export const FEATURES_KEY = 'features'
export const CONTROLLER_KEY = 'controller'
export const PRODUCER_IDS_KEY = 'producer-ids'
export const OBJECT_STORE_KEY = 'object-store'
export const UNCLEAN_ELECTION_KEY = 'unclean-election'
export const REPORTS_PREFIX = 'reports/'
const LEASED_PREFIXES = ['alive/', 'silent/', 'offline/', REPORTS_PREFIX]
const ACL_PREFIX = 'acls/'
const QUOTA_PREFIX = 'quotas/'
const SCRAM_PREFIX = 'scram/'
const AUDIT_RUN_PREFIX = 'audit-runs/'
const TOKEN_PREFIX = 'tokens/'

assert(
  DOCUMENT_PARTITIONS_MAX * (PARTITION_BYTES_MAX + 1) + 64 <= PARTITIONS_BYTES_LIMIT,
  'A full partitions document must not exceed the size limit',
)

export const brokerKey = (id: number): string => `brokers/${id}`
export const supportsKey = (id: number): string => `supports/${id}`
export const brokerDataKey = (id: number): string => `data/${id}`
export const sessionKey = (id: number): string => `alive/${id}`
export const unresponsiveReportKey = (id: number, by: number): string => `silent/${id}/${by}`
export const offlineReplicasKey = (id: number): string => `offline/${id}`
export const nameKey = (name: string): string => `names/${name}`
export const topicKey = (id: Uuid): string => `topics/${id}`
export const tombstoneKey = (id: Uuid): string => `deleted/${id}`
export const partitionsKey = (id: Uuid, first: number): string => `partitions/${id}/${String(first).padStart(6, '0')}`
export const configDocumentKey = (type: ConfigResourceType, name: string): string => `configs/${type}/${name}`

/**
 * Whether the key is attached to a lease. Such a document describes a running process, so no copy of the metadata
 * includes it.
 */
export function isLeasedKey(key: string): boolean {
  return key === CONTROLLER_KEY || LEASED_PREFIXES.some((prefix) => key.startsWith(prefix))
}

/** Returns the store key of an ACL. The key encodes the whole ACL, so the store cannot contain duplicate ACLs. */
export function aclKey(acl: Acl): string {
  const { resourceType, patternType, resourceName, principal, host, operation, permission } = acl
  const entry = [resourceType, patternType, resourceName, principal, host, operation, permission]
  return `${ACL_PREFIX}${JSON.stringify(entry)}`
}

export const scramKey = (user: Pick<ScramUser, 'mechanism' | 'user'>): string => `${SCRAM_PREFIX}${scramUserKey(user)}`

/** The key that marks an initial SCRAM user as already existing. These keys are not part of the metadata image. */
export const firstUserKey = (user: Pick<ScramUser, 'mechanism' | 'user'>): string => `first-users/${scramUserKey(user)}`

export const auditRunKey = (id: string): string => `${AUDIT_RUN_PREFIX}${id}`

export const tokenKey = (id: string): string => `${TOKEN_PREFIX}${id}`

export function quotasKey(entity: QuotaEntity): string {
  const types = QUOTA_ENTITY_TYPES.filter((type) => entity[type] !== undefined)
  return `${QUOTA_PREFIX}${JSON.stringify(types.map((type) => [type, entity[type]]))}`
}

/** The number of partitions with this replication factor that fit into a document. */
export function partitionsPerDocument(replicationFactor: number): number {
  // Each broker id takes up to 10 digits and a comma. The replica, ISR and ELR lists can double in size during a
  // reassignment.
  const bytesMax = ROW_BYTES_MAX + replicationFactor * 2 * (11 + 11 + 11)
  return Math.max(1, Math.min(DOCUMENT_PARTITIONS_MAX, Math.floor(PARTITIONS_BYTES_MAX / bytesMax)))
}

export interface BrokerDocument extends Omit<BrokerRegistration, 'id' | 'epoch' | 'revision'> {
  readonly epoch: number | null
}

export type SessionDocument = Omit<SessionImage, 'revision'>

export interface TopicDocument {
  readonly name: string
  readonly partitionCount: number
  readonly configs: ReadonlyMap<string, string>
  /**
   * The revision at which the topic was created. Omitted when the document is first written, because the value then
   * equals the document's own revision.
   */
  readonly createdRevision?: number | undefined
  /** See `TopicImage`. */
  readonly tierId?: string | undefined
  /** See `TopicImage`. */
  readonly defaults?: ReadonlyMap<string, string> | undefined
}

export function encodeCluster(clusterId: string): string {
  return encode({ clusterId })
}

export function decodeCluster(text: string): string {
  return stringOf(decode(CLUSTER_KEY, text)['clusterId'])
}

export function encodeFeatures(levels: ReadonlyMap<string, number>): string {
  return encode({ levels: Object.fromEntries(levels) }, FEATURES_SCHEMA_VERSION)
}

export function decodeFeatures(text: string): ReadonlyMap<string, number> {
  const { levels } = decode(FEATURES_KEY, text, FEATURES_SCHEMA_VERSION)
  return new Map(Object.entries(objectOf(levels)).map(([name, level]) => [name, numberOf(level)]))
}

export function encodeController(brokerId: number, listener?: string): string {
  return encode({ broker: brokerId, listener })
}

export function decodeController(text: string): { broker: number; listener: string | null } {
  const { broker, listener } = decode(CONTROLLER_KEY, text)
  return { broker: numberOf(broker), listener: listener === undefined ? null : stringOf(listener) }
}

export function encodeBroker(broker: BrokerDocument): string {
  const { incarnation, rack, listeners, fenced, epoch, directories, lostData, stoppedUncleanly } = broker
  const intact = Array.from(lostData ? (broker.intactLogs ?? []) : [], ([topicId, indexes]) => [topicId, [...indexes]])
  const past = {
    ...(lostData && { lostData }),
    ...(lostData && broker.staleData === true && { staleData: true }),
    ...(intact.length > 0 && { intactLogs: Object.fromEntries(intact) }),
    ...(stoppedUncleanly === true && { stoppedUncleanly }),
    ...(stoppedUncleanly === true && broker.lostPageCache === true && { lostPageCache: true }),
  }
  return encode({ incarnation, rack, listeners, fenced, epoch, directories, ...past })
}

export function decodeBroker(key: string, text: string): BrokerDocument {
  const fields = decode(key, text)
  return {
    incarnation: stringOf(fields['incarnation']),
    rack: fields['rack'] === null ? null : stringOf(fields['rack']),
    listeners: arrayOf(fields['listeners']).map(decodeListener),
    fenced: fields['fenced'] === true,
    epoch: fields['epoch'] === null ? null : numberOf(fields['epoch']),
    directories: fields['directories'] === undefined ? [] : arrayOf(fields['directories']).map(stringOf),
    lostData: fields['lostData'] === true,
    ...(fields['staleData'] === true && { staleData: true }),
    ...(fields['intactLogs'] !== undefined && { intactLogs: indexesByTopic(fields['intactLogs']) }),
    ...(fields['stoppedUncleanly'] === true && { stoppedUncleanly: true }),
    ...(fields['lostPageCache'] === true && { lostPageCache: true }),
  }
}

function indexesByTopic(value: unknown): ReadonlyMap<Uuid, ReadonlySet<number>> {
  return new Map(Object.entries(objectOf(value)).map(([id, indexes]) => [id, new Set(arrayOf(indexes).map(numberOf))]))
}

function listedByTopic(partitions: ReadonlyMap<Uuid, ReadonlySet<number>>): Record<string, number[]> {
  return Object.fromEntries(Array.from(partitions, ([id, indexes]) => [id, [...indexes]]))
}

export function encodeSupports(supports: SupportsImage): string {
  const { incarnation, ranges, controlsAccess, protection, auditedAccess, defaults, machine, cordoned = [] } = supports
  const features = Object.fromEntries(ranges)
  return encode({
    incarnation,
    features,
    ...(controlsAccess === true && { controlsAccess }),
    ...(protection && { protection: Object.fromEntries(protection) }),
    ...(auditedAccess && { auditedAccess: Object.fromEntries(auditedAccess) }),
    ...(defaults && { defaults: Object.fromEntries(defaults) }),
    machine,
    ...(cordoned.length > 0 && { cordoned }),
  })
}

export function decodeSupports(key: string, text: string): SupportsImage {
  const fields = decode(key, text)
  const ranges = Object.entries(objectOf(fields['features'])).map(([name, range]) => {
    const [min, max] = arrayOf(range).map(numberOf)
    return [name, [numberOf(min), numberOf(max)]] as const
  })
  const controlsAccess = fields['controlsAccess'] === true
  const protection = fields['protection']
  const auditedAccess = fields['auditedAccess']
  const defaults = fields['defaults']
  const machine = fields['machine']
  const cordoned = fields['cordoned']
  return {
    incarnation: stringOf(fields['incarnation']),
    ranges: new Map(ranges),
    ...(controlsAccess && { controlsAccess }),
    ...(protection !== undefined && { protection: textMap(protection) }),
    ...(auditedAccess !== undefined && { auditedAccess: textMap(auditedAccess) }),
    ...(defaults !== undefined && { defaults: textMap(defaults) }),
    ...(machine !== undefined && { machine: stringOf(machine) }),
    ...(cordoned !== undefined && { cordoned: arrayOf(cordoned).map(stringOf) }),
  }
}

export function encodeBrokerData(data: Omit<BrokerDataImage, 'revision'>): string {
  const { generation, directories, missing = new Map(), displaced } = data
  const absent = missing.size > 0 && { missing: Object.fromEntries(missing) }
  const logs = displaced?.logs.map(({ topicId, index, leaderEpoch }) => [topicId, index, leaderEpoch])
  return encode({
    generation,
    directories: Object.fromEntries(directories),
    ...absent,
    ...(displaced && { displaced: { ...displaced, logs } }),
  })
}

export function decodeBrokerData(key: string, text: string): Omit<BrokerDataImage, 'revision'> {
  const { generation, directories, missing, displaced } = decode(key, text)
  return {
    generation: numberOf(generation),
    directories: textMap(directories),
    ...(missing !== undefined && { missing: textMap(missing) }),
    ...(displaced !== undefined && { displaced: decodeDisplaced(displaced) }),
  }
}

function decodeDisplaced(value: unknown): DisplacedData {
  const { directories, generationMin, generationMax, logs } = objectOf(value)
  return {
    directories: arrayOf(directories).map(stringOf),
    generationMin: numberOf(generationMin),
    generationMax: numberOf(generationMax),
    logs: arrayOf(logs)
      .map(arrayOf)
      .map(([topicId, index, epoch]) => ({
        topicId: stringOf(topicId),
        index: numberOf(index),
        leaderEpoch: numberOf(epoch),
      })),
  }
}

export function encodeSession(session: SessionDocument): string {
  const { incarnation, stopping, cannotWrite, unreachable = [], yielded } = session
  return encode({
    incarnation,
    stopping,
    ...(cannotWrite === true && { cannotWrite }),
    ...(unreachable.length > 0 && { unreachable }),
    ...(yielded !== undefined && yielded.size > 0 && { yielded: listedByTopic(yielded) }),
  })
}

export function decodeSession(key: string, text: string): SessionDocument {
  const fields = decode(key, text)
  return {
    incarnation: stringOf(fields['incarnation']),
    stopping: fields['stopping'] === true,
    ...(fields['cannotWrite'] === true && { cannotWrite: true }),
    ...(fields['unreachable'] !== undefined && { unreachable: arrayOf(fields['unreachable']).map(numberOf) }),
    ...(fields['yielded'] !== undefined && { yielded: indexesByTopic(fields['yielded']) }),
  }
}

/**
 * Encodes a report of an unresponsive broker. It includes the session key's revision, so the report cannot apply to a
 * later session.
 */
export function encodeUnresponsiveReport(sessionRevision: number): string {
  return encode({ sign: sessionRevision })
}

export function decodeUnresponsiveReport(key: string, text: string): number {
  return numberOf(decode(key, text)['sign'])
}

export function encodeOfflineReplicas({
  epoch,
  replicas,
  damaged,
  failing,
  slow,
}: Omit<OfflineReplicasImage, 'revision'>): string {
  return encode({
    epoch,
    replicas: listedByTopic(replicas),
    ...(damaged && { damaged: listedByTopic(damaged) }),
    ...(failing && { failing: listedByTopic(failing) }),
    ...(slow && { slow: listedByTopic(slow.replicas), slowSince: slow.since }),
  })
}

export function decodeOfflineReplicas(key: string, text: string): Omit<OfflineReplicasImage, 'revision'> {
  const { epoch, replicas, damaged, failing, slow, slowSince } = decode(key, text)
  return {
    epoch: numberOf(epoch),
    replicas: indexesByTopic(replicas),
    ...(damaged !== undefined && { damaged: indexesByTopic(damaged) }),
    ...(failing !== undefined && { failing: indexesByTopic(failing) }),
    ...(slow !== undefined && { slow: { since: numberOf(slowSince), replicas: indexesByTopic(slow) } }),
  }
}

export function encodeName(id: Uuid): string {
  return encode({ id })
}

/** Encodes a document that means something by its key and its revision alone. */
export function encodeMarker(): string {
  return encode({})
}

export function encodeTopic(topic: TopicDocument): string {
  const { name, partitionCount: partitions, createdRevision, tierId, configs, defaults } = topic
  const fields = { name, partitions, configs: Object.fromEntries(configs), createdRevision, tierId }
  if (defaults === undefined) return encode(fields)
  return encode({
    ...fields,
    configs: Object.fromEntries([...defaults, ...configs]),
    defaults: Object.fromEntries(defaults),
    inherited: [...defaults.keys()].filter((setting) => !configs.has(setting)),
  })
}

export function decodeTopic(key: string, text: string): TopicDocument {
  const fields = decode(key, text)
  const inherited = arrayOf(fields['inherited'] ?? [])
  return {
    name: stringOf(fields['name']),
    partitionCount: numberOf(fields['partitions']),
    configs: new Map([...textMap(fields['configs'])].filter(([name]) => !inherited.includes(name))),
    ...(fields['defaults'] !== undefined && { defaults: textMap(fields['defaults']) }),
    ...(fields['createdRevision'] !== undefined && { createdRevision: numberOf(fields['createdRevision']) }),
    ...(fields['tierId'] !== undefined && { tierId: stringOf(fields['tierId']) }),
  }
}

export function encodePartitions(partitions: readonly PartitionImage[]): string {
  assert(
    partitions.length > 0 && partitions.length <= DOCUMENT_PARTITIONS_MAX,
    'A partitions document must hold 1 to 64 partitions',
  )
  const version = partitions.some(isReassigned) ? MOVING_SCHEMA_VERSION : SCHEMA_VERSION
  const text = encode({ partitions: partitions.map(rowOf) }, version)
  assert(
    text.length <= PARTITIONS_BYTES_LIMIT,
    `A partitions document has ${text.length} bytes, which exceeds the limit of ${PARTITIONS_BYTES_LIMIT}`,
  )
  return text
}

function rowOf(partition: PartitionImage): readonly unknown[] {
  const { replicas, isr, leader, leaderEpoch, partitionEpoch, elr, lastKnownElr } = partition
  const row = [replicas, isr, leader, leaderEpoch, partitionEpoch]
  const moving = [partition.addingReplicas ?? [], partition.removingReplicas ?? []]
  if (partition.damagedReplica !== undefined) return [...row, [], ...moving, [DAMAGED, partition.damagedReplica]]
  if (lastKnownElr !== undefined) {
    const last = leader === NO_LEADER ? lastKnownElr.slice(-1) : []
    const others = lastKnownElr.filter((id) => !last.includes(id))
    return [...row, [...(elr ?? []), ...last], ...moving, [1, ...last], others]
  }
  if (isReassigned(partition)) return [...row, elr ?? [], ...moving]
  return elr === undefined ? row : [...row, elr]
}

/**
 * Returns the maximum encoded size of a partition with these replicas. Each replica may also appear in the ISR or ELR,
 * and in the adding or removing list.
 */
export function partitionBytesMax(replicas: readonly number[]): number {
  return ROW_BYTES_MAX + 3 * JSON.stringify(replicas).length
}

export function decodePartitions(key: string, text: string, first: number): PartitionImage[] {
  return arrayOf(decode(key, text, MOVING_SCHEMA_VERSION)['partitions']).map((row, i) =>
    decodePartition(arrayOf(row), first + i),
  )
}

export function encodeConfig(values: ReadonlyMap<string, string>): string {
  return encode({ values: Object.fromEntries(values) })
}

export function decodeConfig(key: string, text: string): ReadonlyMap<string, string> {
  return textMap(decode(key, text)['values'])
}

export function encodeAcl(): string {
  return encode({})
}

export function decodeAcl(key: string, text: string): Acl {
  decode(key, text)
  const entry = arrayOf(JSON.parse(key.slice(ACL_PREFIX.length))).map(stringOf)
  const [resourceType, patternType, resourceName = '', principal = '', host = '', operation, permission] = entry
  return {
    resourceType: nameIn(ACL_RESOURCE_TYPES, resourceType),
    patternType: nameIn(ACL_PATTERN_TYPES, patternType),
    resourceName,
    principal,
    host,
    operation: nameIn(ACL_OPERATIONS, operation),
    permission: nameIn(ACL_PERMISSIONS, permission),
  }
}

export function encodeScramUser({ salt, storedKey, serverKey, iterations }: ScramUser): string {
  return encode({ salt, storedKey, serverKey, iterations })
}

export function encodeFirstUser(): string {
  return encode({})
}

export function decodeScramUser(key: string, text: string): ScramUser {
  const fields = decode(key, text)
  const [, mechanism = '', user = ''] = /^scram\/([^/]+)\/(.*)$/s.exec(key) ?? []
  if (!isScram(mechanism)) throw malformed('a SCRAM mechanism', mechanism)
  const [salt, storedKey, serverKey] = ['salt', 'storedKey', 'serverKey'].map((name) => stringOf(fields[name]))
  const iterations = numberOf(fields['iterations'])
  return { user, mechanism, salt: salt!, storedKey: storedKey!, serverKey: serverKey!, iterations }
}

export function encodeAuditRun({ id: _, ...fields }: AuditRun): string {
  return encode(fields)
}

export function decodeAuditRun(key: string, text: string): AuditRun {
  const fields = decode(key, text)
  return {
    id: key.slice(AUDIT_RUN_PREFIX.length),
    brokerId: numberOf(fields['brokerId']),
    incarnation: stringOf(fields['incarnation']),
    startedMs: numberOf(fields['startedMs']),
  }
}

export function encodeToken({ id: _, ...fields }: TokenImage): string {
  return encode(fields)
}

export function decodeToken(key: string, text: string): TokenImage {
  const fields = decode(key, text)
  const [issuedMs, maxMs, expiryMs] = ['issuedMs', 'maxMs', 'expiryMs'].map((name) => numberOf(fields[name]))
  return {
    id: key.slice(TOKEN_PREFIX.length),
    owner: stringOf(fields['owner']),
    requester: stringOf(fields['requester']),
    renewers: arrayOf(fields['renewers']).map(stringOf),
    issuedMs: issuedMs!,
    maxMs: maxMs!,
    expiryMs: expiryMs!,
  }
}

export function encodeQuotas(values: ReadonlyMap<string, number>): string {
  return encode({ values: Object.fromEntries(values) })
}

export function decodeQuotas(key: string, text: string): { entity: QuotaEntity; values: ReadonlyMap<string, number> } {
  const parts = arrayOf(JSON.parse(key.slice(QUOTA_PREFIX.length))).map((part) => {
    const [type, name] = arrayOf(part)
    return [stringOf(type), name === null ? null : stringOf(name)] as const
  })
  const values = Object.entries(objectOf(decode(key, text)['values'])).map(
    ([name, limit]) => [name, Number(limit)] as const,
  )
  return { entity: Object.fromEntries(parts), values: new Map(values) }
}

export type ObjectStoreDocument = Omit<ObjectStoreImage, 'revision'>

export function encodeObjectStore({ location, proposedBy }: ObjectStoreDocument): string {
  return encode({ location, proposedBy })
}

export function decodeObjectStore(text: string): ObjectStoreDocument {
  const { location, proposedBy } = decode(OBJECT_STORE_KEY, text)
  return { location: stringOf(location), ...(proposedBy !== undefined && { proposedBy: numberOf(proposedBy) }) }
}

export function encodeProducerIds(next: number): string {
  return encode({ next })
}

export function decodeProducerIds(text: string): number {
  return numberOf(decode(PRODUCER_IDS_KEY, text)['next'])
}

function decodePartition(row: readonly unknown[], index: number): PartitionImage {
  const [replicas, isr, leader, leaderEpoch, partitionEpoch, ...others] = row
  const lists = others.map((list) => arrayOf(list).map(numberOf))
  const [eligible = [], addingReplicas = [], removingReplicas = [], [kind, ...ids] = [], doubted = []] = lists
  const last = kind === DAMAGED ? [] : ids
  const elr = eligible.filter((id) => !last.includes(id))
  const lastKnownElr = [...doubted, ...last]
  return {
    index,
    replicas: arrayOf(replicas).map(numberOf),
    isr: arrayOf(isr).map(numberOf),
    leader: numberOf(leader),
    leaderEpoch: numberOf(leaderEpoch),
    partitionEpoch: numberOf(partitionEpoch),
    ...(elr.length > 0 && { elr }),
    ...(lastKnownElr.length > 0 && { lastKnownElr }),
    ...(kind === DAMAGED && { damagedReplica: numberOf(ids[0]) }),
    ...(addingReplicas.length > 0 && { addingReplicas }),
    ...(removingReplicas.length > 0 && { removingReplicas }),
  }
}

function decodeListener(value: unknown): BrokerListener {
  const fields = objectOf(value)
  return {
    name: stringOf(fields['name']),
    host: stringOf(fields['host']),
    port: numberOf(fields['port']),
    securityProtocol: stringOf(fields['securityProtocol']) as SecurityProtocol,
  }
}
