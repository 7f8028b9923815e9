/**
 * Known replication bugs that the simulator must find, expressed as edits of the source code. Each edit identifies its location by a
 * string that occurs exactly once in its file; a test fails if an edit no longer applies. When you change such code, update the edit so
 * that it still introduces the same bug. Pure data.
 */
// biome-ignore-all lint/style/noExcessiveLinesPerFile: this is a table of data
import { BALANCER_BUGS } from './balancer-bugs.ts'
import { BUCKET_BUGS } from './bucket-bugs.ts'
import { CONSUMER_BUGS } from './consumer-bugs.ts'
import { CUT_BUGS } from './cut-bugs.ts'
import { DISK_BUGS } from './disk-bugs.ts'
import { DISKLESS_BUGS } from './diskless-bugs.ts'
import { ERROR_CODE_BUGS } from './error-code-bugs.ts'
import { HISTORY_BUGS } from './history-bugs.ts'
import { JOURNAL_BUGS } from './journal-bugs.ts'
import { KAFKAJS_BUGS } from './kafkajs-bugs.ts'
import { LINK_BUGS } from './link-bugs.ts'
import {
  CLOCK_BEHIND_BUGS,
  MISSING_FILE_BUGS,
  MISSING_SEGMENT_BUGS,
  MISTAKE_BUGS,
  TIME_OFF_BUGS,
  WRONG_CLOCK_BUGS,
} from './mistake-bugs.ts'
import type { Edit, PlantedBug } from './plant.ts'
import { PRODUCER_BUGS } from './producer-bugs.ts'
import { QUEUE_BUGS } from './queue-bugs.ts'
import { RANGE_BUGS } from './range-bugs.ts'
import { SAFEGUARD_BUGS } from './safeguard-bugs.ts'
import { STRAY_BUGS } from './stray-bugs.ts'
import { STREAMS_BUGS } from './streams-bugs.ts'
import { SYNCFS_BUGS } from './syncfs-bugs.ts'
import { TIERED_BUGS } from './tiered-bugs.ts'

const FOLLOWER_ROLE = 'broker/src/partition/follower/follower-role.ts'
const REPLICAS = 'broker/src/partition/leader/leader-epoch-state.ts'
const LEADER_APPENDS = 'broker/src/partition/leader/leader-appends.ts'
const LEADER_ROLE = 'broker/src/partition/leader/leader-role.ts'
const LEADING_EPOCHS = 'broker/src/partition/storage/leading-epochs.ts'
const LOG = 'storage/src/log.ts'
const LOG_CHANGES = 'storage/src/log-changes.ts'
const REMOTE_LOG = 'broker/src/partition/remote/remote-log.ts'
const PARTITION_READ = 'broker/src/handlers/fetch/partition-read.ts'
const ISR_PLANS = 'broker/src/cluster/controller/isr-plans.ts'
const OBJECT_WRITER = 'storage/src/diskless/object-writer.ts'
const OBJECT_SWEEP = 'broker/src/partition/diskless/object-sweep.ts'
const LIVENESS = 'broker/src/cluster/controller/liveness-plans.ts'

const DIVERGENCE_BY_OFFSET_ALONE: Edit = {
  file: PARTITION_READ,
  from: 'if (end === null || (end.epoch === requested.lastFetchedEpoch && end.endOffset >= requested.readOffset)) return null',
  to: 'if (end === null || end.endOffset >= requested.readOffset) return null',
}

const TRUNCATE_WITHOUT_OWN_EPOCHS: Edit = {
  file: FOLLOWER_ROLE,
  from: 'own?.endOffset ?? highWatermark, log.logEndOffset)',
  to: 'log.logEndOffset)',
}

const PLACEMENT = 'broker/src/cluster/controller/placement.ts'
const CONNECTION = 'broker/src/network/connection.ts'
const MUST_WAIT = 'this.#pendingResponses > 0 && apiKey !== this.#pipelinedKey'

