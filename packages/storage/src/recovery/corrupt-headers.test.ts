/**
 * Tests that corruption of a base offset or a leader epoch is detected, and that irregular but intact logs are left
 * alone.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assignOffset } from '@ottla/protocol/records'
import { verifyPath } from '../inspection/verify.ts'
import type { Log } from '../log.ts'
import type { LogOptions } from '../log-opening.ts'
import { ChecksumBuilder, RANGE_BYTES } from '../segment/header-checksums.ts'
import { DIRECTORY, LogFixture, readBatches, testBatch } from '../testing/log-fixture.ts'
import { CorruptHeaders, type ExpectedBatches } from './corrupt-headers.ts'

const SEGMENT = `${DIRECTORY}/00000000000000000000.log`
const CHECKSUMS = `${DIRECTORY}/00000000000000000000.checksums`
const BYTES = testBatch().length
const EPOCHS = [2, 2, 2, 4, 4, 4]
const REPLICATED = { isReplicated: true, expected: { leaderEpochMax: 4, hasGaps: false } }
const OFFSET_AND_EPOCH_BYTES = [0, 1, 2, 3, 4, 5, 6, 7, 12, 13, 14, 15]

async function written(epochs = EPOCHS, { valueBytes = 10, offsets = [...epochs.keys()] } = {}) {
  const fixture = new LogFixture()
  const log = await fixture.finished(fixture.open())
  for (const [index, epoch] of epochs.entries()) {
    const batch = testBatch({ valueBytes })
    assignOffset(batch, 0, offsets[index]!, epoch)
    log.appendAsFollower(batch, 0)
  }
  await fixture.finished(log.whenSynced())
  return {
    fixture,
    log,
    close: () => fixture.finished(log[Symbol.asyncDispose]()),
    kill: () => fixture.finished(log.abandon()),
    open: (options: Partial<LogOptions>) => fixture.finished(fixture.open(options)),
    events: () => fixture.logger.lines.map(({ fields }) => fields['event']),
    flip(position: number, mask: number): void {
      const file = fixture.disk.open(SEGMENT)
      file.write(Buffer.of(fixture.disk.readFile(SEGMENT)[position]! ^ mask), position)
      file.close()
    },
    headers: async (of: Log) =>
      (await fixture.finished(readBatches(of))).map((batch) => [
        Number(batch.readBigInt64BE(0)),
        batch.readInt32BE(12),
      ]),
  }
}

test('after a clean shutdown, no flipped bit of an offset or an epoch remains in a replicated log', async () => {
  for (const index of EPOCHS.keys()) {
    for (const byte of OFFSET_AND_EPOCH_BYTES.filter((one) => one % 4 === 3)) {
      for (const mask of [1, 2, 4, 64]) {
        const w = await written()
        await w.close()
        w.flip(index * BYTES + byte, mask)
        const log = await w.open({ ...REPLICATED, cleanShutdown: true, recoveryPoint: EPOCHS.length })
        const intact = [...EPOCHS.entries()].slice(0, log.logEndOffset)
        assert.ok(log.logEndOffset <= index, `batch ${index}, byte ${byte}, mask ${mask}`)
        assert.deepEqual(await w.headers(log), intact)
        assert.ok(w.events().includes('log.corruption-truncated'))
      }
    }
  }
})

for (const [name, index, byte, mask] of [
  ['the last offset is too high', 5, 7, 8],
  ['the last epoch exceeds that of the partition', 5, 15, 1],
  ['the last epoch falls', 5, 15, 4],
  ['an epoch in the middle is too high', 1, 15, 1],
  ['an epoch in the middle falls', 4, 15, 4],
] as const) {
  test(`without a checksum yet, recovery truncates the log if ${name}`, async () => {
    const w = await written()
    await w.kill()
    assert.equal(w.fixture.disk.exists(CHECKSUMS), false)
    w.flip(index * BYTES + byte, mask)
    const log = await w.open(REPLICATED)
    assert.deepEqual(await w.headers(log), [...EPOCHS.entries()].slice(0, index))
    assert.equal(log.leaderEpochs.latestEpoch, EPOCHS[index - 1])
    assert.ok(w.fixture.disk.list(DIRECTORY).some(({ name }) => name.endsWith('.damaged')))
  })
}

test('without a checksum yet, recovery does not retain a flipped epoch that is in order', async (t) => {
  const w = await written()
  await w.kill()
  assert.equal(w.fixture.disk.exists(CHECKSUMS), false)
  // The epochs become 2, 2, 3, 4, 4, 4.
  w.flip(2 * BYTES + 15, 1)
  const log = await w.open(REPLICATED)
  const headers = await w.headers(log)
  assert.ok(log.logEndOffset >= 2)
  t.todo('A corrupt leader epoch can go unnoticed after a crash')
  assert.deepEqual(headers, [...EPOCHS.entries()].slice(0, log.logEndOffset))
})

test('recovery retains the irregular offsets and epochs of imported and compacted logs', async () => {
  for (const [epochs, offsets, options] of [
    [[9, 9, 0, 0], [0, 1, 2, 3], REPLICATED],
    [[1, 1, 1, 1], [0, 5, 9, 10], REPLICATED],
    [[1, 1, 1, 1], [0, 5, 9, 20], { ...REPLICATED, recoveryPoint: 21 }],
    [[1, 1, 1, 1], [0, 5, 9, 20], { isReplicated: true, expected: { leaderEpochMax: 4, hasGaps: true } }],
    [[1, 1, 1, 9], [0, 1, 2, 20], { ...REPLICATED, isReplicated: false }],
  ] as const) {
    const w = await written([...epochs], { offsets: [...offsets] })
    await w.kill()
    const recovered = await w.open(options)
    await w.fixture.finished(recovered[Symbol.asyncDispose]())
    const log = await w.open({ ...options, cleanShutdown: true })
    assert.deepEqual(
      await w.headers(log),
      epochs.map((epoch, index) => [offsets[index], epoch]),
    )
  }
})

test('a sole replica reports a corrupt header, and keeps its records', async () => {
  const w = await written()
  await w.close()
  w.flip(BYTES + 15, 1)
  const log = await w.open({ cleanShutdown: true, recoveryPoint: EPOCHS.length })
  assert.equal(log.logEndOffset, EPOCHS.length)
  assert.ok(w.events().includes('log.header-corrupt'))
})

test('a read does not return a header that was corrupted after recovery, and log verify finds it', async () => {
  for (const index of EPOCHS.keys()) {
    for (const [byte, mask] of [
      [7, 1],
      [7, 8],
      [15, 1],
      [15, 6],
    ] as const) {
      const w = await written()
      await w.close()
      const log = await w.open({ cleanShutdown: true, remembered: w.log.summary })
      w.flip(index * BYTES + byte, mask)
      const problem = /does not match its checksum|beyond the end of the log/
      await assert.rejects(w.headers(log), problem, `batch ${index}, byte ${byte}, mask ${mask}`)
      const severities: string[] = []
      const report = ({ severity }: { severity: string }) => void severities.push(severity)
      await w.fixture.finished(verifyPath(DIRECTORY, { disk: w.fixture.disk, deep: false, report }))
      assert.ok(severities.includes('damage'))
    }
  }
})

test('a sealed segment has checksums, and a corrupt range costs only the records from that range on', async () => {
  const valueBytes = RANGE_BYTES / 2
  const w = await written(EPOCHS, { valueBytes })
  w.log.roll()
  await w.fixture.finished(w.log.whenSynced())
  await w.kill()
  // An epoch that is in order with its neighbors, which only the checksum reveals.
  w.flip(3 * testBatch({ valueBytes }).length + 15, 6)
  assert.equal((await w.open(REPLICATED)).logEndOffset, 2)
})

test('the same batches may be appended again with another epoch after a truncation', async () => {
  const w = await written()
  await w.close()
  const log = await w.open({ cleanShutdown: true })
  await w.fixture.finished(log.changes.truncateTo(3))
  for (let count = 0; count < 3; count++) w.fixture.append(log, { leaderEpoch: 3 })
  await w.fixture.finished(log[Symbol.asyncDispose]())
  assert.equal((await w.open(REPLICATED)).logEndOffset, EPOCHS.length)
})

test('checksums that are corrupt, or belong to other batches, are ignored', async () => {
  const [w, other] = [await written(), await written([7, 7, 7, 7, 7, 7], { valueBytes: 11 })]
  await w.close()
  await other.close()
  const own = w.fixture.disk.readFile(CHECKSUMS)
  for (const content of [other.fixture.disk.readFile(CHECKSUMS), own.map((byte, at) => (at === 9 ? ~byte : byte))]) {
    w.fixture.disk.replaceFile(CHECKSUMS, content)
    const log = await w.open(REPLICATED)
    assert.equal(log.logEndOffset, EPOCHS.length)
    await w.fixture.finished(log.abandon())
  }
})

/** Batches of one record, from `offset:epoch` pairs. */
function batchesOf(text: string): Buffer[] {
  return text
    .split(' ')
    .map((pair) => testBatch({ baseOffset: parseInt(pair, 10), leaderEpoch: Number(pair.split(':')[1]) }))
}

