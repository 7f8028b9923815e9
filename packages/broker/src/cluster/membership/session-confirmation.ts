/** Confirms with the metadata store that this process is still the registered broker, before an irreversible action. */
import { brokerKey, type MetadataStore, type MetadataWatcher, StoreUnavailable, WatcherClosed } from '@ottla/metadata'
import type { BrokerSession } from './broker-session.ts'

export interface SessionConfirmationOptions {
  readonly store: Pick<MetadataStore, 'read'>
  readonly watcher: Pick<MetadataWatcher, 'reached'>
  readonly session: BrokerSession
}

/**
 * Returns true if the broker is registered with the epoch of this process, and its session is live. The image then includes every commit
 * from before the call. Returns false otherwise, including when the store is unavailable or the broker is stopping.
 */
export async function confirmSession(
  brokerId: number,
  { store, watcher, session }: SessionConfirmationOptions,
): Promise<boolean> {
  try {
    const { revision } = await store.read(brokerKey(brokerId))
    const { brokers } = await watcher.reached(revision)
    return session.isLive && brokers.get(brokerId)?.epoch === session.epoch
  } catch (error) {
    if (error instanceof StoreUnavailable || error instanceof WatcherClosed) return false
    throw error
  }
}
