/**
 * What the coordinator decides about requests for one transactional id: Kafka's rules, in their order. Pure.
 *
 * Kafka keeps a transition pending while its record is replicated, and refuses every other request for the id meanwhile. Here
 * a record is in the state as soon as it is in the log, and answers wait until it is replicated, so requests that arrive
 * meanwhile are decided by the new state. From the decision to end a transaction until all its markers are written requests with the
 * present producer id and epoch get CONCURRENT_TRANSACTIONS, as in Kafka. Only a repeated EndTxn is answered: a partition may be away
 * for long, and so long its producer would not know whether it has committed.
 */
import type { ErrorName } from '@ottla/protocol'
import {
  EPOCH_MAX,
  isComplete,
  isPrepared,
  NO_EPOCH,
  NO_PARTITIONS,
  NO_PRODUCER_ID,
  type Transaction,
  type TransactionPartitions,
  type TransactionVersion,
} from './transaction.ts'

export interface ProducerIdAndEpoch {
  readonly producerId: number
  readonly epoch: number
}

export type Decision<Reply> =
  | { readonly kind: 'refused'; readonly error: ErrorName }
  /** The caller must get a new producer id from the controller, and ask again. */
  | { readonly kind: 'needs producer id' }
  /** The markers of the last transaction are being written. The caller waits for them, and asks again. */
  | { readonly kind: 'markers under way' }
  | { readonly kind: 'answered'; readonly reply: Reply }
  /** The reply, or the error, is given once the new state is replicated. */
  | { readonly kind: 'changed'; readonly next: Transaction; readonly reply: Reply | { readonly error: ErrorName } }

export interface DecisionContext {
  readonly nowMs: number
  /** For the decision that needs one; null at the first try. */
  readonly newProducerId: number | null
  /** The finalized level of the feature `transaction.version`. */
  readonly finalized: TransactionVersion
}

export interface InitProducerIdRequest {
  readonly transactionalId: string
  readonly timeoutMs: number
  /** The id and epoch that the producer has had so far; null for a new producer. */
  readonly expected: ProducerIdAndEpoch | null
}

export function decideInitProducerId(
  present: Transaction | undefined,
  { transactionalId, timeoutMs, expected }: InitProducerIdRequest,
  context: DecisionContext,
): Decision<ProducerIdAndEpoch> {
  const { nowMs, newProducerId } = context
  if (present === undefined) {
    if (newProducerId === null) return { kind: 'needs producer id' }
    const next: Transaction = {
      transactionalId,
      producerId: newProducerId,
      previousProducerId: NO_PRODUCER_ID,
      nextProducerId: NO_PRODUCER_ID,
      epoch: 0,
      lastEpoch: NO_EPOCH,
      timeoutMs,
      state: 'Empty',
      partitions: NO_PARTITIONS,
      startMs: -1,
      updatedMs: nowMs,
      version: 0,
    }
    return { kind: 'changed', next, reply: identityOf(next) }
  }
  if (isPrepared(present)) return { kind: 'markers under way' }
  if (expected !== null && !isKnown(present, expected)) return refused('PRODUCER_FENCED')
  if (present.state === 'Ongoing') return fenceAndAbort(present, expected, context)
  return nextProducer(present, { timeoutMs, expected }, context)
}

/** The producer id is the current one, or the one before it if its epochs were used up. */
function isKnown(present: Transaction, { producerId, epoch }: ProducerIdAndEpoch): boolean {
  if (producerId === present.producerId) return true
  return producerId === present.previousProducerId && epoch >= EPOCH_MAX
}

function nextProducer(
  present: Transaction,
  { timeoutMs, expected }: Pick<InitProducerIdRequest, 'timeoutMs' | 'expected'>,
  { nowMs, newProducerId }: DecisionContext,
): Decision<ProducerIdAndEpoch> {
  const { epoch, lastEpoch, producerId } = present
  const empty: Transaction = {
    ...present,
    timeoutMs,
    state: 'Empty',
    partitions: NO_PARTITIONS,
    startMs: -1,
    updatedMs: nowMs,
    previousProducerId: producerId,
  }
  const isRepeat = expected !== null && expected.epoch !== epoch
  if (isRepeat && expected.epoch !== lastEpoch) return refused('PRODUCER_FENCED')
  // No client owns the epoch that fenced a producer at EPOCH_MAX, not even for a repeated request.
  if (isRepeat && epoch <= EPOCH_MAX) {
    // The answer to the request that raised the epoch was lost, or this is a late copy of it, and the producer has committed since.
    // Kafka forgets that: when the producer asks again for the commit, it is told INVALID_TXN_STATE.
    if (present.state === 'CompleteCommit') return { kind: 'answered', reply: identityOf(present) }
    const next = { ...empty, previousProducerId: present.previousProducerId }
    return { kind: 'changed', next, reply: identityOf(next) }
  }
  const nextLast = expected === null ? NO_EPOCH : expected.epoch
  if (epoch < EPOCH_MAX) {
    const next = { ...empty, epoch: epoch + 1, lastEpoch: nextLast }
    return { kind: 'changed', next, reply: identityOf(next) }
  }
  if (newProducerId === null) return { kind: 'needs producer id' }
  const next = { ...empty, producerId: newProducerId, epoch: 0, lastEpoch: nextLast }
  return { kind: 'changed', next, reply: identityOf(next) }
}

