import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryLogger } from '@ottla/base/logging/memory-logger.ts'
import { clusterImage } from '../../testing/plan-image.ts'
import type { MetadataImage } from '../image/metadata-image.ts'
import { logBrokerChanges } from './broker-changes-log.ts'

function levelsAfter(before: MetadataImage, image: MetadataImage): string[] {
  const logger = new MemoryLogger()
  logBrokerChanges({ before, image, ownId: 1 }, logger)
  return logger.lines.map(({ level }) => level)
}

test('a broker that has stopped in order is no reason for a warning, and one that was lost is', () => {
  const [before, after] = [clusterImage([{}]), clusterImage([{}], { fenced: [2] })]
  assert.deepEqual(levelsAfter(before, after), ['info'])
  assert.deepEqual(levelsAfter({ ...before, sessions: after.sessions }, after), ['warn'])
  assert.deepEqual(levelsAfter(after, before), ['info'])
})
