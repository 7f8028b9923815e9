import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DAY_MS } from '@ottla/base/time'
import { buildEndTransactionBatch, buildMirrorEndBatch, crc32c, emptiedBatch } from '@ottla/protocol/records'
import { keyedBatch } from '../testing/compaction-fixture.ts'
import { NOW_MS, type TestBatch, testBatch } from '../testing/log-fixture.ts'
import { lastOfProducersIn, ProducerStates, storedProducers } from './producer-state.ts'

function batch(baseSequence: number, fields: TestBatch = {}): Buffer {
  return testBatch({ producerId: 7, producerEpoch: 2, baseSequence, ...fields })
}

function statesAfter(...batches: Buffer[]): ProducerStates {
  const states = new ProducerStates(DAY_MS)
  for (const each of batches) states.applied(each, 0, NOW_MS)
  return states
}

/** Checks a batch, after the periodic expiry has run at `nowMs`, if that is given. */
function check(states: ProducerStates, each: Buffer, nowMs?: number) {
  if (nowMs !== undefined) states.removeExpired(nowMs)
  return states.check(each, 0)
}

const OUT_OF_ORDER = { kind: 'error', error: 'OUT_OF_ORDER_SEQUENCE_NUMBER' }

test('an unknown producer may start with any sequence number, and a batch without a producer id is always accepted', () => {
  assert.equal(check(statesAfter(), batch(41)).kind, 'append')
  assert.equal(check(statesAfter(testBatch()), testBatch()).kind, 'append')
})

test('accepts only the next expected sequence number of a known producer', () => {
  const states = statesAfter(batch(0, { count: 3 }))
  assert.equal(check(states, batch(3)).kind, 'append')
  assert.deepEqual(check(states, batch(4)), OUT_OF_ORDER)
  assert.deepEqual(check(states, batch(0, { count: 2 })), OUT_OF_ORDER, 'part of a batch is not a duplicate')
})

test('a retry of any of the last five batches is detected as a duplicate, and a retry of an older batch is out of order', () => {
  const states = statesAfter(...[0, 1, 2, 3, 4, 5].map((n) => batch(n, { baseOffset: n + 10 })))
  for (const n of [1, 2, 3, 4, 5]) {
    const result = { kind: 'duplicate', baseOffset: n + 10, lastOffset: n + 10, appendTimeMs: NOW_MS }
    assert.deepEqual(check(states, batch(n)), result)
  }
  assert.deepEqual(check(states, batch(0)), OUT_OF_ORDER)
})

test('sequence numbers wrap from 2147483647 to 0, both within a batch and between batches', () => {
  const across = batch(2147483646, { count: 4, baseOffset: 5 })
  const states = statesAfter(across)
  assert.equal(check(states, across).kind, 'duplicate')
  assert.equal(check(states, batch(2)).kind, 'append')
  assert.equal(check(statesAfter(batch(2147483647)), batch(0)).kind, 'append')
})

test('an older producer epoch is fenced, and a newer epoch must start at sequence 0', () => {
  const states = statesAfter(batch(0))
  assert.deepEqual(check(states, batch(1, { producerEpoch: 1 })), { kind: 'error', error: 'INVALID_PRODUCER_EPOCH' })
  assert.deepEqual(check(states, batch(1, { producerEpoch: 3 })), OUT_OF_ORDER)
  assert.equal(check(states, batch(0, { producerEpoch: 3 })).kind, 'append')
})

test('a producer expires after producer.id.expiration.ms, unless it has an open transaction', () => {
  const states = statesAfter(batch(0))
  assert.deepEqual(check(states, batch(9), NOW_MS + DAY_MS - 1), OUT_OF_ORDER)
  assert.equal(check(states, batch(9), NOW_MS + DAY_MS).kind, 'append')
  states.removeExpired(NOW_MS + DAY_MS)
  assert.equal(states.count, 0)
  const open = statesAfter(batch(0, { transactional: true }))
  open.removeExpired(NOW_MS + 2 * DAY_MS)
  assert.equal(open.count, 1)
})

