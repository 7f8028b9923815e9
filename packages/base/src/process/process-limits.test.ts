import assert from 'node:assert/strict'
import { totalmem } from 'node:os'
import { test } from 'node:test'
import { memoryBytesMax, openFilesMax, reportedOpenFilesMax } from './process-limits.ts'

test('the open file limit is a plausible integer', () => {
  assert.ok(Number.isSafeInteger(openFilesMax()))
  assert.ok(openFilesMax() >= 16)
  assert.equal(reportedOpenFilesMax(), openFilesMax(), 'the fallback for systems without /proc reports the same limit')
})

test('the memory limit is at most the machine’s memory', () => {
  assert.ok(memoryBytesMax() > process.memoryUsage.rss())
  assert.ok(memoryBytesMax() <= totalmem())
})
