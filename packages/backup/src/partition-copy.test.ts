import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { NodeDisk } from '@ottla/base/disk'
import { BatchBuilder } from '@ottla/protocol/records'
import type { PartitionBackup } from './manifest.ts'
import { PartitionCopy } from './partition-copy.ts'

const root = mkdtempSync(join(tmpdir(), 'ottla-copies-'))
after(() => rmSync(root, { recursive: true }))

interface Copied {
  readonly stored: PartitionBackup
  readonly path: string
  readonly isTruncated: boolean
}

/** Copies a log that has one batch at each of the offsets. */
async function copyOf(
  offsets: number[],
  { previous = undefined as Copied | undefined, isCompacted = false, value = 'a', startOffset = 0 } = {},
): Promise<Copied> {
  const path = mkdtempSync(join(root, 'backup-'))
  using copy = new PartitionCopy({ disk: new NodeDisk(), path, topic: 't', partition: 0, previous })
  const endOffset = (offsets.at(-1) ?? startOffset - 1) + 1
  for (let position = copy.begin({ startOffset, endOffset }, { isCompacted }); position < endOffset; ) {
    const baseOffset = offsets.find((offset) => offset >= position)!
    const builder = new BatchBuilder()
    builder.append({ timestampMs: baseOffset, key: 'k', value })
    position = (await copy.take(Buffer.from(builder.build({ baseOffset, leaderEpoch: 3 }))))
      ? baseOffset + 1
      : copy.endOffset
  }
  return { stored: await copy.finish(), path, isTruncated: copy.isTruncated }
}

const rangesOf = ({ stored }: Copied) =>
  stored.segments.map(({ baseOffset, endOffset }) => `${baseOffset}-${endOffset}`).join(' ')

for (const [name, offsets, options, ranges, isTruncated] of [
  ['an unchanged log is shared', [0, 1, 2], {}, '0-3', false],
  ['new records get a segment of their own', [0, 1, 2, 3, 4], {}, '0-3 3-5', false],
  ['a segment stays while it has a retained record', [2, 3], { startOffset: 2 }, '0-3 3-4', false],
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
