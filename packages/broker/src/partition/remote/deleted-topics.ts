/**
 * Deletes the objects of topics that no longer exist in the cluster.
 *
 * If this broker's metadata watch reported a topic's removal, a request has deleted it. Any other missing topic may be
 * absent only because the metadata was restored from an older backup. Its objects are retained for three days, during
 * which an operator can restore the topic. The logs on disk are also retained in this case. Each controller measures
 * the three days from when it first finds the topic missing.
 *
 * When tiering is enabled again, a topic moves to a new folder, and the old one is deleted in the same way. But if this
 * broker has not seen the move, or the topic was not known to use the old folder, that folder is retained for as long
 * as its topic exists, because a restore may have forgotten that it is in use.
 */
import { evictOldest, LayeredMap } from '@ottla/base'
import type { Logger } from '@ottla/base/logging'
import { hasFailed, isValidKey } from '@ottla/base/objects'
import type { WithProbes } from '@ottla/base/probes'
import { type Clock, DAY_MS } from '@ottla/base/time'
import { usesFolder } from '@ottla/config'
import { folderOf, type MetadataImage, type Uuid } from '@ottla/metadata'
import { ORIGIN_NAME, readDescriptor, type TimedStore, topicIdsIn } from '@ottla/storage/remote'
import { TopicFolders } from './topic-folders.ts'

export interface DeletedTopicsOptions extends WithProbes {
  readonly store: Pick<TimedStore, 'list' | 'get' | 'delete'>
  readonly clock: Clock
  readonly logger: Logger
  readonly image: () => Pick<MetadataImage, 'clusterId' | 'topicsById'>
  /** Whether a topic uses the folder, or did until very recently. Rejects if that cannot be determined. */
  readonly hasTopic: (folder: Uuid) => Promise<boolean>
}

const MISSING_MS_MAX = 3 * DAY_MS
/**
 * The maximum number of observed deletions that are tracked. Beyond this number, the oldest deleted topics are treated
 * as missing.
 */
const SEEN_MAX = 100_000

export class DeletedTopicSweep {
  readonly #options: DeletedTopicsOptions
  readonly #folders = new TopicFolders()
  #topics: MetadataImage['topicsById'] | null = null
  /**
   * The topics that were deleted while this broker was running. They stay in this set after their objects were swept,
   * because an upload may still be in flight.
   */
  readonly #seen = new Set<Uuid>()
  /**
   * For each missing topic whose deletion this broker did not observe, the time when it was first found to be missing.
   */
  readonly #missing = new Map<Uuid, number>()

  constructor(options: DeletedTopicsOptions) {
    this.#options = options
  }

  /** Called with each image. Returns whether any topic has disappeared since the last call. */
  publish({ topicsById: topics, isReloaded }: Pick<MetadataImage, 'topicsById' | 'isReloaded'>): boolean {
    const before = this.#topics ?? topics
    const gone = LayeredMap.changedKeys(before, topics).flatMap((id) => {
      const [old, now] = [before.get(id), topics.get(id)]
      if (old === undefined) return []
      return now === undefined || (folderOf(now) !== folderOf(old) && usesFolder(old.configs)) ? [folderOf(old)] : []
    })
    this.#topics = topics
    if (!isReloaded) for (const id of gone) this.#seen.add(id)
    evictOldest(this.#seen, SEEN_MAX)
    return gone.length > 0
  }

  /** Runs on the controller. Rejects with ObjectStoreError, or with the error of `hasTopic`. */
  async sweep(isOver: () => boolean): Promise<void> {
    const { store, image, hasTopic } = this.#options
    const prefix = `${image().clusterId}/`
    let failure: unknown = null
    // An object that cannot be deleted must not block the deletion of other topics.
    const postpone = (error: unknown): void => {
      if (hasFailed(error, 'unavailable')) throw error
      failure ??= error
    }
    for await (const topicId of topicIdsIn(store, image().clusterId)) {
      // Topic ids are never reused, and a topic is created before its objects. But the image may not contain a new
      // topic yet, so `hasTopic` is checked too.
      const isThere =
        this.#folders.topicIn(image(), topicId) !== undefined ||
        (await hasTopic(topicId)) ||
        (await this.#isRetained(topicId))
      if (isThere) this.#missing.delete(topicId)
      else if (this.#isDue(topicId)) await this.#deleteAll(topicId, `${prefix}${topicId}/`).catch(postpone)
      if (isOver()) return
    }
    if (failure !== null) throw failure
  }

  async #isRetained(folder: Uuid): Promise<boolean> {
    const { store, image } = this.#options
    if (this.#seen.has(folder)) return false
    if (image().topicsById.has(folder)) return true
    const found = await readDescriptor(store, `${image().clusterId}/${folder}/`)
    return image().topicsById.has(found?.descriptor?.topicId ?? folder)
  }

  #isDue(topicId: Uuid): boolean {
    if (this.#seen.has(topicId)) return true
    const nowMs = this.#options.clock.monotonicMs()
    const sinceMs = this.#missing.get(topicId)
    const missingMsMax = this.#options.probes?.knob('remote.deleted-topic-delay-ms') ?? MISSING_MS_MAX
    if (sinceMs !== undefined) return nowMs - sinceMs >= missingMsMax
    this.#missing.set(topicId, nowMs)
    this.#options.logger.warn(
      'The object store contains records of an unknown topic; they will be deleted in three days. If the metadata was restored from a backup, restore a newer backup before then',
      { event: 'tiering.unknown-topic-found', topicId },
    )
    return false
  }

  async #deleteAll(topicId: Uuid, prefix: string): Promise<void> {
    const { store, logger, probes, hasTopic } = this.#options
    probes?.reach('remote.topic-cleanup-begun')
    // `ottla bucket attach` may still be copying into this folder, and must be able to detect that its copy is now
    // incomplete.
    if (!this.#seen.has(topicId)) {
      await store.delete([prefix + ORIGIN_NAME])
      // `ottla bucket attach` may have created the topic before the deletion above took effect.
      if (await hasTopic(topicId)) return
    }
    let count = 0
    let failure: unknown = null
    for (let after = prefix; ;) {
      const page = await store.list(prefix, { after })
      if (page.length === 0) break
      // Other tools can create keys that the store rejects, such as folder markers.
      const keys = page.map(({ key }) => key).filter(isValidKey)
      await store.delete(keys).catch((error: unknown) => {
        failure ??= error
      })
      // Skip the objects that remain, so that they do not block the later pages.
      if (failure !== null || keys.length < page.length) after = page.at(-1)!.key
      count += keys.length
    }
    if (failure !== null) throw failure
    this.#missing.delete(topicId)
    if (count === 0) return
    logger.info('Deleted the objects of a deleted topic', {
      event: 'tiering.topic-objects-deleted',
      prefix,
      objects: count,
    })
  }
}
