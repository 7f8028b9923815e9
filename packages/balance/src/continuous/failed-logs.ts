/** Measures how long replicas have been offline on running brokers, as when a disk has failed. */
import { getOrInsert } from '@ottla/base'
import { type ClusterState, keyOf } from '../cluster-state.ts'

export interface FailedLogsNow {
  /** The brokers whose replica has been offline for the failure time, by the key of the partition. */
  readonly lost: ReadonlyMap<string, readonly number[]>
  /** The next replica that will count as lost. */
  readonly next: { readonly broker: number; readonly atMs: number } | null
}

export class FailedLogs {
  #sinceMs = new Map<string, number>()

  /** Starts all times again. */
  reset(): void {
    this.#sinceMs.clear()
  }

  /** No replica is ever lost if `failureMs` is undefined. */
  observe(
    { partitions }: ClusterState,
    { nowMs, failureMs }: { nowMs: number; failureMs: number | undefined },
  ): FailedLogsNow {
    const before = this.#sinceMs
    this.#sinceMs = new Map()
    const lost = new Map<string, number[]>()
    let next: FailedLogsNow['next'] = null
    for (const partition of partitions) {
      for (const broker of partition.offline ?? []) {
        const name = `${keyOf(partition)} ${broker}`
        const sinceMs = before.get(name) ?? nowMs
        this.#sinceMs.set(name, sinceMs)
        if (failureMs === undefined) continue
        const atMs = sinceMs + failureMs
        if (atMs <= nowMs) getOrInsert(lost, keyOf(partition), () => []).push(broker)
        else if (next === null || atMs < next.atMs) next = { broker, atMs }
      }
    }
    return { lost, next }
  }
}
