import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  complete,
  type Decision,
  decideAddPartitions,
  decideEnd,
  decideInitProducerId,
  timedOut,
  verifyPartitions,
} from './decisions.ts'
import {
  assertChange,
  EPOCH_MAX,
  NO_EPOCH,
  NO_PARTITIONS,
  type Transaction,
  type TransactionState,
} from './transaction.ts'

const [PID, OLD_PID, NEW_PID] = [7, 6, 8]
const context = { nowMs: 100, newProducerId: null, finalized: 2 } as const
const PARTITIONS = new Map([['t', new Set([0, 1])]])

function transaction(parts: Partial<Transaction> = {}): Transaction {
  const state = parts.state ?? 'Ongoing'
  return {
    transactionalId: 'app',
    producerId: PID,
    previousProducerId: OLD_PID,
    nextProducerId: -1,
    epoch: 5,
    lastEpoch: NO_EPOCH,
    timeoutMs: 60_000,
    state,
    partitions: state === 'Ongoing' || state.startsWith('Prepare') ? PARTITIONS : NO_PARTITIONS,
    startMs: 10,
    updatedMs: 20,
    version: 2,
    ...parts,
  }
}

/** Summarizes a decision: the error, or the next state with its producer id and epoch, and the response to the client. */
function outcome<Reply>(decision: Decision<Reply>): string {
  if (decision.kind === 'rejected') return decision.error
  if (decision.kind === 'needs producer id' || decision.kind === 'markers in flight') return decision.kind
  const reply = decision.reply as { producerId?: number; epoch?: number; error?: string } | null
  const result = reply === null ? 'ok' : (reply.error ?? `${reply.producerId}/${reply.epoch}`)
  if (decision.kind === 'answered') return result
  const { state, producerId, epoch } = decision.next
  return `${state} ${producerId}/${epoch}, returns ${result}`
}

const end = (present: Transaction | undefined, { version = 2, ...request }: Partial<Parameters<typeof decideEnd>[1]>) =>
  outcome(decideEnd(present, { producerId: PID, epoch: 5, outcome: 'commit', version, ...request }, context))

test('with transaction version 2, EndTxn with the previous epoch is treated as a retry', () => {
  const rows: [TransactionState, 'commit' | 'abort', current: string, repeat: string][] = [
    ['Ongoing', 'commit', 'PrepareCommit 7/6, returns 7/6', 'PRODUCER_FENCED'],
    ['Ongoing', 'abort', 'PrepareAbort 7/6, returns 7/6', 'PRODUCER_FENCED'],
    ['PrepareCommit', 'commit', 'CONCURRENT_TRANSACTIONS', '7/5'],
    ['PrepareAbort', 'commit', 'CONCURRENT_TRANSACTIONS', 'PRODUCER_FENCED'],
    ['CompleteCommit', 'commit', 'INVALID_TXN_STATE', '7/5'],
    ['CompleteCommit', 'abort', 'PrepareAbort 7/6, returns 7/6', 'INVALID_TXN_STATE'],
    ['CompleteAbort', 'commit', 'INVALID_TXN_STATE', 'PRODUCER_FENCED'],
    ['CompleteAbort', 'abort', 'PrepareAbort 7/6, returns 7/6', '7/5'],
    ['Empty', 'commit', 'INVALID_TXN_STATE', 'PRODUCER_FENCED'],
    ['Empty', 'abort', 'PrepareAbort 7/6, returns 7/6', 'PRODUCER_FENCED'],
  ]
  for (const [state, requested, current, retry] of rows) {
    const present = transaction({ state, lastEpoch: 4 })
    assert.deepEqual(
      [end(present, { outcome: requested }), end(present, { outcome: requested, epoch: 4 })],
      [current, retry],
      `${state} ${requested}`,
    )
  }
  assert.equal(end(undefined, {}), 'INVALID_PRODUCER_ID_MAPPING')
  assert.equal(end(transaction(), { producerId: 1 }), 'INVALID_PRODUCER_ID_MAPPING')
  assert.equal(end(transaction(), { epoch: 6 }), 'PRODUCER_FENCED')
})

test('after a version 1 transaction, EndTxn with the previous epoch is fenced, not treated as a retry', () => {
  for (const [state, requested] of [
    ['CompleteCommit', 'commit'],
    ['CompleteAbort', 'abort'],
  ] as const) {
    assert.equal(
      end(transaction({ state, lastEpoch: 4, version: 1 }), { outcome: requested, epoch: 4 }),
      'PRODUCER_FENCED',
      state,
    )
  }
})

