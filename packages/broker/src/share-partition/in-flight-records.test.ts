import assert from 'node:assert/strict'
import { test } from 'node:test'
import { OffsetSet, seededRandom } from '@ottla/base'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import type { AcknowledgedBatch } from './acknowledged-batches.ts'
import { BoundReports } from './bound-reports.ts'
import type { DeliveryRules, LogBatch } from './delivery-types.ts'
import { decodeDueIndex, encodeDueIndex } from './due-index.ts'
import { InFlightRecords } from './in-flight-records.ts'
import type { AcquiredRange } from './record-acquirer.ts'
import { ShareCounters } from './share-counters.ts'

const RULES: DeliveryRules = { deliveriesMax: 5, recordsInFlightMax: 2000 }
const [GAP, ACCEPT, RELEASE, REJECT, RENEW, UNPROCESSED] = [0, 1, 2, 3, 4, 100]
const LOCK_MS = 30

function batch(first: number, last: number, hasRecords = true): LogBatch {
  return { first, last, hasRecords, delayed: [] }
}

interface AcquireOptions {
  readonly member?: string
  readonly max?: number
  readonly nowMs?: number
  readonly isExact?: boolean
  readonly rangeRecordsMax?: number
  readonly rules?: DeliveryRules
}

function acquire(
  records: InFlightRecords,
  batches: readonly LogBatch[],
  options: AcquireOptions = {},
): readonly AcquiredRange[] {
  const { member = 'a', max = 500, nowMs = 0, isExact = false, rangeRecordsMax = 500, rules = RULES } = options
  const wanted = { memberId: member, lockEndMs: nowMs + LOCK_MS, recordsMax: max, rangeRecordsMax, isExact }
  const from = records.nextOffset(nowMs, rules)
  return records.acquire({ from, batches: batches.filter(({ last }) => last >= from), nowMs }, wanted, rules)
}

function ack(firstOffset: number, lastOffset: number, ...acknowledgeTypes: number[]): AcknowledgedBatch {
  return { firstOffset, lastOffset, acknowledgeTypes }
}

function acknowledge(records: InFlightRecords, member: string, ...batches: AcknowledgedBatch[]): string {
  return records.acknowledge(member, batches, { lockEndMs: LOCK_MS, rules: RULES })
}

function store(records: InFlightRecords, isStored = true, nowMs = 0): ReturnType<InFlightRecords['beginWrite']> {
  const changes = records.beginWrite()
  records.endWrite(isStored, nowMs, RULES)
  return changes
}

function empty(startOffset = 0): InFlightRecords {
  return new InFlightRecords({ startOffset, batches: [] })
}

function range(first: number, last: number, deliveryCount = 1): AcquiredRange {
  return { first, last, deliveryCount }
}

test('acknowledged records are removed from the in-flight state, and the start offset advances', () => {
  const records = empty()
  assert.deepEqual(acquire(records, [batch(0, 9), batch(10, 19)]), [range(0, 19)])
  assert.equal(acknowledge(records, 'a', ack(0, 14, ACCEPT)), 'to be stored')
  assert.equal(records.startOffset, 0, 'Nothing is finished before it is stored')
  assert.deepEqual(store(records), { startOffset: 15, batches: [], deliveryCompleteCount: 0 })
  assert.equal(records.startOffset, 15)
  assert.equal(acknowledge(records, 'a', ack(17, 19, ACCEPT)), 'to be stored')
  const stored = [{ firstOffset: 17, lastOffset: 19, deliveryState: 2, deliveryCount: 1 }]
  assert.deepEqual(store(records), { startOffset: 15, batches: stored, deliveryCompleteCount: 3 })
  assert.equal(acknowledge(records, 'a', ack(15, 16, ACCEPT, REJECT)), 'to be stored')
  store(records)
  assert.deepEqual([records.startOffset, records.endOffset, records.isUnsaved], [20, 20, false])
})

test('a released record is redelivered to any consumer until the delivery limit is reached', () => {
  const records = empty()
  for (let count = 1; count <= RULES.deliveriesMax; count++) {
    assert.deepEqual(acquire(records, [batch(0, 0)], { member: `m${count}` }), [range(0, 0, count)])
    assert.equal(acknowledge(records, `m${count}`, ack(0, 0, RELEASE)), 'to be stored')
    store(records)
  }
  assert.deepEqual([records.startOffset, records.nextOffset(0)], [1, 1])
})

test('an expired lock releases its records immediately, and a renewed lock does not expire', () => {
  const records = empty()
  acquire(records, [batch(0, 9)])
  assert.equal(records.acknowledge('a', [ack(3, 5, RENEW)], { lockEndMs: 50, rules: RULES }), 'done')
  assert.equal(records.expiryMs, LOCK_MS)
  records.expire(LOCK_MS, RULES)
  assert.deepEqual([records.expiryMs, records.isUnsaved], [50, true])
  assert.deepEqual(acquire(records, [batch(0, 9)], { member: 'b', nowMs: 30 }), [range(0, 2, 2), range(6, 9, 2)])
  assert.equal(acknowledge(records, 'a', ack(2, 3, ACCEPT)), 'INVALID_RECORD_STATE')
  assert.equal(acknowledge(records, 'a', ack(3, 5, ACCEPT)), 'to be stored')
})

