/**
 * Opens the store that `metadata.store` names. Each store is imported lazily, so that a process loads only the driver
 * that it uses.
 */
import type { Random } from '@ottla/base'
import type { Disk } from '@ottla/base/disk'
import type { Logger } from '@ottla/base/logging'
import type { BackgroundThreads } from '@ottla/base/threads'
import type { Clock, Timers } from '@ottla/base/time'
import type { ExternalLocation } from '@ottla/config'
import type { MetadataStore, StorePurpose } from '@ottla/metadata'

interface Ports {
  readonly disk: Disk
  readonly clock: Clock
  readonly timers: Timers
  readonly random: Random
  readonly backgroundThreads: BackgroundThreads
  readonly logger: Logger
}

/** Rejects with DiskError, StoreUnavailable or StoreBroken. */
export async function openExternalStore(
  location: ExternalLocation,
  ports: Ports,
  purpose: StorePurpose,
): Promise<MetadataStore> {
  if (location.type === 'etcd') {
    const { openConfiguredEtcd } = await import('./configured-etcd.ts')
    // The check whether the user may compact is itself a compaction.
    return await openConfiguredEtcd({ ...location, compacts: location.compacts && purpose !== 'inspect' }, ports)
  }
  const { openPostgresStore } = await import('@ottla/metadata/postgres')
  return await openPostgresStore({ ...ports, target: location, purpose })
}
