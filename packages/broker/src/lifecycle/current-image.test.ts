import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import type { MetadataImage } from '@ottla/metadata'
import { clusterImage } from '../testing/plan-image.ts'
import { logBrokerChanges } from './current-image.ts'

function levelsAfter(before: MetadataImage, image: MetadataImage): string[] {
  const logger = new MemoryLogger()
  logBrokerChanges({ before, image, ownId: 1 }, logger)
  return logger.lines.map(({ level }) => level)
}

test('logs a warning when another broker fails, but not when it shuts down cleanly', () => {
  const [before, after] = [clusterImage([{}]), clusterImage([{}], { fenced: [2] })]
  assert.deepEqual(levelsAfter(before, after), ['info'])
  assert.deepEqual(levelsAfter({ ...before, sessions: after.sessions }, after), ['warn'])
  assert.deepEqual(levelsAfter(after, before), ['info'])
})
