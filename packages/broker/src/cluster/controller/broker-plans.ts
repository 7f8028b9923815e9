/** Pure functions that plan broker registrations and the allocation of producer id blocks. */

import {
  brokerDataKey,
  brokerKey,
  type ChangeSet,
  CLUSTER_KEY,
  encodeBroker,
  encodeBrokerData,
  encodeCluster,
  encodeFeatures,
  encodeProducerIds,
  encodeSupports,
  FEATURES_KEY,
  featureRanges,
  type MetadataImage,
  PRODUCER_IDS_KEY,
  type SupportedFeature,
  sessionKey,
  supportsKey,
  type Uuid,
} from '@ottla/metadata'
import { raisedLevel } from '../../legacy/metadata-levels.ts'
import type { ProducerIdBlock, RegisterBroker } from '../commands/controller-client.ts'
import { displacedBy, returnedLogs } from './displaced-logs.ts'
import { possibleLeaders } from './partition-change.ts'
import type { Plan } from './plan.ts'

/** The number of producer ids in a block, as in Kafka. Ids that a broker has not used when it stops are lost. */
export const PRODUCER_ID_BLOCK = 1000
/**
 * The maximum number of intact logs that a registration lists. They take at most 660 KB, which fits into one commit.
 * Any further logs are treated as lost.
 */
export const INTACT_LOGS_MAX = 20_000

/**
 * Registers a new incarnation of a broker. Its broker epoch is the revision of this commit. No other process with this
 * broker id may have a session, and the broker is fenced until it has started its own session. The controller then
 * moves the leaderships that the previous incarnation held.
 */
export function planRegisterBroker(
  image: MetadataImage,
  command: RegisterBroker,
  { newClusterId }: { newClusterId: () => Uuid },
): ChangeSet {
  const {
    id,
    incarnation,
    rack,
    listeners,
    directories,
    features,
    controlsAccess = false,
    protection,
    auditedAccess,
    defaults,
    machine,
    cordoned = [],
  } = command
  const before = image.brokers.get(id)
  const isFirst = image.clusterId === ''
  const isAnyMissing = (before?.directories ?? []).some((one) => !directories.includes(one))
  const staleData = hasStaleData(image, command)
  const lostData = before?.lostData === true || isAnyMissing || staleData || returnedLogs(image, command).length > 0
  const stoppedUncleanly = before?.stoppedUncleanly === true || command.stoppedEpoch !== before?.epoch
  const past = { lostData, staleData, ...(lostData && { intactLogs: intactLogsOf(image, command) }), stoppedUncleanly }
  const cache = hasLostPageCache(image, command) && { lostPageCache: true }
  const broker = { incarnation, rack, listeners, directories, fenced: true, epoch: null, ...past, ...cache }
  const ranges = featureRanges(features)
  const supports = {
    incarnation,
    ranges,
    controlsAccess,
    ...(protection && { protection }),
    ...(auditedAccess && { auditedAccess }),
    ...(defaults && { defaults }),
    ...(typeof machine === 'string' && { machine }),
    cordoned,
  }
  return {
    ifRevision: [
      // Make the commit conditional on the finalized feature levels that the broker has checked for compatibility.
      isFirst ? { key: CLUSTER_KEY, revision: 0 } : { key: FEATURES_KEY, revision: Math.max(image.features.epoch, 0) },
      { key: brokerKey(id), revision: before?.revision ?? 0 },
      { key: sessionKey(id), revision: 0 },
    ],
    puts: [
      ...(isFirst ? formattedCluster(newClusterId(), features) : raisedLevel(image, features)),
      { key: brokerKey(id), value: encodeBroker(broker) },
      { key: supportsKey(id), value: encodeSupports(supports) },
      ...displacementOf(image, command),
    ],
    deletes: [],
  }
}

/**
 * Replaces the listeners of a running broker. Returns null if they are unchanged, or if this incarnation is not the
 * registered one.
 */
