import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryObjectStore } from '@ottla/base/testing/memory-object-store.ts'
import { buildEndTransactionBatch } from '@ottla/protocol/records'
import { formatReference, noRecords, type ReadLease, type ReadRequest, RemoteLogError } from '@ottla/storage'
import { NOW_MS, testBatch } from '@ottla/storage/testing/log-fixture.ts'
import { leader, RULES } from '../../testing/tiered-leader.ts'
import { LogOnlyStorage } from '../partition-storage.ts'
import type { RemoteReads, RemoteStorage } from './remote-records.ts'
import { Tiers } from './tiers.ts'

const BATCH = testBatch({ count: 2, timestampsMs: [NOW_MS + 10, NOW_MS + 20] })
BATCH.writeBigInt64BE(6n)

interface Given {
  readonly saved: number | null
  readonly localStart?: number
  readonly isLeader?: boolean
  readonly isDiskless?: boolean
  readonly isEnabled?: boolean
  /** Null if the broker has no object store. */
  readonly reader?: Partial<RemoteReads> | null
}

/** The log has the offsets 0 to 5, and each has the next leader epoch and a timestamp that is 1 ms later. */
async function open({
  saved,
  localStart = 3,
  isLeader = true,
  isDiskless = false,
  isEnabled = true,
  reader = {},
}: Given) {
  const { fixture, remote } = await leader(new MemoryObjectStore(), { leaderEpoch: 9, segments: -1 })
  const { log } = remote.partition
  for (let at = 0; at < 6; at++) fixture.append(log, { leaderEpoch: at, timestampsMs: [NOW_MS + at] })
  await fixture.finished(log.whenSynced())
  log.changes.advanceLogStartOffset(localStart)
  const calls: string[] = []
  const copiedEndOffset = () => Promise.reject(calls.push('load the manifest'))
  const records = { remote: { reader, copiedEndOffset }, diskless: { load: async () => BATCH } }
  const storage = reader && ({ open: () => records } as unknown as RemoteStorage)
  const reads = { failed: () => void calls.push('report'), isLost: () => false }
  const partition = {
    ...remote.partition,
    isLeader,
    reads,
    rules: { ...RULES, isDiskless, ...(!isEnabled && { remote: null }) },
  }
  const { recovery } = new LogOnlyStorage(log)
  return { tiers: new Tiers(partition, { storage, startOffset: saved, recovery }), log, calls, fixture }
}

const STARTS: [rule: string, saved: number | null, act: (tiers: Tiers) => void, start: number, known: number | null][] =
  [
    ['is the saved offset', 1, () => {}, 1, 1],
    ['is that of the log while it is unknown', null, () => {}, 3, null],
    ['never exceeds that of the log', 1, (tiers) => tiers.advanceStart(4), 3, 4],
    ['advances', 1, (tiers) => tiers.advanceStart(2), 2, 2],
    ['does not retreat', 2, (tiers) => tiers.advanceStart(1), 2, 2],
    ['becomes known when it advances', null, (tiers) => tiers.advanceStart(1), 1, 1],
    ['is learned if it is unknown', null, (tiers) => tiers.learnStart(2), 2, 2],
    ['is not learned again', 1, (tiers) => tiers.learnStart(2), 1, 1],
    ['survives a restart of the log at it', 3, (tiers) => tiers.logTruncated(), 3, 3],
    ['is forgotten after a restart below it', 4, (tiers) => tiers.logTruncated(), 3, null],
  ]

for (const [rule, saved, act, ...expected] of STARTS) {
  test(`the start offset ${rule}`, async () => {
    const { tiers } = await open({ saved })
    act(tiers)
    const isLowered = saved !== null && expected[1] === null
    const found = [tiers.startOffset, tiers.knownStartOffset, tiers.takeLowered(), tiers.takeLowered()]
    assert.deepEqual(found, [...expected, isLowered, false])
  })
}

