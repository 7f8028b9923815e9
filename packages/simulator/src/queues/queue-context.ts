/** What the parts of a run share, and the names of its group and topics. */
import type { Client } from '@ottla/client'
import type { SimulatedCluster } from '../cluster.ts'
import type { Trial } from '../search/trial.ts'
import type { JobHistory } from './job-history.ts'
import type { QueuePlan } from './queue-plan.ts'

export const GROUP = 'workers'
export const JOBS = 'jobs'
/** Is created or recreated during a run. */
export const EXTRA = 'extra'
/** Has delayed jobs at consecutive offsets. */
export const SCHEDULED = 'scheduled'
export const DEAD_LETTERS = 'dlq.workers'

export interface QueueContext {
  readonly cluster: SimulatedCluster
  readonly trial: Trial
  readonly plan: QueuePlan
  readonly history: JobHistory
  /** Used by producers and operators. */
  readonly client: Client
  /** Aborts when the load ends: no jobs are sent, nothing is changed, and slow handlers return. */
  readonly draining: AbortSignal
  readonly anomalies: string[]
}

/** Resolves with false, at once, if the load ends. */
export async function pause({ cluster, draining }: QueueContext, ms: number): Promise<boolean> {
  await cluster.time.sleep(ms, { signal: draining }).catch(() => undefined)
  return !draining.aborted
}