/** Returns edits that let any request be processed ahead of in-flight requests with this API key. */
function overtaken(apiKey: number): Edit[] {
  return [
    { file: CONNECTION, from: MUST_WAIT, to: `${MUST_WAIT} && this.#pipelinedKey !== ${apiKey}` },
    { file: CONNECTION, from: 'isPipelined: this.#pendingResponses > 0', to: 'isPipelined: false' },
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
    what: 'A request is handled while an earlier Fetch on its connection is still waiting, so the later response shows older state',
    edits: overtaken(1),
  },
  {
    name: 'produce-overtaken',
    focus: 'replication',
    what: 'A read request is handled while an earlier Produce on its connection is still waiting, and misses the acknowledged record',
    edits: overtaken(0),
  },
  {
    name: 'session-confirms-leadership',
    focus: 'groups',
    what: 'A live session is taken as proof of leadership, so a deposed coordinator returns a stale committed offset',
    edits: [{ file: LEADER_ROLE, from: 'this.#ports.imageFreshness.currentAtMs >= ms', to: 'this.hasLease' }],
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
    what: 'KIP-101: a new follower truncates to its own lagging high watermark instead of comparing leader epochs',
    edits: [
      {
        file: FOLLOWER_ROLE,
        from: 'this.#durableOffset === log.logEndOffset',
        to: 'this.cut === true && log.syncedOffset === log.logEndOffset',
      },
      {
        file: FOLLOWER_ROLE,
        from: '  settled(): Promise<void> {\n',
        to: `  cut = false
  async settled(): Promise<void> {
    const { log } = this.#host
    await this.#host.work.inFlight
    await log.whenSynced()
    if (!this.cut) await this.#runExclusive(() => this.#truncate({ offset: this.#host.highWatermark, recoveredEpoch: -1 }))
    this.cut = true
`,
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
    what: 'KIP-279: the divergence check compares only where the follower’s last epoch ends, not which epoch both logs share',
    edits: [DIVERGENCE_BY_OFFSET_ALONE, TRUNCATE_WITHOUT_OWN_EPOCHS],
  },
  {
    name: 'epoch-unknown-to-the-leader',
    focus: 'replication',
    what: 'KIP-279: a follower keeps the records of its last epoch although the leader does not have that epoch',
    edits: [
      {
        file: PARTITION_READ,
        from: '  if (end === null || (end.epoch === requested.lastFetchedEpoch &&',
        to: '  if (end === null || end.epoch !== requested.lastFetchedEpoch || (end.epoch === requested.lastFetchedEpoch &&',
      },
    ],
  },
  {
    name: 'stale-replica-joins',
    focus: 'replication',
    what: 'KIP-903: the controller adds a replica to the ISR although it has restarted since it caught up',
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
    what: 'KIP-966: records that only the last in-sync replica has are treated as committed',
    edits: [{ file: REPLICAS, from: 'if (this.isUnderMinIsr(minInSyncReplicas)) return -1', to: '' }],
  },
  {
    name: 'last-replica-without-its-data',
    focus: 'replication',
    what: 'KIP-966: the last in-sync replica returns with an empty disk and is still elected',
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
    what: 'The leader treats its writes as durable before they are synced',
    edits: [
      {
        file: REPLICAS,
        from: 'return Math.max(syncedOffset, Math.min(writtenOffset, firstUnsyncedAcksAll))',
        to: 'return writtenOffset',
      },
      {
        file: REPLICAS,
        from: 'own.syncedOffset < this.#epochStartOffset ? own.syncedOffset : localCommitBound(own)',
        to: 'localCommitBound(own)',
      },
    ],
  },
  {
    name: 'follower-claims-before-sync',
    focus: 'replication',
    what: 'A follower reports unsynced records to its leader as replicated',
    edits: [
      {
        file: FOLLOWER_ROLE,
        from: 'return log.isCaching ? log.writtenOffset : log.syncedOffset',
        to: 'return log.logEndOffset',
      },
      {
        file: FOLLOWER_ROLE,
        from: 'return log.isCaching ? log.whenWritten() : log.whenSynced()',
        to: 'return log.whenWritten()',
      },
    ],
  },
  {
    name: 'read-offset-taken-for-fsynced',
    focus: 'replication',
    what: 'A leader acknowledges the records that a follower has fetched, although their fsync has not ended',
    edits: [{ file: REPLICAS, from: 'follower.syncedOffset = syncedOffset', to: 'follower.syncedOffset = readOffset' }],
  },
  {
    name: 'high-watermark-ahead',
    focus: 'replication',
    what: 'A new leader assumes that a follower that has not fetched yet is fully caught up',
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
    what: 'A leader that has proposed an ISR shrink commits without those followers before the controller confirms it',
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
    what: 'A follower joins the ISR without all committed records',
    edits: [
      {
        file: REPLICAS,
        from: 'const hasCaughtUp = follower.syncedOffset >= Math.max(leader.highWatermark, this.#epochStartOffset)',
        to: 'const hasCaughtUp = follower.syncedOffset >= leader.highWatermark - 3',
      },
    ],
  },
  {
    name: 'deposed-leader-acknowledges',
    focus: 'replication',
    what: 'A deposed leader acknowledges records that are not replicated',
    edits: [
      {
        file: LEADER_ROLE,
        from: 'this.#isOver = true\n    this.failProducers(NOT_LEADER)',
        to: 'this.#isOver = true\n    this.#acknowledgements.committed(Infinity)',
      },
    ],
  },
  {
    name: 'stale-partition-epoch',
    focus: 'replication',
    what: 'The controller accepts an ISR change that is based on stale partition state',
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
    what: 'A fetch from the middle of a batch starts at the next batch',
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
    what: 'Followers do not track idempotent producers, so a new leader appends their retries again',
    edits: [
      {
        file: LOG,
        from: 'this.#publish(this.#put(source, at, stamp), stamp)',
        to: 'this.#publish(this.#put(source, at, stamp), { ...stamp, isFetched: true })',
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
    what: 'A producer’s retry is acknowledged with the log end offset instead of the original offset',
    edits: [
      { file: LEADER_APPENDS, from: 'baseOffset: batch.baseOffset,', to: 'baseOffset: this.#log.logEndOffset - 1,' },
    ],
  },
  {
    name: 'retry-acknowledged-at-once',
    focus: 'replication',
    what: 'A producer’s retry is acknowledged before the original batch is committed',
    edits: [
      {
        file: LEADER_APPENDS,
        from: 'this.#leader.awaitAppended(request, batch.lastOffset)',
        to: '',
      },
    ],
  },
  {
    name: 'same-epoch-after-return',
    focus: 'packages/broker/src/cluster/controller/acknowledged.test.ts',
    what: 'A sole replica that lost unsynced records in a crash continues in the leader epoch in which it wrote them',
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
    what: 'A new coordinator loads its log only up to its lagging high watermark, not up to the log end offset',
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
    what: 'An offset commit is acknowledged before its record is committed',
    edits: [
      {
        file: 'broker/src/coordinator/runtime/machine-runner.ts',
        from: 'if (this.#mayRespond(step)) this.#committed.send',
        to: 'this.#committed.send',
      },
      {
        file: 'broker/src/coordinator/runtime/machine-runner.ts',
        from: 'else this.#parked.park(responses, this.#stateEndOffset, this.#options.settings().commitTimeoutMs)',
        to: '',
      },
    ],
  },
  {
    name: 'consumers-read-uncommitted',
    focus: 'replication',
    what: 'Consumers receive records above the high watermark',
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
    what: 'The high watermark never waits for a catching-up follower, so under steady load that follower can never join the ISR',
    edits: [
      { file: REPLICAS, from: 'if (syncedOffset < end && this.isJoining(id, rules)) end = syncedOffset', to: '' },
    ],
  },
  {
    name: 'compacted-records-stay-in-memory',
    focus: 'retention',
    what: 'Compacted records are still served from memory, so a reader receives a key and misses its tombstone',
    edits: [{ file: LOG_CHANGES, from: 'tail.compactedBelow(endOffset)', to: '' }],
  },
  {
    name: 'recovered-segment-not-synced',
    focus: 'kills',
    what: 'Recovery after a kill does not fsync the active segment, so a power failure removes batches whose retries were acknowledged',
    edits: [
      {
        file: 'storage/src/recovery/recovery.ts',
        from: 'isActive && !this.#hasUnsyncedChanges && isDurable',
        to: 'isActive',
      },
    ],
  },
  {
    name: 'caches-outlive-power',
    focus: 'replication',
    what: 'KIP-966: with write.caching, a replica that lost power may lead without records that it acknowledged',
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
    what: 'The first broker to return after a full crash is not a candidate, because the others are not fenced yet',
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
    what: 'A replica that may have lost records is elected before the other candidates have reported their logs',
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
    what: 'A replica that lost an older segment becomes leader, or rejoins the ISR, without the records of that segment',
    edits: [
      {
        file: 'storage/src/recovery/missing-segments.ts',
        from: 'missing: rangesFrom(gaps, log.logStartOffset)',
        to: 'missing: []',
      },
    ],
  },
  {
    name: 'stopped-leader-stays',
    focus: 'operations',
    what: 'After a controller failover a fenced broker stays the leader, and an unclean election fails with ELECTION_NOT_NEEDED',
    edits: [
      {
        file: LIVENESS,
        from: 'if (partition.replicas.length === 1) {',
        to: 'if (partition.replicas.length === 1 || (isr.length === 0 && !doubted.includes(partition.leader) && withLosses.length === 0 && mayRejoinSoon(image, partition.leader, options))) {',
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
    what: 'A broker that starts without an unused log directory is not a candidate for any of its partitions',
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
    what: 'KIP-848: a delayed duplicate heartbeat lists fewer partitions than its member now owns, and the rest are reassigned',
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
    what: 'A delayed duplicate commit moves the group’s offset back',
    edits: [
      {
        file: 'broker/src/coordinator/group/stale-requests.ts',
        from: 'undoing !== null && rejectOnce',
        to: 'false && rejectOnce',
      },
    ],
  },
  {
    name: 'task-counts-as-given-up-at-once',
    focus: 'groups',
    what: 'KIP-1071: a task is assigned to another member of a streams group before its owner has confirmed the revocation',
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
    what: 'KAFKA-17754: a delayed duplicate EndTxn ends the next transaction',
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
    what: 'KIP-890: a batch whose transaction was aborted during verification reopens it, and the transaction hangs',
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
    what: 'A new coordinator does not write the markers of transactions that its predecessor had ended',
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
    what: 'A partition accepts transactional records before the coordinator has durably added the partition to the transaction',
    edits: [
      {
        file: 'broker/src/coordinator/transaction/transaction-machine.ts',
        from: 'return this.#applyDecision(decideAddPartitions(present, request, { nowMs }), ticket, request)',
        to: `const decision = decideAddPartitions(present, request, { nowMs })
    if (decision.kind === 'changed') ticket.resolve(null)
    return this.#applyDecision(decision, ticket, request)`,
      },
    ],
  },
  {
    name: 'coordinator-drops-own-event',
    focus: 'transactions',
    what: 'A coordinator that is rejecting requests also drops its internal event to write markers, and never retries it',
    edits: [
      {
        file: 'broker/src/coordinator/transaction/transaction-coordinator.ts',
        from: '=> this.#deliver(transaction)',
        to: '=> void this.describe(transaction.transactionalId).then(() => this.#deliver(transaction), () => {})',
      },
      {
        file: 'broker/src/coordinator/transaction/transaction-machine.ts',
        from: 'return step({ responses: [this.#startMarkerDelivery(present)], timers: [this.#markerRetryTimer(present)] })',
        to: 'return step()',
      },
    ],
  },
  {
    name: 'marker-rejected-before-commit',
    focus: 'transactions',
    what: 'A leader rejects a marker because of another, unreplicated marker, and the coordinator treats it as written',
    edits: [
      {
        file: 'broker/src/coordinator/transaction/write-markers.ts',
        from: "if (result.error === 'INVALID_PRODUCER_EPOCH') await partition.transactions.whenAcknowledged()",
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
    what: 'Transaction markers never trigger their own fsync',
    edits: [
      {
        file: 'broker/src/coordinator/transaction/write-markers.ts',
        from: 'partition.transactions.end(marker, -1, ',
        to: 'partition.transactions.end(marker, 0 as -1, ',
      },
    ],
  },
  {
    name: 'stable-offset-ahead',
    focus: 'transactions',
    what: 'read_committed consumers receive records of open transactions',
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
        from: '(await outcome)()\n    entries[position] = outcome',
        to: '(await outcome)()\n    entries[position] = { ...outcome }',
      },
    ],
  },
  {
    name: 'absent-replica-misses-deletions',
    focus: 'retention',
    what: 'Tombstones and transaction markers are compacted away while a replica is offline, so it never receives them',
    edits: [
      {
        file: 'broker/src/partition/maintenance/tombstone-retention.ts',
        from: 'if (partition.image.replicas.length === 1) return nowMs',
        to: 'return nowMs',
      },
      {
        file: LEADER_ROLE,
        from: 'return this.#partition.removedTombstones.areMissedBy(replica, position) || this.#hasMissedMarker(position)',
        to: 'return false',
      },
    ],
  },
  {
    name: 'copy-misses-marker',
    focus: 'interrupted-copy',
    what: 'An interrupted new replica resumes after a marker that compaction has removed, so the transaction stays open on it',
    edits: [{ file: LEADER_ROLE, from: ' || this.#hasMissedMarker(position)', to: '' }],
  },
  {
    name: 'upper-bound-taken-for-lower',
    focus: 'interrupted-copy',
    what: 'A new replica treats the offset below which its leader may lack tombstones as its own clean offset, so deleted keys reappear',
    edits: [
      {
        file: FOLLOWER_ROLE,
        from: 'cleanOffset: cleanOffset >= 0 ? cleanOffset : Math.max(0, compactedOffset),',
        to: 'cleanOffset: Math.max(0, compactedOffset),',
      },
      { file: FOLLOWER_ROLE, from: 'if (!wasEmpty && this.#hasHigherCleanOffsetThan(leader))', to: 'if (false)' },
    ],
  },
  {
    name: 'stale-high-watermark-drops-records',
    focus: 'operations',
    what: 'Before truncating, a follower saves only the records below its own high watermark, which is stale after a crash',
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
    what: 'A coordinator without a session treats an arriving fetch as proof of its leadership, and returns stale offsets',
    edits: [
      { file: REPLICAS, from: 'sentAfterMsOf(this.#followers.get(id)) >= ms', to: 'this.#hasFetchedSince(id, ms)' },
    ],
  },
  {
    name: 'copied-log-keeps-later-epochs',
    focus: 'operations',
    what: 'An imported log has higher leader epochs than the controller assigns to its partition, so the replicas stay divergent',
    edits: [
      {
        file: LEADING_EPOCHS,
        from: 'image.replicas.length === 1 ? failed : Math.max(failed, this.#copied)',
        to: 'failed',
      },
      { file: LEADING_EPOCHS, from: 'leaderEpoch <= this.#copied', to: 'false' },
    ],
  },
  {
    name: 'old-copy-keeps-its-places',
    focus: 'replication',
    what: 'A broker restored from a backup is treated as in sync for all its former partitions',
    edits: [
      {
        file: 'broker/src/cluster/controller/broker-plans.ts',
        from: 'staleData === true || outdatedDirectories(image, command).length > 0',
        to: 'staleData === true',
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
    what: 'After a truncation, the index keeps the offset and position of a removed batch',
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
    what: 'A partition that was leaderless restarts at leader epoch 0',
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
    what: 'A member that has joined its classic group is also still counted as pending',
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
    what: 'The log size counts each sealed segment twice, so size-based retention deletes too early',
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
    what: 'A replica removed by a reassignment stays in the ISR',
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
    what: 'Retention deletes nothing while the disk is too full for new files',
    edits: [
      {
        file: 'broker/src/partition/maintenance/log-retention.ts',
        from: 'for (let queried = -1; log.changes.canShrink;)',
        to: 'for (let queried = -1; log.changes.canShrink && log.canRoll;)',
      },
    ],
  },
  {
    name: 'new-replicas-count-at-once',
    focus: 'operations',
    what: 'A topic whose replication factor is raised rejects writes until the new replicas have caught up',
    edits: [
      {
        file: 'metadata/src/image/metadata-image.ts',
        from: 'Math.min(minInSyncReplicas, replicas.length - (addingReplicas?.length ?? 0))',
        to: 'Math.min(minInSyncReplicas, replicas.length)',
      },
    ],
  },
  {
    name: 'absent-replica-has-deleted-records',
    focus: 'retention',
    what: 'DeleteRecords is acknowledged while an offline eligible leader replica still has the records',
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
    what: 'KIP-966: an unclean election picks the first live replica, regardless of its log',
    edits: [
      {
        file: 'broker/src/cluster/controller/replica-logs.ts',
        from: 'return rotation.toSorted((a, b) => compare(rankOf(stateOf(b)), rankOf(stateOf(a))))[0]',
        to: 'return rotation[0]',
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
    what: 'A consumer that stalls in the middle of a response pins all later records in memory',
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
    what: 'A consumer treats a transaction whose commit got no response as failed, and redelivers its records',
    edits: [{ file: 'client/src/producer/transactions.ts', from: '      transaction.markCommitInDoubt()\n', to: '' }],
  },
  {
    name: 'locks-end-early',
    focus: 'share-groups',
    what: 'When one share group lock expires, others expire with it, so two consumers process the same record',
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
    what: 'A share acknowledgement is confirmed before it is stored, and the next leader redelivers the record',
    edits: [
      {
        file: 'broker/src/share-partition/share-partition.ts',
        from: '    this.#ackCallbacks.push(resolve)\n',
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
    what: 'A batch that is retried while the original is being uploaded is appended twice to a diskless partition',
    edits: [
      {
        file: LEADER_APPENDS,
        from: "if (sequence.kind === 'duplicate')",
        to: "if (sequence.kind === 'duplicate' && this.#indirect === null)",
      },
    ],
  },
  {
    name: 'objects-settled-too-late',
    focus: 'diskless',
    what: 'The sweep of shared objects queries the leaders before it determines which objects are candidates for deletion',
    edits: [
      {
        file: OBJECT_SWEEP,
        from: 'if (isWhole) quarantined.push(...(await this.#sweep(one, round)))',
        to: 'if (isWhole) quarantined.push(...(await this.#sweep({ ...one, own: one.own && { ...one.own, belowNumber: this.#options.writer()!.completedNumber } }, round)))',
      },
    ],
  },
  {
    name: 'objects-of-one-partition-left',
    focus: 'diskless',
    what: 'Shared objects are deleted while the log of one partition still refers to them',
    edits: [
      {
        file: OBJECT_SWEEP,
        from: 'if (waiting.size > 0 &&',
        to: 'if (waiting.size === 1) waiting.clear()\n    if (waiting.size > 0 &&',
      },
    ],
  },
  {
    name: 'merge-leaves-out-a-batch',
    focus: 'diskless',
    what: 'The upload of a diskless segment skips its first batch',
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
    what: 'A replica applies local.retention.bytes without checking that the object store has the data',
    edits: [
      {
        file: 'broker/src/partition/maintenance/log-retention.ts',
        from: 'endOffset: Math.min(endOffset, retainedFrom)',
        to: 'endOffset',
      },
    ],
  },
  {
    name: 'manifest-written-without-condition',
    focus: 'tiered',
    what: 'A replaced leader, or a delayed duplicate of its request, overwrites its successor’s manifest',
    edits: [{ file: REMOTE_LOG, from: '{ ifMatch: version }', to: '{ onlyIfAbsent: false }' }],
  },
  {
    name: 'rebooted-broker-trusts-sessions',
    focus: 'site-outage',
    what: 'A rebooted broker becomes the controller while dead brokers still have sessions',
    edits: [{ file: 'broker/src/cluster/controller/controller-election.ts', from: 'doubted.size > 0', to: 'false' }],
  },
  ...BALANCER_BUGS,
  ...BUCKET_BUGS,
  ...CONSUMER_BUGS,
  ...CUT_BUGS,
  ...STREAMS_BUGS,
  ...DISKLESS_BUGS,
  ...ERROR_CODE_BUGS,
  ...HISTORY_BUGS,
  ...STRAY_BUGS,
  ...DISK_BUGS,
  ...JOURNAL_BUGS,
  ...SYNCFS_BUGS,
  ...KAFKAJS_BUGS,
  ...LINK_BUGS,
  ...MISTAKE_BUGS,
  ...TIME_OFF_BUGS,
  ...WRONG_CLOCK_BUGS,
  ...CLOCK_BEHIND_BUGS,
  ...MISSING_SEGMENT_BUGS,
  ...MISSING_FILE_BUGS,
  ...PRODUCER_BUGS,
  ...QUEUE_BUGS,
  ...RANGE_BUGS,
  ...SAFEGUARD_BUGS,
  ...TIERED_BUGS,
]
