/**
 * The random choices for one run: the group's settings, the kinds of jobs, and the operations on workers and topics.
 */
import type { Trial } from '../search/trial.ts'

const SCHEDULED_JOBS = 200
/**
 * A job count that is large enough to split a state snapshot into two slices, if half of the jobs are due after the
 * run.
 */
const SLICED_JOBS = 1_200

export type QueuePlan = ReturnType<typeof queuePlan>

/**
 * Generates the random configuration of a run. `areSnapshotsSmall` is true if the run has lowered
 * `share.snapshot-runs-max`.
 */
export function queuePlan(trial: Trial, areSnapshotsSmall: boolean) {
  const workers = {
    count: trial.pick('workers:count', [1, 2, 3, 3, 4]),
    concurrency: trial.pick('workers:concurrency', [1, 1, 3, 20]),
    recordsMax: trial.pick('workers:records-max', [100, 100, 1, 3, 10]),
    backoffMs: trial.pick('workers:backoff', [0, 300]),
    pauseMsMax: trial.pick('workers:pause', [4_000, 1_000]),
    areRolledOut: trial.has('workers:rollouts'),
    areScaled: trial.has('workers:scaling', 4),
    areKilled: trial.has('workers:kills', 4),
  }
  const [jobs, handlers] = [jobsOf(trial, areSnapshotsSmall), handlersOf(trial)]
  return { jobs, handlers, topics: topicsOf(trial), workers, group: groupOf(trial) }
}

function groupOf(trial: Trial) {
  const hasDeadLetters = !trial.has('dead-letters:off', 4)
  const limit = trial.pick('group:delivery-limit', [5, 2, 3])
  return {
    // A group without dead letters has the default, because a limit that is set would drop jobs.
    deliveriesMax: hasDeadLetters ? limit : 5,
    lockMs: trial.pick('group:lock', [3_000, 5_000]),
    locksMax: trial.pick('group:record-locks', [2_000, 100]),
    startsAtLatest: trial.has('group:latest'),
    hasDeadLetters,
    deadLetterOutageMsMax: hasDeadLetters && trial.has('dead-letters:outages', 4) ? 20_000 : 0,
  }
}

function topicsOf(trial: Trial) {
  const isCreated = trial.has('topics:created', 5)
  const isRecreated = trial.has('topics:recreated', 5)
  return {
    partitions: trial.pick('topics:partitions', [1, 1, 1, 2, 3, 6]),
    isCreated,
    isRecreated,
    hasNewTopic: isCreated || isRecreated,
    gainsPartitions: trial.has('topics:partitions-added', 3),
    isTrimmed: trial.has('topics:records-deleted', 4),
    retentionMs: trial.has('topics:short-retention', 4) ? 4_000 : -1,
  }
}

function handlersOf(trial: Trial) {
  return {
    areSlow: trial.has('handlers:slow'),
    areLong: trial.has('handlers:long'),
    mayHang: trial.has('handlers:hanging', 3),
    mayFail: trial.has('handlers:failing'),
    hasPoison: trial.pick('handlers:poison', [false, true, true]),
  }
}

function jobsOf(trial: Trial, areSnapshotsSmall: boolean) {
  const scheduledCount = !trial.has('schedule', 4) ? 0 : areSnapshotsSmall ? SLICED_JOBS : SCHEDULED_JOBS
  const hasDelays = trial.has('delays')
  return {
    pauseMsMax: trial.pick('jobs:pause', [800, 300]),
    hasBacklogs: trial.pick('jobs:backlogs', [false, true, true]),
    hasBatches: scheduledCount > 0 || trial.pick('jobs:batches', [false, true, true]),
    hasTransactions: trial.has('jobs:transactions', 4),
    hasDelays,
    hasFarDelays: (hasDelays || scheduledCount > 0) && !trial.has('delays:near-only', 3),
    /** The number of delayed jobs that are sent to a separate topic. */
    scheduledCount,
  }
}
