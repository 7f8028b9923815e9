/** Loads tiered storage where it is switched on: most brokers have no object store. */
import type { BrokerConfig } from '../config.ts'
import type { ObjectRemoteStorage, ObjectRemoteStorageOptions } from '../partition/remote-storage.ts'
import type { BrokerPorts } from '../start-options.ts'

export type MakeRemoteStorage = (
  parts: Omit<ObjectRemoteStorageOptions, 'store' | 'clock' | 'timers' | 'random' | 'disk' | 'logger'>,
) => ObjectRemoteStorage

/** Null without tiered storage. Rejects with ConfigError. */
export async function loadRemoteStorage(config: BrokerConfig, ports: BrokerPorts): Promise<MakeRemoteStorage | null> {
  if (!config.hasTieredStorage) return null
  const { ObjectRemoteStorage: Loaded } = await import('../partition/remote-storage.ts')
  const store = await ports.openObjects(config.text('object.store')!)
  return (parts) => new Loaded({ ...ports, ...parts, store })
}
