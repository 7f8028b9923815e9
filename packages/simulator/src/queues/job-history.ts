/** What producers and handlers have observed in a run, and when the cluster was disturbed. All times are simulated monotonic ms. Pure. */
import type { Place } from '../workloads/workload.ts'

export interface Job extends Place {
  /** The index in `JobHistory.jobs`, and the record's value. */
  readonly id: number
  readonly topicId: string
  /** The time of the send, unless the job is delayed. */
  readonly dueMs: number
  /** Whether the job is due only long after the run. */
  readonly isFar: boolean
  /** How many attempts throw before one succeeds. */
  readonly failures: number
  /** Whether the handler rejects the job instead of accepting it. */
  readonly isInvalid: boolean
  /** The duration of an attempt. Infinity: the handler hangs until the load ends. */
  readonly workMs: number
  /** Whether the job's transaction aborts. */
  readonly isAborted: boolean
  readonly attempts: Attempt[]
  /** Set when the producer receives the acknowledgement. Only then must the queue deliver the job. */
  stored: { readonly offset: number; readonly atMs: number } | null
}

/** One call of a handler. */
export interface Attempt {
  readonly worker: string
  /** The earliest time at which the worker can have acquired the record. */
  readonly heldSinceMs: number
  readonly startMs: number
  /** Infinity while the handler runs. */
  endMs: number
  outcome: 'running' | 'accepted' | 'released' | 'rejected' | 'killed'
}

export interface Period {
  readonly fromMs: number
  toMs: number
}

/** After an outage, clients and brokers need this long to reconnect and to complete their retries. */
export const RECOVERY_MS = 2_500
/** A worker sends an acknowledgement after its current fetch, which waits for up to 500 ms. */
const ACK_MS_MAX = 1_000

export class JobHistory {
  readonly jobs: Job[] = []
  /** The last time at which a handler has started or ended. */
  progressMs = 0
  /** In these periods locks, responses and acknowledgements may be lost. */
  readonly #outages: Period[] = []
  /** From the kill of each worker until its records are released at the latest. */
  readonly #kills = new Map<string, Period>()

  /** The caller sets `toMs` when the outage ends. */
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

  /** Whether an outage, or the recovery from it, overlaps this time. */
  isDisturbed(fromMs: number, toMs: number): boolean {
    return this.#outages.some((outage) => outage.fromMs <= toMs && fromMs <= outage.toMs + RECOVERY_MS)
  }

  hasKill(fromMs: number, toMs: number): boolean {
    return this.#kills.values().some((kill) => kill.fromMs <= toMs && fromMs <= kill.toMs)
  }

  /** Whether there is a reason why the broker may not have stored the outcome of the attempt. */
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

/** Formats a time as in the transcript. */
export function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(3)} s`
}
