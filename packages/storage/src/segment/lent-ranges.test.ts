/** Tests which ranges are revoked, and when. ../segment-ranges.test.ts tests ranges of real logs. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryDisk } from '@ottla/base/disk'
import type { FileSender } from '@ottla/base/sending'
import { MemoryFileSender } from '@ottla/base/testing/memory-file-sender.ts'
import { CorruptLogError } from '../log-errors.ts'
import { type LendingSegment, type LentRange, LentRanges } from './lent-ranges.ts'

class TestSegment implements LendingSegment {
  readonly file = new MemoryDisk().open('/file', { create: true })
  readonly bytes = 1000
  readonly #name: string
  isClosing = false
  pins = 0

  constructor(name: string) {
    this.#name = name
    this.file.write(Buffer.alloc(this.bytes, name), 0)
  }

  path(suffix: string): string {
    return this.#name + suffix
  }
  pin(): void {
    this.pins++
  }
  unpin(): void {
    this.pins--
  }
}

function setUp(rangesMax = 10) {
  // Like the real sender, this one is not told of loans.
  const sender = Object.assign(new MemoryFileSender(), { lent: undefined }) as unknown as FileSender
  const ranges = new LentRanges({ sender, rangesMax, areDescriptorsScarce: () => false })
  const lender = {
    failures: [] as Error[],
    releases: 0,
    failed: (_offset: number, error: Error) => void lender.failures.push(error),
    released: () => void lender.releases++,
  }
  const lend = (segment: TestSegment, position = 0, length = 100): LentRange =>
    ranges.lend(
      segment,
      { position, length, baseOffset: 0, endOffset: 1, leaderEpoch: 0, batchBytesMax: length },
      lender,
    )
  return { ranges, lender, lend, a: new TestSegment('a'), b: new TestSegment('b') }
}

const areRevoked = (ranges: readonly LentRange[]): boolean[] => ranges.map(({ revocation }) => revocation !== null)

test('a truncation revokes every range of its file that loses a byte, and no other', () => {
  const { ranges, lend, a, b } = setUp()
  const lent = [lend(a, 0), lend(a, 400), lend(a, 401), lend(b, 500), lend(a, 499), lend(a, 500), lend(a, 900)]
  ranges.truncating('a.log', 500)
  assert.deepEqual(areRevoked(lent), [false, false, true, false, true, true, true])
  assert.equal(ranges.revocations.truncated.value, 4)
})

test('the borrower learns of a revocation once, with its first reason, and keeps the file until it releases the range', () => {
  const { ranges, lend, a } = setUp()
  const range = lend(a)
  const reasons: unknown[] = []
  range.onRevoked = () => reasons.push(range.revocation)
  a.isClosing = true
  for (let count = 0; count < 2; count++) {
    ranges.truncating('a.log', 0)
    ranges.revokeOverdue()
  }
  const { truncated, overdue } = ranges.revocations
  assert.deepEqual([reasons, truncated.value, overdue.value, a.pins], [['their log was truncated'], 1, 0, 1])
})

test('a borrower that releases its range when it is revoked does not shield the next range', () => {
  const { ranges, lend, a } = setUp()
  const lent = [lend(a), lend(a), lend(a)]
  for (const range of lent) range.onRevoked = () => range.release()
  ranges.truncating('a.log', 0)
  assert.deepEqual([areRevoked(lent), ranges.count, a.pins], [[true, true, true], 0, 0])
})

test('a range of a deleted segment gets one whole interval, and a range of a live segment any time', () => {
  const { ranges, lend, a, b } = setUp()
  const lent = [lend(a), lend(b), lend(a), lend(a), lend(new TestSegment('c'))]
  ranges.revokeOverdue()
  a.isClosing = true
  ranges.revokeOverdue()
  assert.deepEqual([areRevoked(lent), ranges.pinnedBytes], [[false, false, false, false, false], 1000])
  lent[2]!.release()
  b.isClosing = true
  ranges.revokeOverdue()
  assert.deepEqual([areRevoked(lent), ranges.pinnedBytes], [[true, false, false, true, false], 2000])
  ranges.revokeOverdue()
  assert.deepEqual([areRevoked(lent), ranges.revocations.overdue.value], [[true, true, false, true, false], 3])
})

test('a range holds its segment and its place within the limit until it is released', () => {
  const { ranges, lender, lend, a } = setUp(2)
  const [first] = [lend(a), lend(a)]
  assert.deepEqual([ranges.canLend, ranges.count, a.pins, first.file], [false, 2, 2, a.file])
  first.release()
  assert.deepEqual([ranges.canLend, ranges.count, a.pins, lender.releases], [true, 1, 1, 1])
  assert.throws(() => first.file, /after it was released/)
  assert.throws(() => first.release(), /only once/)
  assert.equal(a.pins, 1)
  assert.equal(new LentRanges({ sender: null, rangesMax: 2, areDescriptorsScarce: () => false }).canLend, false)
})

test('a new range does not count as cached, and its failure reaches the lender unless it was revoked', async () => {
  const { lender, lend, a } = setUp()
  const [range, revoked] = [lend(a), lend(a)]
  revoked.revoke('truncated')
  for (const one of [range, revoked]) await assert.rejects(one.read(Buffer.alloc(100)), CorruptLogError)
  assert.deepEqual([range.cachedMs, lender.failures.length], [Number.NEGATIVE_INFINITY, 1])
})
