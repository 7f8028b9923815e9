/**
 * The number of replicas of a new topic if neither its creator nor `default.replication.factor` gives one, and the
 * `min.insync.replicas` that belongs to it. Pure.
 *
 * Such a topic gets a replica on each machine, up to three, so that no record is lost with one machine. Kafka's default is one
 * replica. Replicas on one machine do not help when it fails, so several brokers on one machine count as one.
 */

import type { BrokerConfig } from '@ottla/config'
import type { MetadataImage } from '@ottla/metadata'
import { placeableBrokers } from './placement.ts'

const REPLICATION_FACTOR = 'default.replication.factor'
const MIN_IN_SYNC = 'min.insync.replicas'
const REPLICAS_MAX = 3

/** What a new topic gets now without a number of its own. */
export function defaultReplicas(image: MetadataImage, config: BrokerConfig): number {
  if (config.isSet(REPLICATION_FACTOR)) return config.defaultReplicationFactor
  return Math.max(1, Math.min(REPLICAS_MAX, machineCount(image)))
}

/**
 * With three replicas, records with `acks=all` are acknowledged when two have them; otherwise the last in-sync replica could be
 * the only one. The value is stored with the topic, because topics that exist keep theirs. Settings that are given win.
 */
export function withDefaultMinInSync(
  configs: ReadonlyMap<string, string>,
  { config, replicas }: { readonly config: BrokerConfig; readonly replicas: number },
): ReadonlyMap<string, string> {
  const isGiven = [REPLICATION_FACTOR, MIN_IN_SYNC].some((name) => config.isSet(name)) || configs.has(MIN_IN_SYNC)
  return isGiven || replicas < REPLICAS_MAX ? configs : new Map([...configs, [MIN_IN_SYNC, '2']])
}

/**
 * The machines with live brokers, and one more if other machines have stopped brokers. So a topic that is created while the
 * machines restart one after the other gets all its replicas; and enough of them are live for its `min.insync.replicas`.
 */
function machineCount(image: MetadataImage): number {
  const brokers = placeableBrokers(image).map((broker) => {
    return { ...broker, host: image.brokers.get(broker.id)!.listeners[0]?.host ?? '' }
  })
  const live = brokers.filter(({ fenced }) => !fenced)
  // A broker that does not tell its machine is known by its host.
  const machines = new Set(live.map(({ machine, host }) => machine ?? host))
  // The text of a machine changes when it starts again, and its first broker may be live before the others.
  const hosts = new Set(live.map(({ host }) => host))
  const isElsewhere = brokers.some(
    ({ fenced, machine, host }) => fenced && !hosts.has(host) && !machines.has(machine ?? host),
  )
  return machines.size + (isElsewhere ? 1 : 0)
}
