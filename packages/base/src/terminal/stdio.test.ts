import assert from 'node:assert/strict'
import { stat } from 'node:fs/promises'
import { test } from 'node:test'
import { processStdio } from './stdio.ts'

test('a file that cannot be read fails its reader, also a reader that begins late', async () => {
  const chunks = processStdio().file('/nowhere/lines.txt')
  // The system has answered by then: it does so in the order of the questions.
  await assert.rejects(stat('/nowhere/lines.txt'), { code: 'ENOENT' })
  await assert.rejects(stat('/nowhere/lines.txt'), { code: 'ENOENT' })
  await assert.rejects(async () => {
    for await (const _ of chunks);
  }, /ENOENT/)
})
