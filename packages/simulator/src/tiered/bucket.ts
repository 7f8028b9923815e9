/**
 * Direct access to the bucket, like an operator's access through the store's own tools. It bypasses the faults and
 * latency that affect brokers.
 */

import { seededRandom } from '@ottla/base'
import type { LogFields } from '@ottla/base/logging'
import { bytesSource, type ObjectStore } from '@ottla/base/objects'
import {
  claimBucket,
  discardFrom,
  initializeBucket,
  needsRebuild,
  readPartition,
  rebuildManifest,
  recoverPartition,
} from '@ottla/bucket'
import { containsPosition, type History } from '@ottla/metadata'
import { objectPrefix } from '@ottla/storage'
import {
  type Manifest,
  ManifestError,
  ManifestObjects,
  manifestEndOffset,
  parsePosition,
  readOwner,
} from '@ottla/storage/remote'
import type { SimulatedCluster } from '../cluster.ts'

const OBJECT_BYTES_MAX = 2 ** 30

/** The content of objects, by key. */
export type BucketCopy = ReadonlyMap<string, Buffer>

export class Bucket {
  readonly #cluster: SimulatedCluster
  readonly #store: ObjectStore

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster
    this.#store = cluster.objects.backing
  }

  /** The key prefix for the objects that diskless partitions share. */
  get sharedPrefix(): string {
    return objectPrefix(this.#cluster.image.clusterId)
  }

  /** The key prefix for the objects of a topic's first partition. */
  prefixOf(topicId: string): string {
    return `${this.#cluster.image.clusterId}/${this.#nameOf(topicId)}/0/`
  }

  #nameOf(topicId: string): string {
    return this.#cluster.image.topicsById.get(topicId)?.tierId ?? topicId
  }

  async keys(prefix = ''): Promise<string[]> {
    const keys: string[] = []
    for (;;) {
      const page = await this.#store.list(prefix, { after: keys.at(-1) ?? '' })
      if (page.length === 0) return keys
      keys.push(...page.map(({ key }) => key))
    }
  }

  /** Returns the keys of the shared objects that no broker has reported as quarantined. */
  async unquarantinedKeys(): Promise<string[]> {
    const prefixes = this.#logged('diskless.objects-quarantined').map(({ prefix }) => String(prefix))
    return (await this.keys(this.sharedPrefix)).filter((key) => !prefixes.some((prefix) => key.startsWith(prefix)))
  }

  #logged(event: string): LogFields[] {
    const lines = this.#cluster.ids.flatMap((id) => this.#cluster.logger(id).lines)
    return lines.map(({ fields }) => fields).filter((fields) => fields['event'] === event)
  }

  /** Returns the partition's manifest, or null if the manifest is missing or incomplete. */
  async manifest(topicId: string): Promise<Manifest | null> {
    const manifests = new ManifestObjects({
      store: this.#store,
      keyOf: (name) => this.prefixOf(topicId) + name,
      random: seededRandom('manifest'),
      timers: this.#cluster.time,
      segmentsPerPage: () => Number.POSITIVE_INFINITY,
    })
    try {
      return (await manifests.read([]))?.manifest ?? null
    } catch (error) {
      if (error instanceof ManifestError) return null
      throw error
    }
  }

  /**
   * Equivalent to `ottla bucket rebuild --skip-lost` for a topic's first partition. Resolves with true if it changed
   * anything.
   */
  async rebuild(topicId: string): Promise<boolean> {
    const { access, folder } = await this.#folderOf(topicId)
    const partition = await recoverPartition(access, folder)
    if (!needsRebuild(partition)) return false
    await rebuildManifest(access, partition)
    return true
  }

  /** Equivalent to `ottla bucket rebuild --discard-from`. Does nothing if the manifest no longer needs it. */
  async discard(topicId: string, offset: number): Promise<void> {
    const { access, folder } = await this.#folderOf(topicId)
    if (folder.manifest === null || folder.corruption !== null || manifestEndOffset(folder.manifest) <= offset) return
    await discardFrom(access, { folder, offset, isDryRun: false })
  }

  /** Whether the owner object has a position that this history lacks. */
  async isAheadOf(history: History): Promise<boolean> {
    const owner = await readOwner(this.#store, this.#cluster.image.clusterId)
    return !containsPosition(history, owner?.position ?? null)
  }

  /**
   * Runs the `ottla bucket claim` that a broker has logged since the last restore. Resolves with true if that was
   * necessary.
   */
  async claim(): Promise<boolean> {
    const { clusterId, history } = this.#cluster.image
    if (!(await this.isAheadOf(history))) return false
    const position = this.#logged('object-store-lease.in-use')
      .map(({ remedy }) => parsePosition(String(remedy).replace(/.* --position /, '')))
      .find((one) => one !== null && containsPosition(history, one))
    if (position !== undefined) await claimBucket(this.#access(), { clusterId, position })
    return position !== undefined
  }

  /**
   * Runs the `ottla bucket claim --initialize` that a broker has logged for an empty bucket. Resolves with true if that
   * was necessary.
   */
  async initialize(): Promise<boolean> {
    const { clusterId } = this.#cluster.image
    if (this.#logged('object-store.wrong-location').length === 0) return false
    if ((await readOwner(this.#store, clusterId)) !== null) return false
    // A broker resumes by itself if a late upload has arrived since.
    if ((await this.keys(`${clusterId}/`)).length > 0) return false
    await initializeBucket(this.#access(), clusterId)
    return true
  }

  #access() {
    const { time } = this.#cluster
    const random = seededRandom(`rebuild at ${time.monotonicMs()}`)
    return { store: this.#store, clock: time, timers: time, random, signal: new AbortController().signal }
  }

  async #folderOf(topicId: string) {
    const [{ image }, access] = [this.#cluster, this.#access()]
    return {
      access,
      folder: await readPartition(access, { clusterId: image.clusterId, topicId: this.#nameOf(topicId), partition: 0 }),
    }
  }

  async copy(prefix = ''): Promise<BucketCopy> {
    const keys = await this.keys(prefix)
    const range = { position: 0, bytesMax: OBJECT_BYTES_MAX }
    return new Map(
      await Promise.all(keys.map(async (key) => [key, (await this.#store.get(key, range)).content] as const)),
    )
  }

  async write(copy: BucketCopy): Promise<void> {
    await Promise.all(Array.from(copy, ([key, content]) => this.#store.put(key, bytesSource(content))))
  }

  delete(keys: readonly string[]): Promise<void> {
    return this.#store.delete(keys)
  }
}
