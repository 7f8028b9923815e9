/** The packets that a partitioned host drops: packets to or from certain hosts or ports, in one or both directions. */
import type { DropRule, Host } from './hosts.ts'

export const BROKER_PORT = 9092
const ETCD_PORT = 2379

/** `everything` means the other hosts, the clients, and the other etcd members. */
export type PartitionedFrom = 'peers' | 'etcd' | 'clients' | 'everything'
export type PartitionDirection = 'both' | 'in' | 'out'

export interface NetworkPartition {
  readonly from: PartitionedFrom
  /** The direction, from the partitioned host's point of view. Default: both. */
  readonly direction?: PartitionDirection
}

export interface PartitionAddresses {
  readonly others: readonly Host[]
  readonly clientAddress: string
}

export function rulesOf({ from, direction = 'both' }: NetworkPartition, places: PartitionAddresses): DropRule[] {
  const [incoming, outgoing] = matchesOf(from, places)
  return [
    ...(direction === 'out' ? [] : incoming.map((match) => `-A INPUT ${match} -j DROP`)),
    ...(direction === 'in' ? [] : outgoing.map((match) => `-A OUTPUT ${match} -j DROP`)),
  ]
}

type Matches = readonly [incoming: readonly string[], outgoing: readonly string[]]

function matchesOf(from: PartitionedFrom, { others, clientAddress }: PartitionAddresses): Matches {
  switch (from) {
    case 'everything':
      return [['! -i lo'], ['! -o lo']]
    case 'clients':
      return [[`-s ${clientAddress}`], [`-d ${clientAddress}`]]
    case 'etcd':
      // Only the requests of this host's broker are dropped. The etcd member on this host still serves the other
      // brokers.
      return [[`-p tcp --sport ${ETCD_PORT}`], [`-p tcp --dport ${ETCD_PORT}`]]
    case 'peers': {
      const ports = ['--sport', '--dport'].map((side) => `-p tcp ${side} ${BROKER_PORT}`)
      const all = (side: string) => others.flatMap(({ address }) => ports.map((port) => `${side} ${address} ${port}`))
      return [all('-s'), all('-d')]
    }
  }
}
