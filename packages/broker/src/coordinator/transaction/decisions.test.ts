import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  complete,
  type Decision,
  type DecisionContext,
  decideAddPartitions,
  decideEnd,
  decideInitProducerId,
  type EndRequest,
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

/**
 * Summarizes a decision: the error, or the next state with its producer id and epoch, and the response to the client.
 */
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
    [present, transaction({ state: 'PrepareCommit', partitions: NO_PARTITIONS })],
    [transaction({ state: 'CompleteAbort' }), transaction({ state: 'Empty', partitions: PARTITIONS })],
  ]
  for (const [before, next] of wrong) assert.throws(() => assertChange(before, next), { name: 'AssertionError' })
  assert.throws(() => complete(present, 200), { name: 'AssertionError' })
  assertChange(present, transaction({ state: 'PrepareCommit', epoch: 6 }))
  assertChange(present, transaction({ producerId: NEW_PID, epoch: 0 }))
})

type Decide = (present: Transaction, context: DecisionContext) => Decision<unknown>
/** An error, a response without a change, or the fields that change together with the response. */
type Expected = string | { readonly reply: unknown; readonly changes?: Partial<Transaction> }

const id = (producerId: number, epoch: number) => ({ producerId, epoch })
const initBy =
  (expected: ReturnType<typeof id> | null): Decide =>
  (present, context) =>
    decideInitProducerId(present, { transactionalId: 'app', timeoutMs: 30_000, expected }, context)
const endBy =
  (producer: ReturnType<typeof id>, outcome: EndRequest['outcome'], version: EndRequest['version'] = 2): Decide =>
  (present, context) =>
    decideEnd(present, { ...producer, outcome, version }, context)
const partitionsOf = (topics: Record<string, number[]>) =>
  new Map(Object.entries(topics).map(([topic, indexes]) => [topic, new Set(indexes)]))
const addBy =
  (producer: ReturnType<typeof id>, topics: Record<string, number[]>): Decide =>
  (present, context) =>
    decideAddPartitions(present, { ...producer, partitions: partitionsOf(topics), version: 1 }, context)

const [FENCED, UNMAPPED, CONCURRENT] = ['PRODUCER_FENCED', 'INVALID_PRODUCER_ID_MAPPING', 'CONCURRENT_TRANSACTIONS']
const OWNER = id(PID, 5)
const RESET = { state: 'Empty', timeoutMs: 30_000, startMs: -1 } as const
const BUMPED = { previousProducerId: PID, epoch: 6 }
const ABORTED = { state: 'CompleteAbort', lastEpoch: 4 } as const
/** The producer id has just replaced OLD_PID, whose epochs are exhausted. */
const ROTATED = { state: 'CompleteCommit', epoch: 0, lastEpoch: EPOCH_MAX } as const
const COMMITTING = { state: 'PrepareCommit', epoch: 6, lastEpoch: 5 } as const
const TIMED_OUT_AT_MAX = { epoch: EPOCH_MAX + 1, lastEpoch: EPOCH_MAX }

