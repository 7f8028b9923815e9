/** The state that the components of a run share, and the names of the run's group and topics. */
import type { Client } from '@ottla/client'
import type { SimulatedCluster } from '../cluster.ts'
import type { Trial } from '../search/trial.ts'
import type { JobHistory } from './job-history.ts'
import type { QueuePlan } from './queue-plan.ts'

export const GROUP = 'workers'
export const JOBS = 'jobs'
/** A topic that is created or recreated during a run. */
export const EXTRA = 'extra'
/** A topic with delayed jobs at consecutive offsets. */
export const SCHEDULED = 'scheduled'
export const DEAD_LETTERS = 'dlq.workers'

export interface QueueContext {
  readonly cluster: SimulatedCluster
  readonly trial: Trial
  readonly plan: QueuePlan
  readonly history: JobHistory
  /** The client that producers and operators use. */
  readonly client: Client
  /**
   * Aborts when the load ends. After that, producers send no jobs, operators make no changes, and slow handlers return.
   */
  readonly draining: AbortSignal
  readonly anomalies: string[]
}

/** Sleeps for `ms`. Resolves with false as soon as the load ends. */
export async function pause({ cluster, draining }: QueueContext, ms: number): Promise<boolean> {
  await cluster.time.sleep(ms, { signal: draining }).catch(() => undefined)
  return !draining.aborted
}
