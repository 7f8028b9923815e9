import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DeliveryTimeoutError } from '@ottla/client/errors'
import { type LineRange, LineRanges } from './line-ranges.ts'
import { SentLines } from './sent-lines.ts'

test('distinguishes rejected lines from those that may be stored, and blames the first one', async () => {
  const sent = new SentLines()
  const outcomes = [
    null,
    new DeliveryTimeoutError('Timed out'),
    null,
    new RangeError('Rejected'),
    new RangeError('Too'),
  ]
  for (const [index, error] of [...outcomes.entries()].toReversed()) {
    const { stored, failed } = sent.add([index + 1])
    if (error === null) stored(1)
    else failed(0, error, true)
  }
  await sent.settled()
  const { message } = sent.failure({ ended: null, nextLine: 6, advice: '' }) as Error
  assert.deepEqual(message.split('\n'), [
    'Line 2: Timed out',
    'At least 2 of 5 records were stored',
    'Not stored: lines 4-5',
    'Not acknowledged, but possibly stored: line 2',
    'The command stopped before line 6: nothing from there on was sent',
  ])
})

test('without any acknowledgement, still names a rejected line and those that may be stored', () => {
  const reportOf = (error: Error, nextLine: number | null) => {
    const sent = new SentLines()
    sent.add([3]).failed(0, error, true)
    return (sent.failure({ ended: null, nextLine, advice: '' }) as Error).message
  }
  assert.match(reportOf(new RangeError('No'), 4), /^Line 3: No\nNo record .*\nNot stored: line 3\n.*before line 4/)
  assert.match(reportOf(new DeliveryTimeoutError('Late'), null), /possibly stored: line 3$/)
  assert.equal(reportOf(new Error('Denied'), 4), 'Denied\nNo record was acknowledged')
})

/** Returns the report after records of two lines each, from line 2 on. An outcome is stored, rejected, late or unsent. */
function reportAfter(outcomes: string, { ended = null as Error | null, invalid = null as LineRange | null } = {}) {
  const sent = new SentLines()
  sent.add([])
  for (const [i, outcome] of outcomes.split(' ').entries()) {
    const { stored, failed } = sent.add([2 + 2 * i], [3 + 2 * i])
    if (outcome === 'stored') stored(1)
    else
      failed(0, outcome === 'rejected' ? new RangeError('No') : new DeliveryTimeoutError('Late'), outcome !== 'unsent')
  }
  sent.add([])
  assert.equal(sent.pendingCount, 0)
  const rerun = { ignored: new LineRanges([]), invalid, optionsFor: (lines: LineRanges) => `--ignore-lines ${lines}` }
  return (sent.failure({ ended, nextLine: null, advice: '', rerun }) as Error).message.split('\n')
}

test('a second run skips the stored lines, and the user decides about those that may be stored', () => {
  assert.deepEqual(reportAfter('stored rejected stored unsent').slice(2), [
    'Not stored: lines 4-5',
    'Not sent: lines 8-9',
    'To continue without a duplicate, run the command again with --ignore-lines 2-3,6-7',
  ])
  assert.deepEqual(reportAfter('late unsent').slice(-2), [
    'To continue without a loss, but perhaps with duplicates, run the command again',
    'To continue without a duplicate, but without the possibly stored lines, run the command again with --ignore-lines 2-3',
  ])
})

test("after an invalid row, a second run continues with or without it, and the row's remedy skips the stored lines", () => {
  const ended = new Error('Line 6: skip the row with --ignore-lines 6-7')
  assert.deepEqual(reportAfter('stored stored', { ended, invalid: [6, 7] }), [
    'Line 6: skip the row with --ignore-lines 2-5,6-7',
    '2 of 2 records were stored',
    'To continue after you have corrected line 6, run the command again with --ignore-lines 2-5',
    'To continue without line 6, run the command again with --ignore-lines 2-7',
  ])
})

test('a report lists 20 ranges of lines, and counts the records if there are more', () => {
  const rejectedIn = (count: number) => reportAfter(Array(count).fill('stored rejected').join(' '))[2]!
  assert.match(rejectedIn(20), /^Not stored: lines 4-5, 8-9, .*, 80-81$/)
  assert.match(rejectedIn(21), /, 80-81, and more up to line 85 \(21 records in all\)$/)
})