test('a record stays acquired if its acknowledgement cannot be persisted, unless the acquisition lock has expired', () => {
  const records = empty()
  acquire(records, [batch(0, 9)])
  assert.equal(acknowledge(records, 'a', ack(0, 4, ACCEPT)), 'to be stored')
  assert.equal(acknowledge(records, 'a', ack(0, 4, ACCEPT)), 'INVALID_RECORD_STATE')
  store(records, false)
  assert.equal(acknowledge(records, 'a', ack(0, 4, ACCEPT)), 'to be stored')
  const first = records.beginWrite()
  records.expire(LOCK_MS, RULES)
  assert.deepEqual(
    [first.startOffset, records.nextOffset(0)],
    [5, 5],
    'The first records wait for the outcome of the write',
  )
  records.endWrite(false, LOCK_MS, RULES)
  assert.equal(records.nextOffset(0), 0)
})

test('an acknowledgement that contains an invalid record is rejected as a whole', () => {
  const records = empty(10)
  assert.equal(acknowledge(records, 'a', ack(10, 11, ACCEPT)), 'INVALID_RECORD_STATE')
  acquire(records, [batch(10, 14)])
  acquire(records, [batch(15, 19)], { member: 'b' })
  assert.equal(acknowledge(records, 'a', ack(10, 11, ACCEPT), ack(14, 15, ACCEPT)), 'INVALID_RECORD_STATE')
  assert.equal(acknowledge(records, 'a', ack(10, 11, ACCEPT), ack(11, 12, ACCEPT)), 'INVALID_RECORD_STATE')
  assert.equal(acknowledge(records, 'b', ack(15, 20, ACCEPT)), 'INVALID_REQUEST')
  assert.equal(acknowledge(records, 'a', ack(9, 10, ACCEPT)), 'INVALID_RECORD_STATE')
  assert.equal(records.isUnsaved, false)
})

test('a consumer whose lock has expired cannot acknowledge a record that another consumer has since acknowledged', () => {
  const records = empty()
  acquire(records, [batch(0, 0)])
  records.expire(LOCK_MS, RULES)
  acquire(records, [batch(0, 0)], { member: 'b' })
  acknowledge(records, 'b', ack(0, 0, ACCEPT))
  store(records)
  assert.equal(records.startOffset, 1)
  assert.equal(acknowledge(records, 'a', ack(0, 0, ACCEPT)), 'INVALID_RECORD_STATE')
})

test('skips offset gaps in the log without delivering them', () => {
  const records = empty()
  const log = [batch(0, 1), batch(2, 2, false), batch(5, 6)]
  assert.deepEqual(acquire(records, log), [range(0, 1), range(5, 6)])
  acknowledge(records, 'a', ack(0, 1, GAP))
  store(records)
  assert.equal(records.startOffset, 5)
  // The log was compacted after the records were released.
  records.release('a', RULES)
  assert.deepEqual(acquire(records, [batch(6, 6)]), [range(6, 6, 2)])
  assert.equal(records.startOffset, 6)
})

test('the log start offset can advance past in-flight records', () => {
  const records = empty()
  acquire(records, [batch(0, 9)])
  records.logStartsAt(5, RULES)
  assert.deepEqual([records.startOffset, records.isUnsaved], [5, true])
  assert.equal(acknowledge(records, 'a', ack(0, 9, ...new Array(10).fill(ACCEPT))), 'to be stored')
  assert.deepEqual(store(records), { startOffset: 10, batches: [], deliveryCompleteCount: 0 })
  records.logStartsAt(100, RULES)
  assert.deepEqual([records.startOffset, records.endOffset], [100, 100])
})

test('acquires whole batches unless the consumer sets a strict record limit', () => {
  const log = [batch(0, 9), batch(10, 19), batch(20, 29)]
  assert.deepEqual(acquire(empty(), log, { max: 11 }), [range(0, 19)])
  assert.deepEqual(acquire(empty(), log, { max: 11, isExact: true }), [range(0, 10)])
  assert.deepEqual(acquire(empty(), log, { rangeRecordsMax: 15 }), [range(0, 19), range(20, 29)])
})

test('acquires no new records at the in-flight limit, but still redelivers released records', () => {
  const rules = { ...RULES, recordsInFlightMax: 100 }
  const records = empty()
  assert.deepEqual(acquire(records, [batch(0, 89), batch(90, 179), batch(180, 269)], { rules }), [range(0, 179)])
  assert.equal(records.mayAcquire(rules, 0), false)
  acknowledge(records, 'a', ack(50, 59, RELEASE))
  store(records)
  assert.equal(records.mayAcquire(rules, 0), true)
  assert.deepEqual(acquire(records, [batch(0, 89), batch(90, 179), batch(180, 269)], { rules }), [range(50, 59, 2)])
  assert.deepEqual(
    acquire(empty(), [batch(0, 999_999)], { rules }),
    [range(0, 99)],
    'A very large batch is delivered in parts',
  )
})

