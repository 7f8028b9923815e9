/**
 * Two clients pipeline the commits of two groups, with reads between them, while fsyncs are held and the broker restarts
 * and loads its coordinator. The responses must be those of a broker that handles one request at a time.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { IS_NIGHTLY } from '@ottla/base/testing/seeds.ts'
import { eachWalk } from '@ottla/base/testing/walk.ts'
import { errorName } from '@ottla/protocol'
import { OffsetCommit } from '@ottla/protocol/apis/08-offset-commit.ts'
import { OffsetFetch } from '@ottla/protocol/apis/09-offset-fetch.ts'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { BrokerFixture } from '../testing/broker-fixture.ts'
import type { RawClient } from '../testing/raw-client.ts'

const SETTINGS = { 'offsets.topic.num.partitions': '2', 'offsets.topic.replication.factor': '1' }
const TOO_LARGE = 'x'.repeat(5_000)

async function start(): Promise<BrokerFixture> {
  const fixture = await BrokerFixture.start({ settings: SETTINGS })
  using client = await fixture.connect()
  await fixture.createTopic(client, 't', { partitions: 2 })
  client.send(FindCoordinator, 3, { key: 'a', keyType: 0 })
  await fixture.time.run(1_000)
  return fixture
}

function sendCommit(client: RawClient, commit: { groupId: string; offset: number; index?: number; note?: string }) {
  const { groupId, offset: committedOffset, index: partitionIndex = 0, note: committedMetadata = '' } = commit
  const topics = [{ name: 't', partitions: [{ partitionIndex, committedOffset, committedMetadata }] }]
  client.send(OffsetCommit, 8, { groupId, generationIdOrMemberEpoch: -1, memberId: '', topics })
}

async function commitOutcome(client: RawClient): Promise<string> {
  return errorName((await client.receive(OffsetCommit, 8))!.topics[0]!.partitions[0]!.errorCode)
}

function sendRead(client: RawClient, groupId: string, index = 0): void {
  client.send(OffsetFetch, 7, { groupId, topics: [{ name: 't', partitionIndexes: [index] }] })
}

/** Returns null while the coordinator is loading. */
async function readOffset(client: RawClient): Promise<number | null> {
  const { errorCode, topics } = (await client.receive(OffsetFetch, 7))!
  return errorCode === 0 ? topics[0]!.partitions[0]!.committedOffset : null
}

test('the commits of a connection share their fsyncs, and none is acknowledged before its fsync', async () => {
  await using fixture = await start()
  using client = await fixture.connect()
  const stepFsync = async (): Promise<void> => {
    fixture.disk.releaseSyncs()
    fixture.disk.holdSyncs()
    await fixture.time.run(1)
  }
  fixture.disk.holdSyncs()
  for (let offset = 1; offset <= 200; offset++) sendCommit(client, { groupId: 'a', offset })
  await fixture.time.run(100)
  assert.equal(client.takeFrame(), null)
  let responses = 0
  for (let fsyncs = 0; fsyncs < 10; fsyncs++) {
    await stepFsync()
    while (client.takeFrame() !== null) responses++
  }
  fixture.disk.releaseSyncs()
  assert.equal(responses, 200)
})

test('no delayed commit of an earlier connection rewinds the offset, but a retry there does', async () => {
  await using fixture = await start()
  using earlier = await fixture.connect()
  using later = await fixture.connect()
  sendCommit(later, { groupId: 'a', offset: 9 })
  assert.equal(await commitOutcome(later), 'NONE')
  for (const offset of [5, 6, 7, 8]) sendCommit(earlier, { groupId: 'a', offset })
  for (let count = 0; count < 4; count++) assert.equal(await commitOutcome(earlier), 'COORDINATOR_LOAD_IN_PROGRESS')
  sendRead(earlier, 'a')
  sendCommit(earlier, { groupId: 'a', offset: 6 })
  sendRead(earlier, 'a')
  assert.deepEqual([await readOffset(earlier), await commitOutcome(earlier), await readOffset(earlier)], [9, 'NONE', 6])
})