const CASES: [rule: string, present: Partial<Transaction>, decide: Decide, expected: Expected][] = [
  [
    'a new producer allows no retry with the fenced epoch',
    ABORTED,
    initBy(null),
    { reply: id(PID, 6), changes: { ...RESET, ...BUMPED, lastEpoch: NO_EPOCH } },
  ],
  [
    'a producer that bumps its own epoch may retry',
    ABORTED,
    initBy(OWNER),
    { reply: id(PID, 6), changes: { ...RESET, ...BUMPED, lastEpoch: 5 } },
  ],
  [
    'a retried InitProducerId retains the epochs and the previous producer id',
    ABORTED,
    initBy(id(PID, 4)),
    { reply: OWNER, changes: RESET },
  ],
  [
    'the last epoch is issued',
    { ...ABORTED, epoch: EPOCH_MAX - 1 },
    initBy(null),
    { reply: id(PID, EPOCH_MAX), changes: { ...RESET, ...BUMPED, epoch: EPOCH_MAX, lastEpoch: NO_EPOCH } },
  ],
  [
    'InitProducerId replaces an exhausted producer id',
    { ...ABORTED, epoch: EPOCH_MAX },
    initBy(id(PID, EPOCH_MAX)),
    { reply: id(NEW_PID, 0), changes: { ...RESET, ...id(NEW_PID, 0), previousProducerId: PID, lastEpoch: EPOCH_MAX } },
  ],
  ['the replaced producer id may retry InitProducerId', ROTATED, initBy(id(OLD_PID, EPOCH_MAX)), { reply: id(PID, 0) }],
  ['another exhausted producer id may not', ROTATED, initBy(id(3, EPOCH_MAX)), FENCED],
  [
    'the replaced producer id cannot abort its successor’s transaction',
    { epoch: EPOCH_MAX },
    initBy(id(OLD_PID, EPOCH_MAX)),
    FENCED,
  ],
  [
    'a new producer aborts the open transaction at the cluster’s version',
    { lastEpoch: 4, version: 1 },
    initBy(null),
    { reply: { error: CONCURRENT }, changes: { ...BUMPED, state: 'PrepareAbort', lastEpoch: NO_EPOCH, version: 2 } },
  ],
  [
    'the owner aborts its open transaction, and may retry',
    {},
    initBy(OWNER),
    { reply: { error: CONCURRENT }, changes: { ...BUMPED, state: 'PrepareAbort', lastEpoch: 5 } },
  ],
  [
    'the first partition begins a transaction',
    ABORTED,
    addBy(OWNER, { u: [3] }),
    {
      reply: null,
      changes: {
        state: 'Ongoing',
        previousProducerId: PID,
        partitions: partitionsOf({ u: [3] }),
        startMs: 100,
        version: 1,
      },
    },
  ],
  [
    'an empty request begins a transaction too',
    ABORTED,
    addBy(OWNER, {}),
    { reply: null, changes: { state: 'Ongoing', previousProducerId: PID, startMs: 100, version: 1 } },
  ],
  [
    'a partition of another topic is added',
    {},
    addBy(OWNER, { u: [1] }),
    { reply: null, changes: { previousProducerId: PID, partitions: partitionsOf({ t: [0, 1], u: [1] }), version: 1 } },
  ],
  [
    'version 1 commits without a bump',
    {},
    endBy(OWNER, 'commit', 1),
    { reply: OWNER, changes: { state: 'PrepareCommit', previousProducerId: PID, version: 1 } },
  ],
  ['version 1 rejects another producer id', {}, endBy(id(OLD_PID, 5), 'commit', 1), UNMAPPED],
  [
    'version 2 commits with a bump',
    { version: 1 },
    endBy(OWNER, 'commit'),
    { reply: id(PID, 6), changes: { ...BUMPED, state: 'PrepareCommit', lastEpoch: 5, version: 2 } },
  ],
  [
    'an abort without a transaction starts now',
    ABORTED,
    endBy(OWNER, 'abort'),
    { reply: id(PID, 6), changes: { ...BUMPED, state: 'PrepareAbort', lastEpoch: 5, startMs: 100 } },
  ],
  [
    'the replaced producer id may retry its commit',
    ROTATED,
    endBy(id(OLD_PID, EPOCH_MAX), 'commit'),
    { reply: id(PID, 0) },
  ],
  ['another producer id cannot retry that commit', ROTATED, endBy(id(3, EPOCH_MAX), 'commit'), UNMAPPED],
  ['an earlier epoch cannot retry that commit', ROTATED, endBy(id(OLD_PID, EPOCH_MAX - 1), 'commit'), UNMAPPED],
  [
    'that commit cannot be retried after the next bump',
    { ...ROTATED, epoch: 1 },
    endBy(id(OLD_PID, EPOCH_MAX), 'commit'),
    UNMAPPED,
  ],
  ['another producer id cannot retry a prepared commit', COMMITTING, endBy(id(OLD_PID, 5), 'commit'), CONCURRENT],
  [
    'a commit that version 1 prepared is not retried by epoch',
    { ...COMMITTING, version: 1 },
    endBy(OWNER, 'commit'),
    CONCURRENT,
  ],
  ['a prepared commit cannot be aborted', COMMITTING, endBy(OWNER, 'abort'), 'INVALID_TXN_STATE'],
  [
    'a retry of a prepared commit returns the last epoch',
    { ...COMMITTING, epoch: EPOCH_MAX },
    endBy(OWNER, 'commit'),
    { reply: id(PID, EPOCH_MAX) },
  ],
  [
    'a retry of a completed abort returns the last epoch',
    { ...ABORTED, epoch: EPOCH_MAX },
    endBy(id(PID, 4), 'abort'),
    { reply: id(PID, EPOCH_MAX) },
  ],
  [
    'the fencing epoch begins no transaction',
    { ...ABORTED, ...TIMED_OUT_AT_MAX },
    addBy(id(PID, EPOCH_MAX + 1), { t: [0] }),
    FENCED,
  ],
  [
    'a prepared abort does not reveal the fencing epoch',
    { ...TIMED_OUT_AT_MAX, state: 'PrepareAbort' },
    endBy(id(PID, EPOCH_MAX), 'abort'),
    CONCURRENT,
  ],
  [
    'a completed abort at the fencing epoch replaces the producer id',
    { ...ABORTED, ...TIMED_OUT_AT_MAX },
    endBy(id(PID, EPOCH_MAX), 'abort'),
    { reply: id(NEW_PID, 0), changes: { ...id(NEW_PID, 0), previousProducerId: PID } },
  ],
]