test('with transaction version 1, EndTxn detects a retry from the transaction state and does not bump the epoch', () => {
  const rows: [TransactionState, commit: string, abort: string][] = [
    ['Ongoing', 'PrepareCommit 7/5, returns 7/5', 'PrepareAbort 7/5, returns 7/5'],
    ['PrepareCommit', '7/5', 'CONCURRENT_TRANSACTIONS'],
    ['CompleteCommit', '7/5', 'INVALID_TXN_STATE'],
    ['CompleteAbort', 'INVALID_TXN_STATE', '7/5'],
    ['Empty', 'INVALID_TXN_STATE', 'INVALID_TXN_STATE'],
  ]
  for (const [state, commit, abort] of rows) {
    const present = transaction({ state })
    const result = (['commit', 'abort'] as const).map((requested) => end(present, { outcome: requested, version: 1 }))
    assert.deepEqual(result, [commit, abort], state)
    assert.equal(end(present, { epoch: 4, version: 1 }), 'PRODUCER_FENCED')
  }
})

test('on producer epoch exhaustion, EndTxn returns a new producer id for the next transaction, even on a retry', () => {
  const last = transaction({ epoch: EPOCH_MAX })
  const request = { producerId: PID, epoch: EPOCH_MAX, outcome: 'commit', version: 2 } as const
  assert.equal(outcome(decideEnd(last, request, context)), 'needs producer id')
  const decided = decideEnd(last, request, { ...context, newProducerId: NEW_PID })
  assert.equal(outcome(decided), `PrepareCommit 7/32767, returns ${NEW_PID}/0`)
  assert.ok(decided.kind === 'changed')
  assert.equal(outcome(decideEnd(decided.next, request, context)), `${NEW_PID}/0`)
  const completed = complete(decided.next, 200)
  assert.deepEqual([completed.state, completed.producerId, completed.epoch], ['CompleteCommit', NEW_PID, 0])
  assert.equal(outcome(decideEnd(completed, request, context)), `${NEW_PID}/0`)
})

test('the epoch used to fence a producer is never issued to a client', () => {
  const aborted = complete(timedOut(transaction({ epoch: EPOCH_MAX }), context), 200)
  assert.equal(aborted.epoch, EPOCH_MAX + 1)
  const request = { producerId: PID, epoch: EPOCH_MAX, outcome: 'abort', version: 2 } as const
  assert.equal(outcome(decideEnd(aborted, request, context)), 'needs producer id')
  const decided = decideEnd(aborted, request, { ...context, newProducerId: NEW_PID })
  assert.equal(outcome(decided), `CompleteAbort ${NEW_PID}/0, returns ${NEW_PID}/0`)
  const again = { transactionalId: 'app', timeoutMs: 60_000, expected: { producerId: PID, epoch: EPOCH_MAX } }
  assert.equal(outcome(decideInitProducerId(aborted, again, context)), 'needs producer id')
  const started = decideInitProducerId(aborted, again, { ...context, newProducerId: NEW_PID })
  assert.equal(outcome(started), `Empty ${NEW_PID}/0, returns ${NEW_PID}/0`)
})

test('a new producer bumps the epoch, which fences the previous producer', () => {
  const init = (
    present: Transaction | undefined,
    expected: [number, number] | null,
    newProducerId: number | null = null,
  ) => {
    const request = {
      transactionalId: 'app',
      timeoutMs: 60_000,
      expected: expected && { producerId: expected[0], epoch: expected[1] },
    }
    return outcome(decideInitProducerId(present, request, { ...context, newProducerId }))
  }
  assert.equal(init(undefined, null), 'needs producer id')
  assert.equal(init(undefined, [3, 3], NEW_PID), 'Empty 8/0, returns 8/0')
  for (const state of ['Empty', 'CompleteCommit', 'CompleteAbort'] as const) {
    const present = transaction({ state, lastEpoch: 4 })
    assert.equal(init(present, null), 'Empty 7/6, returns 7/6')
    assert.equal(init(present, [PID, 5]), 'Empty 7/6, returns 7/6')
    // A stale duplicate must not erase the outcome of a transaction that the producer committed later.
    assert.equal(init(present, [PID, 4]), state === 'CompleteCommit' ? '7/5' : 'Empty 7/5, returns 7/5', 'a repeat')
    assert.equal(init(present, [PID, 3]), 'PRODUCER_FENCED')
    assert.equal(init(present, [OLD_PID, 5]), 'PRODUCER_FENCED')
  }
  assert.equal(init(transaction(), null), 'PrepareAbort 7/6, returns CONCURRENT_TRANSACTIONS')
  assert.equal(init(transaction({ state: 'PrepareCommit' }), null), 'markers in flight')
  const exhausted = transaction({ state: 'Empty', epoch: EPOCH_MAX, lastEpoch: EPOCH_MAX - 1 })
  assert.equal(init(exhausted, null), 'needs producer id')
  assert.equal(init(exhausted, null, NEW_PID), 'Empty 8/0, returns 8/0')
  assert.equal(init(exhausted, [PID, EPOCH_MAX - 1]), 'Empty 7/32766, returns 7/32766', 'a retry needs no new id')
})