test('a producer that sends old timestamps expires based on the time of its last append', () => {
  const yearsAgo = { timestampsMs: [NOW_MS - 1000 * DAY_MS] }
  const states = statesAfter(batch(0, yearsAgo))
  assert.equal(check(states, batch(0, yearsAgo), NOW_MS + DAY_MS - 1).kind, 'duplicate')
  assert.deepEqual(check(states, batch(9, yearsAgo)), OUT_OF_ORDER)
  assert.equal(check(states, batch(9, yearsAgo), NOW_MS + DAY_MS).kind, 'append')
})

test('a producer with future timestamps also expires, even after a restart', () => {
  const states = statesAfter(batch(0, { timestampsMs: [NOW_MS + 1000 * DAY_MS] }))
  const restored = new ProducerStates(DAY_MS)
  restored.loadSnapshot(states.toSnapshot())
  restored.removeExpired(NOW_MS)
  for (const each of [states, restored]) {
    each.removeExpired(NOW_MS + DAY_MS - 1)
    assert.equal(each.count, 1)
    each.removeExpired(NOW_MS + DAY_MS)
    assert.equal(each.count, 0)
  }
})

test('a snapshot matches Kafka’s layout byte for byte', () => {
  const states = statesAfter(batch(1, { count: 3, baseOffset: 5, transactional: true }))
  const bytes = states.toSnapshot()
  assert.equal(bytes.subarray(0, 2).toString('hex'), '0001')
  assert.equal(
    bytes.subarray(6).toString('hex'),
    '00000001' +
      '0000000000000007' +
      '0002' +
      '00000003' +
      '0000000000000007' +
      '00000002' +
      '0000018bcfe56800' +
      'ffffffff' +
      '0000000000000005',
  )
  const restored = new ProducerStates(DAY_MS)
  assert.equal(restored.loadSnapshot(bytes), true)
  assert.equal(check(restored, batch(1, { count: 3 })).kind, 'duplicate')
  assert.deepEqual(restored.toSnapshot(), bytes)
})

test('a producer snapshot includes the metadata of every batch that may still be retried, oldest first', () => {
  const seven = Array.from({ length: 7 }, (_, i) => batch(i, { baseOffset: 4 + i }))
  const bytes = statesAfter(...seven).toSnapshot()
  assert.equal(bytes.readInt32BE(6), 5, 'the snapshot has as many batches as a client may have in flight')
  assert.equal(bytes.readInt32BE(bytes.length - 46 + 10), 6, 'Kafka uses the last entry of a producer')
  const restored = new ProducerStates(DAY_MS)
  assert.equal(restored.loadSnapshot(bytes), true)
  for (let i = 2; i < 7; i++) {
    const result = check(restored, batch(i))
    assert.equal(result.kind === 'duplicate' && result.baseOffset, 4 + i)
  }
  assert.deepEqual(check(restored, batch(1)), OUT_OF_ORDER)
  assert.equal(check(restored, batch(7)).kind, 'append')
  assert.deepEqual(restored.toSnapshot(), bytes)
  restored.verify(11)
})

test('a snapshot that is too short, too long or corrupt in any byte is rejected, and the producer state stays unchanged', () => {
  const bytes = statesAfter(batch(0)).toSnapshot()
  const states = statesAfter(batch(5))
  const damaged = [bytes.subarray(0, 9), bytes.subarray(0, -1), Buffer.concat([bytes, Buffer.alloc(46)])]
  for (let at = 0; at < bytes.length; at++) {
    const copy = Buffer.from(bytes)
    copy[at]! ^= 0x40
    damaged.push(copy)
  }
  for (const each of damaged) assert.equal(states.loadSnapshot(each), false)
  assert.equal(check(states, batch(6)).kind, 'append')
})

test('a transaction marker ends the transaction and leaves the sequence numbers unchanged', () => {
  const states = statesAfter(batch(0, { transactional: true }))
  const marker = {
    producerId: 7,
    producerEpoch: 2,
    commit: true,
    coordinatorEpoch: 1,
    timestampMs: NOW_MS,
    baseOffset: 1,
  }
  states.applied(buildEndTransactionBatch(marker), 0, NOW_MS)
  assert.equal(check(states, batch(1)).kind, 'append')
  states.removeExpired(NOW_MS + DAY_MS)
  assert.equal(states.count, 0)
})

