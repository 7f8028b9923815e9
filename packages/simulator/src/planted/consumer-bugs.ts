/** Planted bugs in the client's group consumer. See bugs.ts. Pure data. */
import type { PlantedBug } from './plant.ts'

const GROUP = 'client/src/consumer/group'
const focus = 'consumers'
const ENDINGS = 'packages/client/src/consumer/endings.model.test.ts'
const RULE = 'this.#isDisowned || accessedSignal?.aborted === true'

export const CONSUMER_BUGS: readonly PlantedBug[] = [
  {
    name: 'transaction-commits-other-partitions',
    focus,
    what: "With concurrency, a handler's transaction also commits the offsets of other partitions, and moves them back",
    edits: [
      {
        file: `${GROUP}/transaction-offsets.ts`,
        from: 'return [this.#offsetOf(call, sending)]',
        to: 'return this.#options.partitions.all.map((one) => (one === owned ? call.offset : one.uncommitted()))',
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
    focus,
    what: 'A commit from a timer that an earlier handler started includes the record of the handler that is still running',
    edits: [
      {
        file: `${GROUP}/handlers.ts`,
        from: 'const isShared = scope !== null && scope === lastScope',
        to: 'const isShared: boolean = caller !== null',
      },
      { file: `${GROUP}/handlers.ts`, from: 'caller.isExact = !isShared', to: '' },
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
    edits: [{ file: `${GROUP}/delivery.ts`, from: RULE, to: 'false' }],
  },
  {
    name: 'returned-work-always-counts',
    focus: ENDINGS,
    what: 'A handler that obeys its signal by returning has its record committed, as in 0.6.0',
    edits: [{ file: `${GROUP}/delivery.ts`, from: RULE, to: 'false' }],
  },
  {
    name: 'only-the-lease-decides',
    focus: ENDINGS,
    what: "Work counts unless the session's lease has run out, whatever the handler has seen, as in 0.7.0",
    edits: [{ file: `${GROUP}/delivery.ts`, from: RULE, to: 'this.hasExpired' }],
  },
  {
    name: 'finished-work-is-repeated',
    focus: ENDINGS,
    what: 'A handler that has not accessed its signal gets its record again after an outage',
    edits: [{ file: `${GROUP}/delivery.ts`, from: RULE, to: `this.hasExpired || ${RULE}` }],
  },
  {
    name: 'goes-back-unannounced',
    focus: ENDINGS,
    what: 'A member repeats abandoned work without calling onAssigned',
    edits: [{ file: `${GROUP}/deliveries.ts`, from: "owned.goingBack = hasExpired ? 'expired' : 'returned'", to: '' }],
  },
  {
    name: 'share-return-always-accepts',
    focus: ENDINGS,
    what: "A share group's handler that obeys its signal by returning has its record accepted, as in 0.6.0 and 0.7.0",
    edits: [{ file: 'client/src/consumer/share-consumer.ts', from: 'delivery.held.isAbandoned', to: 'false' }],
  },
  {
    name: 'keys-ignore-interrupt',
    focus,
    what: 'A record that is queued behind its key is still handled after a stop, or after a pause has skipped an earlier record',
    edits: [
      {
        file: `${GROUP}/keyed-handling.ts`,
        from: 'this.#delivery.admitsClaimed',
        to: "this.#delivery.lease.state !== 'void' && !this.#delivery.progress.isPaused",
      },
    ],
  },
]
