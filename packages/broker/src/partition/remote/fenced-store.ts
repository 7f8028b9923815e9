/** The object store of a broker. Every request that changes it passes here, and needs the lease (store-lease.ts). */
import type { ObjectSource, ObjectStore, PutOptions } from '@ottla/base/objects'
import { objectPrefix } from '@ottla/storage'
import { type RepeatedRequestsOptions, TimedStore } from '@ottla/storage/remote'
import { StoreLease, type StoreLeaseOptions } from './store-lease.ts'

export type FencedStoreOptions = RepeatedRequestsOptions & Omit<StoreLeaseOptions, 'store'>

export class FencedStore extends TimedStore {
  readonly lease: StoreLease
  readonly #image: FencedStoreOptions['image']

  constructor(store: ObjectStore, options: FencedStoreOptions) {
    super(store, options)
    this.#image = options.image
    const unfenced: StoreLeaseOptions['store'] = {
      get: (key, range) => super.get(key, range),
      put: (key, source, condition) => super.put(key, source, condition),
    }
    this.lease = new StoreLease({ ...options, store: unfenced })
  }

  override async put(key: string, source: ObjectSource, options?: PutOptions): Promise<string> {
    // The key of a shared object names this process, so it replaces nothing, and producers do not have to wait for the lease.
    if (key.startsWith(objectPrefix(this.#image().clusterId))) this.lease.assertNotInUse()
    else if (!this.lease.isHeld) await this.lease.assertHeld()
    return await super.put(key, source, options)
  }

  override async delete(keys: readonly string[]): Promise<void> {
    if (!this.lease.isHeld) await this.lease.assertHeld()
    await super.delete(keys)
  }

  override async removeUploads(options: { readonly beganBeforeMs: number; readonly prefix?: string }): Promise<void> {
    if (!this.lease.isHeld) await this.lease.assertHeld()
    await super.removeUploads(options)
  }
}
