import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DiskError } from '@ottla/base/disk'
import { batchBaseOffset } from '@ottla/protocol/records'
import { fileName } from '@ottla/storage'
import { idOf, PartitionsFixture, type TestTopic } from '../../testing/partitions-fixture.ts'
import { ownReplicaLog } from '../own-replica-log.ts'
import type { Reader } from '../partition-reads.ts'
import type { PeerLog } from '../storage/gap-rules.ts'

const GAP = { from: 1, to: 2 }
const WHOLE: PeerLog = { startOffset: 0, endOffset: 4, missing: [] }
const SAME: PeerLog = { ...WHOLE, missing: [GAP] }
const SOLE = { id: 'T' }
const pathOf = (offset: number): string => `/data/t-0/${fileName(offset, '.log')}`

/** Broker 1 has a segment for each of the offsets 0 to 3, except for those that are away. */
class Fixture extends PartitionsFixture {
  /** The logs of brokers 2 and 3. */
  peerLogs: readonly (PeerLog | null)[] = []

  static async without(away: readonly number[], topic: Partial<TestTopic> = {}): Promise<Fixture> {
    const one = new Fixture()
    const { controller, ...cluster } = one.cluster
    const noone = { onRefused: () => {}, onUnresponsive: () => {}, onResponsive: () => {} }
    one.cluster = { ...cluster, ...noone, controller: { ...controller, reportFailedLogs: async () => null } }
    await one.open([SOLE])
    for (let offset = 0; offset < 4; offset++) {
      one.find('T').log.roll()
      await one.append(one.find('T'))
    }
    await one.stop()
    one.directories[0]!.endUse(1)
    for (const offset of away) one.disk.rename(pathOf(offset), `/${offset}`)
    await one.open([SOLE])
    one.publish([{ ...SOLE, leaderEpoch: 1, ...topic }])
    one.partitions.missingRecords.peers = { logOf: async (id) => one.peerLogs[id - 2] ?? null }
    one.partitions.lostFiles.start()
    return one
  }

  async offsetsAt(offset: number, reader: Reader = 'consumer'): Promise<number[]> {
    const lease = await this.until(
      Promise.resolve(this.find('T').reads.read({ offset, maxBytes: 1000, minOneBatch: true }, reader)),
    )
    const offsets = lease.parts.map((part) => batchBaseOffset(part, 0))
    lease.release()
    return offsets
  }

  get reports(): string[] {
    return this.logger.lines
      .filter(({ fields }) => fields['task'] === 'missing-records')
      .map(({ level, message }) => `${level}: ${message}`)
  }
}

const REPLICAS = { replicas: [1, 2, 3], isr: [1, 2] }
const MAY_LOSE = { configs: { 'unclean.leader.election.enable': 'true' } }

// biome-ignore format: a table
for (const [name, topic, peerLogs, outcome] of [
  ['consumers skip a gap that all replicas have', {}, [SAME, SAME], 'skips'],
  ['they wait while a replica does not answer', {}, [SAME, null], 'waits'],
  ['unless the topic may lose records', MAY_LOSE, [SAME, null], 'skips'],
  ['they wait for a replica that has the records, but is not in sync', MAY_LOSE, [SAME, WHOLE], 'waits'],
  ['a leader gives way to an in-sync replica that has the records', {}, [WHOLE, null], 'offline'],
  ['a follower is reopened if its leader has the records', { leader: 2 }, [WHOLE, null], 'offline'],
  ['a follower waits until another follower that has them leads', { leader: 2, isr: [1, 2, 3] }, [SAME, WHOLE], 'waits'],
] as const) {
  test(name, async () => {
    const one = await Fixture.without([1], { ...REPLICAS, ...topic })
    one.peerLogs = peerLogs
    assert.deepEqual([await one.offsetsAt(0), await one.offsetsAt(1), await one.offsetsAt(2)], [[0], [], [2]])
    assert.deepEqual(await one.offsetsAt(1, 'follower'), [2])
    await one.time.run(1100)
    assert.equal(one.find('T').isOffline, outcome === 'offline')
    if (outcome === 'offline') return
    assert.deepEqual(await one.offsetsAt(1), outcome === 'skips' ? [2] : [])
    assert.match(`${one.reports}`, outcome === 'skips' ? /offsets 1 to 1 .* skip them.*"\.ottla_segment_0_2"/ : /wait there/)
  })
}

test('an answer holds while its replica is down, and the problem is repeated before it expires', async () => {
  const one = await Fixture.without([1], REPLICAS)
  one.peerLogs = [SAME, SAME]
  await one.time.run(1100)
  one.peerLogs = [SAME, null]
  await one.time.run(50_000)
  assert.deepEqual([await one.offsetsAt(1), one.reports.length], [[2], 2])
  one.peerLogs = [SAME, WHOLE]
  await one.time.run(3000)
  assert.deepEqual([await one.offsetsAt(1), one.reports.length], [[], 3])
})