test('finds the batch from which a segment is corrupt', () => {
  interface Known {
    /** The batches as they were when their checksums were stored. */
    readonly checksummed?: string
    readonly expected?: ExpectedBatches | null
    readonly durableOffset?: number
  }
  // The log ends at offset 10 before the scan, and the partition's leader epoch is 5.
  // biome-ignore format: a table
  const rows: [name: string, batches: string, known: Known, corruptIndex: number | null][] = [
    ['intact', '10:0 11:2 12:2 13:5', {}, null],
    ['an epoch above both neighbors', '10:2 11:4 12:3', {}, 1],
    ['an epoch below both neighbors', '10:2 11:2 12:1 13:2', {}, 2],
    ['the first epoch is too high', '10:3 11:0', {}, 0],
    ['the epochs stay lower, as after an import', '10:9 11:9 12:1 13:1', { checksummed: '10:9 11:9' }, null],
    ['the last epoch is above that of the partition', '10:2 11:6', {}, 1],
    ['the last epochs are all above that of the partition', '10:6 11:7', {}, null],
    ['the last batch follows a gap', '10:2 12:2', {}, 1],
    ['the only batch follows a gap', '11:2', {}, 0],
    ['a gap continues in the next batch', '10:2 12:2 13:2', {}, null],
    ['a gap in a compacted topic', '10:2 12:2', { expected: { leaderEpochMax: 5, hasGaps: true } }, null],
    ['a durable gap', '10:2 12:2', { durableOffset: 13 }, null],
    ['a gap before a batch that is not durable', '10:2 12:2', { durableOffset: 12 }, 1],
    ['nothing is expected', '10:2 11:9 13:3', { expected: null }, null],
    ['checksums confirm irregular batches', '10:2 11:9 13:3', { checksummed: '10:2 11:9 13:3' }, null],
    ['the first batch after the checksums is compared', '10:2 11:9 12:3', { checksummed: '10:2' }, 1],
    ['a wrong checksum marks its whole range', '10:2 11:3', { checksummed: '10:2 11:2', expected: null }, 0],
  ]
  for (const [name, text, { checksummed, ...known }, corruptIndex] of rows) {
    const builder = new ChecksumBuilder()
    if (checksummed) for (const [index, batch] of batchesOf(checksummed).entries()) builder.add(batch, 0, index * BYTES)
    const expected = { leaderEpochMax: 5, hasGaps: false }
    const headers = new CorruptHeaders({ stored: builder.ranges, expected, endOffset: 10, durableOffset: 3, ...known })
    let found: number | null = null
    for (const [index, batch] of batchesOf(text).entries()) found ??= headers.add(batch, 0, index * BYTES)
    assert.equal(found ?? headers.finish(), corruptIndex === null ? null : corruptIndex * BYTES, name)
  }
  const expected = { leaderEpochMax: 5, hasGaps: false }
  assert.equal(
    new CorruptHeaders({ stored: [], expected, endOffset: 10, durableOffset: 3 }).finish(),
    null,
    'no batches',
  )
})
