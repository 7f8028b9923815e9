/**
 * Finds the host of each broker (`hostOf`). A client sees only the endpoints of its own listener, which normally name
 * the same hosts as the inter-broker endpoints. Behind a load balancer or a tunnel, however, several hosts share one
 * name. So brokers that share a name are asked for their inter-broker endpoint.
 */
import { hostOf } from '@ottla/base'
import type { Client } from '@ottla/client'
import { describeConfigs } from '@ottla/client/admin'
import { RESPONSE_MS_MAX } from './log-directories.ts'

interface ListedBroker {
  readonly nodeId: number
  readonly host: string
  readonly isFenced?: boolean
}

const LISTENERS = ['advertised.listeners', 'listeners']
const LISTENER_NAME = ['inter.broker.listener.name', 'security.inter.broker.protocol']

/**
 * Takes the brokers of `describeCluster`, and returns the host of each by its id. A broker keeps the name that the
 * client sees if it does not respond, if the caller may not read its settings, or if all brokers with that name are on
 * one host. Never rejects.
 */
export async function brokerHosts(client: Client, brokers: readonly ListedBroker[]): Promise<Map<number, string>> {
  const hosts = new Map(brokers.map((broker) => [broker.nodeId, hostOf(broker)]))
  const running = brokers.filter(({ isFenced }) => isFenced !== true)
  const shared = [...Map.groupBy(running, hostOf).values()].filter(({ length }) => length > 1)
  const separate = async (group: readonly ListedBroker[]): Promise<void> => {
    const found = await Promise.all(group.map(({ nodeId }) => interBrokerHost(client, nodeId)))
    if (new Set(found.filter((host) => host !== null)).size < 2) return
    for (const [i, { nodeId }] of group.entries()) hosts.set(nodeId, found[i] ?? hosts.get(nodeId)!)
  }
  await Promise.all(shared.map(separate))
  return hosts
}

async function interBrokerHost(client: Client, nodeId: number): Promise<string | null> {
  const options = { names: [...LISTENERS, ...LISTENER_NAME], timeoutMs: RESPONSE_MS_MAX }
  const described = await describeConfigs(client, [{ type: 'broker', name: `${nodeId}` }], options).catch(() => [])
  const valuesOf = (names: readonly string[]): string[] =>
    names.flatMap((setting) => described[0]?.entries.find(({ name }) => name === setting)?.value || [])
  const [listener] = valuesOf(LISTENER_NAME)
  for (const endpoint of valuesOf(LISTENERS).flatMap((list) => list.split(','))) {
    const [, name, host] = /^(.+):\/\/(.*):\d+$/.exec(endpoint.trim()) ?? []
    if (host && name!.toUpperCase() === listener?.toUpperCase()) return hostOf({ host })
  }
  return null
}
