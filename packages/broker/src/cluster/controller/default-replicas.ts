/**
 * Pure functions that choose the replication factor of a new topic, and the matching `min.insync.replicas`.
 *
 * If neither the request nor `default.replication.factor` specifies a factor, a topic gets one replica per machine, up
 * to three, so that no records are lost if one machine fails. Kafka's default is one replica. Replicas on the same
 * machine fail together, so several brokers on one machine are counted as one.
 */

import type { BrokerConfig } from '@ottla/config'
import type { MetadataImage } from '@ottla/metadata'
import { placeableBrokers } from './placement.ts'

const REPLICATION_FACTOR = 'default.replication.factor'
const MIN_IN_SYNC = 'min.insync.replicas'
export const REPLICAS_MAX = 3

/** Returns the replication factor for a new topic whose creation request does not specify one. */
export function defaultReplicas(image: MetadataImage, config: BrokerConfig): number {
  if (config.isSet(REPLICATION_FACTOR)) return config.defaultReplicationFactor
  return Math.max(1, Math.min(REPLICAS_MAX, machineCount(image)))
}

/**
 * Returns the defaults of a new topic. Three or more replicas get `min.insync.replicas=2`, because otherwise the last
 * in-sync replica could hold the only copy of a record that was acknowledged with `acks=all`. The value is stored with
 * the topic, so that other topics are not affected.
 */
export function replicationDefaults(config: BrokerConfig, replicas: number): ReadonlyMap<string, string> {
  return new Map(config.isSet(MIN_IN_SYNC) || replicas < REPLICAS_MAX ? [] : [[MIN_IN_SYNC, '2']])
}

/**
 * The number of machines with live brokers, plus one if other machines have stopped brokers. A topic that is created
 * during a rolling restart then gets all its replicas, and enough of them are live for its `min.insync.replicas`.
 */
function machineCount(image: MetadataImage): number {
  const brokers = placeableBrokers(image).map((broker) => {
    return { ...broker, host: image.brokers.get(broker.id)!.listeners[0]?.host ?? '' }
  })
  const live = brokers.filter(({ fenced }) => !fenced)
  // A broker that reports no machine id is identified by its host.
  const machines = new Set(live.map(({ machine, host }) => machine ?? host))
  // A machine's id changes when it reboots, and one of its brokers may re-register before the others, so compare hosts
  // as well.
  const hosts = new Set(live.map(({ host }) => host))
  const isElsewhere = brokers.some(
    ({ fenced, machine, host }) => fenced && !hosts.has(host) && !machines.has(machine ?? host),
  )
  return machines.size + (isElsewhere ? 1 : 0)
}
