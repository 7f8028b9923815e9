import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { eachSeed } from '@ottla/base/testing/seeds.ts'
import { LogFixture, type TestBatch, testBatch } from '@ottla/storage/testing/log-fixture.ts'
import {
  GuardTable,
  type TransactionError,
  type TransactionGuard,
  type TransactionGuards,
} from './transaction-guards.ts'

const PRODUCER = { producerId: 7, raisesEpoch: true, lowestSequence: 0 }

test('a verification guard stays valid until the transaction ends, despite delayed requests from fenced epochs', async () => {
  await eachSeed({ file: import.meta.url, count: 100 }, (seed) => {
    const random = seededRandom(seed)
    const guards = new GuardTable().forNewLeader()
    let epoch = 5
    let guard = guards.take({ ...PRODUCER, epoch })
    for (let step = 0; step < 20; step++) {
      switch (random.below(4)) {
        case 0:
          guards.take({ ...PRODUCER, epoch: epoch - 1 - random.below(4) })
          break
        case 1:
          guards.ended(PRODUCER.producerId, epoch - random.below(2))
          break
        case 2:
          assert.equal(guards.take({ ...PRODUCER, epoch }), guard, 'batches of the same producer epoch share a guard')
          break
        default:
          guards.ended(PRODUCER.producerId, epoch + 1)
          assert.equal(guards.isValid(guard), false, `step ${step}`)
          epoch += 1 + random.below(2)
          guard = guards.take({ ...PRODUCER, epoch })
      }
      assert.ok(guards.isValid(guard), `step ${step}`)
    }
  })
})

type Guard = Partial<TransactionGuard> | 'none needed' | 'ended' | null
const OLD_PROTOCOL = { raisesEpoch: false }
const PLAIN = { transactional: false }

/**
 * The log has one batch of producer 7 with epoch 5, or none. The next batch is transactional and has that epoch, unless
 * stated.
 */
const CHECKS: [rule: string, log: 'empty' | 'idempotent' | 'open', TestBatch, Guard, TransactionError | null][] = [
  ['an idempotent batch needs no guard', 'idempotent', PLAIN, null, null],
  ['an idempotent batch must not interrupt a transaction', 'open', PLAIN, null, 'INVALID_TXN_STATE'],
  ['an open transaction continues without a guard', 'open', { baseSequence: 1 }, null, null],
  ['the next epoch does not continue an open transaction', 'open', { producerEpoch: 6 }, null, 'INVALID_TXN_STATE'],
  [
    'a fenced epoch is rejected despite its guard',
    'open',
    { producerEpoch: 4 },
    { epoch: 4 },
    'INVALID_PRODUCER_EPOCH',
  ],
  [
    'a fenced epoch is rejected without verification',
    'open',
    { producerEpoch: 4 },
    'none needed',
    'INVALID_PRODUCER_EPOCH',
  ],
  ['a transaction begins without a guard if verification is disabled', 'idempotent', {}, 'none needed', null],
  ['a transaction does not begin without a guard', 'empty', {}, null, 'INVALID_TXN_STATE'],
  ['a transaction does not begin with the guard of another epoch', 'empty', {}, { epoch: 6 }, 'INVALID_TXN_STATE'],
  ['a transaction does not begin after its marker', 'empty', {}, 'ended', 'INVALID_TXN_STATE'],
  ['a transaction begins with a valid guard', 'empty', {}, {}, null],
  ['an offset commit has no sequence', 'empty', { baseSequence: -1 }, { ...OLD_PROTOCOL, lowestSequence: -2 }, null],
  [
    'an unknown producer begins at sequence 0',
    'empty',
    { baseSequence: 1 },
    { lowestSequence: 1 },
    'OUT_OF_ORDER_SEQUENCE_NUMBER',
  ],
  ['a known producer continues its sequence', 'idempotent', { baseSequence: 1 }, { lowestSequence: 1 }, null],
  [
    'before version 2, any sequence may be first',
    'empty',
    { baseSequence: 3 },
    { ...OLD_PROTOCOL, lowestSequence: 3 },
    null,
  ],
  [
    'a batch must not overtake an earlier one',
    'empty',
    { baseSequence: 4 },
    { ...OLD_PROTOCOL, lowestSequence: 3 },
    'OUT_OF_ORDER_SEQUENCE_NUMBER',
  ],
  [
    'a batch must not overtake an offset commit',
    'empty',
    {},
    { ...OLD_PROTOCOL, lowestSequence: -1 },
    'OUT_OF_ORDER_SEQUENCE_NUMBER',
  ],
]

