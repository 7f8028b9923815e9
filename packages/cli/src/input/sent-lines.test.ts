import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DeliveryTimeoutError } from '@ottla/client/errors'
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
