/** The plan of a run with `kafka.queue`, and what its processes observe. All times are simulated monotonic ms. */
import type { Priority } from '@ottla/client/queue'
import type { Trial } from '../../search/trial.ts'
import { JobHistory, type Period } from '../job-history.ts'

export const QUEUE = 'mails'
export const SLOT_MS = 700
export const LOCK_MS = 5_000
/** The job whose first attempt outlasts its lock, because its worker is cut off. */
export const CUT_OFF_JOB = 'long-cut-off'
/** The job that is due after the run. */
export const FAR_JOB = 'far'
export const POSTPONE_MS = 1_500
export const RATE_LIMIT = { max: 10, perMs: 1_000 }

/** How long a worker may take to notice a reset, and to reconnect. */
const RECONNECT_MS = 2_000

export type LibraryPlan = ReturnType<typeof libraryPlan>

export function libraryPlan(trial: Trial) {
  const hasManyAttempts = trial.has('library:many-attempts')
  // The checks of ids and slots read all jobs that were ever added.
  const hasShortRetention = trial.has('library:short-retention', 4)
  return {
    hasShortRetention,
    workers: trial.pick('library:workers', [2, 1, 3]),
    concurrency: trial.pick('library:concurrency', [1, 3]),
    /** Twelve attempts exceed the broker's limit of deliveries. */
    attempts: hasManyAttempts ? 12 : 3,
    backoffMs: hasManyAttempts ? 200 : 2_000,
    hasIds: !hasShortRetention && trial.has('library:ids'),
    hasSchedule: !hasShortRetention && trial.has('library:schedule'),
    hasResults: trial.has('library:results'),
    hasResultOutages: trial.has('library:result-outages', 3),
    hasPriorities: trial.has('library:priorities'),
    hasPauses: trial.has('library:pauses'),
    hasRateLimit: trial.has('library:rate-limit', 3),
    hasRollouts: trial.pick('library:rollouts', [false, true, true]),
    hasKills: trial.has('library:kills', 4),
    hasLostLocks: trial.has('library:lost-locks', 3),
    hasResets: trial.has('library:resets'),
    hasScripts: trial.has('library:scripts'),
    /** Whether long jobs keep arriving, so that most rollouts and outages interrupt one. */
    hasLongJobs: trial.has('library:long-jobs'),
    /** Whether some jobs postpone themselves, and bursts of jobs meet an error that is no attempt. */
    hasWaitingJobs: trial.has('library:waiting-jobs'),
    /** Of a second schedule, which is stopped from time to time. Null if there is none. */
    catchUpMs: hasShortRetention ? null : trial.pick('library:catch-up', [null, null, 0, 1_500]),
  }
}

/**
 * The value of a job. A `long` job takes longer than a rollout waits for it, until the load ends. A `deferring`
 * job is postponed before and after its first attempt fails. A `blocked` job meets a transient error in its first runs.
 */
export interface Task {
  readonly name: string
  readonly kind: 'good' | 'flaky' | 'failing' | 'hopeless' | 'long' | 'deferring' | 'blocked'
}

export interface Added extends Task {
  readonly priority: Priority
  /** When `add` resolved. */
  readonly atMs: number
  /** What `queue.result` has returned, if it was called. */
  result?: 'pending' | 'dead' | { readonly value: unknown }
}

export interface Run extends Task {
  readonly worker: string
  readonly workerSinceMs: number
  readonly topic: string
  readonly attempt: number
  readonly startMs: number
  endMs: number
  outcome: 'running' | 'done' | 'failed' | 'interrupted' | 'postponed' | 'blocked'
}

/** A time in which no process ran the second schedule. It began again between `startMs` and `startedMs`. */
export interface Gap {
  readonly stoppedMs: number
  readonly startMs: number
  readonly startedMs: number
}

export class LibraryHistory {
  /** The outages and kills. */
  readonly faults = new JobHistory()
  readonly added: Added[] = []
  readonly runs: Run[] = []
  /** Each period lasts from when `pause` resolved until `resume` was called. */
  readonly pauses: Period[] = []
  readonly gaps: Gap[] = []
  /** When the connections of a worker were reset. That is no fault: it may delay work, but must not repeat any. */
  readonly resetsMs: number[] = []
  /** When each worker began to stop gracefully. */
  readonly stopsMs = new Map<string, number>()
  /** The first offset of FAR_JOB, if it was added. */
  farOffset: number | null = null

  /** Whether a worker may have been reconnecting in this period. */
  hasReset(fromMs: number, toMs: number): boolean {
    return this.resetsMs.some((atMs) => fromMs - RECONNECT_MS < atMs && atMs < toMs)
  }

  /** Whether a fault in this period may have lost a lock or an acknowledgement, or left a transaction open. */
  isDisturbed(fromMs: number, toMs: number): boolean {
    return this.faults.isDisturbed(fromMs, toMs) || this.faults.hasKill(fromMs, toMs)
  }
}
