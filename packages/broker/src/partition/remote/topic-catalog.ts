/**
 * The controller task that keeps the descriptor of each tiered topic (packages/storage/src/remote/topic-descriptor.ts)
 * in sync with the metadata. It deletes nothing: the descriptor of a deleted topic is marked as removed, and is deleted
 * with the topic's other objects.
 *
 * A write replaces only the version that was read before the controller confirmed its session, so a deposed controller
 * cannot overwrite its successor's descriptor.
 */

import { type Logger, taskFields } from '@ottla/base/logging'
import { bytesSource, hasFailed } from '@ottla/base/objects'
import type { Clock } from '@ottla/base/time'
import { type BrokerConfig, isTieringWanted, TopicConfig, topicSettingsWith } from '@ottla/config'
import { folderOf, type MetadataImage, type TopicImage, type Uuid } from '@ottla/metadata'
import {
  DESCRIPTOR_NAME,
  formatDescriptor,
  readDescriptor,
  type TimedStore,
  type TopicDescriptor,
  topicIdsIn,
} from '@ottla/storage/remote'
import { TopicFolders } from './topic-folders.ts'

export interface TopicCatalogOptions {
  readonly store: Pick<TimedStore, 'list' | 'get' | 'put' | 'isEnding'>
  readonly clock: Clock
  readonly logger: Logger
  readonly image: () => Pick<MetadataImage, 'clusterId' | 'topicsById' | 'controllerEpoch'>
  readonly config: () => BrokerConfig
  readonly isController: () => boolean
  /** Whether a topic uses the folder, or did until very recently. Rejects if that cannot be determined. */
  readonly hasTopic: (folder: Uuid) => Promise<boolean>
  /** Whether this broker may write. The check is performed after the call begins, so the result is not stale. */
  readonly mayWrite: () => Promise<boolean>
}

/** The interval at which descriptors that were lost or overwritten are detected and rewritten. */
const AUDIT_INTERVAL_MS = 3_600_000
const RETRY_MS = 30_000
const DEFAULTED = topicSettingsWith('attached')
const REMOVED = 'removed'

export class TopicCatalog {
  readonly #options: TopicCatalogOptions
  /** The fingerprint (`#stampOf`) of each stored descriptor, by folder. Null if the descriptor must be read first. */
  readonly #stored = new Map<Uuid, string | null>()
  #audited = { controllerEpoch: -1, atMs: Number.NEGATIVE_INFINITY }
  /** The inputs of the last complete run. */
  #synced: { readonly topics: MetadataImage['topicsById']; readonly config: BrokerConfig } | null = null
  readonly #folders = new TopicFolders()
  #defaults: TopicDescriptor['defaults'] = {}
  #notBeforeMs = Number.NEGATIVE_INFINITY

  constructor(options: TopicCatalogOptions) {
    this.#options = options
  }

