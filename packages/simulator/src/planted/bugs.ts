/**
 * Known bugs of replicated logs that the simulator must find, expressed as edits of the source code. Each edit identifies its location by a
 * string that occurs exactly once in its file; a test fails if an edit no longer applies. When you change such code, update the edit so
 * that it still introduces the same bug. Pure data.
 */
import { CONSUMER_BUGS } from './consumer-bugs.ts'
import { DISKLESS_BUGS } from './diskless-bugs.ts'
import { JOURNAL_BUGS } from './journal-bugs.ts'
import { LINK_BUGS } from './link-bugs.ts'
import type { Edit, PlantedBug } from './plant.ts'
import { QUEUE_BUGS } from './queue-bugs.ts'
import { TIERED_BUGS } from './tiered-bugs.ts'

const FOLLOWER_ROLE = 'broker/src/partition/follower/follower-role.ts'
const REPLICAS = 'broker/src/partition/leader/leader-epoch-state.ts'
const LEADER_APPENDS = 'broker/src/partition/leader/leader-appends.ts'
const LEADER_ROLE = 'broker/src/partition/leader/leader-role.ts'
const LOG = 'storage/src/log.ts'
const LOG_CHANGES = 'storage/src/log-changes.ts'
const PARTITION = 'broker/src/partition/partition.ts'
const REMOTE_LOG = 'broker/src/partition/remote/remote-log.ts'
const PARTITION_READ = 'broker/src/handlers/fetch/partition-read.ts'
const ISR_PLANS = 'broker/src/cluster/controller/isr-plans.ts'
const OBJECT_WRITER = 'storage/src/diskless/object-writer.ts'
const OBJECT_SWEEP = 'broker/src/partition/diskless/object-sweep.ts'
const LIVENESS = 'broker/src/cluster/controller/liveness-plans.ts'

const DIVERGENCE_BY_OFFSET_ALONE: Edit = {
  file: PARTITION_READ,
  from: 'if (end === null || (end.epoch === asked.lastFetchedEpoch && end.endOffset >= asked.fetchOffset)) return null',
  to: 'if (end === null || end.endOffset >= asked.fetchOffset) return null',
}

const CUT_WITHOUT_OWN_EPOCHS: Edit = {
  file: FOLLOWER_ROLE,
  from: 'own?.endOffset ?? highWatermark, log.logEndOffset)',
  to: 'log.logEndOffset)',
}

const PLACEMENT = 'broker/src/cluster/controller/placement.ts'
const CONNECTION = 'broker/src/network/connection.ts'
const MAY_START = 'this.#unanswered === 0 || apiKey === this.#pipelinedKey'

/** Lets any request overtake in-flight requests of the API with this key. */
function overtaken(apiKey: number): Edit[] {
  return [
    { file: CONNECTION, from: MAY_START, to: `${MAY_START} || this.#pipelinedKey === ${apiKey}` },
    { file: CONNECTION, from: 'isPipelined: this.#unanswered > 0', to: 'isPipelined: false' },
    {
      file: CONNECTION,
      from: 'admitsNext ? apiKeyAt(buffer, start)',
      to: `admitsNext || apiKeyAt(buffer, start) === ${apiKey} ? apiKeyAt(buffer, start)`,
    },
  ]
}

