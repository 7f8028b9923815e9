/** The faults of share groups that are not fixed yet, each with the feature that exposes it. queue-plan.ts says what a run does without. */
import type { KnownFault } from '../search/scenario.ts'

export const EXPOSING = {
  stopsAtLastDelivery: 'workers:stop-at-last-delivery',
  delaysAtSpanBound: 'delays:at-span-bound',
  scheduleAboveSpanBound: 'schedule:above-span-bound',
  scheduleAboveStateSize: 'schedule:above-state-size',
  batchesAboveRecordsMax: 'batches:above-records-max',
  handlersOutliveLocks: 'handlers:outlive-lost-locks',
  newTopicsFromLatest: 'topics:new-with-latest',
  partitionsAddedInOutage: 'topics:partitions-added-in-outage',
  longDeadLetterOutages: 'dead-letters:long-outage',
  shortRetention: 'retention:shorter-than-wait',
  libraryLag: 'lag:from-library',
} as const

export const KNOWN_QUEUE_FAULTS: readonly KnownFault[] = [
  {
    name: 'graceful-stop-uses-deliveries',
    summary:
      'A graceful stop uses up a delivery of each prefetched job, so jobs are archived that handlers have not seen',
    features: [EXPOSING.stopsAtLastDelivery],
    anomaly: /^(unseen deliveries|lost):/,
  },
  {
    name: 'delayed-job-stalls-partition',
    summary:
      'Finished jobs after a delayed one count against the bound on spans, so the partition stalls until it is due',
    features: [EXPOSING.delaysAtSpanBound],
    anomaly: /^(stalled|late):/,
  },
  {
    name: 'unordered-delays-come-late',
    summary: 'Delayed jobs that come due in random order exceed the bound on spans, and then come late',
    features: [EXPOSING.scheduleAboveSpanBound],
    anomaly: /^(stalled|late):/,
  },
  {
    name: 'share-state-outgrows-record',
    summary: 'The state of a share partition outgrows its record, and no acknowledgement is stored any more',
    features: [EXPOSING.scheduleAboveStateSize],
    anomaly: /^state not stored:/,
  },
  {
    name: 'records-max-is-no-limit',
    summary: 'A worker acquires whole batches whatever its recordsMax, so jobs wait while other workers are free',
    features: [EXPOSING.batchesAboveRecordsMax],
    anomaly: /^late:/,
  },
  {
    name: 'lost-lock-fails-other-renewals',
    summary:
      'A worker keeps renewing a lost lock, which fails its other renewals and acknowledgements, so healthy jobs run twice',
    features: [EXPOSING.handlersOutliveLocks],
    anomaly: /^(twice at once|redelivered):/,
  },
  {
    name: 'new-topic-skips-jobs',
    summary:
      'A topic that is younger than the group is read from its end, unless this coordinator saw its creation with a subscriber',
    features: [EXPOSING.newTopicsFromLatest],
    anomaly: /^lost:/,
  },
  {
    name: 'added-partition-skips-jobs',
    summary:
      'An added partition is read from its end if the group coordinator fails over while it initializes the partition',
    features: [EXPOSING.partitionsAddedInOutage],
    anomaly: /^lost:/,
  },
  {
    name: 'dead-letter-lost',
    summary: 'A job is archived without a dead letter if their topic is unavailable for 12 seconds',
    features: [EXPOSING.longDeadLetterOutages],
    anomaly: /^no dead letter:/,
  },
  {
    name: 'retention-drops-jobs',
    summary: 'Retention deletes unfinished jobs without a dead letter',
    features: [EXPOSING.shortRetention],
    anomaly: /^expired:/,
  },
  {
    name: 'lag-misses-unconfirmed-write',
    summary:
      'Jobs that were finished by a write without a reply stay in the lag until the next write of their partition',
    features: ['buggify:share.write-reply-lost'],
    anomaly: /^stalled: .* and 0 due ones/,
  },
  {
    name: 'library-lag-counts-finished-jobs',
    summary: 'listGroupOffsets counts the finished jobs after an unfinished one as lag',
    features: [EXPOSING.libraryLag],
    anomaly: /^wrong library lag:/,
  },
]
