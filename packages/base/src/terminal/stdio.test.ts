import assert from 'node:assert/strict'
import { stat } from 'node:fs/promises'
import { test } from 'node:test'
import { processStdio } from './stdio.ts'

test('an unreadable file rejects its reader, even one that starts late', async () => {
  const chunks = processStdio().file('/nowhere/lines.txt')
  // By then the earlier call has completed, because the system completes them in order.
  await assert.rejects(stat('/nowhere/lines.txt'), { code: 'ENOENT' })
  await assert.rejects(stat('/nowhere/lines.txt'), { code: 'ENOENT' })
  await assert.rejects(async () => {
    for await (const _ of chunks);
  }, /ENOENT/)
})
