/**
 * Builds images from documents, without I/O. `applyRevision` builds every image, both from the snapshot at startup and
 * from each watched revision. The plans in `controller/` write the documents.
 */
import { assert, LayeredMap } from '@ottla/base'
import type { Uuid } from '@ottla/protocol'
import type { Change, Snapshot } from '../store/metadata-store.ts'
import { type ChangedAcl, changedIndex } from './acl-index.ts'
import * as documents from './documents.ts'
import { applyToHistory } from './history.ts'
import {
  type BrokerDataImage,
  type BrokerRegistration,
  type ConfigImage,
  emptyImage,
  isAuditTopic,
  isInternalTopic,
  type MetadataImage,
  NO_CONTROLLER,
  type OfflineReplicasImage,
  type PartitionImage,
  type PartitionsDocument,
  type QuotasImage,
  type SessionImage,
  type TopicImage,
  type UnresponsiveReport,
} from './metadata-image.ts'

/** Builds the image of a full snapshot of the store. */
export function imageOf(snapshot: Snapshot): MetadataImage {
  return applyRevision(emptyImage, snapshot.revision, snapshot.entries)
}

/**
 * Returns the image after applying `changes`, which cover everything after the image's revision up to `revision`.
 * Throws DocumentError for a document with a newer schema version, because this broker must not act on a document that
 * it cannot read.
 */
export function applyRevision(image: MetadataImage, revision: number, changes: readonly Change[]): MetadataImage {
  assert(revision >= image.revision, `Cannot apply revision ${revision} to an image of revision ${image.revision}`)
  const draft = new Draft(image)
  for (const change of changes) draft.apply(change)
  return draft.finish(revision)
}

type Mutable<T> = { -readonly [K in keyof T]: T[K] }

/**
 * An image under construction. Each map of the previous image is copied on first write, and `finish` assembles the
 * topics from their documents.
 */
class Draft {
  readonly #before: MetadataImage
  readonly #image: Mutable<MetadataImage>
  readonly #topicDocuments = new Map<Uuid, { document: documents.TopicDocument; revision: number } | null>()
  readonly #changedPartitions = new Set<Uuid>()
  readonly #changedAcls: ChangedAcl[] = []

  constructor(before: MetadataImage) {
    this.#before = before
    this.#image = { ...before, isReloaded: false }
  }

