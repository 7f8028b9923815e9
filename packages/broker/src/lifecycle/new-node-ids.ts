/**
 * Refuses to give an empty data directory the id of a broker on another host. Registration would notice the collision
 * only while that broker runs, and would otherwise conclude that it has lost its disk. A replacement keeps the host
 * name, so it is accepted.
 */
import { hostOf } from '@ottla/base'
import type { BrokerConfig } from '@ottla/config'
import { endpointOf, imageOf, type MetadataStore } from '@ottla/metadata'
import { DuplicateBrokerError } from '../cluster/membership/registration.ts'

/** Rejects with DuplicateBrokerError, DocumentError or StoreUnavailable. */
export async function checkNewNodeIds(
  ids: readonly number[],
  { store, config }: { readonly store: MetadataStore; readonly config: BrokerConfig },
): Promise<void> {
  const { brokers } = imageOf(await store.read('brokers/'))
  const listener = config.interBrokerListenerName
  const own = hostOf({ host: config.listeners.find(({ name }) => name === listener)!.advertisedHost })
  for (const id of ids) {
    const registered = brokers.get(id)
    const endpoint = registered && endpointOf(registered, listener)
    if (endpoint === undefined || hostOf(endpoint) === own) continue
    throw new DuplicateBrokerError(
      `Cannot start broker ${id} on ${own}: this id belongs to ${endpoint.host}. Give each host its own node.id, and use brokers.per.host instead of --brokers. ` +
        `To replace ${endpoint.host}, advertise its name, or first run "ottla broker unregister --host ${endpoint.host}"`,
    )
  }
}
