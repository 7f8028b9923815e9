/** Planted bugs in the client's group consumer. See bugs.ts. Pure data. */
import type { PlantedBug } from './plant.ts'

const GROUP = 'client/src/consumer/group'
const focus = 'consumers'
const ENDINGS = 'packages/client/src/consumer/endings.model.test.ts'
const FAILED_WORK = 'packages/client/src/consumer/failed-work.test.ts'
const POSITIONS = 'packages/client/src/consumer/positions.test.ts'

const SUBSCRIPTIONS = 'broker/src/coordinator/group/first-subscriptions.ts'

export const CONSUMER_BUGS: readonly PlantedBug[] = [
  {
    name: 'subscription-follows-growth',
    focus: 'growth',
    what: 'The coordinator takes each rebalance for the first subscription, so a group skips the records of added partitions',
    edits: [
      {
        file: SUBSCRIPTIONS,
        from: 'if (first !== undefined && first.partitionCount !== FORGOTTEN) {',
        to: 'if (first?.isDeclared) {',
      },
    ],
  },
  {
    name: 'recreated-topic-is-old',
    focus: 'growth',
    what: 'The deletion of its only topic removes the proof that a group commits, so it skips records of the recreated one',
    edits: [{ file: SUBSCRIPTIONS, from: 'hadOffsets: true', to: 'hadOffsets: false' }],
  },
  {
    name: 'history-is-new',
    focus: 'growth',
    what: 'A group that adds an old topic to its subscription reads the whole history',
    edits: [{ file: SUBSCRIPTIONS, from: '...(isOld && stateOf(topic)),', to: '' }],
  },
  {
    name: 'transaction-commits-other-partitions',
    focus,
    what: "With concurrency, a handler's transaction also commits the offsets of other partitions, and moves them back",
    edits: [
      {
        file: `${GROUP}/transaction-offsets.ts`,
        from: 'return [this.#offsetOf(work, sending)]',
        to: 'return this.#options.partitions.all.map((one) => (one === owned ? this.#offsetOf(work, sending) : one.uncommitted()))',
      },
    ],
  },
  {
    name: 'transactions-by-key',
    focus,
    what: 'The consumer allows transactions although records of one partition can complete out of order',
    edits: [
      { file: `${GROUP}/transaction-offsets.ts`, from: 'if (!isKeyed || given !== undefined) return', to: 'return' },
    ],
  },
  {
    name: 'batch-outlives-seek',
    focus,
    what: 'A batch that was fetched before a seek is still treated as processed',
    edits: [
      {
        file: `${GROUP}/partition-progress.ts`,
        from: "if (this.#lease !== null) this.#lease.state = 'void'\n    this.#generation++",
        to: 'this.#generation++',
      },
    ],
  },
  {
    name: 'seek-ignored-during-revocation',
    focus,
    what: 'A handler seeks back to its record while the partition is being revoked, and the record is committed',
    edits: [{ file: `${GROUP}/owned-partition.ts`, from: 'return this.progress.seek(offset)', to: 'return' }],
  },
  {
    name: 'timer-commits-running-record',
    focus: 'packages/client/src/consumer/named-commits.test.ts',
    what: 'A commit from a timer that a handler has started includes the record of the handler that is still running',
    edits: [
      {
        file: `${GROUP}/group-member.ts`,
        from: 'const { ofLoop } = this.deliveries',
        to: 'const { ofLoop, ofCaller } = this.deliveries\n    if (ofCaller?.isRunning) ofCaller.markProcessed()',
      },
    ],
  },
  {
    name: 'record-blamed-for-client-errors',
    focus,
    what: 'A valid record is dead-lettered when the producer is fenced or the group rebalances',
    edits: [{ file: `${GROUP}/retries.ts`, from: 'const blame = blameOf(error)', to: "const blame = 'record'" }],
  },
  {
    name: 'lease-outlives-session',
    focus,
    what: 'A member that is cut off from its coordinator goes on delivering records after another member has taken over',
    edits: [{ file: `${GROUP}/session-lease.ts`, from: 'this.#endMs = endMs', to: 'this.#endMs = endMs + 1e9' }],
  },
  {
    name: 'late-work-counts',
    focus: 'packages/client/src/consumer/late-work.test.ts',
    what: 'A handler that returns early because its session may have expired has its record committed',
    edits: [{ file: `${GROUP}/group-member.ts`, from: 'this.#membership.giveUp()', to: 'return' }],
  },
  {
    name: 'aborted-work-counts',
    focus: ENDINGS,
    what: 'A handler that obeys its signal by returning has its record committed',
    edits: [
      { file: `${GROUP}/delivery.ts`, from: 'this.progress.cancel(this.lease)', to: 'this.progress.interrupt()' },
    ],
  },
  {
    name: 'stop-aborts-handlers',
    focus: ENDINGS,
    what: 'A stop or a rebalance aborts the running handlers',
    edits: [{ file: `${GROUP}/delivery.ts`, from: 'this.#isDraining = true', to: "this.abort('stop')" }],
  },
  {
    name: 'outage-aborts-handlers',
    focus: ENDINGS,
    what: 'An outage that the session survives aborts the running handlers',
    edits: [{ file: `${GROUP}/delivery.ts`, from: 'this.#wasExpired = true', to: "this.abort('outage')" }],
  },
  {
    name: 'failed-loop-counts',
    focus,
    what: 'The record at which a loop has thrown is committed',
    edits: [{ file: `${GROUP}/deliveries.ts`, from: 'delivery.progress.discardYielded()', to: 'delivery.confirm()' }],
  },
  {
    name: 'aborted-transaction-skips',
    focus: FAILED_WORK,
    what: 'A consumer continues after the records of an aborted transaction',
    edits: [{ file: `${GROUP}/partition-progress.ts`, from: 'this.#needsRewind = true', to: '' }],
  },
  {
    name: 'start-is-forgotten',
    focus: POSITIONS,
    what: 'A new group stores its start only when a partition is assigned',
    edits: [
      {
        file: `${GROUP}/group-start.ts`,
        from: 'await this.#store({ offsets: starts, declared }, abort)',
        to: 'return',
      },
    ],
  },
  {
    name: 'keys-ignore-interrupt',
    focus,
    what: 'A record that is queued behind its key is still handled after a pause',
    edits: [
      {
        file: `${GROUP}/keyed-handling.ts`,
        from: 'this.#delivery.admitsClaimed',
        to: "this.#delivery.lease.state !== 'void'",
      },
    ],
  },
]
