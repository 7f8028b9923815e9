/**
 * Decides whether this broker's `object.store` is the store of its cluster. A mistyped prefix, a missing mount and a
 * first use all look the same in the store, so the metadata records whether the cluster has initialized one
 * (`ObjectStoreImage`).
 *
 * A store is recognized by its content: the cluster's owner object, or an object in its folder. Locations are compared
 * only before the first use, so a bucket may be copied elsewhere, and brokers may reach it through different endpoints.
 */
import { assert } from '@ottla/base'
import { type Logger, taskFields } from '@ottla/base/logging'
import { hasFailed } from '@ottla/base/objects'
import {
  type ChangeSet,
  encodeObjectStore,
  type MetadataImage,
  OBJECT_STORE_KEY,
  type ObjectStoreDocument,
} from '@ottla/metadata'
import { readOwner, type TimedStore } from '@ottla/storage/remote'
import { NotOwnerError } from './bucket-ownership.ts'

const TASK = taskFields('object-store-lease', 'object.store')

export interface StoreLocationOptions {
  readonly store: Pick<TimedStore, 'get' | 'list'>
  readonly logger: Logger
  readonly brokerId: number
  /** The value of `object.store`. */
  readonly location: string
  readonly image: () => Pick<MetadataImage, 'clusterId' | 'objectStore' | 'topicsById'>
  /** Resolves to whether the changes are committed, and in the image. */
  readonly commit: (changes: ChangeSet) => Promise<boolean>
}

type Recorded = ObjectStoreDocument | null

/**
 * Whether a broker may take an empty store for a first use. Without a record, an earlier release has created tiered
 * topics.
 */
export function mayInitialize(recorded: Recorded, location: string): boolean {
  return recorded?.proposedBy !== undefined && recorded.location === location
}

/**
 * Whether a starting broker records its location as the one to initialize. The first broker does, so that brokers with
 * different settings never initialize two stores. That broker may correct its proposal until a tiered topic exists,
 * whose records may be in the proposed store before it is recorded as initialized.
 */
export function shouldPropose(
  recorded: Recorded,
  broker: { readonly brokerId: number; readonly location: string; readonly hasTieredTopics: boolean },
): boolean {
  if (broker.hasTieredTopics) return false
  return recorded === null || (recorded.proposedBy === broker.brokerId && recorded.location !== broker.location)
}

export class StoreLocation {
  readonly #options: StoreLocationOptions
  /** Null until a check has succeeded. */
  #verdict: 'right' | 'wrong' | null = null
  /** How the last check has failed. */
  #failure: 'denied' | 'other' | null = null
  #checking: Promise<void> | null = null
  #isRecorded = false

  constructor(options: StoreLocationOptions) {
    this.#options = options
  }

  get isRight(): boolean {
    return this.#verdict === 'right'
  }

  /** Whether the store is wrong, or this process has tried in vain to read it. Other brokers should then lead. */
  get isUnusable(): boolean {
    return this.#verdict === null ? this.#failure !== null : !this.isRight
  }

  /**
   * Why a rolling restart must not proceed, or null. An outage of the store is no reason, unless the setting has
   * changed.
   */
  get problem(): string | null {
    const { location, image } = this.#options
    if (this.#verdict === 'right') return null
    if (this.#verdict === 'wrong') return this.#wrongMessage
    if (this.#failure === null) return 'object.store has not been checked yet'
    if (this.#failure === 'denied')
      return `Cannot read object.store "${location}": access is denied. Check the credentials and the bucket's name`
    const used = image().objectStore?.location ?? location
    return used === location ? null : `Cannot read object.store "${location}". The cluster uses "${used}"`
  }

  /** Called at startup, before this broker can create a tiered topic. Resolves to false if it must be called again. */
  async propose(): Promise<boolean> {
    const { brokerId, location, image } = this.#options
    const { objectStore, topicsById } = image()
    const hasTieredTopics = topicsById
      .values()
      .some(({ configs }) => configs.get('remote.storage.enable')?.trim().toLowerCase() === 'true')
    if (!shouldPropose(objectStore, { brokerId, location, hasTieredTopics })) return true
    return await this.#write({ location, proposedBy: brokerId })
  }

  /** Rejects with NotOwnerError, or with the ObjectStoreError that has prevented the first check. */
  async assertRight(): Promise<void> {
    if (this.#verdict === null) await this.#check()
    if (!this.isRight) throw new NotOwnerError(this.#wrongMessage, 'denied')
  }

  /**
   * Called after each read of the owner object. Resolves to whether the store is the cluster's. Rejects with
   * ObjectStoreError.
   */
  async recognize({ hasOwner }: { readonly hasOwner: boolean }): Promise<boolean> {
    if (hasOwner) this.#enter('right')
    else await this.#check()
    return this.isRight
  }

  /**
   * Called while the store has an owner object. Each process records its location once, so the record follows a moved
   * bucket.
   */
  async record(): Promise<void> {
    const { location, image } = this.#options
    assert(this.#verdict !== null, 'Only a store that was checked may be recorded')
    const { objectStore } = image()
    const isCurrent = objectStore?.location === location && objectStore.proposedBy === undefined
    this.#isRecorded ||= isCurrent || (await this.#write({ location }))
  }

  #write(document: ObjectStoreDocument): Promise<boolean> {
    const { commit, image } = this.#options
    return commit({
      ifRevision: [{ key: OBJECT_STORE_KEY, revision: image().objectStore?.revision ?? 0 }],
      puts: [{ key: OBJECT_STORE_KEY, value: encodeObjectStore(document) }],
      deletes: [],
    })
  }

  #check(): Promise<void> {
    this.#checking ??= this.#read().finally(() => {
      this.#checking = null
    })
    return this.#checking
  }

  async #read(): Promise<void> {
    const { store, location, image } = this.#options
    // The metadata is read before the store, because another broker writes them in the opposite order.
    const { clusterId, objectStore } = image()
    const before = this.#verdict
    try {
      const isRight =
        mayInitialize(objectStore, location) ||
        (await readOwner(store, clusterId)) !== null ||
        (await store.list(`${clusterId}/`)).length > 0
      // An owner object that was seen in the meantime is newer evidence.
      if (this.#verdict === before) this.#enter(isRight ? 'right' : 'wrong')
    } catch (error) {
      this.#failure = hasFailed(error, 'denied') ? 'denied' : 'other'
      throw error
    }
  }

  get #wrongMessage(): string {
    const { location, image } = this.#options
    const used = image().objectStore?.location
    const other =
      used === undefined ? 'The cluster has tiered topics from an earlier release' : `The cluster uses "${used}"`
    const cause =
      used === location ? 'The cluster has used this location before, so check the endpoint or the mount' : other
    return `object.store is "${location}", which has no objects of this cluster. ${cause}`
  }

  #enter(verdict: 'right' | 'wrong'): void {
    const { logger, image } = this.#options
    const before = this.#verdict
    this.#verdict = verdict
    if (verdict === before) return
    if (verdict === 'wrong') {
      logger.error(
        `${this.#wrongMessage}. This broker writes nothing to the store, and other in-sync replicas take over the partitions that it leads. Correct the setting, and restart the broker. Only if the cluster is meant to continue with an empty store, run the command in "remedy"`,
        {
          event: 'object-store.wrong-location',
          ...TASK,
          remedy: `ottla bucket claim STORE --cluster ${image().clusterId} --initialize`,
        },
      )
    } else if (before === 'wrong')
      logger.info('object.store now has objects of this cluster', { event: 'object-store.recognized', ...TASK })
  }
}
