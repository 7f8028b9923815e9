import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assignOffset, sealCrc } from '@ottla/protocol/records'
import { DEFAULT_LOG_SETTINGS, RemoteLogError } from '@ottla/storage'
import { LogFixture, readBatches, testBatch } from '@ottla/storage/testing/log-fixture.ts'
import { LogOnlyStorage } from '../partition-storage.ts'
import { RemovedTombstones } from '../storage/removed-tombstones.ts'
import { TruncatedRecords } from '../storage/truncated-records.ts'
import { type LeaderRange, OutOfSpaceError, type SharedEnd } from './followed-partition.ts'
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
    storage: new LogOnlyStorage(log),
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
    syncedOffset: 3,
    lastFetchedEpoch: 5,
    logStartOffset: 0,
    cleanOffset: -1,
  })
})

test('a follower that fetches ahead reports only the records whose fsync has ended', async () => {
  const { parts, host, role, fetched, append } = await fixture()
  await append(0, 2, 5)
  parts.disk.holdSyncs()
  const syncs = [2, 4].map((from) => role.appendAhead(fetched(from, 2, 5), { highWatermark: 2, logStartOffset: 0 })!)
  await parts.time.settle()
  assert.deepEqual([role.fetchPosition.fetchOffset, role.fetchPosition.syncedOffset, host.highWatermark], [6, 2, 2])
  parts.disk.releaseSyncs()
  await parts.finished(Promise.all(syncs))
  assert.equal(role.fetchPosition.syncedOffset, 6)
  await assert.rejects(role.appendAhead(fetched(6, 1, 6), NO_MARKS)!, { error: 'UNKNOWN_LEADER_EPOCH' })
})

for (const [rule, { records = 2, marks = {}, host: changes = {}, writeCaching = false }] of Object.entries({
  'its log is empty': { records: 0 },
  'it lacks committed records': { marks: { highWatermark: 3 } },
  'the start offset has moved': { marks: { logStartOffset: 1 } },
  'its disk is full': { host: { admit: () => false } },
  'its log is being changed': { host: { work: { inFlight: Promise.resolve() } } },
  'it must lower its clean offset': {
    marks: { cleanOffset: 1 },
    host: { removedTombstones: new RemovedTombstones({ endOffset: 9, cleanOffset: 9 }) },
  },
  'it waits for no fsync': { writeCaching: true },
}) as [string, { records?: number; marks?: object; host?: object; writeCaching?: boolean }][]) {
  test(`a follower does not fetch ahead if ${rule}`, async () => {
    const { log, host, role, fetched, append } = await fixture({ writeCaching })
    if (records > 0) await append(0, records, 5)
    Object.assign(host, changes)
    assert.equal(role.appendAhead(fetched(records, 2, 5), { ...NO_MARKS, ...marks }), null)
    assert.equal(log.logEndOffset, records)
  })
}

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