test('records that fail together are redelivered in progressively smaller groups', () => {
  const rules = { ...RULES, deliveriesMax: 10 }
  const records = new InFlightRecords({
    startOffset: 0,
    batches: [{ firstOffset: 0, lastOffset: 499, deliveryState: 0, deliveryCount: 5 }],
  })
  const pieces: number[] = []
  for (let round = 0; round < 6; round++) {
    const acquired = acquire(records, [batch(0, 199), batch(200, 599)], { rules })
    assert.equal(acquired.length, 1)
    pieces.push(acquired[0]!.last - acquired[0]!.first + 1)
    records.release('a', rules)
  }
  assert.deepEqual(pieces, [250, 125, 62, 31, 1, 1])
})

test('delivers a record in a batch of its own on the final delivery attempt, even if the delivery count limit was lowered', () => {
  for (const [deliveryCount, deliveriesMax] of [
    [2, 3],
    [3, 3],
  ] as const) {
    const batches = [{ firstOffset: 0, lastOffset: 499, deliveryState: 0, deliveryCount }]
    const records = new InFlightRecords({ startOffset: 0, batches })
    const rules = { ...RULES, deliveriesMax }
    assert.deepEqual(acquire(records, [batch(0, 499)], { rules }), [range(0, 0, deliveryCount + 1)])
  }
})

test('restores the persisted delivery states, and treats all other records as available', () => {
  const records = new InFlightRecords({
    startOffset: 10,
    batches: [
      { firstOffset: 10, lastOffset: 11, deliveryState: 2, deliveryCount: 1 },
      { firstOffset: 15, lastOffset: 19, deliveryState: 4, deliveryCount: 5 },
      { firstOffset: 20, lastOffset: 20, deliveryState: 0, deliveryCount: 2 },
    ],
  })
  assert.deepEqual([records.startOffset, records.endOffset], [12, 21])
  const acquired = acquire(records, [batch(0, 22)])
  assert.deepEqual(acquired, [range(12, 14), range(20, 20, 3), range(21, 22)])
})

test('releasing a record as unprocessed does not increase its delivery count, even on the last attempt', () => {
  const batches = [{ firstOffset: 0, lastOffset: 0, deliveryState: 0, deliveryCount: 4 }]
  const records = new InFlightRecords({ startOffset: 0, batches })
  for (let stop = 0; stop < 3; stop++) {
    assert.deepEqual(acquire(records, [batch(0, 0)]), [range(0, 0, 5)])
    assert.equal(acknowledge(records, 'a', ack(0, 0, UNPROCESSED)), 'done')
    records.release('a', RULES)
  }
})

test('reads alternate between due delayed records and new records', () => {
  const records = empty()
  acquire(records, [{ ...batch(0, 999), delayed: [{ first: 0, last: 999, dueMs: 10 }] }])
  const readOffsets = (logEnd: number) => [1, 2, 3, 4].map(() => records.chooseReadOffset(10, { rules: RULES, logEnd }))
  assert.deepEqual(readOffsets(1_001), [0, 1_000, 0, 1_000])
  assert.deepEqual(readOffsets(1_000), [0, 0, 0, 0])
})

test('updates a metric and logs a message when a full delayed-record index merges its ranges', () => {
  const [counters, logger, records] = [new ShareCounters(), new MemoryLogger(), empty()]
  const reports = new BoundReports({ counters, logger, clock: new FakeTime() })
  const delayed = Array.from({ length: 16_385 }, (_, i) => ({ first: i * 64, last: i * 64 + 63, dueMs: 1_000 }))
  acquire(records, [{ ...batch(0, delayed.at(-1)!.last), delayed }])
  reports.check(records, RULES)
  reports.check(records, RULES)
  assert.deepEqual([counters.indexCoarsenings, logger.lines.length], [1, 1])
})

test('incrementally removes acknowledged ranges from a stale delayed-record index without skipping due records', () => {
  const ranges = Array.from({ length: 1_000 }, (_, i) => ({ first: i * 100, last: i * 100, dueMs: i % 2 ? 5 : 1_000 }))
  const finished = ranges.slice(0, -1).map(({ first, dueMs }) => {
    return { firstOffset: first + (dueMs === 5 ? 0 : 1), lastOffset: first + 99, deliveryState: 2, deliveryCount: 1 }
  })
  const index = { endOffset: 99_901, rangeSize: 64, ranges }
  const records = new InFlightRecords({ startOffset: 0, batches: finished }, { index })
  const version = records.indexVersion!
  assert.equal(records.nextDueMs(10), 11, 'The search continues at once')
  assert.ok(records.indexVersion! - version <= 16, `${records.indexVersion! - version} ranges in one call`)
  assert.equal(Array.from({ length: 100 }, () => records.nextOffset(10)).at(-1), 99_900)
})

