import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assignOffset, sealCrc } from '@ottla/protocol/records'
import { DEFAULT_LOG_SETTINGS } from '@ottla/storage'
import { LogFixture, readBatches, testBatch } from '@ottla/storage/testing/log-fixture.ts'
import { RemovedTombstones } from '../storage/removed-tombstones.ts'
import { TruncatedRecords } from '../storage/truncated-records.ts'
import { type FollowerHost, FollowerRole } from './follower-role.ts'

const NO_MARKS = { highWatermark: 0, logStartOffset: 0 }

/** Creates a follower with a log whose fsyncs the test can block. */
async function fixture(options: { writeCaching?: boolean; rules?: Partial<FollowerHost['rules']> } = {}) {
  const writeCaching = options.writeCaching ?? false
  const parts = new LogFixture({ settings: { ...DEFAULT_LOG_SETTINGS, writeCaching } })
  const log = await parts.finished(parts.open())
  const reported: string[] = []
  parts.observer.lowerCheckpoints = async (offset) => void reported.push(`checkpoints ${offset}`)
  const follows = { is: true }
  const host: FollowerHost & { highWatermark: number; truncatedRecords: TruncatedRecords } = {
    topicId: 'T',
    topicName: 't',
    index: 0,
    log,
    logger: parts.logger,
    work: { inFlight: null, recoveredEpoch: null },
    highWatermark: 0,
    leaderEpoch: 5,
    advanceHighWatermark: (offset) => {
      host.highWatermark = Math.max(host.highWatermark, offset)
    },
    truncated: () => {
      host.highWatermark = Math.min(host.highWatermark, log.logEndOffset)
      reported.push(`truncated ${log.logEndOffset}`)
    },
    advanceLogStart: async (offset) => void reported.push(`start ${offset}`),
    get logStartOffset() {
      return log.logStartOffset
    },
    isTiered: () => false,
    isStartUnknown: () => false,
    historyBelow: () => null,
    leaderStartsAt: () => {},
    rules: { compacted: false, isMirror: false, mayLoseRecords: false, ...options.rules },
    removedTombstones: new RemovedTombstones({ endOffset: 0, cleanOffset: 0 }),
    saveCleanOffset: async (offset) => void reported.push(`clean ${offset}`),
    truncatedRecords: new TruncatedRecords(parts, '/data'),
    admit: () => true,
    outOfSpace: () => {},
    follows: () => follows.is,
  }
  const role = new FollowerRole(host)
  const fetched = (from: number, count: number, leaderEpoch: number): Buffer => {
    const batch = testBatch({ count })
    assignOffset(batch, 0, from, leaderEpoch)
    return batch
  }
  const append = async (from: number, count: number, leaderEpoch: number): Promise<void> => {
    await parts.finished(role.appendFetched([fetched(from, count, leaderEpoch)], NO_MARKS))
  }
  return { parts, log, host, role, reported, fetched, append, follows }
}

test('a follower fetches from its log end offset only once the log is fsynced', async () => {
  const { parts, role, fetched } = await fixture()
  assert.equal(role.isSettled, true)
  parts.disk.holdSyncs()
  const appending = role.appendFetched([fetched(0, 3, 5)], NO_MARKS)
  await parts.time.settle()
  assert.equal(role.isSettled, false)
  parts.disk.releaseSyncs()
  await parts.finished(appending)
  assert.equal(role.isSettled, true)
  assert.deepEqual(role.fetchPosition, {
    fetchOffset: 3,
    lastFetchedEpoch: 5,
    logStartOffset: 0,
    cleanOffset: -1,
  })
})

test('with write.caching, a follower fetches from its log end offset without waiting for an fsync', async () => {
  const { parts, role, fetched } = await fixture({ writeCaching: true })
  parts.disk.holdSyncs()
  await parts.finished(role.appendFetched([fetched(0, 3, 5)], NO_MARKS))
  assert.deepEqual([role.isSettled, role.fetchPosition.fetchOffset], [true, 3])
  parts.disk.releaseSyncs()
})

test('skips batches that are already in the log, and rejects a batch with an invalid checksum', async () => {
  const { parts, log, role, fetched, append } = await fixture()
  await append(0, 2, 0)
  const both = Buffer.concat([fetched(0, 2, 0), fetched(2, 2, 0)])
  await parts.finished(role.appendFetched([both], NO_MARKS))
  assert.equal(log.logEndOffset, 4)
  assert.equal((await readBatches(log)).length, 2)
  const damaged = fetched(4, 1, 0)
  damaged[damaged.length - 1]! ^= 1
  await assert.rejects(role.appendFetched([damaged], NO_MARKS), { error: 'CORRUPT_MESSAGE' })
  assert.equal(log.logEndOffset, 4)
})

