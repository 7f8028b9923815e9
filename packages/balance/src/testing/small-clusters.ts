/** Builds small clusters from a short notation, for tables of cases. */
import type { BalancedPartition, ClusterState } from '../cluster-state.ts'
import { Placement } from '../placement.ts'

/**
 * `brokers` has a digit for each running broker. Commas separate the rows, such as `3x 12 a 10GB 2MB/s moving`: three
 * partitions of the topic `a` on the brokers 1 and 2, each with 10 GB, of which consumers read 2 MB per second. Only the
 * replicas are required. By default, a partition has 1 GB, no traffic and a topic of its own.
 */
export function smallCluster(brokers: string, rows: string): ClusterState {
  const partitions: BalancedPartition[] = []
  for (const row of rows.split(',')) {
    const word = (pattern: RegExp) => row.split(' ').flatMap((text) => pattern.exec(text)?.[1] ?? [])[0]
    const replicas = Array.from(word(/^(\d+)$/)!, Number)
    for (let left = Number(word(/^(\d+)x$/) ?? 1); left > 0; left--)
      partitions.push({
        topic: word(/^([a-z])$/) ?? `t${partitions.length}`,
        partition: partitions.length,
        replicas,
        leader: replicas.find((id) => brokers.includes(`${id}`)) ?? -1,
        bytes: Math.round(1e9 * Number(word(/^(.+)GB$/) ?? 1)),
        traffic: { bytesIn: 0, bytesOut: 1e6 * Number(word(/^(.+)MB\/s$/) ?? 0), requests: 0 },
        isMoving: row.includes('moving'),
        isPinned: row.includes('pinned'),
      })
  }
  return { brokers: Array.from(brokers, (id) => ({ id: Number(id), rack: null })), partitions }
}

/** Returns the partitions that the step changes, each as its position and its new replicas: `0:21 3:13`. */
export function changesBy(step: (placement: Placement) => void, state: ClusterState): string {
  const placement = new Placement(state)
  step(placement)
  const changes = state.partitions.flatMap(({ replicas }, index) => {
    const planned = placement.replicasOf(index).join('')
    return planned === replicas.join('') ? [] : `${index}:${planned}`
  })
  return changes.join(' ')
}