test('a new leader rewrites deliveryCompleteCount in case the persisted value is stale', () => {
  const batches = [{ firstOffset: 1, lastOffset: 3, deliveryState: 2, deliveryCount: 1 }]
  const records = new InFlightRecords({ startOffset: 0, batches })
  assert.deepEqual([records.isUnsaved, store(records).deliveryCompleteCount, records.isUnsaved], [true, 3, false])
})

test('a record is archived only after its dead letter is stored, even across a leader change', () => {
  const rules = { ...RULES, hasDeadLetters: true }
  const records = empty()
  acquire(records, [batch(0, 0)])
  records.acknowledge('a', [ack(0, 0, REJECT)], { lockEndMs: LOCK_MS, rules })
  const next = new InFlightRecords(store(records))
  const dead = next.deadRanges(rules)
  assert.deepEqual(dead, [{ first: 0, last: 0, deliveryCount: 1, cause: 'rejected' }])
  assert.deepEqual([next.startOffset, next.nextOffset(0)], [0, 1])
  next.archive(dead)
  assert.equal(store(next).startOffset, 1)
})

test('counts unacknowledged records that were deleted from the log, and writes dead letters for them', () => {
  const rules = { ...RULES, hasDeadLetters: true }
  const records = empty()
  acquire(records, [batch(0, 3)])
  acknowledge(records, 'a', ack(1, 2, ACCEPT))
  store(records)
  assert.equal(records.logStartsAt(10, rules), 8)
  assert.deepEqual(acquire(records, [batch(10, 10)]), [range(10, 10)], 'Later records do not wait')
  const dead = records.deadRanges(rules)
  assert.deepEqual(
    dead.map(({ first, last, cause }) => `${first}-${last} ${cause}`),
    ['0-0 deleted', '3-9 deleted'],
  )
  records.archive(dead)
  assert.equal(records.startOffset, 10)
})

const [AVAILABLE, ACKNOWLEDGED, ARCHIVING, ARCHIVED] = [0, 2, 3, 4]
const DEAD_LETTERS = { ...RULES, hasDeadLetters: true }

function stateBatch(firstOffset: number, lastOffset: number, deliveryState: number, deliveryCount: number) {
  return { firstOffset, lastOffset, deliveryState, deliveryCount }
}

/** Consumer "b" holds the offsets 10 and 11 with a long lock, and "a" holds 12 to 14 in the given delivery attempt. */
function held(attempt = 1): InFlightRecords {
  const records = new InFlightRecords({ startOffset: 10, batches: [stateBatch(12, 14, AVAILABLE, attempt - 1)] })
  const rules = { ...RULES, deliveriesMax: 100 }
  acquire(records, [batch(10, 11)], { member: 'b', nowMs: 1_000, max: 2, rules })
  assert.deepEqual(acquire(records, [batch(12, 14)], { rules }), [range(12, 14, attempt)])
  return records
}

type Event = (records: InFlightRecords, rules: DeliveryRules) => unknown
const acking =
  (type: number): Event =>
  (records, rules) =>
    records.acknowledge('a', [ack(12, 14, type)], { lockEndMs: 99, rules })
const expiring =
  (nowMs: number): Event =>
  (records, rules) =>
    records.expire(nowMs, rules)
const leaving: Event = (records, rules) => records.release('a', rules)

/** `stored` is the state of the offsets 12 to 14 in the next write, without and with a dead-letter topic. */
const OUTCOMES: [rule: string, attempt: number, event: Event, stored: (number | null)[], cause?: string][] = [
  ['accepted records are acknowledged', 5, acking(ACCEPT), [ACKNOWLEDGED, ACKNOWLEDGED]],
  ['a gap is archived without a dead letter', 1, acking(GAP), [ARCHIVED, ARCHIVED]],
  ['rejected records are archived at the first attempt', 1, acking(REJECT), [ARCHIVED, ARCHIVING], 'rejected'],
  [
    'records that are rejected at the last attempt count as rejected',
    5,
    acking(REJECT),
    [ARCHIVED, ARCHIVING],
    'rejected',
  ],
  ['released records are available before the last attempt', 4, acking(RELEASE), [AVAILABLE, AVAILABLE]],
  ['released records are archived at the last attempt', 5, acking(RELEASE), [ARCHIVED, ARCHIVING], 'exhausted'],
  ['a renewal stores nothing', 5, acking(RENEW), [null, null]],
  ['unprocessed records store nothing', 5, acking(UNPROCESSED), [null, null]],
  ['a lock holds until its end', 5, expiring(LOCK_MS - 1), [null, null]],
  ['an expired lock releases records before the last attempt', 4, expiring(LOCK_MS), [AVAILABLE, AVAILABLE]],
  ['an expired lock archives records at the last attempt', 5, expiring(LOCK_MS), [ARCHIVED, ARCHIVING], 'exhausted'],
  ['a leaving consumer releases only its own records', 4, leaving, [AVAILABLE, AVAILABLE]],
  ['a leaving consumer archives records at the last attempt', 5, leaving, [ARCHIVED, ARCHIVING], 'exhausted'],
]

