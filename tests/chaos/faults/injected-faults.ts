/** The faults injected into the cluster, its clients and the network between them. */

import type { Random } from '@ottla/base'
import { systemTimers } from '@ottla/base/time'
import { alterPartitionReassignments } from '@ottla/client/admin'
import { PARTITIONS, TOPIC, type Workload } from './applications.ts'
import type { FaultyCluster } from './clusters.ts'

export interface Scene {
  readonly cluster: FaultyCluster
  readonly random: Random
  readonly workload: Workload
}

interface Fault {
  readonly name: string
  readonly act: (scene: Scene) => Promise<void>
}

/** The pause lasts longer than the broker session timeout, so that leadership moves. */
const STOPPED_MS = 12_000
const STOPPED_SHORTLY_MS = 2_000
const UNSTEADY_MS = 5_000
const MEMBERS_MAX = 4

export const FAULTS: readonly Fault[] = [
  {
    name: 'a broker is killed',
    act: async ({ cluster, random }) => await cluster.kill(oneOf(cluster.killableIds, random)),
  },
  { name: 'a broker stands still', act: async (scene) => await standStill(scene, STOPPED_MS) },
  { name: 'a broker stands still for a moment', act: async (scene) => await standStill(scene, STOPPED_SHORTLY_MS) },
  { name: 'partitions move', act: movePartitions },
  {
    name: 'connections are cut',
    act: async ({ workload }) => {
      for (const network of workload.networks) network.dropOneIn = 30
      await systemTimers.sleep(UNSTEADY_MS)
      for (const network of workload.networks) network.heal()
    },
  },
  {
    name: 'connections are slow',
    act: async ({ workload, random }) => {
      for (const network of workload.networks) network.delayMs = random.below(300)
      await systemTimers.sleep(UNSTEADY_MS)
      for (const network of workload.networks) network.heal()
    },
  },
  {
    name: 'a member joins or leaves',
    act: async ({ workload, random }) => {
      const joins = workload.size < 2 || (workload.size < MEMBERS_MAX && random.below(2) === 0)
      await (joins ? workload.join() : workload.leave())
    },
  },
]

async function standStill({ cluster, random }: Scene, forMs: number): Promise<void> {
  const id = oneOf(cluster.brokerIds, random)
  cluster.signal(id, 'SIGSTOP')
  await systemTimers.sleep(forMs)
  cluster.signal(id, 'SIGCONT')
}

/** Reorders the replicas of each partition, so that leadership moves. One partition temporarily loses a replica. */
async function movePartitions({ cluster, random, workload }: Scene): Promise<void> {
  const ids = cluster.brokerIds
  const moves = Array.from({ length: PARTITIONS }, (_, partition) => {
    const first = random.below(ids.length)
    const replicas = [...ids.slice(first), ...ids.slice(0, first)]
    return { topic: TOPIC, partition, replicas: partition === 0 ? replicas.slice(0, 2) : replicas }
  })
  // A broker may be down, in which case the reassignment is rejected or waits.
  await alterPartitionReassignments(workload.client, moves, { timeoutMs: 10_000 }).catch(() => {})
}

function oneOf<T>(all: readonly T[], random: Random): T {
  return all[random.below(all.length)]!
}
