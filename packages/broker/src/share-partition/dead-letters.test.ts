import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { recordsOf } from '@ottla/protocol/records'
import { noRecords } from '@ottla/storage'
import type { AppendRequest } from '../partition/leader/partition-requests.ts'
import { batchOf, produceError, type Settings } from '../testing/broker-fixture.ts'
import { openTieredBroker } from '../testing/tiered-broker.ts'
import { type DeadLetterParts, DeadLetters } from './dead-letters.ts'

/** `values` receives the value of each dead letter that is written. */
function openLetters(time: FakeTime) {
  const logger = new MemoryLogger()
  const values: string[] = []
  const append = ({ buffer }: AppendRequest) => {
    values.push(...[...recordsOf(buffer)].map(({ value }) => String(value)))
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
  return { letters: new DeadLetters(parts), values, logger }
}

/** Opens a partition whose first three records are only in the object store. */
async function openTiered(settings: Settings = {}) {
  const configs = { 'internal.segment.bytes': '1000', 'local.retention.bytes': '1' }
  const opened = await openTieredBroker({ configs, settings, allowsDelay: true })
  const { time, broker } = opened.fixture
  for (const letter of 'abcd') {
    const batch = batchOf({ records: [{ value: letter.repeat(900) }] })
    assert.equal(await time.until(produceError(opened.client, batch)), 'NONE')
  }
  await time.run(20_000)
  const partition = [...broker.partitions()].find(({ topicName }) => topicName === 't')!
  assert.ok(partition.log.logStartOffset >= 3)
  const source = { id: { groupId: 'g', topicId: partition.topicId, partition: 0 }, partition }
  return { ...opened, ...openLetters(time), time, source }
}

const exhausted = (first: number, last: number) => [{ first, last, deliveryCount: 5, cause: 'exhausted' } as const]

test('a dead letter contains its record’s value even if the object store is slow', async (t) => {
  await using opened = await openTiered()
  const { time, source, letters, values, logger } = opened
  const read = t.mock.method(source.partition.reads, 'read')
  const pending = () => {
    time.after(500, () => source.partition.waiters.wake())
    return noRecords('pending')
  }
  for (const call of [0, 1]) read.mock.mockImplementationOnce(pending, call)
  await time.until(Array.fromAsync(letters.write(source, exhausted(0, 0))))
  assert.deepEqual([logger.lines, values], [[], ['a'.repeat(900)]])
})

test('each attempt writes the dead letters whose records were read before the reads were throttled', async () => {
  await using opened = await openTiered({ 'remote.log.manager.fetch.max.bytes.per.second': '50' })
  const { time, source, letters, values } = opened
  let first = 0
  const write = async () => {
    for await (const stored of letters.write(source, exhausted(first, 2))) first = stored.at(-1)!.last + 1
  }
  for (let attempts = 0; attempts < 100 && first <= 2; attempts++) {
    await time.until(write()).catch((error: Error) => assert.match(error.message, /throttled/))
    await time.run(2000)
  }
  assert.deepEqual(
    values.map((value) => value[0]),
    ['a', 'b', 'c'],
  )
})