for (const [rule, attempt, event, stored, cause] of OUTCOMES) {
  test(rule, () => {
    for (const [at, rules] of [RULES, DEAD_LETTERS].entries()) {
      const [records, state] = [held(attempt), stored[at]!]
      event(records, rules)
      assert.equal(records.isUnsaved, state !== null)
      const batches = state === null ? [] : [stateBatch(12, 14, state, attempt)]
      const deliveryCompleteCount = state === ACKNOWLEDGED || state === ARCHIVED ? 3 : 0
      assert.deepEqual(store(records), { startOffset: 10, batches, deliveryCompleteCount })
      const dead = state === ARCHIVING ? [{ ...range(12, 14, attempt), cause }] : []
      assert.deepEqual(
        [records.deadRanges(rules), records.archivedCount, records.isUnsaved],
        [dead, cause ? 3 : 0, false],
      )
      records.verify()
    }
  })
}

const INVALID = 'INVALID_RECORD_STATE'
const ACKNOWLEDGEMENTS: [rule: string, batches: AcknowledgedBatch[], result: string, logStartOffset?: number][] = [
  ['adjacent batches are accepted', [ack(12, 12, ACCEPT), ack(13, 14, ACCEPT)], 'to be stored'],
  ['overlapping batches are rejected', [ack(12, 13, ACCEPT), ack(13, 14, ACCEPT)], INVALID],
  ['batches in descending order are rejected', [ack(14, 14, ACCEPT), ack(12, 12, ACCEPT)], INVALID],
  ['another consumer’s record is rejected', [ack(11, 12, ACCEPT)], INVALID],
  ['a record that was not read is rejected', [ack(14, 15, ACCEPT)], 'INVALID_REQUEST'],
  ['a renewal together with an acceptance is stored', [ack(12, 13, ACCEPT, RENEW)], 'to be stored'],
  ['deleted records are ignored, even those of another consumer', [ack(10, 11, ACCEPT)], 'done', 12],
  ['the part of a batch above the deleted records counts', [ack(10, 12, ACCEPT)], 'to be stored', 12],
  ['the record at the log start offset is checked', [ack(10, 11, ACCEPT)], INVALID, 11],
  ['a batch is ignored if all records were deleted', [ack(12, 14, ACCEPT)], 'done', 20],
  ['records that were finished before their deletion are rejected', [ack(8, 9, ACCEPT)], INVALID, 10],
]

for (const [rule, batches, result, logStartOffset = 0] of ACKNOWLEDGEMENTS) {
  test(`acknowledgement: ${rule}`, () => {
    const records = held()
    records.logStartsAt(logStartOffset, RULES)
    assert.equal(acknowledge(records, 'a', ...batches), result)
    assert.equal(
      records.spans.some(({ next }) => next !== null),
      result === 'to be stored',
    )
  })
}

/** `lost` is the number of records that the new log start offset deletes before a consumer has decided on them. */
const DELETIONS: [rule: string, event: Event, offset: number, lost: number, dead: string[]][] = [
  ['an unchanged log start offset deletes nothing', () => {}, 10, 0, []],
  ['held records are lost', () => {}, 13, 3, ['10-12 deleted']],
  ['records that were never read are lost', () => {}, 20, 10, ['10-19 deleted']],
  ['records whose acceptance is pending are not lost', acking(ACCEPT), 14, 2, ['10-11 deleted']],
  ['a pending acceptance above the offset is unaffected', acking(ACCEPT), 12, 2, ['10-11 deleted']],
  ['a pending rejection above the offset is unaffected', acking(REJECT), 11, 1, ['10-10 deleted']],
  ['records whose rejection is pending are not counted twice', acking(REJECT), 14, 2, ['10-13 deleted']],
  ['records that wait for a dead letter are not counted twice', expiring(LOCK_MS), 14, 2, ['10-13 deleted']],
]

for (const [rule, event, offset, lost, dead] of DELETIONS) {
  test(`log start: ${rule}`, () => {
    const records = held(5)
    event(records, DEAD_LETTERS)
    const before = records.archivedCount
    assert.deepEqual([records.logStartsAt(offset, DEAD_LETTERS), records.archivedCount - before], [lost, lost])
    const ranges = records.deadRanges(DEAD_LETTERS)
    assert.deepEqual(
      [ranges.map(({ first, last, cause }) => `${first}-${last} ${cause}`), store(records).startOffset],
      [dead, 10],
    )
  })
}

test('a pending acceptance that starts at the new log start offset is stored whole', () => {
  const records = held()
  acking(ACCEPT)(records, DEAD_LETTERS)
  records.logStartsAt(12, DEAD_LETTERS)
  assert.deepEqual(store(records).batches, [stateBatch(12, 14, ACKNOWLEDGED, 1)])
})

test('finished records are not read again while earlier records wait for their dead letters', () => {
  const records = held()
  acking(ACCEPT)(records, DEAD_LETTERS)
  store(records)
  records.logStartsAt(12, DEAD_LETTERS)
  assert.deepEqual([records.startOffset, records.indexVersion], [10, null])
})

