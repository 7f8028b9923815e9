/** The decisions of a partition's replicas: its leader, its followers, its readers and its directories. */
import type { DecidingFile } from '../deciding-files.ts'

const PARTITION = 'packages/broker/src/partition'
const HANDLERS = 'packages/broker/src/handlers'

export const DECIDING_FILES: readonly DecidingFile[] = [
  { path: `${PARTITION}/leader/high-watermark.ts`, decides: ['acknowledged'], functions: ['advance', 'truncated'] },
  {
    path: `${PARTITION}/leader/leader-epoch-state.ts`,
    decides: ['acknowledged', 'elected', 'fenced', 'deleted'],
    functions: [
      'highWatermark',
      'countedEnd',
      'isUnderMinIsr',
      'observeFetch',
      'mayJoin',
      'proposeWithoutLagging',
      'followersConfirmSince',
      'lowWatermark',
    ],
  },
  {
    path: `${PARTITION}/leader/acknowledgements.ts`,
    decides: ['acknowledged'],
    functions: ['appended', 'duplicate', 'passed'],
    equivalent: [
      [
        '{ clock: this.#clock, timers: this.#timers } → {}',
        'Waiters for the write have no timeout, so their queue uses neither.',
      ],
      ['last !== undefined → true', 'A comparison with undefined is false, so the other operand decides.'],
      ['this.#firsts.length > 0 → true', 'A comparison with undefined is false, so the other operand decides.'],
      [
        'this.#firsts.length > 0 → this.#firsts.length >= 0',
        'A comparison with undefined is false, so the other operand decides.',
      ],
      ['timeoutMs === Infinity → false', 'The sum is Infinity too. The condition only saves a clock reading.'],
    ],
  },
  {
    path: `${PARTITION}/leader/isr-changes.ts`,
    decides: ['elected'],
    functions: ['propose'],
    equivalent: [
      ['\'REQUEST_TIMED_OUT\' → ""', 'The caller replaces every thrown error.'],
      ['{ cause: error } → {}', 'Only the name of this error is read.'],
    ],
  },
  {
    path: `${PARTITION}/leader/leader-appends.ts`,
    decides: ['acknowledged', 'fenced'],
    functions: ['append', 'appendMarker', 'forgottenTransaction', 'markerError'],
  },
  {
    path: `${PARTITION}/leader/transaction-guards.ts`,
    decides: ['fenced'],
    functions: ['check', 'take', 'begun', 'ended'],
  },
  { path: `${PARTITION}/leader/completeness.ts`, decides: ['truncated'], functions: ['update'] },
  {
    path: `${PARTITION}/leader/leadership-confirmations.ts`,
    decides: ['fenced'],
    functions: ['check', 'failAll'],
    equivalent: [
      ['count === 0 → false', 'Completing no waiter changes nothing.'],
      ['this.#timer?.cancel → this.#timer.cancel', 'A timer is set whenever there are waiters.'],
    ],
  },
  { path: `${PARTITION}/follower/lost-records.ts`, decides: ['truncated'], functions: ['lossOf', 'saveLostRecords'] },
  {
    path: `${PARTITION}/storage/disk-reserve.ts`,
    decides: ['acknowledged'],
    functions: ['admitProduced', 'admitReplicated', 'admitMoved', 'measure'],
    equivalent: [
      [
        'configured < 0 → configured <= 0',
        'With a setting of 0 the disk is not measured, so the comparison is not reached.',
      ],
      ['{ return { directory: this.#directo…ytes, reserveBytes: this.#bytes } } → {}', 'Only a log line differs.'],
      ['{ directory: this.#directory.path, …eBytes, reserveBytes: this.#bytes } → {}', 'Only a log line differs.'],
    ],
  },
  {
    path: `${PARTITION}/storage/leading-epochs.ts`,
    decides: ['fenced'],
    functions: ['mustWait', 'failedEpochOf', 'copiedEpochOf'],
  },
  { path: `${PARTITION}/storage/missing-directories.ts`, decides: ['truncated'], functions: ['mayHave'] },
  {
    path: `${PARTITION}/storage/removed-tombstones.ts`,
    decides: ['truncated'],
    functions: ['areMissedBy'],
    equivalent: [
      [
        'this.#cleanOffset === this.#endOffset → false',
        'Equal bounds stay equal on a leader, and then both give the same result. The condition saves a map.',
      ],
    ],
  },
  {
    path: `${PARTITION}/leader/leader-role.ts`,
    decides: ['acknowledged', 'elected', 'truncated', 'fenced'],
    functions: ['observeFollower', 'dropLaggingFollowers', 'needsReset', 'wasLeaderAt', 'isTrusted'],
  },
  {
    path: `${PARTITION}/follower/follower-role.ts`,
    decides: ['truncated', 'deleted', 'acknowledged'],
    functions: ['truncateToShared', 'resetTo', 'appendFetched', 'fetchPosition'],
  },
  {
    path: `${PARTITION}/storage/partition-directories.ts`,
    decides: ['deleted'],
    functions: ['scan', 'place', 'renameStrays', 'takeFutures', 'find', 'remove'],
  },
  {
    path: `${PARTITION}/storage/deleted-directories.ts`,
    decides: ['deleted'],
    functions: ['remove', 'vacate'],
    equivalent: [
      ['{ areLogsOpen: false } → {}', 'A missing value is false too.'],
      ['[...stillLeft] → []', 'The retry takes its directories from its second argument, which has the same ones.'],
      [
        'this.#leaving.get(pathOf(one)) === leaving → false',
        'A resolved promise stays in the map, and nobody waits for it.',
      ],
      ['this.#leaving.delete(pathOf(one)) → ;', 'A resolved promise stays in the map, and nobody waits for it.'],
    ],
  },
  {
    path: `${PARTITION}/partition.ts`,
    decides: ['fenced', 'acknowledged'],
    functions: ['checkLeaderEpoch', 'isLeader', 'appendError', 'checkSpace', 'update'],
  },
  { path: `${PARTITION}/partition-reads.ts`, decides: ['authorized'], functions: ['readableEnd', 'read', 'batchAt'] },
  {
    path: `${PARTITION}/log-start.ts`,
    decides: ['deleted'],
    functions: ['deletionTarget', 'rulesChanged', 'removeOldestSegment'],
    equivalent: [['\'tiered\' → ""', 'The three names are only compared with each other.']],
  },
  {
    path: `${HANDLERS}/fetch/partition-read.ts`,
    decides: ['authorized', 'fenced', 'truncated', 'acknowledged'],
    functions: ['find', 'check', 'resultWithoutRead', 'divergence', 'isOutOfRange', 'confirmSynced', 'isIdle'],
  },
  {
    path: `${HANDLERS}/fetch-session/session-partitions.ts`,
    decides: ['fenced', 'authorized'],
    functions: ['isSameRequest', 'isSameReader', 'caughtUpMs', 'sentAfterMs'],
    equivalent: [
      ['-1 → +1', 'A new partition is at no position of the list.'],
      ['false → true', 'The read, which precedes `markIdle`, resets `#hasChanged`.'],
      ['partition.position >= 0 → true', 'The list has no entry at −1.'],
      ['listed.length < this.#all.size → true', 'The condition only skips a loop that would find nothing to forget.'],
      [
        'listed.length < this.#all.size → listed.length <= this.#all.size',
        'The condition only skips a loop that would find nothing to forget.',
      ],
      ['due.length > 1 → true', 'Sorting fewer than two partitions changes nothing.'],
      ['due.length > 1 → due.length >= 1', 'Sorting fewer than two partitions changes nothing.'],
    ],
  },
]
