/** Groups brokers by host, and adds up their figures. This module has no side effects. */
import type { BrokerSummary, HostSummary } from '../views.ts'

interface Found {
  /** The host of each registered broker, whether it is running or not. */
  readonly hostById: ReadonlyMap<number, string>
  /** The brokers that the cluster considers alive. */
  readonly brokers: readonly BrokerSummary[]
  /** The ids of those among them that do not respond. */
  readonly silent: readonly number[]
  readonly partitions: readonly { readonly replicas: readonly number[] }[]
}

/**
 * Returns the hosts in the order of their first broker, or none if no host has several brokers. A stopped broker
 * without replicas is omitted, because nothing depends on it.
 */
export function hostSummaries({ hostById, brokers, silent, partitions }: Found): HostSummary[] {
  const alive = new Map(brokers.map((broker) => [broker.id, broker]))
  const replicaCounts = new Map<number, number>()
  for (const { replicas } of partitions)
    for (const id of replicas) replicaCounts.set(id, (replicaCounts.get(id) ?? 0) + 1)
  const shown = [...hostById.keys()].filter((id) => alive.has(id) || replicaCounts.has(id)).toSorted((a, b) => a - b)
  const idsByHost = Map.groupBy(shown, (id) => hostById.get(id)!)
  if (idsByHost.size === shown.length) return []
  return Array.from(idsByHost, ([name, ids]) => {
    const own = ids.flatMap((id) => alive.get(id) ?? [])
    const sizes = own.flatMap(({ logBytes }) => logBytes ?? [])
    const shares = own.flatMap(({ utilization }) => utilization ?? [])
    const known = own.flatMap(({ traffic }) => traffic ?? [])
    const traffic = {
      bytesPerSecond: sum(known.map(({ bytesPerSecond }) => bytesPerSecond)),
      requestsPerSecond: sum(known.map(({ requestsPerSecond }) => requestsPerSecond)),
    }
    return {
      name,
      brokers: ids,
      down: ids.filter((id) => !alive.has(id) || silent.includes(id)),
      leaders: sum(own.map(({ leaders }) => leaders)),
      replicas: sum(ids.map((id) => replicaCounts.get(id) ?? 0)),
      logBytes: sizes.length === ids.length ? sum(sizes) : null,
      disks: own.flatMap(({ disks }) => disks),
      utilization: shares.length === 0 ? null : Math.max(...shares),
      ...(known.length > 0 && known.length === own.length && { traffic }),
    }
  })
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0)
}