test('a response is rejected if the leader’s log start offset cannot be saved', async () => {
  const { parts, host, role, fetched } = await fixture()
  Object.assign(host, { advanceLogStart: () => Promise.reject(new Error('No space')) })
  const appending = role.appendFetched([fetched(0, 4, 0)], { highWatermark: 4, logStartOffset: 2 })
  await assert.rejects(parts.finished(appending), /No space/)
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

test('a log is not reset if its diverging records cannot be backed up', async () => {
  const { parts, log, role } = await filled(8)
  log.changes.advanceLogStartOffset(4)
  parts.disk.capacityBytes = 1024 * 1024
  await assert.rejects(parts.finished(role.resetTo({ startOffset: 0, endOffset: 2 })), /could not be backed up/)
  assert.equal(log.logEndOffset, 8)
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
  // On the leader, epoch 1 ends at offset 2 and epoch 3 ends at offset 4. The leader also has epoch 2, which this log
  // lacks.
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
    syncedOffset: 2,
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
  host.storage.learnStart = (offset) => void starts.push(offset)
  // The leader has deleted records between the two ListOffsets requests.
  await parts.finished(role.resetTo({ startOffset: 6, partitionStartOffset: 10, endOffset: 10 }))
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

test('a response that restarts the log is rejected if a later batch is corrupt', async () => {
  const { parts, log, host, role, fetched } = await fixture()
  await parts.finished(role.resetTo({ startOffset: 5, endOffset: 9 }))
  const damaged = fetched(7, 2, 5)
  damaged[damaged.length - 1]! ^= 1
  const appending = role.appendFetched([fetched(3, 4, 5), damaged], { highWatermark: 9, logStartOffset: 5 })
  await assert.rejects(parts.finished(appending), { error: 'CORRUPT_MESSAGE' })
  assert.deepEqual([log.logEndOffset, host.highWatermark], [7, 0])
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

interface Replica extends Partial<Pick<FollowerHost, 'leaderEpoch'>> {
  readonly logStartOffset?: number
  readonly compacted?: true
  readonly isTiered?: true
  readonly isStartUnknown?: true
}

/** Creates a follower with the offsets 10 to 19 of epoch 2 and 20 to 29 of epoch 4, whose high watermark is 16. */
async function from10To30({ compacted, isTiered, isStartUnknown, leaderEpoch = 5, logStartOffset }: Replica = {}) {
  const one = await fixture({ rules: { compacted: compacted === true } })
  const { parts, log, host } = one
  for (let from = 0; from < 30; from += 2) parts.append(log, { count: 2, leaderEpoch: from < 20 ? 2 : 4 })
  await parts.finished(log.whenSynced())
  log.changes.advanceLogStartOffset(10)
  const starts: number[] = []
  Object.assign(host, { highWatermark: 16, leaderEpoch })
  Object.assign(host.storage, {
    extendsBelowLog: isTiered === true,
    isStartUnknown: isStartUnknown === true,
    learnStart: (offset: number) => void starts.push(offset),
  })
  if (logStartOffset !== undefined) Object.defineProperty(host.storage, 'startOffset', { value: logStartOffset })
  /**
   * Returns the range of the log after a change, whether it still has leader epochs, and the reasons of the backups.
   */
  const after = async (change: Promise<void>): Promise<string> => {
    await parts.finished(change)
    const saved = Object.entries(host.truncatedRecords.bytes()).flatMap(([reason, bytes]) =>
      bytes > 0 ? [reason] : [],
    )
    return [`${log.logStartOffset}–${log.logEndOffset}`, ...saved].join(' ')
  }
  return { ...one, starts, after }
}

const DIVERGENCES: [rule: string, Replica, SharedEnd, outcome: string][] = [
  ["the shared epoch ends earlier in the leader's log", {}, { epoch: 4, endOffset: 24 }, '10–24'],
  ["the shared epoch ends earlier in the follower's log", {}, { epoch: 2, endOffset: 26 }, '10–20'],
  ["the follower lacks the leader's epoch", {}, { epoch: 3, endOffset: 26 }, '10–20'],
  ['the epoch is unknown, so only committed records are safe', {}, { epoch: 5, endOffset: 26 }, '10–16'],
  ['the leader has everything', {}, { epoch: 4, endOffset: 40 }, '10–30'],
  ['the leader lacks committed records', {}, { epoch: 2, endOffset: 14 }, '10–14 committed'],
  [
    'a recovered leader lacks older records',
    {},
    { epoch: 2, endOffset: 26, recoveredEpoch: 5 },
    '10–20 possibly-committed',
  ],
  [
    'a compacted leader lacks only an epoch',
    { compacted: true },
    { epoch: 2, endOffset: 30, recoveredEpoch: 5 },
    '10–20',
  ],
  ['the logs diverge at the log start offset', { isTiered: true }, { epoch: 2, endOffset: 10 }, '10–10 committed'],
  ['the logs diverge below the log start offset', {}, { epoch: 2, endOffset: 8 }, '8–8 committed'],
  ['tiered logs diverge below the log start offset', { isTiered: true }, { epoch: 2, endOffset: 8 }, '0–0 committed'],
  ["the logs diverge above the leader's start", {}, { epoch: 4, endOffset: 24, logStartOffset: 23 }, '10–24'],
  ["the logs diverge at the leader's start", {}, { epoch: 4, endOffset: 24, logStartOffset: 24 }, '24–24'],
  [
    "tiered logs diverge at the leader's start",
    { isTiered: true },
    { epoch: 4, endOffset: 24, logStartOffset: 24 },
    '10–24',
  ],
]

for (const [rule, replica, shared, outcome] of DIVERGENCES) {
  test(`the log 10–30 becomes ${outcome} if ${rule}`, async () => {
    const { role, after } = await from10To30(replica)
    assert.equal(await after(role.truncateToShared(shared)), outcome)
  })
}

const AHEAD = { startOffset: 50, endOffset: 60 }

const RESETS: [rule: string, Replica, LeaderRange, outcome: string, adoptedStarts?: number[]][] = [
  ['the leader has deleted all its records', {}, AHEAD, '50–50'],
  ["the leader's log ends inside it", { leaderEpoch: 4 }, { startOffset: 2, endOffset: 24 }, '10–24'],
  [
    "a recovered leader's log ends inside it",
    {},
    { startOffset: 2, endOffset: 24, recoveredEpoch: 5 },
    '10–24 possibly-committed',
  ],
  ["the leader's log ends at its start", {}, { startOffset: 2, endOffset: 10 }, '10–10 committed'],
  ["the leader's log ends below its start", {}, { startOffset: 2, endOffset: 9 }, '2–2 committed'],
  ['the leader demands a reset although the logs have the same end', {}, { startOffset: 2, endOffset: 30 }, '2–2'],
  [
    'it comes from another cluster and is longer',
    { leaderEpoch: 3 },
    { startOffset: 2, endOffset: 24 },
    '2–2 committed',
  ],
  ['it comes from another cluster and is shorter', { leaderEpoch: 3 }, AHEAD, '50–50 committed'],
  [
    "its partition starts at the leader's start",
    { logStartOffset: 50 },
    { ...AHEAD, partitionStartOffset: 50 },
    '50–50',
    [50],
  ],
  ["its partition starts after the leader's", { logStartOffset: 51 }, { ...AHEAD, partitionStartOffset: 50 }, '0–0'],
  [
    "its partition's start is unknown",
    { logStartOffset: 51, isStartUnknown: true },
    { ...AHEAD, partitionStartOffset: 50 },
    '50–50',
    [50],
  ],
]

for (const [rule, replica, range, outcome, adoptedStarts = []] of RESETS) {
  test(`the out-of-range log 10–30 becomes ${outcome} if ${rule}`, async () => {
    const { parts, role, starts, after } = await from10To30(replica)
    assert.deepEqual([await after(role.resetTo(range)), starts], [outcome, adoptedStarts])
    const warnings = parts.logger.lines.filter(({ fields }) => fields.event === 'replica.restarted')
    assert.equal(warnings.length, outcome.startsWith('10') ? 0 : 1)
  })
}

test('a tiered log restarts with the history of the uploaded records, and not without it', async () => {
  const { host, role, starts, after } = await from10To30({ isTiered: true })
  const reset = () => role.resetTo({ ...AHEAD, partitionStartOffset: 12 })
  host.storage.historyBelow = async () => null
  await assert.rejects(after(reset()), RemoteLogError)
  assert.equal(await after(role.settled()), '10–30')
  host.storage.historyBelow = async (offset) => ({
    startOffset: offset + 2,
    epochs: [{ epoch: 3, startOffset: 12 }],
    producers: null,
  })
  assert.deepEqual([await after(reset()), starts, role.fetchPosition.lastFetchedEpoch], ['52–52', [12], 3])
})

test('a replica that is elected during a backup or a download keeps its log and its start offset', async () => {
  for (const [change, during] of [
    [(role: FollowerRole) => role.truncateToShared({ epoch: 2, endOffset: 14 }), 'backup'],
    [(role: FollowerRole) => role.resetTo({ startOffset: 2, endOffset: 9 }), 'backup'],
    [(role: FollowerRole) => role.resetTo({ ...AHEAD, partitionStartOffset: 50 }), 'download'],
  ] as const) {
    const { host, role, follows, starts, after } = await from10To30()
    const elect = async () => {
      follows.is = false
      return null
    }
    if (during === 'backup') host.truncatedRecords.save = elect
    else host.storage.historyBelow = elect
    assert.deepEqual([await after(change(role)), starts], ['10–30', []])
  }
})

test('a replica that is elected during the fsync ignores the offsets of the previous leader', async () => {
  const { host, role, reported, fetched, follows, after } = await from10To30()
  const appending = role.appendFetched([fetched(30, 2, 5)], { highWatermark: 32, logStartOffset: 20 })
  follows.is = false
  assert.deepEqual([await after(appending), host.highWatermark, reported], ['10–32', 16, []])
})

test('a follower is not settled before a log change in progress has ended and its log is fsynced', async () => {
  const { parts, log, host, role } = await from10To30()
  host.work.inFlight = parts.time.sleep(10).then(() => void parts.append(log, { leaderEpoch: 4 }))
  assert.equal(role.isSettled, false)
  await parts.finished(role.settled())
  assert.equal(log.syncedOffset, 31)
})

/** The log ends at 30. */
for (const [rule, known, responses, hasCommitted, hasCaughtUp, recoveredEpoch] of [
  ['starts without any knowledge', null, [], false, false, null],
  ['does not adopt the recovered epoch before it has caught up', null, [[31, 3]], false, false, null],
  ['adopts the recovered epoch at the high watermark', null, [[30, 3]], true, true, 3],
  [
    'remembers that it had caught up, and then adopts every later epoch',
    null,
    [
      [30, 3],
      [31, 4],
    ],
    false,
    true,
    4,
  ],
  ['never lowers the recovered epoch', 4, [[30, 3]], true, true, 4],
  ['has no recovered epoch if the leader reports none', null, [[30, undefined]], true, true, -1],
] as const) {
  test(`a follower ${rule}`, async () => {
    const { host, role, starts } = await from10To30()
    host.work.recoveredEpoch = known
    for (const [highWatermark, epoch] of responses)
      role.observeLeader({ highWatermark, logStartOffset: 7, ...(epoch && { recoveredEpoch: epoch }) })
    assert.deepEqual(
      [role.hasCommitted, role.hasCaughtUp, host.work.recoveredEpoch],
      [hasCommitted, hasCaughtUp, recoveredEpoch],
    )
    assert.deepEqual([role.isOutOfSpace, starts], [false, responses.map(() => 7)])
  })
}

test("a follower without disk space drops the records, but applies the leader's start offset", async () => {
  const { parts, log, host, role, reported, fetched } = await from10To30()
  host.admit = (bytes) => reported.push(`${bytes} bytes`) === 0
  host.outOfSpace = () => void reported.push('out of space')
  const records = [fetched(30, 2, 5), fetched(32, 2, 5)]
  await assert.rejects(
    parts.finished(role.appendFetched(records, { highWatermark: 34, logStartOffset: 32 })),
    OutOfSpaceError,
  )
  assert.deepEqual([log.logEndOffset, role.isOutOfSpace], [30, true])
  assert.deepEqual(reported, [`${2 * records[0]!.length} bytes`, 'start 30', 'out of space'])
  await parts.finished(role.appendFetched([], NO_MARKS))
  assert.equal(role.isOutOfSpace, false)
})

const whole = (batch: Buffer) => batch
const cut = (batch: Buffer) => batch.subarray(0, -1)
const tooShort = (batch: Buffer) => batch.fill(0, 8, 12)
const oldFormat = (batch: Buffer) => batch.fill(1, 16, 17)
const flipped = (batch: Buffer) => batch.fill(0xee, batch.length - 1)

for (const [what, baseOffset, damage, leaderStart, outcome] of [
  ['ends below the log end offset', 28, whole, 30, '10–30'],
  ['spans the log end offset', 29, whole, 29, 'CORRUPT_MESSAGE'],
  ['spans the end of records that the leader has deleted', 29, whole, 30, '29–31'],
  ['follows records that the leader has deleted', 30, whole, 30, '10–32'],
  ['is incomplete', 29, cut, 30, '10–30'],
  ['has an impossible length', 29, tooShort, 30, 'CORRUPT_MESSAGE'],
  ['has an old format', 29, oldFormat, 30, 'CORRUPT_MESSAGE'],
  ['has an old format and follows the log', 30, oldFormat, 0, 'CORRUPT_MESSAGE'],
  ['has a wrong checksum', 29, flipped, 30, 'CORRUPT_MESSAGE'],
] as const) {
  test(`the log 10–30 and a fetched batch that ${what}: ${outcome}`, async () => {
    const { role, fetched, after } = await from10To30()
    const appending = after(
      role.appendFetched([damage(fetched(baseOffset, 2, 5))], { highWatermark: 16, logStartOffset: leaderStart }),
    )
    if (outcome === 'CORRUPT_MESSAGE') await assert.rejects(appending, { error: outcome })
    else await appending
    assert.equal(await after(role.settled()), outcome === 'CORRUPT_MESSAGE' ? '10–30' : outcome)
  })
}

test('a former leader forgets an epoch without records, and reports the epoch of its last record', async () => {
  const { log, host, role } = await from10To30()
  log.leaderEpochs.assign(5, 30)
  assert.equal(role.fetchPosition.lastFetchedEpoch, 4)
  assert.deepEqual([new FollowerRole(host).fetchPosition.lastFetchedEpoch, log.leaderEpochs.latestEpoch], [4, 4])
})

test("a follower that does not know its partition's start reports 0, unless it has neither records nor history", async () => {
  const { host, role, after } = await from10To30({ isStartUnknown: true })
  const starts = [role.fetchPosition.logStartOffset]
  for (const epochs of [[], [{ epoch: 0, startOffset: 12 }]]) {
    host.storage.historyBelow = async (startOffset) => ({ startOffset, epochs, producers: null })
    await after(role.resetTo(AHEAD))
    starts.push(role.fetchPosition.logStartOffset)
  }
  assert.deepEqual(starts, [0, 50, 0])
})

for (const [compacted, endOffset, transactional, firstOpenOffset] of [
  [true, 9, true, 2],
  [true, 9, false, undefined],
  [true, 0, true, undefined],
  [false, 9, true, undefined],
] as const) {
  test(`only a compacted log that may lack markers reports its open transaction: ${[compacted, endOffset, transactional]}`, async () => {
    const { parts, log, host, role } = await fixture({ rules: { compacted } })
    parts.append(log, { count: 2 })
    parts.append(log, { producerId: 7, producerEpoch: 0, baseSequence: 0, transactional })
    host.removedTombstones.copiedFrom({ endOffset, cleanOffset: 0 })
    const position = {
      fetchOffset: 3,
      syncedOffset: 0,
      lastFetchedEpoch: 0,
      logStartOffset: 0,
      cleanOffset: compacted ? 0 : -1,
    }
    assert.deepEqual(role.fetchPosition, { ...position, ...(firstOpenOffset && { firstOpenOffset }) })
  })
}

for (const [rule, compacted, batches, marks, bounds] of [
  ['a leader that has not compacted', true, 1, { compactedOffset: 0 }, [0, 0]],
  ['a leader without a lower bound', true, 1, { compactedOffset: 9, cleanOffset: 0 }, [9, 0]],
  ['a response without records', true, 0, { compactedOffset: 9 }, [0, 0]],
  ['a topic that is not compacted', false, 1, { compactedOffset: 9 }, [0, 0]],
] as const) {
  test(`the tombstone bounds of an empty log, with ${rule}`, async () => {
    const { parts, role, host, fetched } = await fixture({ rules: { compacted } })
    await parts.finished(
      role.appendFetched([fetched(0, 4, 0)].slice(0, batches), { highWatermark: 16, logStartOffset: 0, ...marks }),
    )
    assert.deepEqual([host.removedTombstones.endOffset, host.removedTombstones.cleanOffset], bounds)
  })
}

/** The log ends at 30. */
for (const [own, leaders, save, expected] of [
  [40, 0, 'succeeds', 0],
  [40, 39, 'succeeds', 39],
  [30, 0, 'is not needed', 30],
  [40, 40, 'is not needed', 40],
  [40, 0, 'fails', 40],
  [40, 0, 'fails after an election', 0],
] as const) {
  test(`the clean offset ${own} and the leader's ${leaders} give ${expected} if the checkpoint ${save}`, async () => {
    const { parts, log, host, role, fetched, follows } = await from10To30({ compacted: true })
    const { removedTombstones } = host
    removedTombstones.copiedFrom({ endOffset: 50, cleanOffset: own })
    const saveCleanOffset = async () => {
      follows.is = save !== 'fails after an election'
      if (save !== 'succeeds') throw new Error('No space')
    }
    Object.assign(host, { saveCleanOffset })
    const [result] = await parts.finished(
      Promise.allSettled([role.appendFetched([fetched(30, 2, 5)], { ...NO_MARKS, cleanOffset: leaders })]),
    )
    assert.equal(result.status, save.startsWith('fails') ? 'rejected' : 'fulfilled')
    assert.deepEqual(
      [removedTombstones.cleanOffset, removedTombstones.endOffset, log.logEndOffset],
      [expected, 50, save === 'is not needed' ? 32 : 30],
    )
  })
}

test('a log without leader epochs reports none, and is not taken for an empty log', async () => {
  const { log, role } = await from10To30({ isStartUnknown: true })
  log.leaderEpochs.truncateFromEnd(0)
  assert.deepEqual(role.fetchPosition, {
    fetchOffset: 30,
    syncedOffset: 30,
    lastFetchedEpoch: -1,
    logStartOffset: 0,
    cleanOffset: -1,
  })
  assert.equal((await fixture()).role.fetchPosition.lastFetchedEpoch, -1)
})

test('uncommitted records of epoch 0 need no backup if the leader reports no recovered epoch', async () => {
  const { parts, log, host, role, append } = await fixture()
  for (const from of [0, 2, 4]) await append(from, 2, 0)
  host.truncatedRecords.save = () => assert.fail()
  await parts.finished(role.truncateToShared({ epoch: 0, endOffset: 4 }))
  await parts.finished(role.resetTo({ startOffset: 0, endOffset: 2 }))
  assert.equal(log.logEndOffset, 2)
})
