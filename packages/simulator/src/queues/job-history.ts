/**
 * The history of a run: the observations of producers and handlers, and the cluster's outages. All times are simulated
 * monotonic ms. Pure.
 */
import type { TopicPartition } from '../workloads/workload.ts'

export interface Job extends TopicPartition {
  /** The job's index in `JobHistory.jobs`. It is also the value of the job's record. */
  readonly id: number
  readonly topicId: string
  /** The time at which the job is due. For a job without a delay, this is the time at which it was sent. */
  readonly dueMs: number
  /** Whether the job's due time is long after the end of the run. */
  readonly isFar: boolean
  /** The number of attempts that fail before the first success. */
  readonly failures: number
  /** Whether the handler rejects the job instead of accepting it. */
  readonly isInvalid: boolean
  /** The duration of an attempt. Infinity means that the handler hangs until the load ends. */
  readonly workMs: number
  /** Whether the job's transaction aborts. */
  readonly isAborted: boolean
  readonly attempts: Attempt[]
  /** Set when the producer receives the acknowledgement. Only acknowledged jobs are required to be delivered. */
  stored: { readonly offset: number; readonly atMs: number } | null
}

/** One call of a handler. */
export interface Attempt {
  readonly worker: string
  /** The earliest time at which the worker could have acquired the record. */
  readonly heldSinceMs: number
  readonly startMs: number
  /** The time at which the handler returned, or Infinity while it is running. */
  endMs: number
  /** A job that fails while its worker stops is `handed back`, which uses no delivery. */
  outcome: 'running' | 'accepted' | 'released' | 'handed back' | 'rejected' | 'killed'
}

export interface Period {
  readonly fromMs: number
  toMs: number
}

/** After an outage, clients and brokers need this long to reconnect and to complete their retries. */
export const RECOVERY_MS = 2_500
/**
 * The maximum acknowledgement delay. A worker acknowledges only after its current fetch, which waits for up to 500 ms.
 */
const ACK_MS_MAX = 1_000

export class JobHistory {
  readonly jobs: Job[] = []
  /** The last time at which any handler started or ended. */
  progressMs = 0
  /** The periods in which locks, responses and acknowledgements may be lost. */
  readonly #outages: Period[] = []
  /** For each killed worker, the period from the kill to the latest time at which its records are released. */
  readonly #kills = new Map<string, Period>()

  /** Records the start of an outage. The caller sets `toMs` of the result when the outage ends. */
  beginOutage(fromMs: number): Period {
    const outage = { fromMs, toMs: Infinity }
    this.#outages.push(outage)
    return outage
  }

  addKill(worker: string, period: Period): void {
    this.#kills.set(worker, period)
  }

  get hasOpenOutage(): boolean {
    return this.#outages.some(({ toMs }) => toMs === Infinity)
  }

  /** Whether the given period overlaps an outage or the recovery from one. */
  isDisturbed(fromMs: number, toMs: number): boolean {
    return this.#outages.some((outage) => outage.fromMs <= toMs && fromMs <= outage.toMs + RECOVERY_MS)
  }

  hasKill(fromMs: number, toMs: number): boolean {
    return this.#kills.values().some((kill) => kill.fromMs <= toMs && fromMs <= kill.toMs)
  }

  /** Whether an outage or a kill may have prevented the broker from storing the outcome of the attempt. */
  mayBeUnacknowledged({ worker, heldSinceMs, endMs }: Attempt): boolean {
    const killedMs = this.#kills.get(worker)?.fromMs ?? Infinity
    return killedMs <= endMs + ACK_MS_MAX || this.isDisturbed(heldSinceMs, endMs + ACK_MS_MAX)
  }
}

export function hasOutcome({ attempts }: Job, outcome: Attempt['outcome']): boolean {
  return attempts.some((attempt) => attempt.outcome === outcome)
}

export function jobName({ id, topic, partition, stored }: Job): string {
  return `job ${id} (${topic}-${partition}${stored === null ? '' : ` offset ${stored.offset}`})`
}

/** Formats a time in seconds, as in the run's transcript. */
export function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(3)} s`
}