export function planAdvertise(
  image: MetadataImage,
  { id, incarnation, listeners, protection }: Pick<RegisterBroker, 'id' | 'incarnation' | 'listeners' | 'protection'>,
): ChangeSet | null {
  const broker = image.brokers.get(id)
  if (broker?.incarnation !== incarnation) return null
  const addresses = (all: RegisterBroker['listeners']): string =>
    all.map(({ name, host, port, securityProtocol }) => `${name} ${host} ${port} ${securityProtocol}`).join()
  if (addresses(listeners) === addresses(broker.listeners)) return null
  const supports = { ...image.supports.get(id)!, ...(protection && { protection }) }
  return {
    ifRevision: [{ key: brokerKey(id), revision: broker.revision }],
    puts: [
      { key: brokerKey(id), value: encodeBroker({ ...broker, listeners }) },
      { key: supportsKey(id), value: encodeSupports(supports) },
    ],
    deletes: [],
  }
}

/**
 * Removes a drained broker that is shutting down, with its session. Returns null if it has a replica, or if this
 * incarnation is not the registered one.
 */
export function planRetirement(
  image: MetadataImage,
  { id, incarnation }: Pick<RegisterBroker, 'id' | 'incarnation'>,
): ChangeSet | null {
  const broker = image.brokers.get(id)
  if (broker?.incarnation !== incarnation || hasReplicaOn(image, id)) return null
  const deletes = [brokerKey(id), supportsKey(id), brokerDataKey(id), sessionKey(id)]
  return { ifRevision: [{ key: brokerKey(id), revision: broker.revision }], puts: [], deletes }
}

export function hasReplicaOn(image: MetadataImage, id: number): boolean {
  return image.topicsById.values().some(({ partitions }) => partitions.some(({ replicas }) => replicas.includes(id)))
}

/** Returns the write that records the data that a stale copy displaces, if any. */
function displacementOf(image: MetadataImage, command: RegisterBroker): { key: string; value: string }[] {
  const { id } = command
  const displaced = displacedBy(image, { id, outdated: outdatedDirectories(image, command) })
  if (displaced === undefined) return []
  return [{ key: brokerDataKey(id), value: encodeBrokerData({ ...image.brokerData.get(id)!, displaced }) }]
}

/**
 * Whether a log directory is outdated, or was at an earlier, unfinished startup, which may have given it a new data
 * generation.
 */
function hasStaleData(image: MetadataImage, command: RegisterBroker): boolean {
  return image.brokers.get(command.id)?.staleData === true || outdatedDirectories(image, command).length > 0
}

/** Whether the broker crashed and its machine may have rebooted since. */
function hasLostPageCache(image: MetadataImage, command: RegisterBroker): boolean {
  const before = image.brokers.get(command.id)
  if (before === undefined) return false
  return before.lostPageCache === true || (command.stoppedEpoch !== before.epoch && !isSameBoot(image, command))
}

/**
 * Whether the machine is known not to have rebooted since the broker last registered. The machine id is the boot id, if
 * the system has one.
 */
export function isSameBoot(image: MetadataImage, { id, machine }: Pick<RegisterBroker, 'id' | 'machine'>): boolean {
  return typeof machine === 'string' && machine === image.supports.get(id)?.machine
}

/**
 * Returns the intact logs of a broker that has lost data. A log is intact if the broker is a leader candidate for the
 * partition and the log is in a log directory of the current data generation. A log that an earlier, unfinished startup
 * reported as lost remains lost, because that startup may have recreated it as an empty log. Sole replicas are listed
 * only if the broker has stale data, or if they have returned (displaced-logs.ts).
 */
