/**
 * Pure functions that keep a rebooted broker from becoming the controller while dead brokers may still have sessions.
 *
 * Sessions outlive a power failure of the whole site: etcd renews all leases when it starts, and PostgreSQL ends none
 * while no broker runs. A controller would take such a session for a live ISR member, and drop the other candidates of
 * its partitions, which would then stay offline until that host returns.
 */
import type { MetadataImage } from '@ottla/metadata'
import type { RegisterBroker } from '../commands/controller-client.ts'
import { isSameBoot } from './broker-plans.ts'

/** The revision of each session key, by broker id. */
export type DoubtedSessions = ReadonlyMap<number, number>

/**
 * Returns the sessions of the other brokers if this broker's machine has rebooted since it last served. `image` must
 * precede this process's registration.
 */
export function doubtedSessions(image: MetadataImage, broker: Pick<RegisterBroker, 'id' | 'machine'>): DoubtedSessions {
  const before = image.brokers.get(broker.id)
  if (before === undefined) return new Map()
  // A start that has ended before it was unfenced has recorded this boot, and may have been waiting too.
  const hasServed = before.revision > before.epoch
  if (hasServed && isSameBoot(image, broker)) return new Map()
  return new Map([...image.sessions].flatMap(([id, { revision }]) => (id === broker.id ? [] : [[id, revision]])))
}

/** Whether each of the sessions has ended or was written again, or a live controller has unfenced this broker. */
export function isDoubtOver(image: MetadataImage, brokerId: number, doubted: DoubtedSessions): boolean {
  if (image.brokers.get(brokerId)?.fenced === false) return true
  return doubted.entries().every(([id, revision]) => image.sessions.get(id)?.revision !== revision)
}
