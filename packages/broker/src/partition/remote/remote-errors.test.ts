import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import type { RemoteSegment } from '@ottla/storage/remote'
import { RemoteErrors } from './remote-errors.ts'
import type { RemoteParts } from './remote-parts.ts'
import type { TieredPartition } from './remote-records.ts'

const PARTITION = { topicName: 't', index: 0, recovery: { isActive: true } } as TieredPartition
const SEGMENT = { startOffset: 4, endOffset: 8 } as RemoteSegment

const DAMAGES: [damage: string, report: (errors: RemoteErrors) => Error][] = [
  ['a missing manifest', (errors) => errors.stopped('missing', { firstOffset: 4 })],
  ['a corrupt manifest', (errors) => errors.stopped('corrupt', { error: new Error('A page is missing') })],
  ['an outdated manifest', (errors) => errors.stopped('outdated', { firstOffset: 4 })],
  ['a conflicting manifest', (errors) => errors.stopped('conflict', { firstOffset: 4 })],
  ['a missing segment', (errors) => errors.missing(SEGMENT, 'key')],
  ['a missing last segment', (errors) => errors.lastMissing(SEGMENT, 'key')],
]

for (const [damage, report] of DAMAGES) {
  test(`for ${damage}, a clone recommends no rebuild of its original's bucket`, () => {
    const textOf = (isForeign: boolean): string => {
      const logger = new MemoryLogger()
      const parts = { logger, clock: new FakeTime(), store: {}, clusterId: () => 'c', isForeign: () => isForeign }
      const { message } = report(new RemoteErrors(PARTITION, parts as unknown as RemoteParts))
      return JSON.stringify([message, logger.lines])
    }
    assert.match(textOf(false), /bucket rebuild/)
    assert.doesNotMatch(textOf(true), /rebuild/)
    assert.match(textOf(true), /a newer copy of this cluster owns the bucket/)
  })
}