/**
 * The producer asks again. It gets its epoch when the open transaction has ended. Kafka also lets a fenced producer that names its
 * old epoch abort the transaction of its successor.
 */
function fenceAndAbort(
  present: Transaction,
  expected: ProducerIdAndEpoch | null,
  context: DecisionContext,
): Decision<never> {
  const isOwner = expected !== null && isOwned(present, expected)
  if (expected !== null && !isOwner) return refused('PRODUCER_FENCED')
  const next = raisedAbort(present, { ...context, lastEpoch: isOwner ? present.epoch : NO_EPOCH })
  return { kind: 'changed', next, reply: { error: 'CONCURRENT_TRANSACTIONS' } }
}

/**
 * The coordinator aborts a transaction whose time is over. With version 2 the producer may continue: its own abort, with the
 * previous epoch, counts as a repeat and gets the new epoch.
 */
export function timedOut(present: Transaction, context: Pick<DecisionContext, 'nowMs' | 'finalized'>): Transaction {
  return raisedAbort(present, { ...context, lastEpoch: context.finalized === 2 ? present.epoch : NO_EPOCH })
}

/** An abort by the coordinator itself. A producer with `lastEpoch` may get the new epoch; with NO_EPOCH it is fenced. */
function raisedAbort(
  present: Transaction,
  { nowMs, finalized, lastEpoch }: Pick<DecisionContext, 'nowMs' | 'finalized'> & { readonly lastEpoch: number },
): Transaction {
  return {
    ...present,
    previousProducerId: present.producerId,
    epoch: present.epoch + 1,
    lastEpoch,
    state: 'PrepareAbort',
    updatedMs: nowMs,
    version: finalized,
  }
}

export interface AddPartitionsRequest extends ProducerIdAndEpoch {
  readonly partitions: TransactionPartitions
  /** The transaction version of the client. 2 if the leader of a partition asks for a client that names no partitions. */
  readonly version: TransactionVersion
}

export function decideAddPartitions(
  present: Transaction | undefined,
  { producerId, epoch, partitions, version }: AddPartitionsRequest,
  { nowMs }: Pick<DecisionContext, 'nowMs'>,
): Decision<null> {
  if (present === undefined) return refused('INVALID_PRODUCER_ID_MAPPING')
  // This comes before the check of the producer id: if the epochs were used up, the client has the next id already.
  if (isPrepared(present)) return { kind: 'markers under way' }
  if (producerId !== present.producerId) return refused('INVALID_PRODUCER_ID_MAPPING')
  if (!isOwned(present, { producerId, epoch })) return refused('PRODUCER_FENCED')
  const isOngoing = present.state === 'Ongoing'
  if (isOngoing && hasAll(present.partitions, partitions)) return { kind: 'answered', reply: null }
  const next: Transaction = {
    ...present,
    previousProducerId: present.producerId,
    state: 'Ongoing',
    partitions: isOngoing ? union(present.partitions, partitions) : partitions,
    startMs: isOngoing ? present.startMs : nowMs,
    updatedMs: nowMs,
    version,
  }
  return { kind: 'changed', next, reply: null }
}

export interface PartitionPlace {
  readonly topic: string
  readonly index: number
}

/** Whether a partition is in the producer's transaction; or why none can be. */
export function verifyPartitions(
  present: Transaction | undefined,
  { producerId, epoch }: ProducerIdAndEpoch,
): ErrorName | ((topic: string, index: number) => boolean) {
  if (present === undefined || producerId !== present.producerId) return 'INVALID_PRODUCER_ID_MAPPING'
  if (epoch !== present.epoch) return 'PRODUCER_FENCED'
  if (isPrepared(present)) return 'CONCURRENT_TRANSACTIONS'
  return (topic, index) => present.state === 'Ongoing' && present.partitions.get(topic)?.has(index) === true
}

