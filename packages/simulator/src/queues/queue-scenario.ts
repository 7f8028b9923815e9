/** The `queues` scenario: a share group used as a job queue through the client library. queue-run.ts implements a run. */
import { SHARE_PROBES } from '@ottla/base/testing/internals.ts'
import type { Scenario } from '../search/scenario.ts'
import { runQueue } from './queue-run.ts'

export const QUEUE_SCENARIO: Scenario = {
  name: 'queues',
  summary: 'a share group as a job queue: rollouts of workers, slow and failing handlers, delays and dead letters',
  faultsMs: 6_000,
  expected: [
    ...SHARE_PROBES.states,
    ...SHARE_PROBES.branches,
    ...['job accepted', 'job released', 'job rejected', 'job killed', 'jobs committed', 'jobs aborted'],
    ...[
      'worker stopped',
      'worker killed',
      'job topic created',
      'job topic deleted',
      'job partition added',
      'dead-letter outage',
    ],
  ],
  knownFaults: [],
  run: runQueue,
}
