/**
 * Checks that the cluster recovers under load. Some seconds after all faults have ended, each partition has a leader,
 * all replicas are in sync, and all reassignments have ended. Pure.
 */
import { isReassigned, type MetadataImage, type PartitionImage } from '@ottla/metadata'

/** The recovery deadline. It leaves ample time for sessions to expire, logs to open and followers to catch up. */
export const RECOVERY_MS_MAX = 12_000

export class Liveness {
  readonly #anomalies: string[]
  /** The start time of each ongoing problem, keyed by the problem's description. */
  #problems = new Map<string, number>()
  readonly #reported = new Set<string>()

  constructor(anomalies: string[]) {
    this.#anomalies = anomalies
  }

  /** Whether the cluster is currently healthy. */
  get isWhole(): boolean {
    return this.#problems.size === 0
  }

  /** Applies a new metadata image. */
  update({ topicsByName }: Pick<MetadataImage, 'topicsByName'>, nowMs: number): void {
    const problems = [...topicsByName].flatMap(([topic, { partitions }]) => {
      return partitions.flatMap((partition) =>
        problemsOf(partition).map((problem) => `${topic}-${partition.index} ${problem}`),
      )
    })
    this.#problems = new Map(problems.map((problem) => [problem, this.#problems.get(problem) ?? nowMs]))
  }

  /**
   * Reports problems that have outlasted the recovery deadline. `calmSinceMs` is the time at which the last fault
   * ended, or null during a fault.
   */
  inspect(calmSinceMs: number | null, nowMs: number): void {
    if (calmSinceMs === null || nowMs - calmSinceMs <= RECOVERY_MS_MAX) return
    for (const [problem, sinceMs] of this.#problems) {
      if (nowMs - sinceMs <= RECOVERY_MS_MAX || this.#reported.has(problem)) continue
      this.#reported.add(problem)
      this.#anomalies.push(`no recovery: ${problem}, ${RECOVERY_MS_MAX} ms after everything has healed`)
    }
  }
}

function problemsOf(partition: PartitionImage): string[] {
  const { leader, replicas, isr } = partition
  if (leader < 0) return ['has no leader']
  const outOfSync = replicas.filter((id) => !isr.includes(id)).map((id) => `is not in sync on broker ${id}`)
  return isReassigned(partition) ? [...outOfSync, 'is still being moved'] : outOfSync
}