export interface EndRequest extends ProducerIdAndEpoch {
  readonly outcome: 'commit' | 'abort'
  /** The transaction version: 2 from EndTxn version 5 on. */
  readonly version: TransactionVersion
}

/** The producer id and epoch of the next transaction. Only clients of version 2 get them. */
export function decideEnd(
  present: Transaction | undefined,
  request: EndRequest,
  context: DecisionContext,
): Decision<ProducerIdAndEpoch> {
  if (present === undefined) return refused('INVALID_PRODUCER_ID_MAPPING')
  return request.version === 2
    ? decideEndByEpoch(present, request, context)
    : decideEndByState(present, request, context)
}

/** Versions 0 and 1: the epoch does not change, so only the state shows whether a request is a repeat. */
function decideEndByState(
  present: Transaction,
  { producerId, epoch, outcome, version }: EndRequest,
  { nowMs }: DecisionContext,
): Decision<ProducerIdAndEpoch> {
  if (producerId !== present.producerId) return refused('INVALID_PRODUCER_ID_MAPPING')
  if (epoch !== present.epoch) return refused('PRODUCER_FENCED')
  if (present.state === prepared(outcome)) return { kind: 'answered', reply: nextIdentity(present) }
  if (isPrepared(present)) return refused('CONCURRENT_TRANSACTIONS')
  if (present.state === completed(outcome)) return { kind: 'answered', reply: identityOf(present) }
  if (present.state !== 'Ongoing') return refused('INVALID_TXN_STATE')
  const next: Transaction = {
    ...present,
    previousProducerId: producerId,
    state: prepared(outcome),
    updatedMs: nowMs,
    version,
  }
  return { kind: 'changed', next, reply: nextIdentity(next) }
}

/**
 * Version 2: each end raises the epoch, so the epoch of a request shows whether it is a repeat or ends the next transaction.
 */
function decideEndByEpoch(
  present: Transaction,
  { producerId, epoch, outcome }: EndRequest,
  context: DecisionContext,
): Decision<ProducerIdAndEpoch> {
  if (isPrepared(present)) return decidePreparedRepeat(present, { producerId, epoch }, outcome)
  const hasRotated = producerId === present.previousProducerId && epoch === EPOCH_MAX && present.epoch === 0
  if (producerId !== present.producerId && !hasRotated) return refused('INVALID_PRODUCER_ID_MAPPING')
  // The epoch below the present one may also belong to a producer that was fenced. Kafka takes its abort for a repeat, and gives
  // it the epoch of its successor. A transaction of an older client has kept its epoch, and raises none for a repeat.
  const isRepeat = epoch === present.lastEpoch && present.version === 2
  if (isRepeat && isComplete(present)) return decideRepeat(present, outcome, context)
  if (!isOwned(present, { producerId, epoch })) return refused('PRODUCER_FENCED')
  if (present.state !== 'Ongoing' && outcome === 'commit') return refused('INVALID_TXN_STATE')
  return endAndRaise(present, outcome, context)
}

function decidePreparedRepeat(
  present: Transaction,
  { producerId, epoch }: ProducerIdAndEpoch,
  outcome: EndRequest['outcome'],
): Decision<ProducerIdAndEpoch> {
  const isRepeat = producerId === present.producerId && epoch === present.lastEpoch && present.version === 2
  const next = nextIdentity(present)
  // No client owns the epoch that fenced a producer at EPOCH_MAX: `decideRepeat` finds another id.
  if (!isRepeat || next.epoch > EPOCH_MAX) return refused('CONCURRENT_TRANSACTIONS')
  return present.state === prepared(outcome) ? { kind: 'answered', reply: next } : refused(otherwiseEnded(outcome))
}

function decideRepeat(
  present: Transaction,
  outcome: EndRequest['outcome'],
  { newProducerId, nowMs }: DecisionContext,
): Decision<ProducerIdAndEpoch> {
  if (present.state !== completed(outcome)) {
    return refused(otherwiseEnded(outcome))
  }
  if (present.epoch <= EPOCH_MAX) return { kind: 'answered', reply: identityOf(present) }
  // No client owns the epoch that fenced the producer (KAFKA-20090), so the next transaction needs a new producer id.
  if (newProducerId === null) return { kind: 'needs producer id' }
  const next: Transaction = {
    ...present,
    producerId: newProducerId,
    previousProducerId: present.producerId,
    epoch: 0,
    lastEpoch: EPOCH_MAX,
    updatedMs: nowMs,
  }
  return { kind: 'changed', next, reply: identityOf(next) }
}

