/** How many syncs a broker needs for many logs, with the production limits of shared syncs. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { MemoryDisk } from '@ottla/base/disk'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { CreateTopics } from '@ottla/protocol/apis/19-create-topics.ts'
import { BrokerFixture, batchOf, NOW_MS } from '../testing/broker-fixture.ts'

const PARTITIONS = 400
/** The beginning of a burst has its own fsyncs, and so have the checkpoints. */
const SYNCS_MAX = 250

test('a recovery and a shutdown each need fewer syncs than there are logs, and lose no record', async () => {
  const time = new FakeTime({ wallMs: NOW_MS })
  let syncCount = 0
  const delayMs = (): number => 1 + (syncCount++ % 2)
  const disk = new MemoryDisk({ random: seededRandom(1), clock: time, syncDelay: { timers: time, delayMs } })
  const counted = async <Result>(what: string, step: () => Promise<Result>): Promise<Result> => {
    syncCount = 0
    const result = await step()
    assert.ok(syncCount < SYNCS_MAX, `${what}: ${syncCount} syncs`)
    return result
  }
  const write = async (fixture: BrokerFixture, offset: number): Promise<void> => {
    using client = await fixture.connect({ allowsDelay: true })
    const partitionData = Array.from({ length: PARTITIONS }, (_, index) => ({ index, records: batchOf() }))
    const request = { acks: -1, timeoutMs: 30_000, topicData: [{ name: 't', partitionData }] }
    const { responses } = await time.until(client.request(Produce, 9, request))
    assert.deepEqual(new Set(responses[0]!.partitionResponses.map(({ baseOffset }) => baseOffset)), new Set([offset]))
  }
  const options = { time, disk, hasSyncfs: true, settings: { 'log.journal': 'true' } }
  const first = await BrokerFixture.start(options)
  const start = () => BrokerFixture.start({ ...options, content: first.content })
  {
    using client = await first.connect({ allowsDelay: true })
    const topics = [{ name: 't', numPartitions: PARTITIONS, replicationFactor: 1, assignments: [], configs: [] }]
    await time.until(client.request(CreateTopics, 7, { topics, timeoutMs: 30_000 }))
    await time.run(200)
  }
  await write(first, 0)
  await write(first, 1)

  // The broker can write nothing while it ends, as if the power had failed now.
  disk.readOnly = true
  await first[Symbol.asyncDispose]()
  disk.readOnly = false
  disk.crash()
  const second = await counted('the recovery', start)
  await write(second, 2)
  await time.run(2000)
  await counted('the shutdown', () => second[Symbol.asyncDispose]())
  disk.crash()
  await using third = await start()
  await write(third, 3)
})

test('a serving broker never syncs the file system, although many logs are created, written and rolled together', async () => {
  await using fixture = await BrokerFixture.start({ hasSyncfs: true, settings: { 'log.dirs': '/data' } })
  const { time, disk } = fixture
  disk.holdSyncs('/data/meta.properties')
  await fixture.createTopic(await fixture.connect(), 't', { partitions: 200, configs: { 'segment.ms': '1000' } })
  using client = await fixture.connect({ allowsDelay: true })
  for (let round = 0; round < 3; round++) {
    time.jumpWall(2000)
    const records = batchOf({ records: [{ timestampMs: time.wallMs() }] })
    const partitionData = Array.from({ length: 200 }, (_, index) => ({ index, records }))
    const request = { acks: -1, timeoutMs: 30_000, topicData: [{ name: 't', partitionData }] }
    await time.until(client.request(Produce, 9, request))
    assert.equal(disk.list('/data/t-199').filter(({ name }) => name.endsWith('.log')).length, round + 1)
    assert.equal(disk.waitingSyncs, 0)
  }
  disk.releaseSyncs()
})
