import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ConnectionActivity, type SharedActivity } from './connection-activity.ts'

test('a fetch outside the log is reported with the nearest offset, unless its offset is negative', () => {
  const reported: string[] = []
  const onOutOfRange: SharedActivity['onOutOfRange'] = ({ clientId, topic, offset, nearestOffset }) =>
    reported.push(`${clientId} ${topic} ${offset} ${nearestOffset}`)
  const name = { principal: 'User:ann', clientId: 'c', address: 'h', softwareName: '', softwareVersion: '' }
  const activity = new ConnectionActivity(name, { onOutOfRange } as SharedActivity)
  const log = { topicName: 't', index: 0, logStartOffset: 50, logEndOffset: 100 }
  for (const offset of [-1, 0, 50, 70, 100, 101]) activity.outOfRange(log, offset)
  assert.deepEqual(reported, ['c t 0 50', 'c t 101 100'])
})