/** Each event finishes the offsets 12 to 14, which are the only records. */
const FINISHES: [rule: string, event: (records: InFlightRecords) => unknown][] = [
  ['a stored acceptance', (records) => [acking(ACCEPT)(records, RULES), store(records)]],
  ['the last expiry', (records) => records.expire(LOCK_MS, RULES)],
  [
    'a stored dead letter',
    (records) => [records.expire(LOCK_MS, DEAD_LETTERS), records.archive(records.deadRanges(DEAD_LETTERS))],
  ],
  [
    'a read that finds a gap',
    (records) => [acking(UNPROCESSED)(records, RULES), acquire(records, [batch(12, 14, false)])],
  ],
]

for (const [rule, event] of FINISHES) {
  test(`${rule} drops the state of the finished records`, () => {
    const records = new InFlightRecords({ startOffset: 12, batches: [stateBatch(12, 14, AVAILABLE, 4)] })
    acquire(records, [batch(12, 14)], { rules: { ...RULES, deliveriesMax: 100 } })
    event(records)
    assert.deepEqual([records.startOffset, records.spans], [15, []])
  })
}

test('a stored release leaves the state that the next leader loads', () => {
  const records = held(2)
  records.expire(LOCK_MS, RULES)
  assert.deepEqual(new InFlightRecords(store(records)).spans.at(-1), records.spans.at(-1))
})

test('a failed write leaves no trace of an acknowledgement', () => {
  const records = held()
  acking(REJECT)(records, RULES)
  store(records, false)
  assert.deepEqual(records.spans, held().spans)
})

test('a successful write leaves expired locks to the expiry, which counts them', () => {
  const records = held()
  acknowledge(records, 'a', ack(12, 12, ACCEPT))
  store(records, true, LOCK_MS)
  assert.equal(records.expire(LOCK_MS, RULES), 2)
})

test('stored records that were never delivered are not in flight', () => {
  const batches = [stateBatch(10, 11, AVAILABLE, 0), stateBatch(12, 14, AVAILABLE, 1)]
  assert.deepEqual(new InFlightRecords({ startOffset: 10, batches }).counts, { locked: 0, waiting: 3, delayed: 2 })
})

test('a read that acquires nothing starts no lock', () => {
  const records = empty(10)
  assert.deepEqual([acquire(records, [batch(10, 10, false)]), records.expiryMs], [[], Infinity])
})

test('no new record is read once the finished offsets form ten million runs', () => {
  // A real set of this size would take seconds to build.
  const mayAcquire = (runCount: number) => {
    const finished = Object.defineProperties(new OffsetSet(), {
      runCount: { value: runCount },
      clone: { value: () => finished },
    }) as OffsetSet
    return new InFlightRecords({ startOffset: 10, batches: [], finished }).mayAcquire(RULES, 1)
  }
  assert.deepEqual([9_999_999, 10_000_000].map(mayAcquire), [true, false])
})

test('archiving finishes exactly the given records, even if some were deleted in the meantime', () => {
  for (const [logStartOffset, waiting] of [
    [0, 1],
    [13, 1],
    [14, 1],
    [15, 0],
  ] as const) {
    const records = held(5)
    records.expire(LOCK_MS, DEAD_LETTERS)
    store(records)
    records.logStartsAt(logStartOffset, DEAD_LETTERS)
    records.archive([{ ...range(12, 13, 5) }])
    assert.deepEqual([store(records).batches, records.counts.waiting], [[stateBatch(12, 13, ARCHIVED, 5)], waiting])
    records.verify()
  }
})

test('one write of dead letters has at most 1,000 ranges', () => {
  const batches = Array.from({ length: 1_001 }, (_, at) => stateBatch(2 * at, 2 * at, ARCHIVING, 5))
  const dead = new InFlightRecords({ startOffset: 0, batches }).deadRanges(DEAD_LETTERS)
  assert.deepEqual([dead.length, dead[0]], [1_000, { ...range(0, 0, 5), cause: 'exhausted' }])
})

test('a failed write is repeated for expired locks, and undone for acknowledgements', () => {
  for (const [attempt, event, repeated] of [
    [4, expiring(LOCK_MS), [stateBatch(12, 14, AVAILABLE, 4)]],
    [5, expiring(LOCK_MS), [stateBatch(12, 14, ARCHIVED, 5)]],
    [4, acking(REJECT), []],
  ] as const) {
    const records = held(attempt)
    event(records, RULES)
    store(records, false)
    assert.deepEqual([records.isUnsaved, store(records).batches, records.isUnsaved], [true, repeated, false])
  }
})

test('a rejection that was not stored does not become the cause of a dead letter', () => {
  const records = held(5)
  acking(REJECT)(records, DEAD_LETTERS)
  store(records, false)
  acking(RELEASE)(records, DEAD_LETTERS)
  store(records)
  assert.deepEqual(records.deadRanges(DEAD_LETTERS), [{ ...range(12, 14, 5), cause: 'exhausted' }])
})

