/**
 * The replication factor of a new topic if neither the request nor `default.replication.factor` specifies one, and the matching
 * `min.insync.replicas`. Pure.
 *
 * Such a topic gets a replica on each machine, up to three, so that the loss of one machine loses no records. Kafka's default is one
 * replica. Replicas on the same machine fail together, so several brokers on one machine are counted as one.
 */

import type { BrokerConfig } from '@ottla/config'
import type { MetadataImage } from '@ottla/metadata'
import { placeableBrokers } from './placement.ts'

const REPLICATION_FACTOR = 'default.replication.factor'
const MIN_IN_SYNC = 'min.insync.replicas'
const REPLICAS_MAX = 3

/** The replication factor of a topic that is created now without one. */
export function defaultReplicas(image: MetadataImage, config: BrokerConfig): number {
  if (config.isSet(REPLICATION_FACTOR)) return config.defaultReplicationFactor
  return Math.max(1, Math.min(REPLICAS_MAX, machineCount(image)))
}

/**
 * With three replicas, `acks=all` requires two of them; otherwise the last in-sync replica could hold the only copy. The value is stored
 * with the topic, because existing topics keep theirs. Explicit settings take precedence.
 */
export function withDefaultMinInSync(
  configs: ReadonlyMap<string, string>,
  { config, replicas }: { readonly config: BrokerConfig; readonly replicas: number },
): ReadonlyMap<string, string> {
  const isGiven = [REPLICATION_FACTOR, MIN_IN_SYNC].some((name) => config.isSet(name)) || configs.has(MIN_IN_SYNC)
  return isGiven || replicas < REPLICAS_MAX ? configs : new Map([...configs, [MIN_IN_SYNC, '2']])
}

/**
 * The number of machines with live brokers, plus one if other machines have stopped brokers. A topic that is created during a rolling
 * restart then gets all its replicas, and enough of them are live for its `min.insync.replicas`.
 */
function machineCount(image: MetadataImage): number {
  const brokers = placeableBrokers(image).map((broker) => {
    return { ...broker, host: image.brokers.get(broker.id)!.listeners[0]?.host ?? '' }
  })
  const live = brokers.filter(({ fenced }) => !fenced)
  // A broker that reports no machine id is identified by its host.
  const machines = new Set(live.map(({ machine, host }) => machine ?? host))
  // A machine's id changes when it reboots, and its first broker may be live before the others.
  const hosts = new Set(live.map(({ host }) => host))
  const isElsewhere = brokers.some(
    ({ fenced, machine, host }) => fenced && !hosts.has(host) && !machines.has(machine ?? host),
  )
  return machines.size + (isElsewhere ? 1 : 0)
}
