/** Lists the registered brokers of a cluster, including those that are not running. */

import { hostOf } from '@ottla/base'
import type { Client } from '@ottla/client'
import { listBrokers } from '@ottla/client/admin'
import { UsageError } from '../arguments/arguments.ts'
import { NotFoundError } from '../exit-codes.ts'

/** Returns the state of each broker of `listBrokers`. */
export async function registeredBrokers(
  client: Client,
  signal: AbortSignal,
): Promise<Map<number, 'running' | 'stopped'>> {
  const brokers = await listBrokers(client, signal)
  return new Map(brokers.map(({ nodeId, isFenced }) => [nodeId, isFenced === true ? 'stopped' : 'running']))
}

/** The brokers that a command names: by their ids, by their host, or both. */
export interface BrokerSelection {
  readonly ids: readonly number[]
  readonly host: string | undefined
}

/** Throws UsageError if nothing is selected. Called before a connection is opened. */
export function checkSelection({ ids, host }: BrokerSelection): void {
  if (ids.length === 0 && host === undefined) throw new UsageError("missing required argument 'broker', or --host")
}

/** Returns the ids of the selected brokers. Throws NotFoundError if the host has no broker. */
export async function selectedBrokers(
  client: Client,
  { ids, host, signal }: BrokerSelection & { readonly signal: AbortSignal },
): Promise<number[]> {
  if (host === undefined) return [...new Set(ids)]
  const { brokerHosts } = await import('@ottla/insight/cluster')
  const hosts = await brokerHosts(client, await listBrokers(client, signal))
  const onHost = [...hosts.keys()].filter((id) => hosts.get(id) === hostOf({ host }))
  if (onHost.length > 0) return [...new Set([...ids, ...onHost])]
  throw new NotFoundError(`No broker is on the host ${host}. The hosts are ${[...new Set(hosts.values())].join(', ')}`)
}