test('rejects batches whose leader epoch is higher than the epoch of the fetch', async () => {
  const { parts, log, host, role, fetched, append } = await fixture()
  await append(0, 2, 5)
  // The sender now follows the leader of epoch 6, and may have truncated the records that were fetched earlier.
  const sent = role.appendFetched([fetched(2, 2, 6)], { highWatermark: 4, logStartOffset: 0 })
  await assert.rejects(parts.finished(sent), { error: 'UNKNOWN_LEADER_EPOCH' })
  assert.deepEqual([log.logEndOffset, host.highWatermark], [2, 0])
})

test('adopts the leader’s high watermark and log start offset, clamped to the range of the local log', async () => {
  const { parts, host, role, reported, fetched } = await fixture()
  await parts.finished(role.appendFetched([fetched(0, 4, 0)], { highWatermark: 9, logStartOffset: 2 }))
  assert.equal(host.highWatermark, 4)
  assert.deepEqual(reported, ['start 2'])
})

test('applies a new log start offset from the leader after the log operation in progress has completed', async () => {
  const { parts, role, reported, append } = await fixture()
  for (const from of [0, 4]) await append(from, 4, 1)
  const truncating = role.truncateToShared({ epoch: 1, endOffset: 4 })
  await parts.finished(Promise.all([truncating, role.appendFetched([], { highWatermark: 4, logStartOffset: 2 })]))
  assert.equal(reported.at(-1), 'start 2')
})

test('an empty log adopts the leader’s tombstone bounds, and uses conservative defaults if the leader does not report them', async () => {
  for (const [reported, bounds] of [
    [{ compactedOffset: 9, cleanOffset: 6 }, [9, 6]],
    [{ compactedOffset: 9 }, [9, 9]],
    [{}, [16, 0]],
  ] as const) {
    const { parts, role, host, fetched } = await fixture({ rules: { compacted: true } })
    const marks = { highWatermark: 16, logStartOffset: 0 }
    await parts.finished(role.appendFetched([fetched(0, 4, 0)], { ...marks, ...reported }))
    await parts.finished(role.appendFetched([fetched(4, 4, 0)], marks))
    assert.deepEqual([host.removedTombstones.endOffset, role.fetchPosition.cleanOffset], bounds)
  }
})

test('lowers the clean offset before appending if the new leader has compacted less of the log than the previous leader', async () => {
  const { parts, log, role, reported, fetched } = await fixture({ rules: { compacted: true } })
  const marks = { highWatermark: 16, logStartOffset: 0, compactedOffset: 9 }
  await parts.finished(role.appendFetched([fetched(0, 4, 0)], { ...marks, cleanOffset: 9 }))
  for (const endOffset of [4, 8]) {
    await parts.finished(role.appendFetched([fetched(4, 4, 0)], { ...marks, cleanOffset: 2 }))
    assert.deepEqual([log.logEndOffset, role.fetchPosition.cleanOffset, reported], [endOffset, 2, ['clean 2']])
  }
})

/** Creates a follower whose log contains offsets 0 to 7 of epoch 3, in batches of two records. */
async function filled(highWatermark: number, rules: Partial<FollowerHost['rules']> = {}) {
  const one = await fixture({ rules })
  for (const from of [0, 2, 4, 6]) await one.append(from, 2, 3)
  one.host.highWatermark = highWatermark
  const truncate = (recoveredEpoch = 0) =>
    one.parts.finished(one.role.truncateToShared({ epoch: 3, endOffset: 4, recoveredEpoch }))
  const reasons = () =>
    Object.entries(one.host.truncatedRecords.bytes()).flatMap(([name, bytes]) => (bytes > 0 ? [name] : []))
  return { ...one, truncate, reasons }
}

const SAVED = '/data/.ottla_truncated/committed/t-0/00000000000000000004-8-3-T.log'

test('backs up committed records before truncating them, and reports the backup file in a metric until the file is removed', async () => {
  const { parts, log, fetched, truncate, reasons } = await filled(6)
  await truncate()
  assert.equal(log.logEndOffset, 4)
  parts.disk.crash()
  const bytes = Buffer.concat([fetched(4, 2, 3), fetched(6, 2, 3)])
  assert.deepEqual(parts.disk.readFile(SAVED), bytes)
  const { level, fields } = parts.logger.lines.at(-1)!
  const place = { topic: 't', partition: 0, offset: 4, endOffset: 8, highWatermark: 6, path: SAVED }
  assert.deepEqual([level, fields], ['error', { event: 'replica.truncated-records-saved', ...place }])
  assert.equal(new TruncatedRecords(parts, '/data').bytes().committed, bytes.length)
  assert.deepEqual(reasons(), ['committed'])
  parts.disk.remove(SAVED)
  assert.deepEqual(reasons(), [])
})