for (const [rule, logged, batch, held, expected] of CHECKS) {
  test(rule, async () => {
    const fixture = new LogFixture()
    const log = await fixture.finished(fixture.open())
    const first = { producerId: 7, producerEpoch: 5, baseSequence: 0, transactional: true }
    if (logged !== 'empty') fixture.append(log, { ...first, transactional: logged === 'open' })
    const guards = new GuardTable().forNewLeader()
    const take = (fields: Partial<TransactionGuard>) => guards.take({ ...PRODUCER, epoch: 5, ...fields })
    const guard = held === null || held === 'none needed' ? held : take(held === 'ended' ? {} : held)
    if (held === 'ended') guards.ended(7, 6)
    assert.equal(guards.check(testBatch({ ...first, ...batch }), 0, { producers: log.producers, guard }), expected)
  })
}

const EVENTS: [
  rule: string,
  raisesEpoch: boolean,
  event: (guards: TransactionGuards) => unknown,
  validEpochs: number[],
][] = [
  ['the first batch uses up the guards up to its epoch', true, (guards) => guards.begun(7, 5), [6]],
  ['a marker ends the guards below its epoch', true, (guards) => guards.ended(7, 6), [6]],
  ['before version 2, a marker ends all guards', false, (guards) => guards.ended(7, 5), []],
  ["another producer's marker ends no guard", true, (guards) => guards.ended(8, 9), [5, 6]],
  ['a newer epoch evicts the oldest guard', true, (guards) => guards.take({ ...PRODUCER, epoch: 7 }), [6]],
  ['an older epoch evicts no guard', true, (guards) => guards.take({ ...PRODUCER, epoch: 4 }), [5, 6]],
  [
    'another transaction version replaces the guard of its epoch',
    false,
    (guards) => guards.take({ ...PRODUCER, epoch: 6 }),
    [5],
  ],
]

for (const [rule, raisesEpoch, event, validEpochs] of EVENTS) {
  test(rule, () => {
    const guards = new GuardTable().forNewLeader()
    const taken = [5, 6].map((epoch) => guards.take({ ...PRODUCER, epoch, raisesEpoch }))
    event(guards)
    assert.deepEqual(
      taken.filter((guard) => guards.isValid(guard)).map(({ epoch }) => epoch),
      validEpochs,
    )
  })
}

test('a shared guard has the lowest sequence of its batches', () => {
  const guards = new GuardTable().forNewLeader()
  const lowest = [8, 3, 5].map(
    (lowestSequence) => guards.take({ ...PRODUCER, epoch: 5, lowestSequence }).lowestSequence,
  )
  assert.deepEqual(lowest, [8, 3, 3])
})

test('the leaders of a broker share one limit, which counts only producers that hold a guard', () => {
  const table = new GuardTable(10)
  const [first, second] = [table.forNewLeader(), table.forNewLeader()]
  const take = (producerId: number) => second.take({ ...PRODUCER, producerId, epoch: 5 })
  const oldest = first.take({ ...PRODUCER, producerId: 0, epoch: 5 })
  for (let id = 0; id < 10; id++) second.begun(take(id).producerId, 5)
  assert.deepEqual([first.isValid(oldest), second.isValid(oldest), table.limit.used], [true, false, 1])
  for (let id = 0; id < 10; id++) take(id)
  assert.deepEqual([first.isValid(oldest), table.limit.used], [false, 10])
})

test('a producer that retries after a failed verification keeps its guard while older ones are evicted', () => {
  const guards = new GuardTable(3).forNewLeader()
  const take = (producerId: number) => guards.take({ ...PRODUCER, producerId, epoch: 5 })
  const taken = [0, 1, 2, 0, 3].map(take)
  assert.deepEqual(
    taken.map((guard) => guards.isValid(guard)),
    [true, false, true, true, true],
  )
})
