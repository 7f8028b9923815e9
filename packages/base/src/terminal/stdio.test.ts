import assert from 'node:assert/strict'
import { stat } from 'node:fs/promises'
import { test } from 'node:test'
import { processStdio } from './stdio.ts'

test('an unreadable file fails on the first read, even if that read is delayed', async () => {
  const chunks = processStdio().file('/nowhere/lines.txt')
  // File system calls complete in order, so any earlier attempt to open the file has failed by the time this call
  // returns.
  await assert.rejects(stat('/nowhere/lines.txt'), { code: 'ENOENT' })
  await assert.rejects(stat('/nowhere/lines.txt'), { code: 'ENOENT' })
  await assert.rejects(async () => {
    for await (const _ of chunks);
  }, /ENOENT/)
})
