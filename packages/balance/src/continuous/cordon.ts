/** Keeps the continuous balancer from refilling drained brokers. To the balancer, they would look like new ones. */
import type { Client } from '@ottla/client'
import type { ClusterState } from '../cluster-state.ts'
import { NO_CAPACITY } from '../snapshot.ts'
import { alterBroker } from '../throttle.ts'
import { hasBalancer } from './status.ts'

/**
 * Cordons those of the brokers that are running, if the cluster's balancer is on. Returns the ids of the newly cordoned
 * ones.
 */
export async function cordonDrained(
  client: Client,
  { brokers }: ClusterState,
  drained: readonly number[],
): Promise<number[]> {
  const open = brokers.filter(({ id, freeBytes }) => drained.includes(id) && freeBytes !== NO_CAPACITY)
  if (open.length === 0 || !(await hasBalancer(client, open[0]!.id))) return []
  for (const { id } of open)
    await alterBroker(client, id, [{ name: 'cordoned.log.dirs', operation: 'set', value: '*' }])
  return open.map(({ id }) => id)
}
