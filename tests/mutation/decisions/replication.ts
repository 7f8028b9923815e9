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
    equivalent: [
      ['syncedOffset < end → syncedOffset <= end', 'An equal offset leaves the minimum unchanged.'],
      ['ids.length === 0 → false', 'A new empty map acts like the shared one.'],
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
    functions: ['append', 'checkSpace', 'appendMarker', 'forgottenTransaction', 'markerError'],
    equivalent: [
      ['producerId >= 0 → true', 'A batch without a producer id has no transaction and no rejected predecessor.'],
      ['producerId >= 0 → true', 'A batch without a producer id has no transaction and no rejected predecessor.'],
      [
        'request.guard !== undefined → true',
        'A batch without a guard gets here only within its own open transaction, or if none is open.',
      ],
      [
        "ended?.kind === 'rejected' → false",
        'This marker is rejected only if the log has failed, and then the batch gets the same error.',
      ],
      [
        '\'rejected\' → ""',
        'This marker is rejected only if the log has failed, and then the batch gets the same error.',
      ],
      ['baseOffset === this.#leader.epochStartOffset → true', 'Only a probe depends on it.'],
      ['baseOffset === this.#leader.epochStartOffset → false', 'Only a probe depends on it.'],
      [
        'baseOffset === this.#leader.epochStartOffset → baseOffset !== this.#leader.epochStartOffset',
        'Only a probe depends on it.',
      ],
      ['\'valid\' → ""', 'Nothing reads the kind of this batch.'],
      ['\'abort\' → ""', 'Every outcome other than a commit is written as an abort.'],
    ],
  },
  {
    path: `${PARTITION}/leader/transaction-guards.ts`,
    decides: ['fenced'],
    functions: ['check', 'take', 'begun', 'ended'],
  },
  { path: `${PARTITION}/remote/completeness.ts`, decides: ['truncated'], functions: ['update'] },
  {
    path: `${PARTITION}/leader/leadership-confirmations.ts`,
    decides: ['fenced'],
    functions: ['check', 'failAll'],
    equivalent: [
      ['count === 0 → false', 'Completing no waiter changes nothing.'],
      ['this.#timer?.cancel → this.#timer.cancel', 'A timer is set whenever there are waiters.'],
    ],
  },
  { path: `${PARTITION}/leader/rejected-batches.ts`, decides: ['fenced'], functions: ['add', 'admit'] },
  {
    path: `${PARTITION}/partition-transactions.ts`,
    decides: ['fenced', 'acknowledged'],
    functions: ['isOpen', 'guard', 'marking', 'end', 'whenAcknowledged'],
  },
  {
    path: `${PARTITION}/follower/fetch-outcome.ts`,
    decides: ['truncated', 'deleted', 'fenced'],
    functions: ['fetchOutcome', 'isNewTieredReplica', 'leaderRange'],
  },
  {
    path: `${PARTITION}/follower/followed-set.ts`,
    decides: ['acknowledged'],
    functions: ['prepareFetch', 'setState', 'add'],
    equivalent: [
      [
        'followed === undefined → false',
        'A partition that is not followed is in none of the sets, and is already left out of the session.',
      ],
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
    functions: ['awaitsBump', 'isBelowCopied', 'failedEpochOf', 'copiedEpochOf'],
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
    equivalent: [
      [
        'next <= this.#highWatermark.offset || !this.#term.isAnyOutOfSync → false',
        'Without the shortcut the high watermark is the same, and at most a needless recheck is scheduled.',
      ],
      [
        'next <= this.#highWatermark.offset || !this.#term.isAnyOutOfSync → next <= this.#highWatermark.offset && !this.#term.isAnyOutOfSync',
        'Without the shortcut the high watermark is the same, and at most a needless recheck is scheduled.',
      ],
      [
        'next <= this.#highWatermark.offset → false',
        'Without the shortcut the high watermark is the same, and at most a needless recheck is scheduled.',
      ],
      [
        'next <= this.#highWatermark.offset → next < this.#highWatermark.offset',
        'Without the shortcut the high watermark is the same, and at most a needless recheck is scheduled.',
      ],
      ['isSameTerm() → true', '`advance` uses only the current leader epoch, so a needless call commits nothing more.'],
    ],
  },
  {
    path: `${PARTITION}/follower/follower-role.ts`,
    decides: ['truncated', 'deleted', 'acknowledged'],
    functions: ['truncateToShared', 'resetTo', 'appendFetched', 'fetchPosition'],
    equivalent: [
      ['fetchOffset > 0 → true', 'Offset −1 has no epoch either.'],
      ['fetchOffset > 0 → fetchOffset >= 0', 'Offset −1 has no epoch either.'],
      [
        'firstOpenOffset < fetchOffset → firstOpenOffset <= fetchOffset',
        'A transaction begins with a record, which is below the log end offset.',
      ],
      ['records.length > 0 → true', 'Only a probe depends on it.'],
      ['records.length > 0 → false', 'Only a probe depends on it.'],
      ['records.length > 0 → records.length >= 0', 'Only a probe depends on it.'],
      ['records.length > 0 → records.length <= 0', 'Only a probe depends on it.'],
      ['pendingHistory !== null → true', 'Without a download, nothing was awaited since the caller checked the role.'],
      ['saving !== null → true', 'The role is checked after the needless `await`.'],
      ['target > 0 → true', 'A reset to offset 0 and a truncation to offset 0 leave the same empty log.'],
      ['target > 0 → target >= 0', 'A reset to offset 0 and a truncation to offset 0 leave the same empty log.'],
      [
        'at < buffer.length → at <= buffer.length',
        'The end of the buffer counts as an incomplete batch, which ends the loop too.',
      ],
    ],
  },
  {
    path: `${PARTITION}/storage/partition-directories.ts`,
    decides: ['deleted'],
    functions: ['scan', 'place', 'renameStrays', 'takeFutures', 'find', 'remove'],
    equivalent: [
      ['deleted !== undefined → true', 'No partition directory is named "undefined".'],
      ['{ partition, renamedTo } → {}', 'Only a log line differs.'],
      ['{ partition: name, renamedTo } → {}', 'Only a log line differs.'],
      ['directory === undefined → false', 'Without a directory there is no summary, so the next operand decides.'],
      [
        'this.#chosen.delete(name) → ;',
        'In `#named`: `remove` has already uncounted the name, and `place` clears the entry before it counts it again.',
      ],
    ],
  },
  {
    path: `${PARTITION}/storage/stray-rules.ts`,
    decides: ['deleted'],
    functions: ['lineageOf', 'reasonOf', 'isObsolete'],
  },
  {
    path: `${PARTITION}/storage/deleted-directories.ts`,
    decides: ['deleted'],
    functions: ['areStrays', 'remove', 'vacate'],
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
    tests: ['partition.test.ts', 'partition.acks.test.ts'],
    decides: ['fenced', 'acknowledged'],
    functions: ['checkLeaderEpoch', 'isLeader', 'appendError', 'update'],
    equivalent: [
      ['claimed < this.#image.leaderEpoch → claimed <= this.#image.leaderEpoch', 'An equal epoch has returned before.'],
      ['{ isExact: false } → {}', 'A missing value is false too.'],
    ],
  },
  {
    path: `${PARTITION}/remote/manifest-recovery.ts`,
    tests: ['../partition.test.ts'],
    decides: ['fenced', 'acknowledged'],
    functions: ['isActive', 'blocksRequest', 'rulesChanged', 'commitUploaded'],
  },
  {
    path: `${PARTITION}/opening-rules.ts`,
    decides: ['truncated', 'elected', 'fenced'],
    functions: [
      'isLogLost',
      'mayReplaceLost',
      'lacksAllSegments',
      'lostStartOf',
      'recoveryOffsetsOf',
      'requiredOffsetOf',
      'missingRecordsOf',
      'gapOutcome',
      'stoppedEpochOf',
    ],
  },
  {
    path: `${PARTITION}/partition-reads.ts`,
    decides: ['authorized'],
    functions: ['readableEnd', 'read', 'lend', 'batchAt'],
    tests: ['partition-reads.test.ts', '../handlers/fetch/fetch-ranges.test.ts'],
  },
  {
    path: `${PARTITION}/log-start.ts`,
    decides: ['deleted'],
    functions: ['deletionTarget', 'removeOldestSegment'],
  },
  {
    path: `${PARTITION}/remote/tiering.ts`,
    tests: ['../log-start.test.ts', '../partition.test.ts'],
    decides: ['deleted'],
    functions: ['rulesChanged', 'remoteStartsAt', 'hasRemoteStart'],
    equivalent: [['\'tiered\' → ""', 'The three names are only compared with each other.']],
  },
  {
    path: `${HANDLERS}/fetch/partition-read.ts`,
    tests: ['partition-read.test.ts', 'fetch-compacted.test.ts', 'fetch-ranges.test.ts'],
    decides: ['authorized', 'fenced', 'truncated', 'acknowledged'],
    functions: [
      'findAuthorized',
      'accessError',
      'resultWithoutRead',
      'divergence',
      'isOutOfRange',
      'reportProgress',
      'isIdle',
    ],
    equivalent: [
      [
        'partition.leaderRole?.observeFollower → partition.leaderRole.observeFollower',
        '`accessError` has rejected a follower unless this broker is the leader.',
      ],
      [
        'offset >= partition.logStartOffset → true',
        'The batches end above the fetch offset, which was in range in the same synchronous step.',
      ],
      [
        'offset >= partition.logStartOffset → offset > partition.logStartOffset',
        'The batches end above the fetch offset, which was in range in the same synchronous step.',
      ],
      ['partition === null → false', 'A result without a partition has an error, so the next operand decides.'],
      [
        'leaderRole?.isAbandoned → leaderRole.isAbandoned',
        'The caller has just read `mayHaveNewLeader` from the role.',
      ],
      ['requested.lastFetchedEpoch < 0 → false', 'A negative epoch has no end offset, which returns null too.'],
    ],
  },
  {
    path: `${HANDLERS}/fetch/partition-result.ts`,
    tests: ['partition-read.test.ts'],
    decides: ['truncated'],
    functions: ['isUrgent', 'mustInclude'],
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
