/**
 * Retires a broker that `brokers.per.host` no longer includes. The broker is cordoned, so it gains no replicas. It
 * serves those that it has until an operator has drained it, and then unregisters at its shutdown.
 *
 * Invariant: a broker unregisters itself only if the metadata assigns no replica to it.
 */
import { pause } from '@ottla/base/time'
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