export const PLANTED_BUGS: readonly PlantedBug[] = [
  {
    name: 'fetch-overtaken',
    focus: 'replication',
    what: 'A request starts while an earlier Fetch of its connection waits, so the later response has the older state',
    edits: overtaken(1),
  },
  {
    name: 'produce-overtaken',
    focus: 'replication',
    what: 'A request that reads starts while an earlier Produce of its connection waits, and misses the acknowledged record',
    edits: overtaken(0),
  },
  {
    name: 'uneven-replicas',
    focus: 'packages/broker/src/cluster/controller/placement.test.ts',
    what: 'Rounds are counted from the random start instead of the first partition, so brokers get unequal numbers of replicas',
    edits: [
      {
        file: PLACEMENT,
        from: 'followerOrder(leader, circle, shift), ...fenced',
        to: 'followerOrder(leader, circle, shift + Number(circle.indexOf(leader) < start % circle.length)), ...fenced',
      },
      { file: PLACEMENT, from: 'held.fewest(bestSpread(left, replicas))', to: 'bestSpread(left, replicas)' },
    ],
  },
  {
    name: 'truncation-to-high-watermark',
    focus: 'replication',
    what: 'KIP-101: a new follower cuts its log at its own high watermark, which lags, and compares no leader epochs',
    edits: [
      {
        file: FOLLOWER_ROLE,
        from: '(log.isCaching ? log.writtenOffset : log.syncedOffset) === log.logEndOffset',
        to: 'this.cut === true && log.syncedOffset === log.logEndOffset',
      },
      {
        file: FOLLOWER_ROLE,
        from: '  async settled(): Promise<void> {\n    const { log } = this.#host\n    await this.#host.work.inFlight',
        to: `  cut = false
  async settled(): Promise<void> {
    const { log } = this.#host
    await this.#host.work.inFlight
    await log.whenSynced()
    if (!this.cut) await this.#alone(() => this.#truncateTo(this.#host.highWatermark))
    this.cut = true`,
      },
      {
        file: FOLLOWER_ROLE,
        from: 'const position = { fetchOffset, lastFetchedEpoch, logStartOffset',
        to: 'const position = { fetchOffset, lastFetchedEpoch: -1, logStartOffset',
      },
    ],
  },
  {
    name: 'truncation-by-last-epoch-alone',
    focus: 'replication',
    what: 'KIP-279: leader and follower compare where the follower’s last epoch ends, not which epoch both of them have',
    edits: [DIVERGENCE_BY_OFFSET_ALONE, CUT_WITHOUT_OWN_EPOCHS],
  },
  {
    name: 'epoch-unknown-to-the-leader',
    focus: 'replication',
    what: 'KIP-279: a follower whose last epoch its leader does not have keeps what it wrote in it',
    edits: [
      {
        file: PARTITION_READ,
        from: '  if (end === null || (end.epoch === asked.lastFetchedEpoch &&',
        to: '  if (end === null || end.epoch !== asked.lastFetchedEpoch || (end.epoch === asked.lastFetchedEpoch &&',
      },
    ],
  },
  {
    name: 'stale-replica-joins',
    focus: 'replication',
    what: 'KIP-903: the controller takes a replica into the in-sync set that has been started anew since it was in sync',
    edits: [
      {
        file: ISR_PLANS,
        from: ' || (brokerEpoch !== -1 && image.brokers.get(id)!.epoch !== brokerEpoch)',
        to: '',
      },
    ],
  },
  {
    name: 'high-watermark-below-min-isr',
    focus: 'replication',
    what: 'KIP-966: what the last replica in sync has alone counts as committed',
    edits: [{ file: REPLICAS, from: 'if (this.isUnderMinIsr(minInSyncReplicas)) return -1', to: '' }],
  },
  {
    name: 'last-replica-without-its-data',
    focus: 'replication',
    what: 'KIP-966: the last replica in sync comes back with an empty disk and is elected all the same',
    edits: [
      {
        file: LIVENESS,
        from: 'brokers.filter((broker) => broker.lostData)',
        to: 'brokers.slice(0, 0)',
      },
      {
        file: LIVENESS,
        from: '(broker) => broker.stoppedUncleanly)',
        to: '(broker) => broker.stoppedUncleanly && !broker.lostData)',
      },
    ],
  },
  {
    name: 'acknowledged-before-sync',
    focus: 'replication',
    what: 'The leader counts what it has written as safe before it is synced',
    edits: [
      {
        file: REPLICAS,
        from: 'return Math.max(syncedOffset, Math.min(writtenOffset, firstUnsyncedAcksAll))',
        to: 'return writtenOffset',
      },
      {
        file: REPLICAS,
        from: 'own.syncedOffset < this.#epochStartOffset ? own.syncedOffset : countedEnd(own)',
        to: 'countedEnd(own)',
      },
    ],
  },
  {
    name: 'follower-claims-before-sync',
    focus: 'replication',
    what: 'A follower tells its leader that it has what it has not synced',
    edits: [
      {
        file: FOLLOWER_ROLE,
        from: '(log.isCaching ? log.writtenOffset : log.syncedOffset) === log.logEndOffset',
        to: 'true',
      },
      {
        file: FOLLOWER_ROLE,
        from: 'await (log.isCaching ? log.whenWritten() : log.whenSynced())',
        to: 'await log.whenWritten()',
      },
    ],
  },
  {
    name: 'high-watermark-ahead',
    focus: 'replication',
    what: 'A new leader takes the silence of a follower that has not fetched from it yet for having everything',
    edits: [
      {
        file: REPLICAS,
        from: 'Number.POSITIVE_INFINITY : (this.#followers.get(id)?.syncedOffset ?? -1)',
        to: 'Infinity : (this.#followers.get(id)?.syncedOffset === -1 ? Infinity : this.#followers.get(id)!.syncedOffset)',
      },
    ],
  },
  {
    name: 'smaller-set-counts-at-once',
    focus: 'replication',
    what: 'A leader that has proposed to drop followers does not wait for the controller: it commits without them',
    edits: [
      {
        file: REPLICAS,
        from: 'for (const id of this.#set.isr) end = Math.min(end, this.#confirmedEndOf(id))',
        to: 'for (const id of this.#proposal?.isr.map((one) => one.id) ?? this.#set.isr) end = Math.min(end, this.#confirmedEndOf(id))',
      },
    ],
  },
  {
    name: 'joins-before-it-has-caught-up',
    focus: 'replication',
    what: 'A follower enters the in-sync set with less than what is committed',
    edits: [
      {
        file: REPLICAS,
        from: 'const isThere = follower.syncedOffset >= Math.max(leader.highWatermark, this.#epochStartOffset)',
        to: 'const isThere = follower.syncedOffset >= leader.highWatermark - 3',
      },
    ],
  },
  {
    name: 'deposed-leader-acknowledges',
    focus: 'replication',
    what: 'A deposed leader acknowledges what it alone has had',
    edits: [
      {
        file: LEADER_ROLE,
        from: "this.#isOver = true\n    this.failProducers(new ProtocolError('NOT_LEADER_OR_FOLLOWER'))",
        to: 'this.#isOver = true\n    this.#acknowledgements.committed(Infinity)',
      },
    ],
  },
  {
    name: 'stale-partition-epoch',
    focus: 'replication',
    what: 'The controller takes a change of an in-sync set that was proposed on an older state of it',
    edits: [
      {
        file: ISR_PLANS,
        from: "if (wanted.partitionEpoch < partition.partitionEpoch) return 'INVALID_UPDATE_VERSION'",
        to: '',
      },
    ],
  },
  {
    name: 'fetch-skips-in-mid-batch',
    focus: 'replication',
    what: 'A fetch from the middle of a batch begins with the batch behind it',
    edits: [
      {
        file: 'storage/src/tail/tail.ts',
        from: 'let batch = batchHolding(this.#chunks[index]!, offset)',
        to: `let batch = batchHolding(this.#chunks[index]!, offset)
    if (this.#chunks[index]!.baseOffsets[batch]! < offset) batch++`,
      },
    ],
  },
  {
    name: 'sequences-lost-at-fail-over',
    focus: 'replication',
    what: 'Followers take no note of idempotent producers: a new leader writes their retries once more',
    edits: [
      {
        file: LOG,
        from: 'this.#publish(this.#put(source, at, place), place)',
        to: 'this.#publish(this.#put(source, at, place), { ...place, isFetched: true })',
      },
      {
        file: LOG,
        from: 'this.producers.applied(chunk.buffer, from, nowMs)',
        to: 'arguments[1].isFetched ? null : this.producers.applied(chunk.buffer, from, nowMs)',
      },
    ],
  },
  {
    name: 'retry-answered-with-another-offset',
    focus: 'replication',
    what: 'A producer’s retry is answered with the end of the log instead of where the first copy is',
    edits: [
      { file: LEADER_APPENDS, from: 'baseOffset: batch.baseOffset,', to: 'baseOffset: this.#log.logEndOffset - 1,' },
    ],
  },
  {
    name: 'retry-acknowledged-at-once',
    focus: 'replication',
    what: 'A producer’s retry is acknowledged before the first copy is committed',
    edits: [
      {
        file: LEADER_APPENDS,
        from: 'whenSafe: acks === -1 ? this.#leader.whenDuplicateIsSafe(batch.lastOffset, timeoutMs) : whenWritten,',
        to: 'whenSafe: null,',
      },
    ],
  },
  {
    name: 'same-epoch-after-return',
    focus: 'packages/broker/src/cluster/controller/acknowledged.test.ts',
    what: 'A single replica that has lost unsynced records in a crash continues in the epoch in which it wrote them',
    edits: [
      {
        file: LIVENESS,
        from: "isLeader ? { leader: 'renewed' } : {}",
        to: '{}',
      },
    ],
  },
  {
    name: 'committed-offset-lost-at-fail-over',
    focus: 'groups',
    what: 'A new coordinator reads its log up to the high watermark that it knows, which lags, not to the end',
    edits: [
      {
        file: 'broker/src/coordinator/runtime/replay.ts',
        from: 'const endOffset = partition.logEndOffset',
        to: 'const endOffset = Math.max(partition.highWatermark, partition.logStartOffset)',
      },
    ],
  },
  {
    name: 'offset-commit-answered-early',
    focus: 'groups',
    what: 'A commit of offsets is answered before its record is committed',
    edits: [
      {
        file: 'broker/src/coordinator/runtime/machine-runner.ts',
        from: 'if (this.#mayRespond(step)) this.#committed.send',
        to: 'this.#committed.send',
      },
      {
        file: 'broker/src/coordinator/runtime/machine-runner.ts',
        from: 'else this.#parked.park(answers, this.#stateEndOffset, this.#options.settings().commitTimeoutMs)',
        to: '',
      },
    ],
  },
  {
    name: 'consumers-read-uncommitted',
    focus: 'replication',
    what: 'Consumers get records above the high watermark',
    edits: [
      {
        file: 'broker/src/partition/partition-reads.ts',
        from: "return reader === 'consumer' ? partition.highWatermark : partition.lastStableOffset",
        to: 'return partition.log.logEndOffset',
      },
    ],
  },
  {
    name: 'no-follower-joins-under-load',
    focus: 'replication',
    what: 'The high watermark waits for no follower that catches up: under a steady load it never has all that is committed',
    edits: [
      { file: REPLICAS, from: 'if (syncedOffset < end && this.isJoining(id, rules)) end = syncedOffset', to: '' },
    ],
  },
  {
    name: 'compacted-records-stay-in-memory',
    focus: 'retention',
    what: 'What compaction has removed is served from memory still: a reader gets a key there, and misses its deletion',
    edits: [{ file: LOG_CHANGES, from: 'tail.compactedBelow(endOffset)', to: '' }],
  },
  {
    name: 'caches-outlive-power',
    focus: 'replication',
    what: 'KIP-966: with write.caching a replica that has lost its power may lead without what it had acknowledged',
    edits: [
      {
        file: 'broker/src/cluster/controller/broker-plans.ts',
        from: 'before?.stoppedUncleanly === true || command.stoppedEpoch !== before?.epoch',
        to: 'false',
      },
    ],
  },
  {
    name: 'crashed-replica-stays-eligible',
    focus: 'journal',
    what: 'KIP-966: a replica that has lost synced records in a crash stays in the ISR or the ELR',
    edits: [{ file: LIVENESS, from: 'brokers.filter((broker) => broker.stoppedUncleanly)', to: 'brokers.slice(0, 0)' }],
  },
  {
    name: 'dead-brokers-count-as-enough',
    focus: 'packages/broker/src/cluster/controller/acknowledged.test.ts',
    what: 'The first broker to return after a crash of all is no candidate, because the others are not fenced yet',
    edits: [
      {
        file: 'broker/src/cluster/controller/partition-change.ts',
        from: 'rules.isEligible(id) && rules.hasSession(id)',
        to: 'rules.isEligible(id)',
      },
    ],
  },
  {
    name: 'recovery-does-not-wait',
    focus: 'journal',
    what: 'A replica in doubt leads before the other candidates have reported their logs',
    edits: [
      {
        file: 'broker/src/cluster/controller/election-scheduler.ts',
        from: "if (leftMs <= 0) return 'timeout'",
        to: "return 'timeout'",
      },
    ],
  },
  {
    name: 'log-with-hole-rejoins',
    focus: 'journal',
    what: 'A replica that has lost a segment before its last one leads, or rejoins the ISR, without those records',
    edits: [
      {
        file: 'storage/src/recovery/missing-segments.ts',
        from: 'return lost.length === 0 ? null : Math.min(...lost)',
        to: 'return null',
      },
    ],
  },
  {
    name: 'stopped-leader-stays',
    focus: 'operations',
    what: 'Under a new controller a fenced broker stays the leader, and an unclean election is "not needed"',
    edits: [
      {
        file: LIVENESS,
        from: 'if (partition.replicas.length === 1) {',
        to: 'if (partition.replicas.length === 1 || (isr.length === 0 && !doubted.includes(partition.leader) && withLosses.length === 0 && mayComeBack(image, partition.leader, options))) {',
      },
      {
        file: 'broker/src/cluster/controller/leader-election-plans.ts',
        from: 'if (hasLeader(image, partition) && isAsWanted)',
        to: 'if (partition.leader !== NO_LEADER && isAsWanted)',
      },
    ],
  },
  {
    name: 'one-directory-loses-all-logs',
    focus: 'journal',
    what: 'A broker that starts without an unused log directory is no candidate for any of its partitions',
    edits: [{ file: LIVENESS, from: 'intactLogs?.get(topic.id)?.has(partition.index) !== true', to: 'true' }],
  },
  {
    name: 'unclean-election-undeletes',
    focus: 'operations',
    what: 'An unclean election prefers a replica with deleted records to an empty one that is up to date',
    edits: [
      {
        file: 'broker/src/cluster/controller/replica-logs.ts',
        from: 'logs.filter(({ endOffset }) => endOffset > deletedBelow)',
        to: 'logs.filter(({ startOffset, endOffset }) => endOffset > startOffset)',
      },
    ],
  },
  {
    name: 'late-heartbeat-gives-up',
    focus: 'groups',
    what: 'KIP-848: a late copy of a heartbeat names less than its member has by now, and takes the rest from it',
    edits: [
      {
        file: 'broker/src/coordinator/group/consumer/member-update.ts',
        from: 'if (!isUpToDate) return updated',
        to: '',
      },
      {
        file: 'broker/src/coordinator/group/consumer/reconcile-member.ts',
        from: 'previousEpoch: member.epoch, state',
        to: 'previousEpoch: epoch === member.epoch ? member.previousEpoch : member.epoch, state',
      },
    ],
  },
  {
    name: 'late-commit',
    focus: 'groups',
    what: 'A late copy of a commit moves the offset of its group back',
    edits: [
      {
        file: 'broker/src/coordinator/group/stale-requests.ts',
        from: 'mayHarm && rejectOnce(known.rejected, connectionId)',
        to: 'false',
      },
    ],
  },
  {
    name: 'task-counts-as-given-up-at-once',
    focus: 'groups',
    what: 'KIP-1071: a task goes to another member of a streams group before the first one has said that it gave the task up',
    edits: [
      {
        file: 'broker/src/coordinator/group/streams/reconcile-tasks.ts',
        from: '  if (taskCount(revoking) === 0) return false\n',
        to: '  if (taskCount(revoking) >= 0) return false\n',
      },
    ],
  },
  {
    name: 'late-end-of-transaction',
    focus: 'transactions',
    what: 'KAFKA-17754: a late copy of EndTxn ends the transaction after the one that it was sent for',
    edits: [
      {
        file: 'broker/src/coordinator/transaction/decisions.ts',
        from: "if (!isOwned(present, { producerId, epoch })) return rejected('PRODUCER_FENCED')\n  if (present.state",
        to: "if (producerId !== present.producerId) return rejected('PRODUCER_FENCED')\n  if (present.state",
      },
    ],
  },
  {
    name: 'late-batch-begins-transaction',
    focus: 'transactions',
    what: 'KIP-890: a batch whose transaction was aborted while its leader asked the coordinator opens it again, for ever',
    edits: [
      {
        file: 'broker/src/partition/leader/transaction-guards.ts',
        from: 'if (guard === null || guard.epoch !== epoch || !this.isValid(guard)) return',
        to: 'if (guard === null) return',
      },
    ],
  },
  {
    name: 'markers-lost-at-fail-over',
    focus: 'transactions',
    what: 'A new coordinator does not have the partitions marked whose transaction the one before had ended',
    edits: [
      {
        file: 'broker/src/coordinator/transaction/transaction-machine.ts',
        from: 'const prepared = [...this.#transactions.values()].filter(isPrepared)',
        to: 'const prepared: Transaction[] = []',
      },
    ],
  },
  {
    name: 'records-before-coordinator-commits',
    focus: 'transactions',
    what: 'A partition accepts the records of a transaction before the coordinator has committed that it takes part',
    edits: [
      {
        file: 'broker/src/coordinator/transaction/transaction-machine.ts',
        from: 'return this.#carryOut(decideAddPartitions(present, request, { nowMs }), ticket)',
        to: `const decision = decideAddPartitions(present, request, { nowMs })
    if (decision.kind === 'changed') ticket.resolve(null)
    return this.#carryOut(decision, ticket)`,
      },
    ],
  },
  {
    name: 'coordinator-drops-own-event',
    focus: 'transactions',
    what: 'A coordinator that rejects requests also drops its own event that markers are due, and nothing repeats it',
    edits: [
      {
        file: 'broker/src/coordinator/transaction/transaction-coordinator.ts',
        from: '=> this.#deliver(transaction)',
        to: '=> void this.describe(transaction.transactionalId).then(() => this.#deliver(transaction), () => {})',
      },
      {
        file: 'broker/src/coordinator/transaction/transaction-machine.ts',
        from: 'return step({ answers: [this.#handOn(present)], timers: [this.#againLater(present)] })',
        to: 'return step()',
      },
    ],
  },
  {
    name: 'marker-rejected-before-commit',
    focus: 'transactions',
    what: 'A leader rejects a marker because of one that is not replicated yet, and the coordinator counts it as written',
    edits: [
      {
        file: 'broker/src/coordinator/transaction/write-markers.ts',
        from: "if (result.error === 'INVALID_PRODUCER_EPOCH') await partition.transactions.whenSafe()",
        to: '',
      },
    ],
  },
  {
    name: 'unavailable-partition-blocks-readers',
    focus: 'transactions',
    what: 'While one partition of a transaction has no leader, readers of its other partitions wait',
    edits: [
      {
        file: 'broker/src/coordinator/transaction/marker-delivery.ts',
        from: 'for (const [leader, marker] of markers) this.#enqueue(leader, marker)',
        to: `if (leaderless.length > 0) return this.#routeLater(delivery, partitions)
    for (const [leader, marker] of markers) this.#enqueue(leader, marker)`,
      },
    ],
  },
  {
    name: 'cached-marker',
    focus: 'single-broker',
    what: 'With write.caching a marker is acknowledged before its fsync: after a power failure its transaction hangs',
    edits: [{ file: LOG, from: ' && this.#lastMarkerOffset < this.syncedOffset', to: '' }],
  },
  {
    name: 'marker-counts-before-its-sync',
    focus: 'transactions',
    what: 'Markers of transactions are never synced for themselves',
    edits: [
      {
        file: 'broker/src/coordinator/transaction/write-markers.ts',
        from: 'partition.transactions.end(marker, -1)',
        to: 'partition.transactions.end(marker, 0 as -1)',
      },
    ],
  },
  {
    name: 'stable-offset-ahead',
    focus: 'transactions',
    what: 'Readers of committed records get those of open transactions',
    edits: [
      {
        file: 'storage/src/producers/producer-state.ts',
        from: 'let offset = Math.min(highWatermark, this.firstUnstableOffset)',
        to: 'let offset = highWatermark',
      },
    ],
  },
  {
    name: 'first-batch-fails-in-silence',
    focus: 'transactions',
    what: 'The first batch of a transaction is acknowledged although it was not committed',
    edits: [
      {
        file: 'broker/src/handlers/00-produce.ts',
        from: 'rows[at] = produced',
        to: 'rows[at] = { ...produced }',
      },
    ],
  },
  {
    name: 'absent-replica-misses-deletions',
    focus: 'retention',
    what: 'Deletions and ends of transactions are compacted away while a replica is away, which never hears of them',
    edits: [
      {
        file: 'broker/src/partition/maintenance/log-cleaner.ts',
        from: 'if (partition.image.replicas.length === 1) return nowMs',
        to: 'return nowMs',
      },
      {
        file: LEADER_ROLE,
        from: 'return this.#removedTombstones.areMissedBy(replica, position) || this.#hasMissedMarker(position)',
        to: 'return false',
      },
    ],
  },
  {
    name: 'copy-misses-marker',
    focus: 'interrupted-copy',
    what: 'A replica whose copy was interrupted continues after a marker that compaction has removed: the transaction stays open there',
    edits: [{ file: LEADER_ROLE, from: ' || this.#hasMissedMarker(position)', to: '' }],
  },
  {
    name: 'upper-bound-taken-for-lower',
    focus: 'interrupted-copy',
    what: 'A copy takes the offset below which its leader may lack tombstones for one below which it has no deleted records: keys return',
    edits: [
      {
        file: FOLLOWER_ROLE,
        from: 'cleanOffset: cleanOffset >= 0 ? cleanOffset : Math.max(0, compactedOffset),',
        to: 'cleanOffset: Math.max(0, compactedOffset),',
      },
      { file: FOLLOWER_ROLE, from: 'if (!wasEmpty && this.#isCleanerThan(leader))', to: 'if (false)' },
    ],
  },
  {
    name: 'stale-high-watermark-drops-records',
    focus: 'operations',
    what: 'A follower saves only records below its own high watermark before it truncates, although that is stale after a crash',
    edits: [
      {
        file: 'broker/src/partition/follower/lost-records.ts',
        from: 'if (!isCommitted && !isInDoubt) return null',
        to: 'if (!isCommitted) return null',
      },
    ],
  },
  {
    name: 'delayed-fetch-confirms-leader',
    focus: 'groups',
    what: 'A coordinator without a session takes the arrival of a fetch for proof that it still leads: it returns stale offsets',
    edits: [{ file: REPLICAS, from: 'sentAfterMsOf(this.#followers.get(id)) > ms', to: 'this.#hasAskedSince(id, ms)' }],
  },
  {
    name: 'copied-log-keeps-later-epochs',
    focus: 'operations',
    what: 'A log that was copied from another cluster has later leader epochs than its partition gets: replicas stay different',
    edits: [
      {
        file: 'broker/src/partition/storage/leading-epochs.ts',
        from: 'image.replicas.length === 1 ? failed : Math.max(failed, this.#copied)',
        to: 'failed',
      },
      { file: PARTITION, from: 'this.#image.leaderEpoch <= this.epochs.copied', to: 'false' },
    ],
  },
  {
    name: 'old-copy-keeps-its-places',
    focus: 'replication',
    what: 'A broker that was restored from a copy counts as in sync with everything that it had before',
    edits: [
      {
        file: 'broker/src/cluster/controller/broker-plans.ts',
        from: 'isAnyMissing || outdatedDirectories(image, command).length > 0',
        to: 'isAnyMissing',
      },
      {
        file: 'broker/src/cluster/controller/broker-plans.ts',
        from: 'command.stoppedEpoch !== before?.epoch',
        to: '(command.stoppedEpoch !== before?.epoch && outdatedDirectories(image, command).length === 0)',
      },
    ],
  },
  {
    name: 'index-keeps-cut-batch',
    focus: 'replication',
    what: 'When a log is cut, its index keeps the offset and position of a batch that is gone',
    edits: [
      {
        file: 'storage/src/segment/offset-index.ts',
        from: 'this.#entries.truncate(this.#lastAtOrBelow(offset - this.#baseOffset - 1) + 1)',
        to: 'this.#entries.truncate(Math.min(this.count, this.#lastAtOrBelow(offset - this.#baseOffset - 1) + 2))',
      },
    ],
  },
  {
    name: 'leader-epoch-goes-back',
    focus: 'replication',
    what: 'A partition that was without a leader begins again with leader epoch 0',
    edits: [
      {
        file: 'broker/src/cluster/controller/partition-change.ts',
        from: 'leaderEpoch: before.leaderEpoch + (isLeaderChanged ? 1 : 0)',
        to: 'leaderEpoch: before.leader === NO_LEADER ? 0 : before.leaderEpoch + (isLeaderChanged ? 1 : 0)',
      },
    ],
  },
  {
    name: 'member-stays-pending',
    focus: 'groups',
    what: 'A member that has joined its classic group also counts as one that has only got its id',
    edits: [
      {
        file: 'broker/src/coordinator/group/classic/classic-members.ts',
        from: 'this.pending.delete(memberId)',
        to: '',
      },
    ],
  },
  {
    name: 'segment-counted-twice',
    focus: 'retention',
    what: 'The size of a log has each sealed segment twice, so retention by size deletes too early',
    edits: [
      {
        file: 'storage/src/log-segments.ts',
        from: 'this.#sealedBytes += last.bytes',
        to: 'this.#sealedBytes += 2 * last.bytes',
      },
    ],
  },
  {
    name: 'removed-replica-stays-in-sync',
    focus: 'operations',
    what: 'A replica that a reassignment has removed stays in the in-sync set',
    edits: [
      {
        file: 'broker/src/cluster/controller/partition-change.ts',
        from: 'return { assignment, sets: nextSets(after, { ...change, isr: sets.isr }, rules) }',
        to: 'return { assignment, sets }',
      },
    ],
  },
  {
    name: 'retention-needs-room',
    focus: 'retention',
    what: 'Retention deletes nothing while the disk has no room for new files',
    edits: [
      {
        file: 'broker/src/partition/maintenance/log-retention.ts',
        from: 'for (let asked = -1; log.changes.canShrink; )',
        to: 'for (let asked = -1; log.changes.canShrink && log.canRoll; )',
      },
    ],
  },
  {
    name: 'new-replicas-count-at-once',
    focus: 'operations',
    what: 'A topic that gets more replicas takes no records before they have copied everything',
    edits: [
      {
        file: 'metadata/src/image/metadata-image.ts',
        from: 'Math.min(minInSyncReplicas, replicas.length - addingReplicas.length)',
        to: 'Math.min(minInSyncReplicas, replicas.length)',
      },
    ],
  },
  {
    name: 'absent-replica-has-deleted-records',
    focus: 'retention',
    what: 'DeleteRecords is confirmed while a replica that can lead when it is back still has the records',
    edits: [
      {
        file: REPLICAS,
        from: 'if (mayLead || brokers.eligibleEpoch(id) !== null)',
        to: 'if (brokers.eligibleEpoch(id) !== null)',
      },
      { file: REPLICAS, from: 'if (follower.logStartOffset < leader.logStartOffset) return false', to: '' },
    ],
  },
  {
    name: 'first-live-replica-leads',
    focus: 'operations',
    what: 'KIP-966: an unclean election takes the first live replica, whatever it has',
    edits: [
      {
        file: 'broker/src/cluster/controller/replica-logs.ts',
        from: 'return inTurn.toSorted((a, b) => compare(rankOf(stateOf(b)), rankOf(stateOf(a))))[0]',
        to: 'return inTurn[0]',
      },
    ],
  },
  {
    name: 'checkpoints-block-the-event-loop',
    focus: 'replication',
    what: 'All clients of a broker wait while it writes a checkpoint to a slow disk',
    edits: [
      {
        file: 'base/src/disk/sync-queue.ts',
        from: 'await this.replaceUnsyncedName(path, content)\n    await this.syncNames(dirname(path))',
        to: 'this.#disk.replaceFile(path, content)',
      },
    ],
  },
  {
    name: 'stopped-reader-keeps-newest-records',
    focus: 'retention',
    what: 'A reader that stops in the middle of a reply keeps everything in memory that is produced from then on',
    edits: [
      {
        file: 'storage/src/tail/tail.ts',
        from: 'if (first === undefined || first.writtenBytes < first.usedBytes) return false',
        to: 'if (first === undefined || first.leases > 0 || first.writtenBytes < first.usedBytes) return false',
      },
    ],
  },
  {
    name: 'commit-without-answer-copied-again',
    focus: 'transactions',
    what: 'A consumer takes a transaction whose commit had no answer for one that failed, and delivers its records again',
    edits: [{ file: 'client/src/producer/transactions.ts', from: '      transaction.doubted()\n', to: '' }],
  },
  {
    name: 'locks-end-early',
    focus: 'share-groups',
    what: 'When a lock of a share group ends, others end with it: two consumers work on a record',
    edits: [
      {
        file: 'broker/src/share-partition/in-flight-records.ts',
        from: '({ lockEndMs }) => lockEndMs <= nowMs, rules)',
        to: '({ lockEndMs }) => lockEndMs <= nowMs + 2_000, rules)',
      },
    ],
  },
  {
    name: 'finished-before-it-is-stored',
    focus: 'share-groups',
    what: 'The consumer of a share group is told that a record is finished before that is stored, and the next leader delivers it again',
    edits: [
      {
        file: 'broker/src/share-partition/share-partition.ts',
        from: '    this.#answers.push(resolve)\n',
        to: '    resolve(null)\n',
      },
    ],
  },
  {
    name: 'later-object-answered-first',
    focus: 'diskless',
    what: 'The batches of a diskless partition are appended in the order in which their objects are stored',
    edits: [
      {
        file: OBJECT_WRITER,
        from: 'while (queue.waiting[0]?.outcome != null) {',
        to: 'for (let at = 0; (at = queue.waiting.findIndex((one) => one.outcome !== null)) >= 0; ) {',
      },
      { file: OBJECT_WRITER, from: 'queue.waiting.shift()!', to: 'queue.waiting.splice(at, 1)[0]!' },
    ],
  },
  {
    name: 'reference-appended-unchecked',
    focus: 'diskless',
    what: 'A batch that was sent again during the upload of its first copy is appended twice to a diskless partition',
    edits: [
      {
        file: LEADER_APPENDS,
        from: "if (sequence.kind === 'duplicate')",
        to: "if (sequence.kind === 'duplicate' && this.#diskless === null)",
      },
    ],
  },
  {
    name: 'objects-settled-too-late',
    focus: 'diskless',
    what: 'Before shared objects are deleted, leaders are asked first, and only then it is noted which objects count',
    edits: [
      {
        file: OBJECT_SWEEP,
        from: 'this.#sweep(one)',
        to: 'this.#sweep({ ...one, own: one.own && { ...one.own, belowNumber: this.#options.writer()!.completedNumber } })',
      },
    ],
  },
  {
    name: 'objects-of-one-partition-left',
    focus: 'diskless',
    what: 'Shared objects are deleted while the log of one partition still refers to them',
    edits: [
      { file: OBJECT_SWEEP, from: 'if (waiting.size > 0) return false', to: 'if (waiting.size > 1) return false' },
    ],
  },
  {
    name: 'merge-leaves-out-a-batch',
    focus: 'diskless',
    what: 'The copy of a diskless segment begins behind its first batch',
    edits: [
      {
        file: 'storage/src/diskless/merged-segment.ts',
        from: 'if (batchLastOffset(buffer, at) < startOffset) return true',
        to: 'if (batchLastOffset(buffer, at) <= startOffset) return true',
      },
    ],
  },
  {
    name: 'deleted-before-it-is-copied',
    focus: 'tiered',
    what: 'A replica deletes what local.retention.bytes does not keep, and does not ask whether the object store has it',
    edits: [
      {
        file: 'broker/src/partition/maintenance/log-retention.ts',
        from: 'endOffset: Math.min(endOffset, keptFrom)',
        to: 'endOffset',
      },
    ],
  },
  {
    name: 'manifest-written-without-condition',
    focus: 'tiered',
    what: 'A leader that was replaced, or a late copy of its request, replaces the manifest of the next one',
    edits: [{ file: REMOTE_LOG, from: '{ ifMatch: view.version }', to: '{ onlyIfAbsent: false }' }],
  },
  {
    name: 'earlier-copies-are-leftovers',
    focus: 'tiered',
    what: 'A new leader deletes the objects that earlier ones have made, although the manifest names them',
    edits: [
      {
        file: 'broker/src/partition/remote/remote-writer.ts',
        from: 'for (const { name } of known) left.delete(name)',
        to: 'for (const { name } of known) if (parseObjectName(name)?.leaderEpoch === leaderEpoch) left.delete(name)',
      },
    ],
  },
  ...CONSUMER_BUGS,
  ...DISKLESS_BUGS,
  ...JOURNAL_BUGS,
  ...LINK_BUGS,
  ...QUEUE_BUGS,
  ...TIERED_BUGS,
]