const APPEND = { kind: 'append' }
const FENCED = { kind: 'error', error: 'INVALID_PRODUCER_EPOCH' }
const MIRROR_END = buildMirrorEndBatch({ topicId: 'vPeOCWypqUOSepEvx0cbog', timestampMs: NOW_MS })
const duplicate = (baseOffset: number, lastOffset: number, appendTimeMs = NOW_MS) => ({
  kind: 'duplicate',
  baseOffset,
  lastOffset,
  appendTimeMs,
})
const begin = (producerId: number, baseOffset: number) => batch(0, { producerId, baseOffset, transactional: true })

function end(
  producerId: number,
  baseOffset: number,
  { commit = true, producerEpoch = 2, timestampMs = NOW_MS } = {},
): Buffer {
  return buildEndTransactionBatch({ producerId, producerEpoch, baseOffset, commit, coordinatorEpoch: 9, timestampMs })
}

function restoredFrom(states: ProducerStates): ProducerStates {
  const restored = statesAfter(begin(99, 1), begin(98, 2), end(98, 3))
  assert.equal(restored.loadSnapshot(states.toSnapshot()), true)
  return restored
}

test('a batch is appended, is a duplicate or is rejected, with the same result after a restart', () => {
  const first = batch(4, { count: 3, baseOffset: 50 })
  const six = [1, 2, 3, 4, 5, 6].map((n) =>
    batch(10 * n, { count: n, baseOffset: 100 * n, logAppendTimeMs: NOW_MS + n }),
  )
  const bump = end(7, 53, { producerEpoch: 3 })
  // biome-ignore format: a table
  const rows: [name: string, log: Buffer[], next: Buffer, expected: object][] = [
    ['a retry', [first], first, duplicate(50, 52)],
    ['a retry of the first batch', [batch(0)], batch(0), duplicate(0, 0)],
    ['a retry of the batch that replaced the oldest', six, six[5]!, duplicate(600, 605, NOW_MS + 6)],
    ['a retry of the oldest retained batch', six, six[1]!, duplicate(200, 201, NOW_MS + 2)],
    ['only the last sequence matches', [first], batch(5, { count: 2 }), OUT_OF_ORDER],
    ['a retry from a fenced epoch', [first, batch(0, { producerEpoch: 3, baseOffset: 53 })], first, FENCED],
    ['a sequence of the previous epoch', [first, batch(0, { producerEpoch: 3, baseOffset: 53 })], batch(4, { count: 3, producerEpoch: 3 }), OUT_OF_ORDER],
    ['a new epoch repeats the first sequence', [batch(0)], batch(0, { producerEpoch: 3 }), APPEND],
    ['a marker fences the previous epoch', [first, bump], batch(7), FENCED],
    ['an epoch that is known only from a marker', [first, bump], batch(41, { producerEpoch: 3 }), APPEND],
    ['a coordinator writes without sequences', [first, batch(-1, { baseOffset: 53 })], batch(7), APPEND],
    ['producer id 0', [batch(0, { producerId: 0 })], batch(2, { producerId: 0 }), OUT_OF_ORDER],
    ['another producer', [first], batch(4, { count: 3, producerId: 8, producerEpoch: 0 }), APPEND],
    ['a batch without a producer lies between', [first, testBatch({ baseOffset: 53 })], first, duplicate(50, 52)],
    ['an unknown control batch lies between', [first, keyedBatch([{ key: '\0\0\0\x02', value: '' }], { control: true })], first, duplicate(50, 52)],
    ['the end of mirroring removes the producers of the source', [first, MIRROR_END], first, APPEND],
  ]
  for (const [name, log, next, expected] of rows) {
    const states = statesAfter(...log)
    assert.deepEqual([check(states, next), check(restoredFrom(states), next)], [expected, expected], name)
  }
})

