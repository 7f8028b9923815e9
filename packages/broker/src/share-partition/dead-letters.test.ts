import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { recordsOf } from '@ottla/protocol/records'
import { LATE_LEASE, type ReadLease } from '@ottla/storage'
import type { AppendRequest } from '../partition/leader/partition-requests.ts'
import type { Partition } from '../partition/partition.ts'
import { batchOf } from '../testing/broker-fixture.ts'
import { type DeadLetterParts, DeadLetters } from './dead-letters.ts'

test('a dead letter contains its record’s value even if the object store is slow', async () => {
  const time = new FakeTime()
  const logger = new MemoryLogger()
  const record: ReadLease = { parts: [batchOf({ records: [{ value: 'x' }] })], bytes: 1, isCounted: true, release() {} }
  const reads = [LATE_LEASE, LATE_LEASE, record]
  const source = { topicName: 't', index: 0, logStartOffset: 0, reads: { read: async () => reads.shift()! } }
  const letters: Buffer[] = []
  const append = ({ buffer }: AppendRequest) => {
    letters.push(buffer)
    return { kind: 'appended', baseOffset: 0, logAppendTimeMs: -1 }
  }
  const topic = {
    id: 'id',
    name: 'dead',
    partitions: [{ leader: 1 }],
    configs: new Map([['errors.deadletterqueue.group.enable', 'true']]),
  }
  const parts = {
    brokerId: 1,
    config: () => ({ text: () => null }),
    image: () => ({ topicsByName: new Map([['dead', topic]]), topicsById: new Map([['id', topic]]) }),
    settings: () => ({ deadLetterTopic: 'dead', copiesDeadLetters: true }),
    counts: { written: 0, failed: 0 },
    partitions: { find: () => ({ append }) },
    clock: time,
    timers: time,
    logger,
  } as unknown as DeadLetterParts
  const id = { groupId: 'g', topicId: 't', partition: 0 }
  const givenUp = [{ first: 0, last: 0, deliveryCount: 5, cause: 'exhausted' } as const]
  const writing = new DeadLetters(parts).write({ id, partition: source as unknown as Partition }, givenUp)
  await time.until(Array.fromAsync(writing))
  assert.deepEqual(logger.lines, [])
  assert.deepEqual(
    letters.flatMap((batch) => [...recordsOf(batch)].map(({ value }) => String(value))),
    ['x'],
  )
})