  apply(change: Change): void {
    const [kind, id = '', rest] = change.key.split('/', 3)
    switch (kind) {
      case documents.CLUSTER_KEY:
        this.#image.clusterId = change.value === null ? '' : documents.decodeCluster(change.value)
        return
      case documents.FEATURES_KEY:
        this.#image.features = featuresOf(change)
        return
      case documents.CONTROLLER_KEY:
        Object.assign(this.#image, controllerOf(change))
        return
      case documents.PRODUCER_IDS_KEY:
        this.#image.producerIds = {
          next: change.value === null ? 0 : documents.decodeProducerIds(change.value),
          revision: change.value === null ? 0 : change.revision,
        }
        return
      case documents.OBJECT_STORE_KEY:
        this.#image.objectStore = objectStoreOf(change)
        return
      case 'history':
        this.#image.history = applyToHistory(this.#image.history, [change])
        return
      case 'brokers':
        set(this.#writable('brokers'), Number(id), brokerOf(change, Number(id)))
        return
      case 'supports':
        set(
          this.#writable('supports'),
          Number(id),
          change.value === null ? null : documents.decodeSupports(change.key, change.value),
        )
        return
      case 'data':
        set(this.#writable('brokerData'), Number(id), brokerDataOf(change))
        return
      case 'alive':
        set(this.#writable('sessions'), Number(id), sessionOf(change))
        return
      case 'silent':
        set(this.#writable('silentReports'), change.key, unresponsiveReportOf(change))
        return
      case 'offline':
        set(this.#writable('offlineReplicas'), Number(id), offlineReplicasOf(change))
        return
      case 'topics':
        this.#topicDocuments.set(id, topicDocumentOf(change))
        return
      case 'deleted':
        set(this.#writable('tombstones'), id, change.value === null ? null : { revision: change.revision })
        return
      case documents.UNCLEAN_ELECTION_KEY:
        this.#image.uncleanElectionRevision = change.value === null ? 0 : change.revision
        return
      case 'partitions':
        this.#applyPartitions(id, Number(rest), change)
        return
      case 'configs':
        // The resource name is everything after the second slash, because a group name may itself contain slashes.
        set(this.#writable('configs'), change.key.slice('configs/'.length), configOf(change))
        return
      case 'acls':
        this.#applyAcl(change)
        return
      case 'scram':
        set(
          this.#writable('scramUsers'),
          change.key.slice('scram/'.length),
          change.value === null ? null : documents.decodeScramUser(change.key, change.value),
        )
        return
      case 'audit-runs':
        set(
          this.#writable('auditRuns'),
          id,
          change.value === null ? null : documents.decodeAuditRun(change.key, change.value),
        )
        return
      case 'tokens':
        set(
          this.#writable('tokens'),
          id,
          change.value === null ? null : documents.decodeToken(change.key, change.value),
        )
        return
      case 'quotas':
        set(this.#writable('quotas'), change.key, quotasOf(change))
        return
      default:
        // The image ignores all other keys: `names/…` only prevents duplicate topic names, and a later version may
        // write keys that are unknown here.
        return
    }
  }

  finish(revision: number): MetadataImage {
    const touched = new Set([...this.#topicDocuments.keys(), ...this.#changedPartitions])
    for (const id of touched) this.#assembleTopic(id)
    if (this.#changedAcls.length > 0) this.#image.aclIndex = changedIndex(this.#before.aclIndex, this.#changedAcls)
    this.#image.revision = revision
    return this.#image
  }

  #applyAcl({ key, value }: Change): void {
    const isRemoved = value === null
    const acl = isRemoved ? this.#image.acls.get(key) : documents.decodeAcl(key, value)
    if (acl === undefined) return
    set(this.#writable('acls'), key, isRemoved ? null : acl)
    this.#changedAcls.push({ key, acl, isRemoved })
  }

  #applyPartitions(id: Uuid, first: number, change: Change): void {
    const others = (this.#image.partitionsDocuments.get(id) ?? []).filter((document) => document.first !== first)
    if (change.value !== null) {
      const partitions = documents.decodePartitions(change.key, change.value, first)
      others.push({ first, revision: change.revision, partitions })
      others.sort((a, b) => a.first - b.first)
    }
    set(this.#writable('partitionsDocuments'), id, others.length === 0 ? null : others)
    this.#changedPartitions.add(id)
  }

  #assembleTopic(id: Uuid): void {
    const before = this.#image.topicsById.get(id)
    const topic = this.#topicOf(id, before)
    if (topic === before) return
    set(this.#writable('topicsById'), id, topic ?? null)
    const byName = this.#writable('topicsByName')
    // The name may already belong to a new topic, if one revision deletes a topic and recreates it.
    if (before !== undefined && byName.get(before.name)?.id === id) byName.delete(before.name)
    if (topic !== undefined) byName.set(topic.name, topic)
  }

  #topicOf(id: Uuid, before: TopicImage | undefined): TopicImage | undefined {
    const changed = this.#topicDocuments.get(id)
    if (changed === null || (changed === undefined && before === undefined)) return undefined
    const count = changed?.document.partitionCount ?? before!.partitions.length
    const partitionsDocuments = this.#image.partitionsDocuments.get(id) ?? []
    const partitions =
      this.#changedPartitions.has(id) || before?.partitions.length !== count
        ? joinPartitions(partitionsDocuments, { id, count })
        : before.partitions
    if (changed === undefined) return { ...before!, partitions }
    const { name, configs, createdRevision, tierId, defaults } = changed.document
    const internal = isInternalTopic(name) || isAuditTopic(configs)
    const topic = { id, name, internal, configs, partitions, revision: changed.revision }
    return {
      ...topic,
      ...(createdRevision !== undefined && { createdRevision }),
      ...(tierId !== undefined && { tierId }),
      ...(defaults !== undefined && { defaults }),
    }
  }

  #writable<
    K extends
      | 'brokers'
      | 'supports'
      | 'brokerData'
      | 'sessions'
      | 'silentReports'
      | 'offlineReplicas'
      | 'topicsById'
      | 'topicsByName'
      | 'tombstones'
      | 'configs'
      | 'acls'
      | 'quotas'
      | 'scramUsers'
      | 'auditRuns'
      | 'tokens'
      | 'partitionsDocuments',
  >(name: K): WritableMap<K> {
    if (this.#image[name] === this.#before[name]) {
      this.#image[name] = LayeredMap.copyOf(this.#before[name] as ReadonlyMap<never, never>) as MetadataImage[K]
    }
    return this.#image[name] as unknown as WritableMap<K>
  }
}

type WritableMap<K extends keyof MetadataImage> =
  MetadataImage[K] extends ReadonlyMap<infer Key, infer Value extends object> ? LayeredMap<Key, Value> : never

function set<Key, Value extends object>(map: LayeredMap<Key, Value>, key: Key, value: Value | null): void {
  if (value === null) map.delete(key)
  else map.set(key, value)
}

/**
 * Returns the first `count` partitions. Any further partitions belong to a partition count increase that has not
 * completed.
 */
function joinPartitions(
  partitionsDocuments: readonly PartitionsDocument[],
  topic: { id: Uuid; count: number },
): readonly PartitionImage[] {
  const partitions: PartitionImage[] = []
  for (const document of partitionsDocuments) {
    if (document.first >= topic.count) break
    assert(document.first === partitions.length, `Topic ${topic.id}: no document holds partition ${partitions.length}`)
    for (const partition of document.partitions) partitions.push(partition)
  }
  assert(
    partitions.length >= topic.count,
    `Topic ${topic.id}: its documents hold only ${partitions.length} of ${topic.count} partitions`,
  )
  partitions.length = topic.count
  return partitions
}

function controllerOf(change: Change): Pick<MetadataImage, 'controllerId' | 'controllerEpoch' | 'controllerListener'> {
  if (change.value === null) return { controllerId: NO_CONTROLLER, controllerEpoch: 0, controllerListener: null }
  const { broker, listener } = documents.decodeController(change.value)
  return { controllerId: broker, controllerEpoch: change.revision, controllerListener: listener }
}

function featuresOf(change: Change): MetadataImage['features'] {
  if (change.value === null) return emptyImage.features
  return { levels: documents.decodeFeatures(change.value), epoch: change.revision }
}

function objectStoreOf({ value, revision }: Change): MetadataImage['objectStore'] {
  return value === null ? null : { ...documents.decodeObjectStore(value), revision }
}

function brokerOf(change: Change, id: number): BrokerRegistration | null {
  if (change.value === null) return null
  const { epoch, ...fields } = documents.decodeBroker(change.key, change.value)
  return { id, ...fields, epoch: epoch ?? change.revision, revision: change.revision }
}

function brokerDataOf(change: Change): BrokerDataImage | null {
  if (change.value === null) return null
  return { ...documents.decodeBrokerData(change.key, change.value), revision: change.revision }
}

function sessionOf(change: Change): SessionImage | null {
  if (change.value === null) return null
  return { ...documents.decodeSession(change.key, change.value), revision: change.revision }
}

function unresponsiveReportOf(change: Change): UnresponsiveReport | null {
  if (change.value === null) return null
  return { sessionRevision: documents.decodeUnresponsiveReport(change.key, change.value), revision: change.revision }
}

function offlineReplicasOf({ key, value, revision }: Change): OfflineReplicasImage | null {
  return value === null ? null : { ...documents.decodeOfflineReplicas(key, value), revision }
}

function topicDocumentOf(change: Change): { document: documents.TopicDocument; revision: number } | null {
  if (change.value === null) return null
  return { document: documents.decodeTopic(change.key, change.value), revision: change.revision }
}

function quotasOf(change: Change): QuotasImage | null {
  return change.value === null
    ? null
    : { ...documents.decodeQuotas(change.key, change.value), revision: change.revision }
}

function configOf(change: Change): ConfigImage | null {
  if (change.value === null) return null
  return { values: documents.decodeConfig(change.key, change.value), revision: change.revision }
}
