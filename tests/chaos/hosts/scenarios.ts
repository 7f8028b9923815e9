/** The fault scenarios for clusters on emulated hosts, and how soon producers must resume after each. */
import { systemTimers } from '@ottla/base/time'
import type { HostsFixture } from './hosts-fixture.ts'
import type { NetworkPartition } from './network-partitions.ts'

/** The default of `broker.session.timeout.ms`. */
export const SESSION_MS = 9_000
/** The number of partitions of each client's topic. */
export const PARTITIONS = 2
/** The expected duration of an etcd election: the election timeout, its random jitter, and the vote. */
const ETCD_ELECTION_MS = 3_000
const MARGIN_MS = 2_000
const KILL_MS_MAX = 3_000
const STOP_MS_MAX = 1_000
const FAILOVER_MS_MAX = SESSION_MS + MARGIN_MS
/** The additional role of the broker that leads the clients' partitions. */
export type VictimRole = 'neither' | 'controller' | 'controller and coordinator' | 'beside the leader of etcd'

export interface Scene {
  readonly cluster: HostsFixture
  /**
   * The broker that the fault targets. It leads a partition of each client's topic, and has the scenario's additional
   * role.
   */
  readonly victim: number
  readonly others: readonly number[]
}

export interface Scenario {
  readonly name: string
  readonly hosts?: 3 | 5
  readonly victim: VictimRole
  /** The maximum time that a producer may go without an acknowledgement. */
  readonly gapMsMax: number
  /**
   * Whether the leader stops responding while its connections stay open. Third-party clients detect this only through
   * their request timeout, so that timeout is added to their deadline. Ottla's client detects it earlier, by querying
   * other brokers.
   */
  readonly isUnresponsive?: true
  /** Whether producers resume only after the fault is healed. */
  readonly isMendedUnresumed?: true
  readonly strike: (scene: Scene) => Promise<void> | void
  /** The minimum duration of the fault. */
  readonly leftMs: number
  /** Heals the fault, so that all brokers are running and can reach each other. */
  readonly mend: (scene: Scene) => Promise<void> | void
}

export const SCENARIOS: readonly Scenario[] = [
  killed('kill -9 of the leader', 'neither'),
  killed('kill -9 of the leader and controller', 'controller'),
  killed('kill -9 of the leader, controller and coordinator', 'controller and coordinator'),
  {
    ...killed('kill -9 of the leader, its disk emptied', 'neither'),
    mend: ({ cluster, victim }) => cluster.brokers.restartEmptied(victim),
  },
  {
    name: 'clean stop of the leader',
    victim: 'controller',
    gapMsMax: STOP_MS_MAX,
    leftMs: 5_000,
    strike: async ({ cluster, victim }) => void (await cluster.brokers.broker(victim).stop()),
    mend: ({ cluster, victim }) => cluster.brokers.restart(victim),
  },
  {
    name: 'rolling restart of all brokers',
    victim: 'controller',
    gapMsMax: KILL_MS_MAX,
    leftMs: 1_000,
    strike: async ({ cluster }) => {
      for (const id of cluster.ids) {
        await cluster.brokers.broker(id).stop()
        await cluster.brokers.restart(id)
      }
    },
    mend: () => {},
  },
  paused('pause of the leader, shorter than a session', SESSION_MS / 3),
  paused('pause of the leader, longer than a session', 2 * SESSION_MS),
  partitioned('leader cut off from its peers', { from: 'peers' }),
  partitioned('leader cut off from etcd', { from: 'etcd' }),
  { ...partitioned('leader cut off from clients', { from: 'clients' }), ...unreachable() },
  unresponsiveLeader('leader cut off from everything', { from: 'everything' }),
  partitioned('leader hears no peers', { from: 'peers', direction: 'in' }),
  partitioned('peers do not hear the leader', { from: 'peers', direction: 'out' }),
  partitioned('leader hears no etcd', { from: 'etcd', direction: 'in' }),
  partitioned('etcd does not hear the leader', { from: 'etcd', direction: 'out' }),
  unresponsiveLeader('leader hears nobody', { from: 'everything', direction: 'in' }),
  unresponsiveLeader('nobody hears the leader', { from: 'everything', direction: 'out' }),
  {
    ...unresponsiveLeader('leader and leader of etcd cut off from everything', { from: 'everything' }),
    victim: 'beside the leader of etcd',
    gapMsMax: FAILOVER_MS_MAX + ETCD_ELECTION_MS + SESSION_MS,
    leftMs: 2 * SESSION_MS + 2 * ETCD_ELECTION_MS,
  },
  {
    name: 'kill -9 of the leader of etcd',
    victim: 'beside the leader of etcd',
    gapMsMax: KILL_MS_MAX,
    leftMs: 2 * SESSION_MS,
    strike: ({ cluster, victim }) => cluster.etcdOnHostOf(victim).kill(),
    mend: ({ cluster, victim }) => cluster.etcdOnHostOf(victim).restart(),
  },
  {
    name: 'all of etcd paused, longer than a session',
    // Followers continue to fetch from their leaders. When etcd recovers, brokers start new sessions.
    victim: 'neither',
    gapMsMax: KILL_MS_MAX,
    leftMs: 2 * SESSION_MS,
    strike: ({ cluster }) => {
      for (const member of cluster.etcd) member.pause()
    },
    mend: ({ cluster }) => {
      for (const member of cluster.etcd) member.resume()
    },
  },
  { ...killed('five hosts: kill -9 of the leader and controller', 'controller'), hosts: 5 },
  { ...unresponsiveLeader('five hosts: leader cut off from everything', { from: 'everything' }), hosts: 5 },
]

function killed(name: string, victim: VictimRole): Scenario {
  return {
    name,
    victim,
    gapMsMax: KILL_MS_MAX,
    leftMs: 6_000,
    strike: async ({ cluster, victim: id }) => void (await cluster.brokers.broker(id).kill()),
    mend: ({ cluster, victim: id }) => cluster.brokers.restart(id),
  }
}

function paused(name: string, pauseMs: number): Scenario {
  return {
    name,
    victim: 'neither',
    gapMsMax: FAILOVER_MS_MAX,
    isUnresponsive: true,
    leftMs: SESSION_MS,
    strike: async ({ cluster, victim }) => {
      cluster.brokers.broker(victim).signal('SIGSTOP')
      await systemTimers.sleep(pauseMs)
      cluster.brokers.broker(victim).signal('SIGCONT')
    },
    mend: () => {},
  }
}

function partitioned(name: string, partition: NetworkPartition): Scenario {
  return {
    name,
    victim: 'neither',
    gapMsMax: FAILOVER_MS_MAX,
    leftMs: FAILOVER_MS_MAX + MARGIN_MS,
    strike: ({ cluster, victim }) => cluster.isolate(victim, partition),
    mend: ({ cluster, victim }) => cluster.heal(victim),
  }
}

function unresponsiveLeader(name: string, partition: NetworkPartition): Scenario {
  return { ...partitioned(name, partition), isUnresponsive: true }
}

/**
 * The leader retains leadership, because the other brokers can still reach it. Producers resume when the partition
 * heals. The kernel then retransmits the in-flight requests, after a delay that does not exceed the duration of the
 * network partition.
 */
function unreachable(): Pick<Scenario, 'gapMsMax' | 'isUnresponsive' | 'isMendedUnresumed' | 'leftMs'> {
  return { isMendedUnresumed: true, gapMsMax: SESSION_MS + FAILOVER_MS_MAX, isUnresponsive: true, leftMs: SESSION_MS }
}
