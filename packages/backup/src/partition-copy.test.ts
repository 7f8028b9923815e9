import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DiskError } from '@ottla/base/disk'
import { type PartitionBackup, type Segment, segmentPath } from './manifest.ts'
import { PartitionCopy } from './partition-copy.ts'
import { DiskSink } from './segment-sink.ts'
import { SimulatedDisk } from './testing/simulated-backups.ts'
import { batchAt } from './testing/written-backups.ts'

interface Copied {
  readonly stored: PartitionBackup
  readonly disk: SimulatedDisk
  readonly path: string
  readonly isTruncated: boolean
}

function newCopy(disk: SimulatedDisk, path: string, copied?: Copied): PartitionCopy {
  const fileOf = ({ baseOffset }: Segment) => segmentPath(`${copied!.path}/t-0`, baseOffset)
  return new PartitionCopy({
    sink: new DiskSink(disk, path),
    topic: 't',
    partition: 0,
    previous: copied && { ...copied, fileOf },
  })
}

/** Copies a log that has one batch at each of the offsets. */
async function copyOf(
  offsets: number[],
  { previous = undefined as Copied | undefined, isCompacted = false, value = 'a', startOffset = 0 } = {},
): Promise<Copied> {
  const disk = previous?.disk ?? new SimulatedDisk()
  const path = `/backup-${disk.list('/').length}`
  disk.makeDirectory(path)
  using copy = newCopy(disk, path, previous)
  const endOffset = (offsets.at(-1) ?? startOffset - 1) + 1
  for (let position = copy.begin({ startOffset, endOffset }, { isCompacted }); position < endOffset;) {
    const baseOffset = offsets.find((offset) => offset >= position)!
    position = (await copy.take(batchAt(baseOffset, { value }))) ? baseOffset + 1 : copy.endOffset
  }
  const stored = await copy.finish()
  const files = disk.exists(`${path}/t-0`) ? disk.list(`${path}/t-0`).map(({ name }) => Number.parseInt(name, 10)) : []
  assert.deepEqual(
    [files, stored.startOffset, stored.endOffset, disk.openFiles],
    [stored.segments.map(({ baseOffset }) => baseOffset), startOffset, endOffset, 0],
  )
  return { stored, disk, path, isTruncated: copy.isTruncated }
}

const rangesOf = ({ stored }: Copied) =>
  stored.segments.map(({ baseOffset, endOffset }) => `${baseOffset}-${endOffset}`).join(' ')

for (const [name, offsets, options, ranges, isTruncated] of [
  ['an unchanged log is shared', [0, 1, 2], {}, '0-3', false],
  ['new records get a segment of their own', [0, 1, 2, 3, 4], {}, '0-3 3-5', false],
  ['a segment stays while it has a retained record', [2, 3], { startOffset: 2 }, '0-3 3-4', false],
  ['a gap in a log without compaction changes nothing', [2, 5], {}, '0-3 3-6', false],
  ['an expired segment is dropped', [3, 4], { startOffset: 3 }, '3-5', false],
  ['a log that has passed the backup is copied again', [7, 8], { startOffset: 7 }, '7-9', false],
  ['an emptied log has no segment', [], { startOffset: 9 }, '', false],
  ['a shorter log is copied again', [0, 1], {}, '0-2', true],
  ['a log with other records at the same offsets is copied again', [0, 1, 2, 3], { value: 'b' }, '0-4', true],
  ['compaction of old records changes nothing', [2, 3], { isCompacted: true }, '0-3 3-4', false],
  ['compaction of the last batch starts a new copy', [0, 3], { isCompacted: true }, '0-4', false],
  [
    'compaction of new records, which may have been tombstones, starts a new copy',
    [2, 3, 5],
    { isCompacted: true },
    '0-6',
    false,
  ],
] as const) {
  test(name, async () => {
    const copied = await copyOf([...offsets], { ...options, previous: await copyOf([0, 1, 2]) })
    assert.deepEqual([rangesOf(copied), copied.isTruncated], [ranges, isTruncated])
  })
}

test('a compacted partition is copied again when its copy has doubled', async () => {
  const grown = await copyOf([0, 1, 2], { isCompacted: true, previous: await copyOf([0], { isCompacted: true }) })
  assert.equal(rangesOf(grown), '0-1 1-3')
  assert.equal(rangesOf(await copyOf([2, 3], { isCompacted: true, previous: grown })), '0-4')
})

test('the small segments of many runs are merged', async () => {
  let previous = await copyOf([0])
  for (let end = 2; end <= 17; end++) previous = await copyOf([...Array(end).keys()], { previous })
  assert.equal(rangesOf(previous), '0-16 16-17')
})

test('segments adjoin and have 32-bit offsets, however wide a gap is', async () => {
  const { segments } = (await copyOf([0, 5e9, 5e9 + 1], { isCompacted: true })).stored
  assert.deepEqual(
    segments.map(({ baseOffset }) => baseOffset),
    [0, ...segments.slice(0, -1).map(({ endOffset }) => endOffset)],
  )
  assert.ok(segments.every(({ baseOffset, endOffset }) => endOffset - baseOffset < 2 ** 31))
  assert.equal(segments.at(-1)!.endOffset, 5e9 + 2)
})