function intactLogsOf(image: MetadataImage, command: RegisterBroker): ReadonlyMap<Uuid, ReadonlySet<number>> {
  const { id, directories, hasLog = () => false } = command
  const before = image.brokers.get(id)
  const used = [...(image.brokerData.get(id)?.directories.keys() ?? before?.directories ?? [])]
  const outdated = outdatedDirectories(image, command)
  const current = directories.filter((one) => used.includes(one) && !outdated.includes(one))
  const isStale = hasStaleData(image, command)
  const intact = new Map<Uuid, Set<number>>()
  const returned = returnedLogs(image, command)
  for (const { topicId, index } of returned) intact.set(topicId, (intact.get(topicId) ?? new Set<number>()).add(index))
  let count = returned.length
  for (const { id: topicId, name: topicName, partitions } of image.topicsById.values()) {
    for (const partition of partitions) {
      const { index } = partition
      if ((partition.replicas.length === 1 && !isStale) || !possibleLeaders(partition).includes(id)) continue
      if (before?.lostData === true && before.intactLogs?.get(topicId)?.has(index) !== true) continue
      if (!current.some((directory) => hasLog(directory, { topicName, index }))) continue
      intact.set(topicId, (intact.get(topicId) ?? new Set<number>()).add(index))
      if (++count === INTACT_LOGS_MAX) return intact
    }
  }
  return intact
}

/**
 * Returns the ids of the log directories whose data is older than the broker's last run, because they were restored
 * from a backup or snapshot. The contents of a directory that the broker did not have in that run are ignored, because
 * the broker was in sync without that directory. A standalone broker's metadata is copied together with its logs, so
 * only a recorded generation shows that they are older.
 */
export function outdatedDirectories(
  image: MetadataImage,
  { id, directories, generations, isAlone }: Pick<RegisterBroker, 'id' | 'directories' | 'generations' | 'isAlone'>,
): Uuid[] {
  const known = image.brokerData.get(id)
  if (known === undefined) return []
  const outdated = directories.filter(
    (one) => known.directories.has(one) && (generations.get(one) ?? 0) < known.generation,
  )
  return isAlone ? outdated.filter((one) => generations.get(one)) : outdated
}

/**
 * Returns the paths of the broker's previous log directories that are now missing, by directory id. The path is unknown
 * if only an earlier version registered the directory. Called before the broker registers.
 */
export function missingDirectories(
  image: MetadataImage,
  { id, directories }: Pick<RegisterBroker, 'id' | 'directories'>,
): ReadonlyMap<Uuid, string> {
  const registered = image.brokers.get(id)?.directories ?? []
  const { directories: used = [], missing = [] } = image.brokerData.get(id) ?? {}
  const known = new Map([...registered.map((one) => [one, `directory.id=${one}`] as const), ...missing, ...used])
  for (const one of directories) known.delete(one)
  return known
}

/** Returns the writes of the cluster id and the initial feature levels, which the first broker of a cluster commits. */
function formattedCluster(clusterId: Uuid, features: readonly SupportedFeature[]): { key: string; value: string }[] {
  const levels = new Map(features.map(({ name, initialLevel }) => [name, initialLevel]))
  return [
    { key: CLUSTER_KEY, value: encodeCluster(clusterId) },
    { key: FEATURES_KEY, value: encodeFeatures(levels) },
  ]
}

/**
 * Allocates a block of producer ids. The block starts after the previous block, and no lower than the current time in
 * ms. Ids that running producers still use are therefore not reassigned after the store is restored from a backup. The
 * ids also differ from the ids in a log that was copied from another cluster or from Apache Kafka. If an id were
 * reused, the first records of a new producer could be mistaken for duplicates. The store's revision is a further lower
 * bound, which protects a restored store with a bumped revision even if the clock is wrong.
 */
export function planProducerIds(image: MetadataImage, nowMs: number): Plan<ProducerIdBlock> {
  const { next, revision } = image.producerIds
  const first = Math.max(next, nowMs, image.revision * PRODUCER_ID_BLOCK)
  const value = encodeProducerIds(first + PRODUCER_ID_BLOCK)
  const set = {
    ifRevision: [{ key: PRODUCER_IDS_KEY, revision }],
    puts: [{ key: PRODUCER_IDS_KEY, value }],
    deletes: [],
  }
  return { sets: [set], success: { first, count: PRODUCER_ID_BLOCK } }
}