test('an acknowledgement that arrives during a write takes effect only with the next write', () => {
  const records = held()
  acknowledge(records, 'a', ack(14, 14, ACCEPT))
  records.beginWrite()
  acknowledge(records, 'b', ack(10, 11, ACCEPT))
  records.endWrite(true, 0, RULES)
  assert.deepEqual([records.startOffset, records.isUnsaved], [10, true])
  assert.deepEqual(store(records), { startOffset: 12, batches: [], deliveryCompleteCount: 1 })
})

test('a pending acknowledgement suspends the lock, and an expiry counts the records that it releases', () => {
  const records = held()
  acknowledge(records, 'a', ack(12, 12, ACCEPT))
  assert.deepEqual([records.expire(LOCK_MS, RULES), records.expiryMs], [2, 1_000 + LOCK_MS])
  assert.deepEqual(records.counts, { locked: 3, waiting: 2, delayed: 0 })
})

test('a state that the coordinator lacks is written whole, in offset order', () => {
  const batches = [
    stateBatch(10, 10, AVAILABLE, 2),
    stateBatch(11, 12, ACKNOWLEDGED, 1),
    stateBatch(14, 14, ARCHIVING, 5),
  ]
  const unsaved = new InFlightRecords({ startOffset: 10, batches }, { isStored: false })
  assert.deepEqual(store(unsaved), { startOffset: 10, batches, deliveryCompleteCount: 2 })
  assert.deepEqual(store(new InFlightRecords({ startOffset: 10, batches })).batches, [])
  assert.deepEqual(
    [true, false].map((isStored) => new InFlightRecords({ startOffset: 10, batches: [] }, { isStored }).isUnsaved),
    [false, true],
  )
})

/** The offsets 100 to 199 are due at 500, 200 to 299 at 900, and 300 to 399 at 500. Consumer "a" holds 400 to 409. */
function delayedRecords(): InFlightRecords {
  const records = empty(100)
  const delayed = [500, 900, 500].map((dueMs, at) => ({ first: 100 + 100 * at, last: 199 + 100 * at, dueMs }))
  acquire(records, [{ ...batch(100, 409), delayed }])
  return records
}

const FULL = { ...RULES, recordsInFlightMax: 10 }
const releasing = (records: InFlightRecords) => records.release('a', RULES)
/** The records are released, and the next read finds that 402 to 409 are now due at 700. */
const delayingReleased = (records: InFlightRecords) => {
  releasing(records)
  acquire(records, [{ ...batch(400, 409), delayed: [{ first: 402, last: 409, dueMs: 700 }] }])
}

type Read = [nextOffset: number, readEnd: number, nextDueMs: number, mayAcquire: boolean]
const READS: [rule: string, event: Event, nowMs: number, rules: DeliveryRules, read: Read][] = [
  ['new records are read until a delayed record is due', () => {}, 499, RULES, [410, Infinity, 500, true]],
  ['a due range is read up to the first range that is not due', () => {}, 500, RULES, [100, 200, Infinity, true]],
  ['adjacent due ranges are read together', () => {}, 900, RULES, [100, 400, Infinity, true]],
  ['nothing is read at the in-flight limit', () => {}, 500, FULL, [410, Infinity, Infinity, false]],
  ['released records are read even at the in-flight limit', releasing, 500, FULL, [400, Infinity, Infinity, true]],
  [
    'a read of released records ends with them',
    (records) => [acknowledge(records, 'a', ack(400, 404, RELEASE)), store(records)],
    499,
    RULES,
    [400, 405, 500, true],
  ],
  ['a released record waits for its new due time', delayingReleased, 699, FULL, [410, Infinity, 700, false]],
  ['a released record is read at its new due time', delayingReleased, 700, FULL, [402, Infinity, Infinity, true]],
  [
    'changed settings make released records due',
    (records) => [delayingReleased(records), records.forgetDueTimes()],
    1,
    FULL,
    [402, Infinity, Infinity, true],
  ],
  [
    'changed settings make delayed records due',
    (records) => records.forgetDueTimes(),
    1,
    RULES,
    [100, Infinity, Infinity, true],
  ],
  [
    'deleted records are no longer due',
    (records) => records.logStartsAt(250, DEAD_LETTERS),
    500,
    RULES,
    [300, 400, Infinity, true],
  ],
]

for (const [rule, event, nowMs, rules, read] of READS) {
  test(rule, () => {
    const records = delayedRecords()
    event(records, rules)
    const offset = records.nextOffset(nowMs, rules)
    assert.deepEqual(
      [offset, records.readEnd(offset, nowMs), records.nextDueMs(nowMs), records.mayAcquire(rules, nowMs)],
      read,
    )
  })
}

test('without delayed records, a read has no end, and there is no index to store', () => {
  const records = held()
  records.release('b', RULES)
  assert.equal(records.chooseReadOffset(1, { rules: RULES, logEnd: 20 }), 10)
  assert.deepEqual(
    [records.readEnd(10, 1), records.indexVersion, records.nextDueMs(1), records.spansInFlight],
    [Infinity, null, Infinity, 2],
  )
})