test('a segment is dropped when all its records have expired', async () => {
  const previous = await copyOf([0, 1, 2, 3], { previous: await copyOf([0, 1]) })
  assert.equal(rangesOf(await copyOf([2, 3], { startOffset: 2, previous })), '2-4')
})

test('a log that starts earlier than its copy is copied again', async () => {
  assert.equal(rangesOf(await copyOf([0, 1, 2], { previous: await copyOf([1, 2], { startOffset: 1 }) })), '0-3')
})

test('a compacted copy stays until it has more than doubled since it was last copied whole', async () => {
  const next = (end: number, previous: Copied, isCompacted = true) =>
    copyOf([...Array(end).keys()], { isCompacted, previous })
  const doubled = await next(2, await copyOf([0]))
  const tripled = await next(3, doubled)
  assert.deepEqual([rangesOf(tripled), rangesOf(await next(4, tripled, false))], ['0-1 1-2 2-3', '0-1 1-2 2-3 3-4'])
  assert.equal(rangesOf(await next(6, await next(5, await next(4, tripled)))), '0-4 4-5 5-6')
})

test('neither a large segment is merged, nor one whose offsets would not fit', async () => {
  let large = await copyOf([0], { value: 'x'.repeat(1024 * 1024 - 73) })
  assert.equal(large.stored.segments[0]!.bytes, 1024 * 1024)
  large = { ...large, stored: { ...large.stored, lastBatch: (await copyOf([0])).stored.lastBatch } }
  for (let offset = 1; offset <= 17; offset++) large = await copyOf([offset - 1, offset], { previous: large })
  assert.equal(rangesOf(large), '0-1 1-17 17-18')
  for (const [last, count] of [
    [2 ** 31 - 2, 2],
    [2 ** 31 - 1, 17],
  ] as const) {
    let previous = await copyOf([0])
    for (let offset = 1; offset < 16; offset++) previous = await copyOf([offset - 1, offset], { previous })
    assert.equal((await copyOf([15, last], { previous })).stored.segments.length, count)
  }
})

test('only a refused link is replaced by a copy', async () => {
  const previous = await copyOf([0])
  previous.disk.link = () => assert.fail('A bug')
  await assert.rejects(copyOf([0], { previous }), /A bug/)
})

test('a later pass continues the copy, checks its last batch only after a doubt, and reports new gaps', async () => {
  const disk = new SimulatedDisk()
  using copy = newCopy(disk, '/backup')
  const begin = (startOffset: number, endOffset: number) =>
    copy.begin({ startOffset, endOffset }, { isCompacted: true })
  assert.deepEqual([begin(0, 4), copy.lastEpoch], [0, -1])
  await copy.take(batchAt(0, { count: 2 }))
  assert.deepEqual([copy.hasGaps, copy.lastEpoch], [false, 3])
  await copy.take(batchAt(3))
  assert.equal(copy.hasGaps, true)
  assert.deepEqual([begin(4, 6), copy.hasGaps, copy.startOffset], [4, false, 0])
  const thinned = batchAt(4)
  const lastOffsetDeltaAt = 23
  thinned.writeInt32BE(1, lastOffsetDeltaAt)
  await copy.take(thinned)
  assert.equal(copy.hasGaps, true)
  copy.doubt()
  assert.deepEqual([copy.lastEpoch, begin(0, 7)], [-1, 5])
  assert.equal(await copy.take(batchAt(5)), false)
  assert.deepEqual([copy.endOffset, copy.lastEpoch, disk.list('/backup/t-0')], [0, -1, []])
  await copy.take(batchAt(0))
  assert.deepEqual([begin(2, 3), copy.startOffset, copy.firstStartOffset], [2, 2, 0])
  await copy.take(batchAt(2))
  copy[Symbol.dispose]()
  assert.equal(disk.openFiles, 0)
})

test('an unchanged log is linked, and copied only if the link is refused', async () => {
  const previous = await copyOf([0, 1])
  const { disk } = previous
  const share = async (path: string) => {
    using copy = newCopy(disk, path, previous)
    assert.deepEqual(
      [copy.hasGaps, copy.begin({ startOffset: 0, endOffset: 2 }, { isCompacted: false }), copy.lastEpoch],
      [false, 1, -1],
    )
    assert.equal(await copy.take(batchAt(1)), true)
    const { segments } = await copy.finish()
    assert.deepEqual([segments[0]!.crc32, copy.writtenBytes], [previous.stored.segments[0]!.crc32, 0])
    return copy.lacksHardLinks
  }
  assert.equal(await share('/linked'), false)
  disk.link = () => {
    throw new DiskError('Operation not permitted', 'EPERM')
  }
  assert.equal(await share('/copied'), true)
})

test('an equal batch at another offset does not continue a copy', async () => {
  const previous = await copyOf([0])
  using copy = newCopy(previous.disk, '/next', previous)
  copy.begin({ startOffset: 0, endOffset: 6 }, { isCompacted: true })
  assert.equal(await copy.take(batchAt(5, { timestampMs: 0 })), false)
  assert.equal(await copy.take(batchAt(5)), true)
})

test('a disk that cannot link gets a copy', async () => {
  const previous = await copyOf([0])
  Object.assign(previous.disk, { link: undefined })
  assert.equal(rangesOf(await copyOf([0, 1], { previous })), '0-1 1-2')
})