  /** Never rejects. */
  async syncIfDue(): Promise<void> {
    const { clock, image, config, isController, logger, store } = this.#options
    const nowMs = clock.monotonicMs()
    if (!isController() || nowMs < this.#notBeforeMs) return
    const { controllerEpoch, topicsById: topics } = image()
    const isAudited =
      this.#audited.controllerEpoch === controllerEpoch && nowMs - this.#audited.atMs < AUDIT_INTERVAL_MS
    const began = { topics, config: config() }
    if (isAudited && this.#synced?.topics === topics && this.#synced.config === began.config) return
    this.#notBeforeMs = Number.POSITIVE_INFINITY
    this.#synced = null
    try {
      if (!isAudited) await this.#listStored()
      if (!isAudited) this.#audited = { controllerEpoch, atMs: nowMs }
      if (await this.#syncAll()) this.#synced = began
      this.#notBeforeMs = this.#synced === null ? clock.monotonicMs() + RETRY_MS : nowMs
    } catch (error) {
      this.#notBeforeMs = clock.monotonicMs() + RETRY_MS
      if (store.isEnding) return
      logger.warn(
        'Cannot write the names and settings of tiered topics to the object store, so disaster recovery would use outdated topic metadata. Check the object store; the controller retries automatically',
        { event: 'tiering.descriptor-write-failed', ...taskFields('object-store'), error },
      )
    }
  }

  async #listStored(): Promise<void> {
    const { store, image } = this.#options
    this.#stored.clear()
    for await (const topicId of topicIdsIn(store, image().clusterId)) this.#stored.set(topicId, null)
  }

  /** Returns false if a descriptor is still outdated. */
  async #syncAll(): Promise<boolean> {
    const { image, config, isController } = this.#options
    this.#defaults = defaultsOf(config())
    const defaults = JSON.stringify(this.#defaults)
    const tiered = image().topicsById.values().filter(isTiered).map(folderOf)
    let isComplete = true
    let denial: unknown = null
    // One inaccessible descriptor must not block the others.
    const postpone = (error: unknown): false => {
      if (!hasFailed(error, 'denied')) throw error
      denial ??= error
      return false
    }
    // Known topics are processed first, so that a deleted topic is marked as removed before a new topic with the same
    // name is described.
    for (const topicId of new Set([...this.#stored.keys(), ...tiered])) {
      const stamp = this.#stampOf(topicId, defaults)
      if (this.#stored.get(topicId) === stamp) continue
      if (!isController()) return false
      this.#stored.set(topicId, null)
      if (!(await this.#sync(topicId).catch(postpone))) isComplete = false
      else if (stamp === REMOVED) this.#stored.delete(topicId)
      else this.#stored.set(topicId, stamp)
    }
    if (denial !== null) throw denial
    return isComplete
  }

  /** Returns a fingerprint that changes whenever the topic's descriptor changes. */
  #stampOf(topicId: Uuid, defaults: string): string {
    const topic = this.#folders.topicIn(this.#options.image(), topicId)
    return topic === undefined || !isTiered(topic) ? REMOVED : `${topic.revision} ${replicasOf(topic)} ${defaults}`
  }

  async #sync(topicId: Uuid): Promise<boolean> {
    const { store, image, clock, hasTopic, mayWrite, isController } = this.#options
    const folder = `${image().clusterId}/${topicId}/`
    const found = await readDescriptor(store, folder)
    const before = found?.descriptor ?? null
    const topic = this.#folders.topicIn(image(), topicId)
    const wanted = this.#wanted(topic, before)
    if (wanted === null || (before !== null && formatDescriptor(wanted).equals(formatDescriptor(before)))) return true
    // The image may not contain a newly created topic yet.
    if (topic === undefined && (await hasTopic(topicId))) return false
    if (!(await mayWrite()) || !isController()) return false
    const content = bytesSource(formatDescriptor({ ...wanted, writtenMs: clock.wallMs() }))
    const condition = found === null ? { onlyIfAbsent: true } : { ifMatch: found.version }
    try {
      await store.put(folder + DESCRIPTOR_NAME, content, condition)
      return true
    } catch (error) {
      if (!hasFailed(error, 'precondition-failed') && !hasFailed(error, 'absent')) throw error
      // The sweep may delete the folder of a deleted topic concurrently.
      return wanted.state === REMOVED && (await readDescriptor(store, folder)) === null
    }
  }

  #wanted(topic: TopicImage | undefined, before: TopicDescriptor | null): TopicDescriptor | null {
    if (topic === undefined || !isTiered(topic)) return before && { ...before, state: REMOVED }
    return {
      name: topic.name,
      ...(topic.tierId !== undefined && { topicId: topic.id }),
      state: 'active',
      partitions: topic.partitions.length,
      replicationFactor: replicasOf(topic),
      // An attached topic is created with an explicit replication factor, so it would get no automatic
      // `min.insync.replicas`.
      configs: Object.fromEntries([...(topic.defaults ?? []), ...topic.configs]),
      defaults: this.#defaults,
      writtenMs: before?.writtenMs ?? 0,
    }
  }
}

function defaultsOf(config: BrokerConfig): TopicDescriptor['defaults'] {
  const plain = new TopicConfig(config, new Map())
  // A tiered topic ignores a broker default of `compact`, and could not be recreated with that policy.
  const policy = plain.deleted ? 'delete' : ''
  return { 'cleanup.policy': policy, ...Object.fromEntries(DEFAULTED.map((name) => [name, plain.text(name)!])) }
}

function isTiered({ configs }: TopicImage): boolean {
  return isTieringWanted(configs)
}

/** Returns the replication factor. During a reassignment, only the target replicas are counted. */
function replicasOf({ partitions }: TopicImage): number {
  const { replicas, removingReplicas = [] } = partitions[0]!
  return replicas.length - removingReplicas.length
}