test('InitProducerId rejects a fenced producer, but lets the current producer bump its epoch', () => {
  const init = (present: Transaction, expected: [number, number] | null) => {
    const identity = expected && { producerId: expected[0], epoch: expected[1] }
    return decideInitProducerId(present, { transactionalId: 'app', timeoutMs: 60_000, expected: identity }, context)
  }
  const aborted = (decision: Decision<unknown>): Transaction => {
    assert.ok(decision.kind === 'changed')
    return complete(decision.next, 200)
  }
  const fenced = aborted(init(transaction(), null))
  assert.equal(end(fenced, { outcome: 'abort' }), 'PRODUCER_FENCED')
  assert.equal(outcome(init(fenced, [PID, 5])), 'PRODUCER_FENCED')
  const own = aborted(init(transaction(), [PID, 5]))
  assert.equal(outcome(init(own, [PID, 5])), 'Empty 7/6, returns 7/6')
  assert.equal(outcome(init(transaction(), [PID, 4])), 'PRODUCER_FENCED', "it cannot abort its successor's transaction")
})

test('partitions are added only for the producer with the latest epoch', () => {
  const add = (
    present: Transaction | undefined,
    partitions = new Map([['t', new Set([1])]]),
    epoch = 5,
    producerId = PID,
  ) => decideAddPartitions(present, { producerId, epoch, partitions, version: 2 }, context)
  assert.equal(outcome(add(undefined)), 'INVALID_PRODUCER_ID_MAPPING')
  assert.equal(outcome(add(transaction({ state: 'PrepareCommit' }), undefined, 0, NEW_PID)), 'markers in flight')
  assert.equal(outcome(add(transaction(), undefined, 5, NEW_PID)), 'INVALID_PRODUCER_ID_MAPPING')
  for (const epoch of [4, 6]) assert.equal(outcome(add(transaction(), undefined, epoch)), 'PRODUCER_FENCED')
  assert.equal(outcome(add(transaction())), 'ok', 'the transaction already contains the partitions')
  const more = add(
    transaction(),
    new Map([
      ['t', new Set([2])],
      ['u', new Set([0])],
    ]),
  )
  assert.ok(more.kind === 'changed')
  assert.deepEqual(
    [...more.next.partitions],
    [
      ['t', new Set([0, 1, 2])],
      ['u', new Set([0])],
    ],
  )
  assert.equal(more.next.startMs, 10)
  const started = add(transaction({ state: 'CompleteCommit' }))
  assert.ok(started.kind === 'changed')
  assert.deepEqual(
    [started.next.state, started.next.startMs, started.next.partitions.get('t')?.size],
    ['Ongoing', 100, 1],
  )
})

test('partition verification fails once the transaction has ended', () => {
  const requested = { producerId: PID, epoch: 5 }
  const ongoing = verifyPartitions(transaction(), requested)
  assert.ok(typeof ongoing === 'function')
  assert.deepEqual([ongoing('t', 1), ongoing('t', 2), ongoing('u', 1)], [true, false, false])
  const ended = verifyPartitions(transaction({ state: 'CompleteCommit' }), requested)
  assert.ok(typeof ended === 'function' && !ended('t', 1))
  assert.equal(verifyPartitions(transaction(), { producerId: PID, epoch: 4 }), 'PRODUCER_FENCED')
  assert.equal(verifyPartitions(transaction({ state: 'PrepareAbort' }), requested), 'CONCURRENT_TRANSACTIONS')
  assert.equal(verifyPartitions(undefined, requested), 'INVALID_PRODUCER_ID_MAPPING')
})

test('an invalid transaction state transition fails an assertion and is not stored', () => {
  const present = transaction()
  const wrong: [Transaction | undefined, Transaction][] = [
    [undefined, present],
    [present, transaction({ state: 'CompleteCommit', partitions: NO_PARTITIONS })],
    [present, transaction({ state: 'PrepareCommit', epoch: 4 })],
    [present, transaction({ epoch: EPOCH_MAX + 2 })],
    [transaction({ state: 'CompleteAbort' }), transaction({ state: 'Empty', partitions: PARTITIONS })],
  ]
  for (const [before, next] of wrong) assert.throws(() => assertChange(before, next), { name: 'AssertionError' })
  assertChange(present, transaction({ state: 'PrepareCommit', epoch: 6 }))
  assertChange(present, transaction({ producerId: NEW_PID, epoch: 0 }))
})