/**
 * The coordinator has aborted the transaction because its time was over. As in Kafka since KAFKA-20785: at INVALID_TXN_STATE a thread of
 * Kafka Streams ends for good.
 */
function otherwiseEnded(wanted: EndRequest['outcome']): ErrorName {
  return wanted === 'commit' ? 'PRODUCER_FENCED' : 'INVALID_TXN_STATE'
}

function endAndRaise(
  present: Transaction,
  outcome: EndRequest['outcome'],
  { nowMs, newProducerId }: DecisionContext,
): Decision<ProducerIdAndEpoch> {
  const isExhausted = present.epoch >= EPOCH_MAX
  if (isExhausted && newProducerId === null) return { kind: 'needs producer id' }
  const isOngoing = present.state === 'Ongoing'
  const next: Transaction = {
    ...present,
    previousProducerId: present.producerId,
    nextProducerId: isExhausted ? newProducerId! : NO_PRODUCER_ID,
    epoch: present.epoch + 1,
    lastEpoch: present.epoch,
    state: prepared(outcome),
    partitions: isOngoing ? present.partitions : NO_PARTITIONS,
    startMs: isOngoing ? present.startMs : nowMs,
    updatedMs: nowMs,
    version: 2,
  }
  return { kind: 'changed', next, reply: nextIdentity(next) }
}

/** All partitions have their marker. */
export function complete(present: Transaction, nowMs: number): Transaction {
  const { producerId, epoch } = nextIdentity(present)
  return {
    ...present,
    producerId,
    epoch,
    previousProducerId: present.producerId,
    nextProducerId: NO_PRODUCER_ID,
    state: present.state === 'PrepareCommit' ? 'CompleteCommit' : 'CompleteAbort',
    partitions: NO_PARTITIONS,
    updatedMs: nowMs,
  }
}

/**
 * Brokers of an earlier release begin a transaction without a record, at partitions of the one before. This is the state to store for it
 * once the markers of `ended` are committed; null if there is none. `openAt` has the partitions that reported it in their response.
 */
export function unrecordedNext(
  ended: Transaction,
  openAt: TransactionPartitions,
  context: Pick<DecisionContext, 'nowMs' | 'finalized'>,
): Transaction | null {
  if (ended.epoch > EPOCH_MAX) return null
  const { nowMs } = context
  const next: Transaction = {
    ...ended,
    state: 'Ongoing',
    nextProducerId: NO_PRODUCER_ID,
    startMs: nowMs,
    updatedMs: nowMs,
  }
  // A new producer id with epochs left is that release's decision to abort it. Any partition may still lack the abort marker.
  if (ended.nextProducerId !== NO_PRODUCER_ID) return timedOut(next, context)
  return openAt.size === 0 ? null : { ...next, partitions: openAt }
}

/** Whether a client has got this producer id and epoch, and no other one since. None gets the epoch above EPOCH_MAX. */
function isOwned(present: Transaction, { producerId, epoch }: ProducerIdAndEpoch): boolean {
  return producerId === present.producerId && epoch === present.epoch && epoch <= EPOCH_MAX
}

function identityOf({ producerId, epoch }: Transaction): ProducerIdAndEpoch {
  return { producerId, epoch }
}

/** The producer id and epoch of the next transaction. */
function nextIdentity({ producerId, nextProducerId, epoch }: Transaction): ProducerIdAndEpoch {
  return nextProducerId === NO_PRODUCER_ID ? { producerId, epoch } : { producerId: nextProducerId, epoch: 0 }
}

function prepared(outcome: EndRequest['outcome']): Transaction['state'] {
  return outcome === 'commit' ? 'PrepareCommit' : 'PrepareAbort'
}

function completed(outcome: EndRequest['outcome']): Transaction['state'] {
  return outcome === 'commit' ? 'CompleteCommit' : 'CompleteAbort'
}

function hasAll(partitions: TransactionPartitions, wanted: TransactionPartitions): boolean {
  for (const [topic, indexes] of wanted) {
    const present = partitions.get(topic)
    for (const index of indexes) if (present?.has(index) !== true) return false
  }
  return true
}

function union(left: TransactionPartitions, right: TransactionPartitions): TransactionPartitions {
  const all = new Map(left)
  for (const [topic, indexes] of right) all.set(topic, new Set([...(left.get(topic) ?? []), ...indexes]))
  return all
}

function refused(error: ErrorName): { readonly kind: 'refused'; readonly error: ErrorName } {
  return { kind: 'refused', error }
}