test('an abort marker reports its transaction, and the last stable offset after it', () => {
  const abort = (producerId: number) => end(producerId, 30, { commit: false })
  const aborted = (firstOffset: number, lastStableOffset: number) => ({
    producerId: 7,
    firstOffset,
    lastOffset: 30,
    lastStableOffset,
  })
  // biome-ignore format: a table
  const rows: [name: string, log: Buffer[], marker: Buffer, expected: object | null, open: number][] = [
    ['the only transaction', [begin(7, 10), begin(7, 20)], abort(7), aborted(10, 31), Infinity],
    ['a transaction from offset 0', [begin(7, 0), begin(7, 20)], abort(7), aborted(0, 31), Infinity],
    ['another transaction stays open', [begin(7, 10), begin(8, 20)], abort(7), aborted(10, 20), 20],
    ['the second transaction of a producer', [begin(7, 10), end(7, 11), begin(7, 20)], abort(7), aborted(20, 31), Infinity],
    ['a commit', [begin(7, 10)], end(7, 30), null, Infinity],
    ['no transactional batch', [batch(0)], abort(7), null, Infinity],
    ['a marker of another producer', [begin(7, 10)], abort(8), null, 10],
    ['a marker that compaction has emptied', [begin(7, 10)], emptiedBatch(abort(7)), null, Infinity],
  ]
  for (const [name, log, marker, expected, open] of rows) {
    for (const states of [statesAfter(...log), restoredFrom(statesAfter(...log))])
      assert.deepEqual([states.applied(marker, 0, NOW_MS), states.firstUnstableOffset], [expected, open], name)
  }
})

test('a transaction holds back the last stable offset until its marker is below the high watermark', () => {
  const log = [
    begin(7, 10),
    begin(8, 15),
    end(8, 20),
    end(7, 30, { commit: false }),
    begin(7, 35),
    end(7, 40),
    begin(8, 50),
  ]
  // biome-ignore format: a table
  const rows: [highWatermark: number, lastStableOffset: number, endingCount: number, firstOpenOffset: number][] = [
    [5, 5, 3, 10], [20, 10, 3, 10], [21, 10, 2, 10], [30, 10, 2, 10], [31, 31, 1, 35], [40, 35, 1, 35], [41, 41, 0, 50], [51, 50, 0, 50],
  ]
  const advancing = statesAfter(...log)
  for (const [highWatermark, ...expected] of rows) {
    for (const states of [statesAfter(...log), advancing]) {
      const open = states.firstOpenOffsetAt(highWatermark)
      assert.deepEqual([states.lastStableOffset(highWatermark), states.endingCount, open], expected, `${highWatermark}`)
    }
  }
  assert.equal(restoredFrom(statesAfter(batch(0))).lastStableOffset(3), 3, 'a snapshot replaces all transactions')
  const truncated = statesAfter()
  truncated.takeEnded(statesAfter(...log), 30)
  assert.deepEqual([truncated.endingCount, truncated.lastStableOffset(20)], [1, 15])
})

test('the oldest open transaction is found after a restart, whatever the order of the producers', () => {
  const states = restoredFrom(statesAfter(batch(0, { producerId: 6 }), end(7, 1), begin(8, 10), begin(7, 20)))
  assert.deepEqual([states.firstUnstableOffset, states.count], [10, 3])
  states.clear()
  assert.equal(states.firstUnstableOffset, Infinity)
  assert.equal(restoredFrom(statesAfter(begin(7, 0))).firstUnstableOffset, 0)
})

test('reports the epochs, the last batch and the open transaction of each producer, also after a restart', () => {
  const later = batch(1, { count: 3, baseOffset: 20, transactional: true, timestampsMs: [NOW_MS + 4] })
  const live = statesAfter(begin(7, 10), later, end(8, 30, { producerEpoch: 5, timestampMs: NOW_MS + 6 }))
  for (const states of [live, restoredFrom(live)]) {
    // biome-ignore format: a table
    assert.deepEqual(states.described(), [
      { producerId: 7, producerEpoch: 2, coordinatorEpoch: -1, lastSequence: 3, lastTimestampMs: NOW_MS + 4, currentTxnFirstOffset: 10 },
      { producerId: 8, producerEpoch: 5, coordinatorEpoch: 9, lastSequence: -1, lastTimestampMs: NOW_MS + 6, currentTxnFirstOffset: -1 },
    ])
    assert.deepEqual([...lastOfProducersIn(states.packLastOfEach())], [[7, { lastDataOffset: 22, epoch: 2 }], [8, { lastDataOffset: -1, epoch: 5 }]]) // biome-ignore format: a table
    const about = (id: number, epoch: number) => [
      states.epochsOf(id),
      states.remembersBatchesOf(id),
      states.isInTransaction(id),
      states.hasOpenTransaction(id, epoch),
    ]
    assert.deepEqual(about(7, 2), [{ epoch: 2, coordinatorEpoch: -1 }, true, true, true])
    assert.deepEqual(about(7, 3), [{ epoch: 2, coordinatorEpoch: -1 }, true, true, false])
    assert.deepEqual(about(8, 5), [{ epoch: 5, coordinatorEpoch: 9 }, false, false, false])
    assert.deepEqual(about(9, 0), [{ epoch: -1, coordinatorEpoch: -1 }, false, false, false])
  }
})

