/** Tests diskless topics whose merges are slow or fail. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ObjectStoreError } from '@ottla/base/objects'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { type BrokerFixture, batchOf, produceError } from '../testing/broker-fixture.ts'
import { openTieredBroker } from '../testing/tiered-broker.ts'

const DISKLESS = { 'remote.storage.enable': 'true', 'diskless.enable': 'true', 'retention.ms': '-1' }
const SHORT_MERGES = { 'diskless.merge.interval.ms': '5000' }

async function sharedObjects({ objects }: BrokerFixture): Promise<number> {
  return (await objects.list('diskless/')).length
}

function partitionsOf({ broker }: BrokerFixture, topic: string) {
  return [...broker.partitions()].filter(({ topicName }) => topicName === topic)
}

test('the unmerged records of diskless partitions stop growing if the cache is too small', async () => {
  const settings = { ...SHORT_MERGES, 'diskless.cache.bytes': '0', 'remote.log.reader.threads': '1' }
  await using opened = await openTieredBroker({ settings, allowsDelay: true })
  const { fixture, client } = opened
  const { time, objects } = fixture
  await time.until(fixture.createTopic(client, 'many', { partitions: 10, configs: DISKLESS }))
  const get = objects.get.bind(objects)
  objects.get = (key, range) => time.sleep(key.startsWith('diskless/') ? 2000 : 0).then(() => get(key, range))
  const partitionData = Array.from({ length: 10 }, (_, index) => ({ index, records: batchOf() }))
  const request = { acks: -1, timeoutMs: 5000, topicData: [{ name: 'many', partitionData }] }
  const backlogs: number[] = []
  for (let minute = 0; minute < 3; minute++) {
    for (const endMs = time.monotonicMs() + 60_000; time.monotonicMs() < endMs; await time.run(1000))
      await time.until(client.request(Produce, 12, request))
    backlogs.push(
      partitionsOf(fixture, 'many').reduce((sum, { log }) => sum + log.logEndOffset - log.logStartOffset, 0),
    )
  }
  assert.ok(
    partitionsOf(fixture, 'many').some(({ log }) => log.logStartOffset > 0),
    'Merges are running',
  )
  assert.ok(backlogs[2]! <= 1.5 * backlogs[0]!, `Unmerged records after each minute: ${backlogs}`)
})

test('the producers of a partition that cannot be merged are throttled, then rejected, and resume after its merge', async (t) => {
  await using opened = await openTieredBroker({ configs: DISKLESS, settings: SHORT_MERGES, allowsDelay: true })
  const { fixture, client } = opened
  const { time, objects, logger } = fixture
  const put = objects.put.bind(objects)
  const failing = t.mock.method(objects, 'put', ((key, ...rest) =>
    key.endsWith('segment')
      ? Promise.reject(new ObjectStoreError('Failed', 'unavailable'))
      : put(key, ...rest)) as typeof put)
  const produce = async (): Promise<string> => {
    const topicData = [{ name: 't', partitionData: [{ index: 0, records: batchOf() }] }]
    const reply = await time.until(client.request(Produce, 12, { acks: -1, timeoutMs: 5000, topicData }))
    if (reply.responses[0]!.partitionResponses[0]!.errorCode !== 0) return 'rejected'
    return reply.throttleTimeMs > 0 ? 'throttled' : 'accepted'
  }
  const outcomes: string[] = []
  for (const endMs = time.monotonicMs() + 80_000; time.monotonicMs() < endMs; await time.run(1000)) {
    const outcome = await produce()
    if (outcome !== outcomes.at(-1)) outcomes.push(outcome)
  }
  assert.deepEqual(outcomes, ['accepted', 'throttled', 'rejected'])
  assert.ok(logger.lines.some(({ fields }) => fields['event'] === 'diskless.producers-throttled'))
  failing.mock.restore()
  await time.run(60_000)
  assert.equal(await produce(), 'accepted')
})

test('a partition that cannot be merged keeps only the shared objects that it references', async () => {
  await using opened = await openTieredBroker({ configs: DISKLESS, settings: SHORT_MERGES, allowsDelay: true })
  const { fixture, client } = opened
  const { time, objects } = fixture
  const blockedId = await time.until(fixture.createTopic(client, 'blocked', { configs: DISKLESS }))
  const put = objects.put.bind(objects)
  objects.put = (key, ...rest) =>
    key.includes(blockedId) && key.endsWith('segment')
      ? Promise.reject(new ObjectStoreError('Failed', 'unavailable'))
      : put(key, ...rest)
  for (const topic of ['blocked', 't', 't', 't']) await time.until(produceError(client, batchOf(), { topic }))
  await time.run(120_000)
  assert.deepEqual(
    ['blocked', 't'].map((topic) => partitionsOf(fixture, topic)[0]!.log.logStartOffset),
    [0, 3],
  )
  assert.equal(await sharedObjects(fixture), 1)
})