test('a consumer that has rewound gets its commits stored on an earlier connection, although it repeats none', async () => {
  await using fixture = await start()
  using earlier = await fixture.connect()
  using later = await fixture.connect()
  sendCommit(later, { groupId: 'a', offset: 99 })
  assert.equal(await commitOutcome(later), 'NONE')
  for (let offset = 1; offset <= 15; offset++) {
    sendCommit(earlier, { groupId: 'a', offset })
    await commitOutcome(earlier)
    await fixture.time.run(100)
  }
  sendRead(earlier, 'a')
  assert.equal(await readOffset(earlier), 15)
})

test('two delayed commits with the same offset do not rewind it', async (t) => {
  await using fixture = await start()
  using earlier = await fixture.connect()
  using later = await fixture.connect()
  sendCommit(later, { groupId: 'a', offset: 9 })
  assert.equal(await commitOutcome(later), 'NONE')
  for (const offset of [5, 5]) sendCommit(earlier, { groupId: 'a', offset })
  for (let count = 0; count < 2; count++) await commitOutcome(earlier)
  sendRead(later, 'a')
  const offset = await readOffset(later)
  t.todo('Two delayed commits with the same offsets can rewind a group')
  assert.equal(offset, 9)
})

test('each read shows the last accepted commit before it, and so does a restarted broker', async () => {
  await eachWalk({ file: import.meta.url, count: IS_NIGHTLY ? 60 : 4 }, async (walk) => {
    let fixture = await start()
    const connect = () => Promise.all([fixture.connect({ clientId: 'x' }), fixture.connect({ clientId: 'y' })])
    let clients = await connect()
    /** Each client has one partition. The checks of its responses are in request order. */
    const checks: (() => Promise<void>)[] = []
    const stored = new Map<string, number>()
    let acceptedCount = 0

    function commit(index: number, groupId: string): void {
      const offset = walk.random.below(1_000)
      const note = walk.oneIn(6, 'its metadata is too large') ? TOO_LARGE : ''
      sendCommit(clients[index]!, { groupId, offset, index, note })
      checks.push(async () => {
        const outcome = await commitOutcome(clients[index]!)
        if (outcome !== 'NONE') return assert.match(outcome, note === '' ? /COORDINATOR/ : /COORDINATOR|TOO_LARGE/)
        stored.set(`${groupId} ${index}`, offset)
        acceptedCount++
      })
    }

    function read(index: number, groupId: string): void {
      sendRead(clients[index]!, groupId, index)
      checks.push(async () => {
        const offset = await readOffset(clients[index]!)
        if (offset !== null) assert.equal(offset, stored.get(`${groupId} ${index}`) ?? -1)
      })
    }

    async function receiveAll(): Promise<void> {
      fixture.disk.releaseSyncs()
      await fixture.time.run(50)
      for (const check of checks.splice(0)) await check()
    }

    const some = (send: typeof read) => () => send(walk.random.below(2), 'ab'[walk.random.below(2)]!)
    await walk.take(
      150,
      {
        'a client commits': [20, some(commit)],
        'a client reads': [4, some(read)],
        'the broker works': [4, () => fixture.time.run(1)],
        'the disk stalls': [2, () => fixture.disk.holdSyncs()],
        'all responses arrive': [1, receiveAll],
        'the broker restarts': [
          1,
          async () => {
            await receiveAll()
            fixture = await fixture.restart()
            clients = await connect()
          },
        ],
      },
      () => {},
    )
    await receiveAll()
    for (const index of [0, 1]) for (const groupId of 'ab') read(index, groupId)
    await receiveAll()
    assert.ok(acceptedCount > 30, `${acceptedCount} commits were accepted`)
    await fixture[Symbol.asyncDispose]()
  })
})