test('backs up truncated records above the high watermark only if a later leader has recovered its log from disk', async () => {
  for (const [recoveredEpoch, rules, expected] of [
    [3, {}, []],
    [4, {}, ['possibly-committed']],
    [4, { mayLoseRecords: true }, ['unclean-election']],
    [4, { isMirror: true }, []],
  ] as const) {
    const { log, truncate, reasons } = await filled(4, rules)
    await truncate(recoveredEpoch)
    assert.deepEqual([log.logEndOffset, reasons()], [4, expected])
  }
})

test('skips the truncation if committed records cannot be backed up, or if the replica is elected during the backup', async () => {
  const { parts, log, truncate, reasons, follows } = await filled(6)
  parts.disk.capacityBytes = 1024 * 1024
  await assert.rejects(truncate(), /could not be backed up/)
  parts.disk.capacityBytes = Number.MAX_SAFE_INTEGER
  const truncating = truncate()
  follows.is = false
  await truncating
  assert.deepEqual([log.logEndOffset, reasons()], [8, []])
})

test('a log reset backs up diverging records, but not records below the leader’s log start offset', async () => {
  const lagging = await filled(8)
  await lagging.parts.finished(lagging.role.resetTo({ startOffset: 100, endOffset: 120, recoveredEpoch: 5 }))
  assert.deepEqual(lagging.reasons(), [])
  const ahead = await filled(8)
  ahead.log.changes.advanceLogStartOffset(4)
  await ahead.parts.finished(ahead.role.resetTo({ startOffset: 0, endOffset: 2 }))
  assert.deepEqual([ahead.log.logEndOffset, ahead.parts.disk.exists(SAVED)], [0, true])
})

test('computes the total size of many backup files incrementally', async () => {
  const { parts, host } = await fixture()
  for (let index = 0; index < 400; index++) {
    parts.disk.makeDirectory(`/data/.ottla_truncated/committed/t-${index}`)
    parts.disk.replaceFile(`/data/.ottla_truncated/committed/t-${index}/0.log`, Buffer.alloc(1))
  }
  const sizes = [1, 2, 3].map(() => host.truncatedRecords.bytes().committed)
  assert.deepEqual(sizes, [250, 400, 400])
})

test('lowers the checkpoints before truncating the log to the divergence point', async () => {
  const { parts, log, role, reported, append } = await fixture()
  await append(0, 2, 1)
  await append(2, 2, 3)
  await append(4, 2, 3)
  // On the leader, epoch 1 ends at offset 2 and epoch 3 ends at offset 4. The leader also has epoch 2, which this log lacks.
  await parts.finished(role.truncateToShared({ epoch: 3, endOffset: 4 }))
  assert.deepEqual([log.logEndOffset, reported], [4, ['checkpoints 4', 'truncated 4']])
  await parts.finished(role.truncateToShared({ epoch: 2, endOffset: 9 }))
  assert.equal(log.logEndOffset, 2, 'epoch 1 ends there, and this log has no epoch 2')
})

test('resets the log to the divergence point if the log starts above it', async () => {
  const { parts, log, role, reported, append } = await fixture()
  for (const from of [0, 4]) await append(from, 4, 1)
  log.changes.advanceLogStartOffset(6)
  await parts.finished(role.truncateToShared({ epoch: 1, endOffset: 2 }))
  assert.deepEqual([log.logStartOffset, log.logEndOffset, reported], [2, 2, ['checkpoints 0', 'truncated 2']])
  assert.deepEqual(role.fetchPosition, {
    fetchOffset: 2,
    lastFetchedEpoch: -1,
    logStartOffset: 2,
    cleanOffset: -1,
  })
  await append(2, 6, 2)
  assert.deepEqual([log.logStartOffset, log.logEndOffset], [2, 8])
})

test('an out-of-range log is truncated to the leader’s end offset, or reset to the leader’s start offset', async () => {
  const ahead = await fixture()
  await ahead.append(0, 4, 0)
  await ahead.append(4, 2, 0)
  await ahead.parts.finished(ahead.role.resetTo({ startOffset: 0, endOffset: 4 }))
  assert.equal(ahead.log.logEndOffset, 4)
  const lagging = await fixture()
  await lagging.append(0, 4, 0)
  await lagging.parts.finished(lagging.role.resetTo({ startOffset: 100, endOffset: 120 }))
  assert.deepEqual([lagging.log.logStartOffset, lagging.log.logEndOffset], [100, 100])
  assert.deepEqual(lagging.reported, ['checkpoints 0', 'truncated 100'])
})

