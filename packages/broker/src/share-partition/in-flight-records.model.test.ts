/**
 * A randomized model test with consumers, delayed records, failing writes and expiring locks. The model tracks each
 * record individually.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Random, seededRandom } from '@ottla/base'
import { eachSeed, IS_NIGHTLY } from '@ottla/base/testing/seeds.ts'
import { mergedRecords } from '../testing/share-states.ts'
import type { DeliveryRules, LogBatch, StoredRecords } from './delivery-types.ts'
import type { DelayedRange, DueSnapshot } from './due-index.ts'
import { InFlightRecords } from './in-flight-records.ts'
import type { RecordSpan } from './record-spans.ts'

const LOG_SIZE = 60
const LOCK_MS = 30
const DUE_MS_MAX = 1500
const STEPS = 300
const [ACCEPT, RELEASE, RENEW, TYPES] = [1, 2, 4, 5]
const MEMBERS = ['a', 'b', 'c']

test('random operations never lose a record, deliver it early or to two consumers at once, or exceed its delivery limit', async () => {
  await eachSeed({ file: import.meta.url, count: IS_NIGHTLY ? 300 : 100 }, (seed) => {
    const fixture = new Fixture(seededRandom(seed))
    for (let step = 0; step < STEPS; step++) fixture.step()
    fixture.failOver()
  })
})

interface ModelRecord {
  state: 'free' | 'held' | 'done'
  count: number
  member: string
  lockEndMs: number
  /** The consumer's acknowledgement, while it is waiting to be persisted. */
  pendingAck: 'free' | 'done' | null
  /** Whether a consumer has ever accepted or rejected the record, or the record has reached the delivery limit. */
  mayBeFinished: boolean
  readonly dueMs: number
  /** When its last delivery was last repeated. */
  repeatedMs?: number
}

class Fixture {
  readonly #random: Random
  readonly #rules: DeliveryRules
  readonly #log: readonly LogBatch[]
  readonly #model: readonly ModelRecord[]
  #records = new InFlightRecords({ startOffset: 0, batches: [] })
  #nowMs = 0
  #write: { readonly acknowledged: readonly ModelRecord[]; readonly isStored: boolean } | null = null
  #stored: StoredRecords = { startOffset: 0, batches: [] }
  #storedIndex: DueSnapshot | null = null

