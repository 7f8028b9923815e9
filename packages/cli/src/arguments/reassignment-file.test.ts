import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseReassignment } from './reassignment-file.ts'

test('parses a reassignment file saved by Kafka, PowerShell or a Windows editor', () => {
  const partitions = [{ topic: 't', partition: 0, replicas: [2, 1] }]
  const text = JSON.stringify({ version: 1, partitions }, null, 2).replaceAll('\n', '\r\n')
  for (const bytes of [Buffer.from(text), Buffer.from(`\uFEFF${text}`), Buffer.from(`\uFEFF${text}`, 'utf16le')])
    assert.deepEqual(parseReassignment(bytes, 'plan.json'), partitions)
})

test('the error message shows a string-valued version field in quotes', () => {
  assert.throws(() => parseReassignment(Buffer.from('{"version": "1"}'), 'plan.json'), /version "1" is unknown/)
})