test('a producer expires a day after its last append, also after a restart', () => {
  const old = { timestampsMs: [NOW_MS - 5000] }
  // biome-ignore format: a table
  const rows: [name: string, log: Buffer[], activeMs: number][] = [
    ['old timestamps', [batch(0, old), batch(1, { ...old, baseOffset: 1 })], NOW_MS],
    ['three batches with old timestamps', [0, 1, 2].map((n) => batch(n, { ...old, baseOffset: n })), NOW_MS],
    ['a replayed batch with its append time', [batch(0, { logAppendTimeMs: NOW_MS - 5000 })], NOW_MS - 5000],
    ['only a marker', [end(7, 1, { timestampMs: NOW_MS - 5000 })], NOW_MS],
  ]
  for (const [name, log, activeMs] of rows) {
    for (const states of [statesAfter(...log), restoredFrom(statesAfter(...log))]) {
      const countAt = (nowMs: number) => {
        states.removeExpired(nowMs)
        return states.count
      }
      assert.deepEqual([countAt(activeMs + DAY_MS - 1), countAt(activeMs + DAY_MS)], [1, 0], name)
    }
  }
})

test('a snapshot stores −1 for a producer without batches, and its entry count must match its size', () => {
  const bytes = statesAfter(end(7, 1)).toSnapshot()
  const unknown = { lastSequence: -1, lastOffset: -1, offsetDelta: 0, currentTxnFirstOffset: -1 }
  assert.deepEqual(
    [...storedProducers(bytes)],
    [{ producerId: 7, producerEpoch: 2, coordinatorEpoch: 9, timestampMs: NOW_MS, ...unknown }],
  )
  bytes.writeInt32BE(2, 6)
  bytes.writeUInt32BE(crc32c(bytes, 6), 2)
  assert.equal(statesAfter().loadSnapshot(bytes), false)
  assert.equal(restoredFrom(statesAfter()).count, 0)
})

test('the last batch of a producer is its newest, and a batch without a sequence has none', () => {
  const three = [0, 1, 2].map((n) => batch(n, { baseOffset: 10 + n }))
  const states = statesAfter(...three, batch(-1, { producerId: 8, baseOffset: 13 }))
  assert.deepEqual(
    [
      states.described().map((one) => [one.lastSequence, one.lastTimestampMs]),
      lastOfProducersIn(states.packLastOfEach()).get(7),
    ],
    [
      [
        [2, NOW_MS],
        [-1, -1],
      ],
      { lastDataOffset: 12, epoch: 2 },
    ],
  )
})

test('a control batch of an unknown type aborts nothing', () => {
  const states = statesAfter(begin(7, 10))
  const unknown = keyedBatch([{ key: '\0\0\0\x02', value: '' }], { control: true, producerId: 7, producerEpoch: 2 })
  assert.deepEqual([states.applied(unknown, 0, NOW_MS), states.epochsOf(7).coordinatorEpoch], [null, -1])
})

test('an append at time 0 counts as the last activity, whatever its timestamps', () => {
  const states = statesAfter()
  states.applied(batch(0), 0, 0)
  assert.deepEqual([check(states, batch(9), DAY_MS - 1), check(states, batch(9), DAY_MS)], [OUT_OF_ORDER, APPEND])
})