test('caps the leader’s start offset at the local log start offset after a log reset', async () => {
  const { parts, host, role } = await fixture()
  const starts: number[] = []
  host.leaderStartsAt = (offset) => void starts.push(offset)
  // The leader has deleted records between the two ListOffsets requests.
  await parts.finished(role.resetTo({ startOffset: 6, tieredStartOffset: 10, endOffset: 10 }))
  assert.deepEqual(starts, [6])
})

test('an empty log that starts inside the leader’s first batch is reset to the base offset of that batch', async () => {
  const { parts, log, role, reported, fetched } = await fixture()
  await parts.finished(role.resetTo({ startOffset: 131, endOffset: 160 }))
  reported.length = 0
  await parts.finished(role.appendFetched([fetched(119, 21, 5)], { highWatermark: 140, logStartOffset: 131 }))
  assert.deepEqual([log.logStartOffset, log.logEndOffset], [119, 140])
  assert.deepEqual(reported, ['checkpoints 0', 'truncated 119', 'start 131'])
  await assert.rejects(role.appendFetched([fetched(130, 20, 5)], NO_MARKS), { error: 'CORRUPT_MESSAGE' })
})

test('the caller may reuse the buffer of fetched records as soon as appendFetched returns', async () => {
  const { parts, log, role, fetched } = await fixture()
  const lend = async (from: number, count: number): Promise<void> => {
    const memory = fetched(from, count, 5)
    const appending = role.appendFetched([memory], NO_MARKS)
    memory.fill(0xee)
    await parts.finished(appending)
  }
  await parts.finished(role.resetTo({ startOffset: 5, endOffset: 9 }))
  // The first batch forces a log reset, which completes only after the call has returned.
  await lend(3, 4)
  await lend(7, 2)
  assert.deepEqual(await readBatches(log), [fetched(3, 4, 5), fetched(7, 2, 5)])
})

test('discards records fetched from the previous leader if the replica has become the leader in the meantime', async () => {
  const { parts, log, role, fetched, follows } = await fixture()
  await parts.finished(role.resetTo({ startOffset: 5, endOffset: 9 }))
  const pending = role.appendFetched([fetched(3, 4, 5)], NO_MARKS)
  follows.is = false
  await parts.finished(pending)
  assert.equal(log.logEndOffset, 3, 'the log was restarted, and nothing was appended')
  await parts.finished(role.appendFetched([fetched(1, 4, 5)], NO_MARKS))
  assert.equal(log.logEndOffset, 3)
})

test('serializes truncations and resets across leader changes, and blocks appends while one is in progress', async () => {
  const { parts, log, host, role, fetched, append, follows } = await fixture()
  await append(0, 4, 0)
  await append(4, 4, 1)
  parts.disk.holdSyncs()
  const first = role
    .appendFetched([fetched(8, 1, 1)], NO_MARKS)
    .then(() => role.truncateToShared({ epoch: 1, endOffset: 8 }))
  const cutting = role.truncateToShared({ epoch: 1, endOffset: 8 })
  await parts.time.settle()
  const next = new FollowerRole({ ...host, follows: () => true })
  assert.equal(next.isSettled, false)
  const again = next.resetTo({ startOffset: 100, endOffset: 120 })
  await parts.finished(next.appendFetched([fetched(9, 1, 1)], NO_MARKS))
  assert.equal(log.logEndOffset, 9)
  follows.is = false
  const stale = role.resetTo({ startOffset: 0, endOffset: 4 })
  parts.disk.releaseSyncs()
  await parts.finished(Promise.all([first, cutting, again, stale]))
  assert.deepEqual([log.logStartOffset, log.logEndOffset], [100, 100], 'the log has the offsets of the second leader')
  assert.equal(next.isSettled, true)
})

test('a batch whose last offset is below its base offset is rejected', async () => {
  const { parts, log, role, append, fetched } = await fixture()
  await append(0, 4, 5)
  const reversed = fetched(4, 1, 5)
  reversed.writeInt32BE(-3, 23)
  sealCrc(reversed, 0)
  await assert.rejects(parts.finished(role.appendFetched([reversed], NO_MARKS)), { error: 'CORRUPT_MESSAGE' })
  assert.equal(log.logEndOffset, 4)
})

test("discards the log and its producer state if the logs share nothing above the leader's start offset", async () => {
  const { parts, log, role, append } = await fixture()
  parts.append(log, { producerId: 7, producerEpoch: 0, baseSequence: 0, transactional: true, leaderEpoch: 1 })
  await append(1, 2, 1)
  await append(3, 2, 1)
  await parts.finished(role.truncateToShared({ epoch: 1, endOffset: 3, logStartOffset: 3 }))
  assert.deepEqual([log.logStartOffset, log.logEndOffset, log.firstOpenOffset], [3, 3, Infinity])
})