test('the leader epochs of remote records are kept until the start offset passes them', async () => {
  const { tiers, log } = await open({ saved: 0 })
  tiers.advanceStart(2)
  assert.deepEqual(log.leaderEpochs.entries[0], { epoch: 2, startOffset: 2 })
})

for (const [rule, given, ...expected] of [
  ['a saved start offset is known', { saved: 0 }, false, []],
  ['nothing precedes a log that starts at 0', { saved: null, localStart: 0 }, false, []],
  ['a leader loads an unknown start offset', { saved: null }, true, ['load the manifest']],
  ['a follower waits for its leader', { saved: null, isLeader: false }, true, []],
  ['the start offset stays unknown without an object store', { saved: null, reader: null }, true, []],
] satisfies [string, Given, boolean, string[]][]) {
  test(rule, async () => {
    const { tiers, calls } = await open(given)
    assert.deepEqual([tiers.isStartUnknown, calls], expected)
  })
}

const requestAt = (offset: number): ReadRequest => ({ offset, maxOffset: 6, maxBytes: 1, minOneBatch: true })
const movedTo = (nextOffset: number): ReadLease => Object.assign(Object.create(noRecords('moved')), { nextOffset })

for (const [rule, offset, remotely, expected] of [
  ['below the log goes to the object store', 2, noRecords('pending'), 'pending'],
  ['at the start of the log is local', 3, noRecords('pending'), 'records'],
  ['continues where its records have moved', 2, movedTo(3), 'records'],
  ['continues at the log end', 2, movedTo(6), 'end'],
  ['does not continue beyond the log end', 2, movedTo(7), 'moved'],
  ['does not continue at the same offset', 2, movedTo(2), 'moved'],
  ['does not continue below the start offset', 0, noRecords('moved'), 'moved'],
] as const) {
  test(`a read ${rule}`, async () => {
    for (const lease of [remotely, Promise.resolve(remotely)]) {
      const leases = [lease]
      const { tiers, fixture } = await open({ saved: 1, reader: { read: () => leases.pop()! } })
      assert.equal((await fixture.finished(Promise.resolve(tiers.read(requestAt(offset))))).kind, expected)
    }
  })
}

test('a read whose segment was deleted locally is repeated at the start offset', async () => {
  const leases = [noRecords('pending'), noRecords('moved')]
  const { tiers } = await open({ saved: 1, reader: { read: () => leases.pop()! } })
  assert.equal((await tiers.read(requestAt(1))).kind, 'pending')
})

test('without an object store, remote and diskless records are unreadable, and are not skipped', async () => {
  const { tiers, calls, fixture } = await open({ saved: 1, isDiskless: true, reader: null })
  for (const offset of [2, 3]) assert.throws(() => tiers.read(requestAt(offset)), RemoteLogError)
  assert.throws(() => tiers.historyBelow(3), RemoteLogError)
  await assert.rejects(fixture.finished(tiers.offsetForTimestamp(0)), RemoteLogError)
  assert.deepEqual([calls.length, tiers.remote, tiers.diskless], [4, null, null])
})

for (const [rule, saved, remoteMs, first, newest] of [
  ['prefers an earlier remote record', 1, NOW_MS + 4, 2, 5],
  ['prefers the remote record with the same timestamp', 1, NOW_MS + 5, 2, 2],
  ['continues in the log', 1, null, 4, 5],
  ['skips an empty remote tier', 3, NOW_MS + 5, 4, 5],
] as const) {
  test(`a search by timestamp ${rule}`, async () => {
    const find = async () => (remoteMs === null ? null : { offset: 2, timestamp: remoteMs })
    const { tiers, fixture } = await open({ saved, reader: { offsetForTimestamp: find, maxTimestampOffset: find } })
    const found = await fixture.finished(
      Promise.all([tiers.offsetForTimestamp(NOW_MS + 4), tiers.maxTimestampOffset()]),
    )
    assert.deepEqual(
      found.map((one) => one?.offset),
      [first, newest],
    )
  })
}

