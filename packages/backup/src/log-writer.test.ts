import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Disk } from '@ottla/base/disk'
import { batchBaseOffset, batchesIn, batchLeaderEpoch, checkCrc, sealCrc } from '@ottla/protocol/records'
import { LogWriter } from './log-writer.ts'
import { DiskSink } from './segment-sink.ts'
import { SimulatedDisk } from './testing/simulated-backups.ts'
import { batchAt } from './testing/written-backups.ts'

const MAX = 2 ** 31 - 1

/** Such as `0: 0 1; 2: 5`: each file's name, and the base offsets of its batches. */
function filesOn(disk: Disk): string {
  const textOf = (name: string) => {
    const batches = [...batchesIn(disk.readFile(`/t-0/${name}`))]
    assert.ok(batches.every((batch) => batchLeaderEpoch(batch, 0) === 0 && checkCrc(batch, 0)))
    return [`${Number.parseInt(name, 10)}:`, ...batches.map((batch) => batchBaseOffset(batch, 0))].join(' ')
  }
  return disk
    .list('/t-0')
    .map(({ name }) => textOf(name))
    .join('; ')
}

function widened(batch: Buffer): Buffer {
  const lastOffsetDeltaAt = 23
  batch.writeInt32BE(MAX, lastOffsetDeltaAt)
  sealCrc(batch, 0)
  return batch
}

function start(startOffset = 0) {
  const disk = new SimulatedDisk()
  disk.makeDirectory('/t-0')
  disk.syncAll()
  return { disk, log: new LogWriter(new DiskSink(disk, '/'), 't-0', startOffset) }
}

for (const [name, startOffset, batches, files] of [
  ['an empty log has an empty segment', 7, [], '7:'],
  ['a log begins at its start offset', 2, [batchAt(5), batchAt(6)], '2: 5 6'],
  ['a log may start inside its first batch', 2, [batchAt(1, { count: 3 })], '1: 1'],
  [
    'a segment has 32-bit offsets',
    10,
    [batchAt(10), batchAt(MAX + 9), batchAt(MAX + 10)],
    `10: 10 ${MAX + 9}; ${MAX + 10}: ${MAX + 10}`,
  ],
  ['the widest gap fits into a segment', 10, [batchAt(MAX + 9)], `10: ${MAX + 9}`],
  [
    'empty batches bridge a wider gap',
    0,
    [batchAt(2 * MAX + 5)],
    `0: ${MAX - 1}; ${MAX}: ${2 * MAX - 1}; ${2 * MAX}: ${2 * MAX + 5}`,
  ],
  ['a batch that is wider than a segment needs no bridge', 0, [widened(batchAt(0))], '0: 0'],
  ['a bridge ends before its batch', 0, [batchAt(MAX - 1, { count: 3 })], `0: ${MAX - 2}; ${MAX - 1}: ${MAX - 1}`],
] as const) {
  test(`${name}, and is durable`, async () => {
    const { disk, log } = start(startOffset)
    for (const batch of batches) await log.append(batch)
    await log.finish()
    assert.equal(filesOn(disk.afterWorstCrash()), files)
  })
}

test('a segment is closed at 128 MiB', async (t) => {
  const { disk, log } = start()
  const open = disk.open.bind(disk)
  t.mock.method(disk, 'open', (...values: Parameters<typeof open>) => Object.assign(open(...values), { write() {} }))
  const header = batchAt(0)
  const mebibyte = Buffer.concat([header], 1024 * 1024)
  for (let offset = 0; offset < 130; offset++) {
    mebibyte.writeInt32BE(offset, 4)
    await log.append(mebibyte)
  }
  await log.pause()
  assert.deepEqual(
    log.segments.map(({ endOffset }) => endOffset),
    [128, 130],
  )
})

test('a segment has its oldest timestamp, if any, and a pause adds no empty segment', async () => {
  const { disk, log } = start()
  for (const timesMs of [[-1, 9, 5, -1, 7], [-1], [0]]) {
    for (const timestampMs of timesMs) await log.append(batchAt(log.endOffset, { timestampMs }))
    await log.pause()
  }
  await log.finish()
  assert.deepEqual(
    log.segments.map(({ oldestMs }) => oldestMs),
    [5, null, 0],
  )
  assert.equal(filesOn(disk), '0: 0 1 2 3 4; 5: 5; 6: 6')
})

test('a discarded log has no file, open or closed', async () => {
  for (const isPaused of [false, true]) {
    const { disk, log } = start()
    await log.append(batchAt(0))
    await log.pause()
    await log.append(batchAt(1))
    if (isPaused) await log.pause()
    log.discard()
    assert.deepEqual([filesOn(disk), disk.openFiles], ['', 0])
  }
})

test('a failed fsync of the last segment fails the log', async () => {
  const { disk, log } = start()
  disk.failNext({ operation: 'sync', code: 'EIO' })
  await assert.rejects(log.finish(), { code: 'EIO' })
})

test('a failed write of a bridge fails the append', async () => {
  const { disk, log } = start()
  disk.failNext({ operation: 'write', code: 'ENOSPC' })
  await assert.rejects(log.append(batchAt(2 * MAX)), { code: 'ENOSPC' })
})
