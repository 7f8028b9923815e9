import assert from 'node:assert/strict'
import { totalmem } from 'node:os'
import { test } from 'node:test'
import { memoryBytesMax, openFilesMax, reportedOpenFilesMax } from './process-limits.ts'

test('returns the open file limit as an integer in a reasonable range', () => {
  assert.ok(Number.isSafeInteger(openFilesMax()))
  assert.ok(openFilesMax() >= 16)
  assert.equal(reportedOpenFilesMax(), openFilesMax(), 'the fallback for systems without /proc reports the same limit')
})

test('the memory limit does not exceed the total system memory', () => {
  assert.ok(memoryBytesMax() > process.memoryUsage.rss())
  assert.ok(memoryBytesMax() <= totalmem())
})