test('a search is repeated if local retention deletes a segment meanwhile', async () => {
  const results = [{ offset: 3, timestamp: NOW_MS + 3 }, null]
  const offsetForTimestamp = async () => {
    log.changes.advanceLogStartOffset(4)
    assert.ok(results.length > 0)
    return results.pop()!
  }
  const { tiers, log, fixture } = await open({ saved: 1, reader: { offsetForTimestamp } })
  assert.equal((await fixture.finished(tiers.offsetForTimestamp(NOW_MS + 3)))?.offset, 3)
})

test('a moved read and a search wait for a local deletion in progress, and continue in the object store', async () => {
  const leases = [noRecords('pending'), movedTo(3)]
  const results = [
    { offset: 3, timestamp: NOW_MS },
    { offset: 2, timestamp: NOW_MS },
  ]
  const reader = { read: () => leases.pop()!, offsetForTimestamp: async () => results.pop()! }
  const { tiers, log, fixture } = await open({ saved: 1, reader })
  const removal = fixture.time.sleep(10).then(() => log.changes.advanceLogStartOffset(4))
  Object.defineProperty(log.changes, 'removal', { value: removal })
  const [lease, found] = await fixture.finished(
    Promise.all([tiers.read(requestAt(2)), tiers.offsetForTimestamp(NOW_MS)]),
  )
  assert.deepEqual([lease.kind, found?.offset], ['pending', 3])
})

test('the newest record is remote if the log is empty', async () => {
  const newest = { offset: 2, timestamp: 0 }
  const { tiers, fixture } = await open({ saved: 1, localStart: 6, reader: { maxTimestampOffset: async () => newest } })
  assert.deepEqual(await fixture.finished(tiers.maxTimestampOffset()), newest)
})

test('a search in a diskless partition loads the records of a reference', async () => {
  const { tiers, log, fixture } = await open({ saved: 3, isDiskless: true })
  const object = { writer: 'A'.repeat(22), brokerId: 1, number: 0, bytes: 1000 }
  log.append(formatReference(BATCH, { object, position: 0, size: BATCH.length }), 0, {
    leaderEpoch: 9,
    appendTimeMs: NOW_MS,
  })
  await fixture.finished(log.whenSynced())
  assert.equal((await fixture.finished(tiers.offsetForTimestamp(NOW_MS + 15)))?.offset, 7)
})

for (const [what, localStart, from, expected] of [
  ['the log lists them if the read has continued there', 6, 2, [6]],
  ['the read is repeated if its segment has left the log', 7, 6, null],
] as const) {
  test(`aborted transactions: ${what}`, async () => {
    const { tiers, log, fixture } = await open({ saved: 1 })
    const producer = { producerId: 7, producerEpoch: 0 }
    fixture.append(log, { ...producer, leaderEpoch: 9, baseSequence: 0, transactional: true })
    const marker = buildEndTransactionBatch({ ...producer, commit: false, coordinatorEpoch: 0, timestampMs: 1 })
    log.append(marker, 0, { leaderEpoch: 9, appendTimeMs: 1 })
    await fixture.finished(log.whenSynced())
    const lease = await log.read({ ...requestAt(6), maxOffset: 8 })
    log.changes.advanceLogStartOffset(localStart)
    const aborted = await tiers.abortedTransactions(lease, from)
    assert.deepEqual(aborted?.map(({ firstOffset }) => firstOffset) ?? null, expected)
  })
}

test('after tiering is disabled, the partition consists of its log', async () => {
  const [enabled, { tiers, log }] = [await open({ saved: 1 }), await open({ saved: null, isEnabled: false })]
  assert.ok(enabled.tiers.timestamps === enabled.tiers && tiers.timestamps === log)
  assert.deepEqual([tiers.isStartUnknown, tiers.historyBelow(3), enabled.tiers.historyBelow(0)], [false, null, null])
  tiers.learnStart(1)
  tiers.advanceStart(2)
  assert.deepEqual([tiers.startOffset, tiers.knownStartOffset], [3, 1])
})