test('a log that is being opened is fetched again only from a leader that has more, and waits for one that may', async () => {
  const one = await Fixture.without([])
  // biome-ignore format: a table
  for (const [leader, missing, peerLogs, expected] of [
    [2, [GAP], [WHOLE, SAME], 1],
    [2, [GAP], [SAME, null], null],
    [2, [GAP], [SAME, WHOLE], 'wait'],
    [2, [GAP], [null, SAME], 'wait'],
    [-1, [GAP], [null, null], null],
    [2, [], [null, null], null],
  ] as const) {
    one.peerLogs = peerLogs
    const image = { index: 0, replicas: [1, 2, 3], isr: [2, 3], leader, leaderEpoch: 1, partitionEpoch: 1 }
    assert.equal(await one.partitions.missingRecords.refetchOffset({ topicId: idOf('T'), image, missing }), expected)
  }
})

test('DeleteRecords ends the problem of a gap at the start', async () => {
  const one = await Fixture.without([0, 1])
  assert.deepEqual(await one.offsetsAt(0), [2])
  await one.time.run(1100)
  await one.until(one.partitions.deleteRecords(one.find('T'), 2))
  await one.time.run(5000)
  assert.match(one.reports.join('\n'), /^error: .*delete-records t -p 0 --before 2\ninfo: [^\n]*$/)
})

test('a gap at the end gets one empty batch after it, and no offset is used twice', async () => {
  const one = await Fixture.without([2, 3])
  await one.time.run(10_000)
  assert.deepEqual([await one.offsetsAt(2), one.find('T').highWatermark], [[4], 5])
})

test('a running log is reopened without a removed segment, and with one that is back once that has stopped growing', async () => {
  const one = await Fixture.without([])
  const content = one.disk.readFile(pathOf(1))
  await one.time.run(1100)
  assert.equal(await one.until(one.partitions.lostFiles.hasAllFiles(one.find('T').log)), true)
  one.disk.remove(pathOf(1))
  await one.time.run(5000)
  const gapped = one.find('T')
  assert.deepEqual(gapped.log.missing, [GAP])
  for (const bytes of [10, 20, content.length]) {
    one.disk.replaceFile(pathOf(1), content.subarray(0, bytes))
    await one.time.run(1000)
    assert.equal(gapped.isOffline, false)
  }
  await one.time.run(5000)
  assert.deepEqual([one.find('T').log.missing, await one.offsetsAt(1)], [[], [1]])
  one.disk.remove(pathOf(2))
  assert.equal(await one.until(one.partitions.lostFiles.hasAllFiles(one.find('T').log)), false)
})

test('a replica with a gap stays offline while it is a candidate, and is then fetched again from the gap', async () => {
  const one = await Fixture.without([1])
  await one.stop()
  await one.open([{ ...SOLE, ...REPLICAS, leader: 2, leaderEpoch: 2 }])
  one.partitions.missingRecords.peers = { logOf: async () => WHOLE }
  await one.time.run(3000)
  assert.deepEqual([one.partitions.find(idOf('T'), 0), one.partitions.isDamaged(idOf('T'), 0)], [undefined, true])
  one.publish([{ ...SOLE, ...REPLICAS, isr: [2], leader: 2, leaderEpoch: 2 }])
  await one.time.run(10_000)
  assert.deepEqual([one.find('T').logEndOffset, one.find('T').log.missing], [1, []])
})

test('neither a follower nor a mirror appends a batch after a gap', async () => {
  for (const isMirror of [false, true]) {
    const one = await Fixture.without([2, 3], isMirror ? {} : { ...REPLICAS, leader: 2 })
    const partition = one.find('T')
    partition.configure({ ...partition.rules, isMirror }, partition.log.settings)
    await one.time.run(5000)
    assert.deepEqual([one.reports.length, partition.logEndOffset], [1, 4])
  }
})

test("the controller learns how many offsets its own broker's replica lacks", async () => {
  for (const away of [[], [0, 2]]) {
    const { partitions } = await Fixture.without(away)
    const query = { topicId: idOf('T'), topic: 't', index: 0, leaderEpoch: 1, brokerIds: [1], brokerEpochs: [1] }
    const epochs = [0, 4].map((startOffset, epoch) => ({ epoch, startOffset }))
    const whole = { startOffset: 0, endOffset: 4, lastEpoch: 0, epochs }
    assert.deepEqual(ownReplicaLog(partitions, query), away.length === 0 ? whole : { ...whole, missingCount: 2 })
  }
})

test('the sealed segments are checked again only when the directory has changed, and a disk error is no loss', async (t) => {
  const one = await Fixture.without([])
  await one.time.run(1100)
  const exists = one.disk.exists.bind(one.disk)
  let checks = 0
  t.mock.method(one.disk, 'exists', (path: string) => {
    if (path !== pathOf(0)) return exists(path)
    checks++
    throw new DiskError('Cannot stat', 'EIO')
  })
  await one.time.run(3000)
  assert.equal(checks, 0)
  one.disk.open('/data/t-0/note', { create: true }).close()
  await one.time.run(2000)
  assert.deepEqual([checks, one.find('T').isOffline], [2, false])
})
