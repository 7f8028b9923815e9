/**
 * The `queues` scenario: a job queue, used either through share consumers (queue-run.ts) or through `kafka.queue`
 * (library/).
 */
import { SHARE_PROBES } from '@ottla/base/testing/internals.ts'
import type { Scenario } from '../search/scenario.ts'
import { runLibrary } from './library/library-run.ts'
import { runQueue } from './queue-run.ts'

export const QUEUE_SCENARIO: Scenario = {
  name: 'queues',
  summary: 'a job queue: rollouts of workers, failing handlers, delays, dead letters, ids, schedules and results',
  faultsMs: 6_000,
  expected: [
    ...SHARE_PROBES.states,
    ...SHARE_PROBES.branches,
    ...['job accepted', 'job released', 'job rejected', 'job killed', 'jobs committed', 'jobs aborted'],
    ...['attempt done', 'attempt failed', 'attempt interrupted', 'new id', 'duplicate id', 'queue paused'],
    ...[
      'worker stopped',
      'worker killed',
      'worker reset',
      'job topic created',
      'job topic deleted',
      'job partition added',
      'dead-letter outage',
    ],
  ],
  knownFaults: [],
  run: (trial) => (trial.has('library') ? runLibrary(trial) : runQueue(trial)),
}
