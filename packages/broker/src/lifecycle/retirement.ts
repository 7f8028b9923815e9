/**
 * Retires a broker that `brokers.per.host` no longer includes. The broker is cordoned, so it gains no replicas. It serves those that it has
 * until an operator has drained it, and then unregisters at its shutdown.
 *
 * Invariant: a broker unregisters itself only if the metadata assigns no replica to it.
 */
import type { Disk } from '@ottla/base/disk'
import { pause } from '@ottla/base/time'
import { META_PROPERTIES_NAME } from '@ottla/storage'
import { hasReplicaOn } from '../cluster/controller/broker-plans.ts'
import type { Registration } from '../cluster/membership/registration.ts'
import type { Retirement } from '../start-options.ts'
import type { Assembly } from './assembly.ts'

const CHECK_INTERVAL_MS = 1_000

/** Called once the broker is serving. */
export function retireWhenDrained(parts: Assembly, registration: Registration, retirement: Retirement): void {
  const { ports, lifetime, storage, brokerId, image, partitions } = parts
  const stop = new AbortController()
  lifetime.parts.defer(() => stop.abort())
  if (hasReplicaOn(image(), brokerId))
    ports.logger.warn(
      `Broker ${brokerId} still has replicas, so it runs although brokers.per.host no longer includes it. It stops after "ottla cluster drain ${brokerId} --execute"`,
      { event: 'broker.retiring', brokerId },
    )
  // The files of a replica that has moved are removed after a delay.
  const isDrained = (): boolean =>
    partitions.all().next().done === true && partitions.removalCount === 0 && !hasReplicaOn(image(), brokerId)
  const watch = async (): Promise<void> => {
    // The first pause lets the startup complete.
    do await pause(CHECK_INTERVAL_MS, { ...ports, signal: stop.signal })
    while (!stop.signal.aborted && !isDrained())
    if (stop.signal.aborted) return
    const paths = storage.directories.map(({ path }) => path)
    registration.unregisterAtShutdown(() => retirement.onUnregistered(paths))
    retirement.onDrained()
  }
  void watch()
}

/**
 * Removes the log directories of a broker that has retired and stopped. Subdirectories stay, because they hold records that were preserved
 * for the operator. `meta.properties` goes last, so that after a crash the broker starts and retires again. Rejects with DiskError.
 */
export async function removeRetiredDirectories(paths: readonly string[], disk: Disk): Promise<void> {
  for (const path of paths) {
    const files = disk.list(path).filter(({ name, isDirectory }) => !isDirectory && name !== META_PROPERTIES_NAME)
    for (const name of [...files.map(({ name }) => name), META_PROPERTIES_NAME]) disk.remove(`${path}/${name}`)
    if (disk.list(path).length === 0) await disk.removeTree(path)
  }
}