test('changed settings give the index a new version, in which all records that were read are due', () => {
  const records = delayedRecords()
  const version = records.indexVersion!
  records.forgetDueTimes()
  assert.deepEqual(
    [records.indexVersion, records.indexSnapshot().ranges],
    [version + 1, [{ first: 100, last: 409, dueMs: 0 }]],
  )
})

test('the stored index makes the next leader read the records that are in flight, or that wait for a dead letter', () => {
  const records = delayedRecords()
  const later = [
    { first: 300, last: 399, dueMs: 500 },
    { first: 400, last: 409, dueMs: 0 },
  ]
  assert.deepEqual(records.indexSnapshot().ranges, [
    { first: 100, last: 199, dueMs: 500 },
    { first: 200, last: 299, dueMs: 900 },
    ...later,
  ])
  records.logStartsAt(300, DEAD_LETTERS)
  assert.deepEqual(records.indexSnapshot().ranges, [{ first: 100, last: 299, dueMs: 0 }, ...later])
})

test('a new leader reads every unfinished record that the stored index does not cover, in offset order', () => {
  const stored = { startOffset: 100, batches: [stateBatch(400, 409, ACKNOWLEDGED, 1)] }
  const ranges = [{ first: 200, last: 299, dueMs: 900 }]
  for (const [index, expected] of [
    [null, [{ first: 100, last: 409, dueMs: 0 }]],
    [{ endOffset: 410, rangeSize: 64, ranges: [] }, [{ first: 100, last: 409, dueMs: 0 }]],
    [
      { endOffset: 300, rangeSize: 64, ranges },
      [{ first: 100, last: 199, dueMs: 0 }, ...ranges, { first: 300, last: 409, dueMs: 0 }],
    ],
  ] as const) {
    const records = new InFlightRecords(stored, { index })
    assert.deepEqual(records.indexSnapshot().ranges, expected)
    assert.deepEqual(
      [1, 2].map(() => records.chooseReadOffset(1, { rules: RULES, logEnd: 500 })),
      [100, 100],
    )
  }
})

test('a delayed record does not cause later accepted records, rejected records or offset gaps to be retained in the in-flight state', () => {
  const records = empty()
  acquire(records, [{ ...batch(0, 0), delayed: [{ first: 0, last: 0, dueMs: 1e9 }] }])
  for (let at = 1; at < 3_000; at += 3) {
    acquire(records, [batch(at, at + 1), batch(at + 2, at + 2, false)])
    acknowledge(records, 'a', ack(at, at + 1, ACCEPT, REJECT))
    assert.equal(store(records).deliveryCompleteCount, at + 2)
  }
  assert.deepEqual([records.spans.length, records.counts], [1, { locked: 0, waiting: 0, delayed: 1 }])
})

test('the index of ten million delayed records stays small, and the next leader reads only the due records', () => {
  const records = empty()
  const [size, step] = [10_000_000, 50_000]
  for (let at = 0; at < size; at += step) {
    const delayed = Array.from({ length: step / 50 }, (_, i) => at + i * 50).map((first) => {
      return { first, last: first + 49, dueMs: first === 7_000_000 ? 500 : 1_000 + (first % 977) }
    })
    acquire(records, [{ ...batch(at, at + step - 1), delayed }])
  }
  const bytes = encodeDueIndex({ ...records.indexSnapshot(), leaderEpoch: 0, delayMs: 0 })
  assert.ok(bytes.length < 200_000, `${bytes.length} bytes`)
  const next = new InFlightRecords(store(records), { index: decodeDueIndex(bytes) })
  assert.deepEqual([next.nextOffset(499), next.nextDueMs(499), next.counts.delayed], [size, 500, size])
  const [from, end] = [next.nextOffset(500), next.readEnd(next.nextOffset(500), 500)]
  assert.ok(from <= 7_000_000 && 7_000_000 < end && end - from <= 2_048, `${from} to ${end}`)
})

test('records with random due times are all delivered when due', () => {
  const random = seededRandom('due times')
  const dueMs = Array.from({ length: 40_000 }, () => 1 + random.below(1_000))
  const records = empty()
  let delivered = 0
  for (let nowMs = 0; nowMs <= 1_000; nowMs += 250) {
    let reads = 0
    for (let from = records.nextOffset(nowMs); from < dueMs.length; from = records.nextOffset(nowMs)) {
      assert.ok(reads++ < 2_000, 'The reads must make progress')
      const all = dueMs.slice(from, from + 500).map((ms, i) => ({ first: from + i, last: from + i, dueMs: ms }))
      const read = { ...batch(from, from + all.length - 1), delayed: all.filter((one) => one.dueMs > nowMs) }
      const ranges = acquire(records, [read], { nowMs })
      acknowledge(records, 'a', ...ranges.map(({ first, last }) => ack(first, last, ACCEPT)))
      for (const { first, last } of ranges) delivered += last - first + 1
      store(records)
    }
    assert.equal(delivered, dueMs.filter((ms) => ms <= nowMs).length)
  }
})
