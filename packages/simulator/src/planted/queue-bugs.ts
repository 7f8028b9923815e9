/** Planted bugs in share groups that are used as job queues. See bugs.ts. */
import type { PlantedBug } from './plant.ts'

export const QUEUE_BUGS: readonly PlantedBug[] = [
  {
    name: 'unprocessed-record-counts',
    focus: 'queues',
    what: 'Releasing a record that no handler has seen still increments its delivery count',
    edits: [
      {
        file: 'client/src/consumer/share/ready-records.ts',
        from: "acknowledge(held, 'unprocessed')",
        to: "acknowledge(held, 'release')",
      },
    ],
  },
  {
    name: 'finished-records-fill-the-window',
    focus: 'queues',
    what: 'Finished records that follow a delayed record are counted as in flight, so the partition stalls',
    edits: [
      {
        file: 'broker/src/share-partition/in-flight-records.ts',
        from: 'return this.#totals.limited < recordsInFlightMax',
        to: 'return this.#totals.limited + this.#finished.count < recordsInFlightMax',
      },
    ],
  },
  {
    name: 'reset-releases-locks',
    focus: 'queues',
    what: 'A broker releases the records of a live member as soon as its connection closes',
    edits: [
      {
        file: 'broker/src/share-partition/share-sessions.ts',
        from: 'GRACE_MS, () => this.end(session))',
        to: 'GRACE_MS * 0, () => this.end(session))',
      },
    ],
  },
  {
    name: 'lost-response-keeps-locks',
    focus: 'queues',
    what: 'The records of a lost fetch response stay locked after the reconnect, and use a delivery',
    edits: [
      {
        file: 'broker/src/share-partition/in-flight-records.ts',
        from: 'else this.#spans.change(offset, offset, asUnprocessed)',
        to: '',
      },
    ],
  },
  {
    name: 'unfinished-jobs-expire',
    focus: 'queues',
    what: 'Retention deletes the expired records of a queue, whether or not they are finished',
    edits: [
      {
        file: 'broker/src/share-partition/share-retention.ts',
        from: 'Math.min(share.startOffset, expiry.endOffset)',
        to: 'expiry.endOffset',
      },
    ],
  },
  {
    name: 'moved-job-stays-unfinished',
    focus: 'queues',
    what: 'The leader copies a delayed job without archiving the original',
    edits: [
      { file: 'broker/src/share-partition/share-retention.ts', from: 'share.archiveMoved(offsets)', to: 'return' },
    ],
  },
  {
    name: 'merged-delays-take-later-time',
    focus: 'queues',
    what: 'Delayed records that share a range of the index wait for the latest of them',
    edits: [
      {
        file: 'broker/src/share-partition/due-index.ts',
        from: 'dueMs: Math.min(before.dueMs, after.dueMs)',
        to: 'dueMs: Math.max(before.dueMs, after.dueMs)',
      },
    ],
  },
  {
    name: 'snapshot-slice-replaces-state',
    focus: 'queues',
    what: 'A snapshot that contains one slice of the finished records drops the finished records of the other slices',
    edits: [
      {
        file: 'broker/src/coordinator/share/stored-records.ts',
        from: 'packedWith(before.finished, before.batches)',
        to: 'new OffsetSet()',
      },
    ],
  },
  {
    name: 'busy-worker-keeps-records',
    focus: 'queues',
    what: 'A worker acquires and holds records for which it has no free handler, while other workers are idle',
    edits: [
      {
        file: 'client/src/consumer/share/ready-records.ts',
        from: 'const READY_MS_MAX = 100',
        to: 'const READY_MS_MAX = 100_000',
      },
      { file: 'client/src/consumer/share/ready-records.ts', from: 'this.prefetch.count(free)', to: 'Infinity' },
    ],
  },
  {
    name: 'worker-reads-only-its-assignment',
    focus: 'queues',
    what: 'Jobs wait for the busy worker that is assigned their partition, while other workers are idle',
    edits: [
      {
        file: 'client/src/consumer/share-consumer.ts',
        from: 'Map.groupBy(topicPartitions, leaderOf)',
        to: 'Map.groupBy(this.#assigned, leaderOf)',
      },
    ],
  },
  {
    name: 'lost-lock-still-renewed',
    focus: 'queues',
    what: 'A worker keeps renewing a lost lock, which fails the renewals of its other jobs',
    edits: [
      {
        file: 'client/src/consumer/share/held-records.ts',
        from: '    for (const held of records) held.loss = error\n',
        to: '    records = records.filter(({ isSettled }) => isSettled)\n    for (const held of records) held.loss = error\n',
      },
      {
        file: 'client/src/consumer/share/held-records.ts',
        from: '    if (NOT_HELD.has(error.error)) {',
        to: '    if (false) {',
      },
      {
        file: 'client/src/consumer/share/held-records.ts',
        from: '    if (earlier !== undefined) this.#lose(',
        to: '    if (earlier !== undefined) this.#held.get(held.key)!.set(-1 - held.offset, earlier)\n    if (false) this.#lose(',
      },
    ],
  },
  {
    name: 'new-topic-read-from-end',
    focus: 'queues',
    what: 'A topic that was created after the group is read from its end instead of its beginning',
    edits: [
      {
        file: 'broker/src/coordinator/group/share/share-epoch.ts',
        from: 'if (isNewTopic || isAdded)',
        to: 'if (isAdded)',
      },
    ],
  },
  {
    name: 'added-partition-read-from-end',
    focus: 'queues',
    what: 'A partition that was added to a topic of the group is read from its end',
    edits: [
      {
        file: 'broker/src/coordinator/group/share/share-epoch.ts',
        from: 'if (isNewTopic || isAdded)',
        to: 'if (isNewTopic)',
      },
    ],
  },
  {
    name: 'archived-without-dead-letter',
    focus: 'queues',
    what: 'A record is finished although the write of its dead letter has failed',
    edits: [
      {
        file: 'broker/src/share-partition/dead-letter-writes.ts',
        from: 'onEnded(stored)',
        to: 'onEnded(ranges)',
      },
    ],
  },
  {
    name: 'deleted-without-dead-letter',
    focus: 'queues',
    what: 'Retention deletes unfinished records without a dead letter',
    edits: [
      {
        file: 'broker/src/share-partition/in-flight-records.ts',
        from: 'if (hasDeadLetters !== true) this.#finished.add(',
        to: 'this.#finished.add(',
      },
    ],
  },
  {
    name: 'library-lag-counts-finished',
    focus: 'queues',
    what: 'listGroupOffsets counts the finished records after an unfinished one as lag',
    edits: [{ file: 'client/src/admin/group-offsets.ts', from: 'Math.min(row.lag, inLog)', to: 'inLog' }],
  },
  {
    name: 'id-claim-not-checked',
    focus: 'queues',
    what: 'A process adds a job with an id although an earlier claim of that id has committed meanwhile',
    edits: [
      { file: 'client/src/queue/job-ids.ts', from: 'calls.every(({ id }) => ids.get(id) === undefined)', to: 'true' },
    ],
  },
  {
    name: 'claim-decided-early',
    focus: 'queues',
    what: 'A claim is decided before the earlier claims have ended',
    edits: [
      { file: 'client/src/queue/claim-log.ts', from: 'await this.#awaitEarlierClaims(', to: 'void ((..._) => {})(' },
    ],
  },
  {
    name: 'slot-claim-not-checked',
    focus: 'queues',
    what: 'Two processes add the job of the same slot',
    edits: [{ file: 'client/src/queue/schedule.ts', from: 'state.get(entry.parts.name) === last', to: 'true' }],
  },
  {
    name: 'missed-slots-dropped',
    focus: 'queues',
    what: 'A schedule adds only the newest of the slots that an outage has delayed',
    edits: [{ file: 'client/src/queue/schedule.ts', from: 'slots.map((slot)', to: 'slots.slice(-1).map((slot)' }],
  },
  {
    name: 'unrecoverable-error-retried',
    focus: 'queues',
    what: 'A job is retried after UnrecoverableError',
    edits: [{ file: 'client/src/queue/worker.ts', from: 'if (isLast || isHopeless)', to: 'if (isLast)' }],
  },
  {
    name: 'backoff-ends-at-rollout',
    focus: 'queues',
    what: 'A stopping worker releases the jobs that are in backoff',
    edits: [{ file: 'client/src/queue/waiting-jobs.ts', from: '    await this.storeHeld()\n', to: '' }],
  },
  {
    name: 'retry-forgets-attempts',
    focus: 'queues',
    what: 'A retry that is stored as a new record counts only the attempts of its predecessor',
    edits: [
      {
        file: 'client/src/queue/waiting-jobs.ts',
        from: 'attempts = attemptOf(record)',
        to: 'attempts = record.deliveryCount',
      },
    ],
  },
  {
    name: 'waiting-uses-attempt',
    focus: 'queues',
    what: 'The copy of a job that is postponed, or has met a transient error, counts that run as an attempt',
    edits: [{ file: 'client/src/queue/waiting-jobs.ts', from: " - (cause === 'attempt' ? 0 : 1)", to: '' }],
  },
  {
    name: 'accepted-before-copy',
    focus: 'queues',
    what: 'A record is accepted before its delayed copy is stored',
    edits: [
      {
        file: 'client/src/queue/waiting-jobs.ts',
        from: 'await connection.producer.send(',
        to: 'record.accept(), await connection.producer.send(',
      },
    ],
  },
  {
    name: 'postponed-job-runs-early',
    focus: 'queues',
    what: 'The copy of a postponed job is due at once',
    edits: [{ file: 'client/src/queue/waiting-jobs.ts', from: 'canDelay ? delayMs : null', to: 'canDelay ? 0 : null' }],
  },
  {
    name: 'status-from-stale-view',
    focus: 'queues',
    what: 'The status of a job lacks a report that was stored before the call',
    edits: [
      {
        file: 'client/src/queue/job-results.ts',
        from: 'this.#reports.currentTail(signal), this.#failures.currentTail(signal)',
        to: 'this.#reports.tail(), this.#failures.tail()',
      },
    ],
  },
  {
    name: 'rollout-uses-attempt',
    focus: 'queues',
    what: 'A stopping worker releases an unfinished job, which counts as an attempt',
    edits: [
      {
        file: 'client/src/consumer/share/share-record.ts',
        from: '    this.handBack()\n',
        to: '    this.release()\n',
      },
    ],
  },
  {
    name: 'closing-not-signalled',
    focus: 'queues',
    what: 'Handlers are not notified that the deadline of close has passed',
    edits: [{ file: 'client/src/consumer/share/share-record.ts', from: 'this.#held.abort(reason)', to: '' }],
  },
  {
    name: 'retry-loses-result-key',
    focus: 'queues',
    what: 'A retry that is stored as a new record reports its result under another key, so the caller waits forever',
    edits: [
      {
        file: 'client/src/queue/job.ts',
        from: 'withJobHeaders(record.headers, state)',
        to: 'withJobHeaders(record.headers, { ...state, resultKey: null })',
      },
    ],
  },
  {
    name: 'new-worker-ignores-pause',
    focus: 'queues',
    what: 'A new worker takes jobs before it has read whether the queue is paused',
    edits: [{ file: 'client/src/queue/queue.ts', from: '    await unlessClosing(pausing.read())\n', to: '' }],
  },
  {
    name: 'rate-limit-per-worker',
    focus: 'queues',
    what: 'A worker counts the tickets of a window from its own first ticket',
    edits: [
      {
        file: 'client/src/queue/rate-limit.ts',
        from: 'await this.#firstOffsetAt(startMs)',
        to: 'this.own?.startMs === startMs ? this.own.offset : (this.own = { startMs, offset }).offset',
      },
    ],
  },
  {
    name: 'priorities-ignored-across-brokers',
    focus: 'queues',
    what: 'A worker fetches lower jobs from one broker while another broker has higher ones',
    edits: [{ file: 'client/src/consumer/share/topic-priorities.ts', from: 'this.#rankOf(one) <= lowest', to: 'true' }],
  },
  {
    name: 'running-worker-ignores-pause',
    focus: 'queues',
    what: 'A worker reads whether the queue is paused only when it starts',
    edits: [{ file: 'client/src/queue/worker.ts', from: 'void pausing.follow(', to: 'void (' }],
  },
  {
    name: 'finished-before-result',
    focus: 'queues',
    what: 'A job is finished while its result is still being stored',
    edits: [
      {
        file: 'client/src/queue/worker.ts',
        from: '    await stored\n',
        to: '    stored.catch(() => {})\n',
      },
    ],
  },
  {
    name: 'dead-job-has-no-result',
    focus: 'queues',
    what: 'A caller who awaits a result is not notified that the job is dead',
    edits: [
      {
        file: 'client/src/queue/job-results.ts',
        from: 'if (key !== null) failures.set(',
        to: 'if (false) failures.set(',
      },
    ],
  },
  {
    name: 'early-return-stores-result',
    focus: 'queues',
    what: 'The result of a handler that has returned early because its lock is lost is stored',
    edits: [
      {
        file: 'client/src/queue/worker.ts',
        from: 'record.signal.throwIfAborted()',
        to: 'if (record.isSettled) return',
      },
    ],
  },
  {
    name: 'expired-slots-made-up',
    focus: 'queues',
    what: 'A schedule adds the jobs of slots that are later than catchUpMs allows',
    edits: [{ file: 'client/src/queue/slots.ts', from: 'Math.max(lastMs, nowMs - catchUpMs - 1)', to: 'lastMs' }],
  },
  {
    name: 'newest-slot-dropped',
    focus: 'queues',
    what: 'A schedule skips the newest missed slot if it is later than catchUpMs',
    edits: [{ file: 'client/src/queue/slots.ts', from: 'return [found]', to: 'return []' }],
  },
  {
    name: 'close-drops-pending-add',
    focus: 'queues',
    what: 'Closing the client fails a call of add that is still connecting',
    edits: [
      { file: 'client/src/kafka.ts', from: 'if (!this.#unsent.isEmpty) await this.#awaitUnsent(deadline)', to: '' },
    ],
  },
]
