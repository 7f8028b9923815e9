/** The choices of one run: the group's settings, the kinds of jobs, and what happens to workers and topics. */
import type { Trial } from '../search/trial.ts'
import { EXPOSING } from './known-faults.ts'

/** A bound on spans up to this value is scaled down for the run. The load is then scaled to match. */
const SCALED_SPANS_MAX = 1_000
/** No partition of a run has as many jobs. */
const UNLIMITED_RECORDS = 2_000
const SCHEDULED_JOBS = 200

export type QueuePlan = ReturnType<typeof queuePlan>

/** `spansMax` is the value of the knob `share.spans-max`. */
export function queuePlan(trial: Trial, spansMax = Infinity) {
  const scaledSpansMax = spansMax <= SCALED_SPANS_MAX ? spansMax : null
  const jobs = jobsOf(trial, scaledSpansMax)
  const handlers = handlersOf(trial, scaledSpansMax)
  const topics = topicsOf(trial)
  const isSlow = handlers.areSlow || handlers.areLong || handlers.mayHang
  const exceedsRecordsMax = !jobs.hasBatches || !isSlow || trial.has(EXPOSING.batchesAboveRecordsMax, 1)
  const workers = {
    count: trial.pick('workers:count', [1, 2, 3, 3, 4]),
    concurrency: trial.pick('workers:concurrency', [1, 1, 3, 20]),
    recordsMax: exceedsRecordsMax ? trial.pick('workers:records-max', [100, 1, 1, 3, 10]) : UNLIMITED_RECORDS,
    pauseMsMax: trial.pick('workers:pause', [4_000, 1_000]),
    areRolledOut: trial.has('workers:rollouts'),
    areScaled: trial.has('workers:scaling', 4),
    areKilled: trial.has('workers:kills', 4),
    stopAtLastDelivery: trial.has(EXPOSING.stopsAtLastDelivery, 1),
    // The locks of a lost host keep jobs unfinished for long, as a delay does.
    loseHosts: scaledSpansMax === null || trial.has(EXPOSING.delaysAtSpanBound),
  }
  return { jobs, handlers, topics, workers, group: groupOf(trial, topics.hasNewTopic) }
}

function groupOf(trial: Trial, hasNewTopic: boolean) {
  const hasDeadLetters = !trial.has('dead-letters:off', 4)
  const hasOutages = hasDeadLetters && trial.has('dead-letters:outages', 3)
  const startsAtLatest = trial.has('group:latest') && (!hasNewTopic || trial.has(EXPOSING.newTopicsFromLatest, 1))
  return {
    deliveriesMax: trial.pick('group:delivery-limit', [5, 2, 3]),
    lockMs: trial.pick('group:lock', [3_000, 5_000]),
    locksMax: trial.pick('group:record-locks', [2_000, 100]),
    startsAtLatest,
    gainsPartitionsInOutage: !startsAtLatest || trial.has(EXPOSING.partitionsAddedInOutage, 1),
    hasDeadLetters,
    deadLetterOutageMsMax: !hasOutages ? 0 : trial.has(EXPOSING.longDeadLetterOutages, 1) ? 30_000 : 3_000,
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
    retentionMs: trial.has(EXPOSING.shortRetention, 3) ? 4_000 : -1,
  }
}

/** With a scaled bound, any job that is unfinished for long has the effect of a delayed one. So handlers are fast then. */
function handlersOf(trial: Trial, scaledSpansMax: number | null) {
  const mayBeSlow = scaledSpansMax === null
  return {
    areSlow: mayBeSlow && trial.has('handlers:slow'),
    areLong: mayBeSlow && trial.has('handlers:long'),
    mayHang: mayBeSlow && trial.has('handlers:hanging', 3),
    mayFail: trial.has('handlers:failing'),
    hasPoison: trial.pick('handlers:poison', [false, true, true]),
    outliveLocks: trial.has(EXPOSING.handlersOutliveLocks, 1),
  }
}

function jobsOf(trial: Trial, scaledSpansMax: number | null) {
  const schedule = scheduleOf(trial, scaledSpansMax)
  const hasDelays =
    schedule.count === 0 && (scaledSpansMax === null ? trial.has('delays') : trial.has(EXPOSING.delaysAtSpanBound))
  return {
    pauseMsMax: trial.pick('jobs:pause', [800, 300]),
    hasBacklogs: trial.pick('jobs:backlogs', [false, true, true]),
    hasBatches: schedule.count > 0 || trial.pick('jobs:batches', [false, true, true]),
    hasTransactions: trial.has('jobs:transactions', 4),
    /** The manual allows half as many single delayed jobs in a partition as there are spans. */
    delayedMax: hasDelays ? (scaledSpansMax ?? Infinity) / 4 : 0,
    hasFarDelays: (hasDelays || schedule.count > 0) && !trial.has('delays:near-only', 3),
    schedule,
  }
}

/** Delayed jobs in a topic of their own, where the manual allows "millions". In production, 30,000 spans have a record of 1 MB. */
function scheduleOf(trial: Trial, scaledSpansMax: number | null): { count: number; stateBytesMax: number | null } {
  if (scaledSpansMax === null) return { count: trial.has('schedule', 6) ? SCHEDULED_JOBS : 0, stateBytesMax: null }
  if (trial.has(EXPOSING.scheduleAboveStateSize, 1)) {
    return { count: 40 * scaledSpansMax, stateBytesMax: 35 * scaledSpansMax }
  }
  return { count: trial.has(EXPOSING.scheduleAboveSpanBound, 1) ? 6 * scaledSpansMax : 0, stateBytesMax: null }
}
