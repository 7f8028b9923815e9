/**
 * Checks that the cluster recovers under load. Some seconds after all faults have ended, each partition has a leader, all
 * replicas are in sync, and all reassignments have ended. Pure.
 */
import { isReassigned, type MetadataImage, type PartitionImage } from '@ottla/metadata'

/** The recovery deadline. It leaves ample time for sessions to expire, logs to open and followers to catch up. */
export const RECOVERY_MS_MAX = 12_000

export class Life {
  readonly #anomalies: string[]
  /** The start time of each current problem, keyed by the problem's description. */
  #lacks = new Map<string, number>()
  readonly #told = new Set<string>()

  constructor(anomalies: string[]) {
    this.#anomalies = anomalies
  }

  /** Whether the cluster is currently healthy. */
  get isWhole(): boolean {
    return this.#lacks.size === 0
  }

  /** Applies a new metadata image. */
  update({ topicsByName }: Pick<MetadataImage, 'topicsByName'>, nowMs: number): void {
    const lacks = [...topicsByName].flatMap(([topic, { partitions }]) => {
      return partitions.flatMap((partition) => lacksOf(partition).map((lack) => `${topic}-${partition.index} ${lack}`))
    })
    this.#lacks = new Map(lacks.map((lack) => [lack, this.#lacks.get(lack) ?? nowMs]))
  }

  /** `calmSinceMs` is the time at which the last fault ended, or null during a fault. */
  look(calmSinceMs: number | null, nowMs: number): void {
    if (calmSinceMs === null || nowMs - calmSinceMs <= RECOVERY_MS_MAX) return
    for (const [lack, sinceMs] of this.#lacks) {
      if (nowMs - sinceMs <= RECOVERY_MS_MAX || this.#told.has(lack)) continue
      this.#told.add(lack)
      this.#anomalies.push(`no recovery: ${lack}, ${RECOVERY_MS_MAX} ms after everything has healed`)
    }
  }
}

function lacksOf(partition: PartitionImage): string[] {
  const { leader, replicas, isr } = partition
  if (leader < 0) return ['has no leader']
  const late = replicas.filter((id) => !isr.includes(id)).map((id) => `is not in sync on broker ${id}`)
  return isReassigned(partition) ? [...late, 'is still being moved'] : late
}