for (const [rule, parts, decide, expected] of CASES) {
  test(rule, () => {
    const present = transaction(parts)
    const decision = decide(present, { ...context, newProducerId: NEW_PID })
    if (typeof expected === 'string') return assert.deepEqual(decision, { kind: 'rejected', error: expected })
    const { reply, changes } = expected
    const next = { ...present, updatedMs: 100, ...changes }
    assert.deepEqual(decision, changes === undefined ? { kind: 'answered', reply } : { kind: 'changed', next, reply })
  })
}

test('a new transactional id starts empty, at epoch 0', () => {
  const request = { transactionalId: 'app', timeoutMs: 60_000, expected: null }
  const next = transaction({
    state: 'Empty',
    previousProducerId: -1,
    epoch: 0,
    startMs: -1,
    updatedMs: 100,
    version: 0,
  })
  assert.deepEqual(decideInitProducerId(undefined, request, { ...context, newProducerId: PID }), {
    kind: 'changed',
    next,
    reply: id(PID, 0),
  })
})

test('a producer may continue after a timeout only with transaction version 2', () => {
  for (const [finalized, lastEpoch] of [
    [0, NO_EPOCH],
    [1, NO_EPOCH],
    [2, 5],
  ] as const) {
    const expected = transaction({ ...BUMPED, state: 'PrepareAbort', lastEpoch, updatedMs: 100, version: finalized })
    assert.deepEqual(timedOut(transaction(), { nowMs: 100, finalized }), expected)
  }
})

test('completion retains the outcome, forgets the partitions, and switches to the next producer id', () => {
  const done = { previousProducerId: PID, updatedMs: 200 }
  assert.deepEqual(
    complete(transaction({ state: 'PrepareAbort' }), 200),
    transaction({ ...done, state: 'CompleteAbort' }),
  )
  assert.deepEqual(
    complete(transaction({ state: 'PrepareCommit', nextProducerId: NEW_PID }), 200),
    transaction({ ...done, ...id(NEW_PID, 0), state: 'CompleteCommit' }),
  )
})

test('partition verification fails for another producer id, and for partitions that an ended transaction still lists', () => {
  assert.equal(verifyPartitions(transaction(), id(OLD_PID, 5)), UNMAPPED)
  const ended = verifyPartitions(transaction({ state: 'CompleteAbort', partitions: PARTITIONS }), OWNER)
  assert.ok(typeof ended === 'function' && !ended('t', 1))
})