  constructor(random: Random) {
    this.#random = random
    this.#rules = {
      deliveriesMax: 2 + random.below(5),
      recordsInFlightMax: 5 + random.below(30),
      repeatsLast: random.below(2) === 0,
    }
    this.#log = randomLog(random)
    this.#model = Array.from({ length: LOG_SIZE }, (_, offset) => {
      const isThere = this.#log.some(({ first, last, hasRecords }) => hasRecords && first <= offset && offset <= last)
      return {
        state: isThere ? 'free' : 'done',
        count: 0,
        member: '',
        lockEndMs: 0,
        pendingAck: null,
        mayBeFinished: !isThere,
        dueMs: random.below(3) === 0 ? random.below(DUE_MS_MAX) : 0,
      }
    })
  }

  step(): void {
    const steps = [this.#acquire, this.#acknowledge, this.#beginWrite, this.#endWrite, this.#passTime, this.#leave]
    steps[this.#random.below(steps.length)]!.call(this)
    this.#verify()
  }

  #acquire(): void {
    const [random, records] = [this.#random, this.#records]
    const from = records.nextOffset(this.#nowMs, this.#rules)
    if (!records.mayAcquire(this.#rules, this.#nowMs)) return
    const [recordsMax, isExact, memberId] = [1 + random.below(20), random.below(2) === 0, this.#anyMember()]
    const lockEndMs = this.#nowMs + LOCK_MS
    const wanted = { memberId, lockEndMs, recordsMax, rangeRecordsMax: 10, isExact }
    const end = records.readEnd(from, this.#nowMs)
    const batches = this.#read({ from, end })
    const acquired = records
      .acquire({ from, batches, nowMs: this.#nowMs }, wanted, this.#rules)
      .flatMap(({ first, last, deliveryCount }) => offsetsOf(first, last).map((offset) => ({ offset, deliveryCount })))
    if (isExact) assert.ok(acquired.length <= recordsMax)
    for (const { offset, deliveryCount } of acquired) {
      const record = this.#model[offset]!
      assert.deepEqual([record.state, record.count + 1], ['free', deliveryCount])
      assert.ok(record.dueMs <= this.#nowMs, `${offset} is due`)
      assert.ok(deliveryCount <= this.#rules.deliveriesMax)
      const isCounted = !this.#rules.repeatsLast || deliveryCount < this.#rules.deliveriesMax
      assert.ok(this.#nowMs >= (record.repeatedMs ?? -Infinity) + 500, `${offset} does not spin`)
      if (!isCounted) record.repeatedMs = this.#nowMs
      Object.assign(record, {
        state: 'held',
        count: isCounted ? deliveryCount : record.count,
        member: memberId,
        lockEndMs,
      })
    }
  }

  #read({ from, end }: { readonly from: number; readonly end: number }): LogBatch[] {
    const read = this.#log.filter(({ first, last }) => last >= from && first < end)
    return read.map((batch) => ({ ...batch, delayed: this.#delayedIn(batch) }))
  }

  /** Returns the batch's delayed records, randomly as single offsets or as ranges of consecutive offsets. */
  #delayedIn({ first, last }: LogBatch): readonly DelayedRange[] {
    const ranges: DelayedRange[] = []
    for (const offset of offsetsOf(first, last)) {
      const { dueMs } = this.#model[offset]!
      const before = ranges.at(-1)
      if (dueMs <= this.#nowMs) continue
      if (before?.last === offset - 1 && this.#random.below(2) === 0) {
        ranges[ranges.length - 1] = { ...before, last: offset, dueMs: Math.min(before.dueMs, dueMs) }
      } else ranges.push({ first: offset, last: offset, dueMs })
    }
    return ranges
  }

  #acknowledge(): void {
    const [random, member] = [this.#random, this.#anyMember()]
    const firstOffset = random.below(LOG_SIZE)
    const lastOffset = Math.min(LOG_SIZE - 1, firstOffset + random.below(6))
    const acknowledgeTypes = offsetsOf(firstOffset, lastOffset).map(() => random.below(TYPES))
    const lockEndMs = this.#nowMs + LOCK_MS
    const batch = { firstOffset, lastOffset, acknowledgeTypes }
    const result = this.#records.acknowledge(member, [batch], { lockEndMs, rules: this.#rules })
    const meant = acknowledgeTypes.map((type, i) => ({ type, record: this.#model[firstOffset + i]! }))
    const isAccepted = meant.every(
      ({ record }) => record.state === 'held' && record.member === member && !record.pendingAck,
    )
    assert.equal(result === 'done' || result === 'to be stored', isAccepted)
    if (!isAccepted) return
    for (const { type, record } of meant) {
      if (type === RENEW) record.lockEndMs = lockEndMs
      else record.pendingAck = type === RELEASE && record.count < this.#rules.deliveriesMax ? 'free' : 'done'
      record.mayBeFinished ||= record.pendingAck === 'done'
    }
  }

  #beginWrite(): void {
    if (this.#write !== null || !this.#records.isUnsaved) return
    const changes = this.#records.beginWrite()
    // A failed write may still have been applied.
    const [isStored, isLost] = [this.#random.below(3) > 0, this.#random.below(2) === 0]
    this.#write = { acknowledged: this.#model.filter(({ pendingAck }) => pendingAck !== null), isStored }
    if (!isStored && isLost) return
    this.#stored = mergedRecords(this.#stored, changes)
    if (this.#random.below(3) === 0) this.#storedIndex = this.#records.indexSnapshot()
  }

  #endWrite(): void {
    if (this.#write === null) return
    const { acknowledged, isStored } = this.#write
    this.#records.endWrite(isStored, this.#nowMs, this.#rules)
    this.#write = null
    for (const record of acknowledged) {
      if (isStored) record.state = record.pendingAck!
      else if (record.lockEndMs <= this.#nowMs) this.#release(record)
      record.pendingAck = null
    }
  }

  #passTime(): void {
    this.#nowMs += this.#random.below(LOCK_MS)
    if (this.#records.expiryMs > this.#nowMs) return
    this.#records.expire(this.#nowMs, this.#rules)
    for (const record of this.#held()) if (record.lockEndMs <= this.#nowMs) this.#release(record)
  }

  #leave(): void {
    if (this.#random.below(4) > 0) return
    const member = this.#anyMember()
    this.#records.release(member, this.#rules)
    for (const record of this.#held()) if (record.member === member) this.#release(record)
  }

  #held(): readonly ModelRecord[] {
    return this.#model.filter(({ state, pendingAck }) => state === 'held' && pendingAck === null)
  }

  #release(record: ModelRecord): void {
    record.state = record.count < this.#rules.deliveriesMax ? 'free' : 'done'
    record.mayBeFinished ||= record.state === 'done'
  }

  #anyMember(): string {
    return MEMBERS[this.#random.below(MEMBERS.length)]!
  }

  #verify(): void {
    const records = this.#records
    records.verify()
    const inFlight = records.spans.filter(
      ({ state, dueMs, repeats }) => isOpen(state) && dueMs === -Infinity && repeats === 0,
    )
    const size = inFlight.reduce((sum, { first, last }) => sum + last - first + 1, 0)
    assert.ok(size < 2 * this.#rules.recordsInFlightMax + 8)
    const { ranges, endOffset } = records.indexSnapshot()
    for (const [offset, { state, member, count, dueMs }] of this.#model.slice(0, endOffset).entries()) {
      const has = ({ first, last }: DelayedRange | RecordSpan): boolean => first <= offset && offset <= last
      const [span, range] = [records.spans.find(has), ranges.find(has)]
      if (span?.state === 'acquired') assert.deepEqual([state, member], ['held', span.memberId], `of ${offset}`)
      else if (span?.state === 'available') assert.equal(state, 'free', `of ${offset}`)
      else assert.ok(state === 'done' || count === 0, `${offset} is in flight`)
      assert.ok(state === 'done' || (range !== undefined && range.dueMs <= dueMs), `${offset} is read when it is due`)
    }
  }

  /** Simulates a failover to a new leader, which delivers all unacknowledged records. */
  failOver(): void {
    const records = new InFlightRecords(this.#stored, { index: this.#storedIndex })
    const delivered = new Set(
      this.#model.flatMap(({ state, pendingAck }, offset) => (state === 'done' || pendingAck ? offset : [])),
    )
    for (let round = 0; round < 10 * LOG_SIZE && records.startOffset < LOG_SIZE; round++) {
      const from = records.nextOffset(this.#nowMs, this.#rules)
      if (from >= LOG_SIZE) {
        this.#nowMs = records.nextDueMs(this.#nowMs)
        continue
      }
      const wanted = { memberId: 'd', lockEndMs: Infinity, recordsMax: 20, rangeRecordsMax: 10, isExact: false }
      const ranges = records.acquire(
        { from, batches: this.#read({ from, end: Infinity }), nowMs: this.#nowMs },
        wanted,
        this.#rules,
      )
      for (const { first, last } of ranges) {
        for (const offset of offsetsOf(first, last)) delivered.add(offset)
        const batch = { firstOffset: first, lastOffset: last, acknowledgeTypes: [ACCEPT] }
        assert.equal(records.acknowledge('d', [batch], { lockEndMs: Infinity, rules: this.#rules }), 'to be stored')
      }
      if (!records.isUnsaved) continue
      records.beginWrite()
      records.endWrite(true, this.#nowMs, this.#rules)
    }
    assert.equal(records.startOffset, LOG_SIZE)
    const lost = this.#model.flatMap(({ mayBeFinished }, offset) =>
      delivered.has(offset) || mayBeFinished ? [] : offset,
    )
    assert.deepEqual(lost, [])
  }
}

function randomLog(random: Random): LogBatch[] {
  const log: LogBatch[] = []
  for (let first = 0; first < LOG_SIZE;) {
    const last = Math.min(LOG_SIZE - 1, first + random.below(8))
    log.push({ first, last, hasRecords: random.below(6) > 0, delayed: [] })
    // Compaction has removed some offsets, but never the last offset.
    first = last + 1 + (random.below(8) === 0 && last + 2 < LOG_SIZE ? 1 : 0)
  }
  return log
}

function offsetsOf(first: number, last: number): number[] {
  return Array.from({ length: last - first + 1 }, (_, i) => first + i)
}

function isOpen(state: string): boolean {
  return state === 'available' || state === 'acquired'
}
