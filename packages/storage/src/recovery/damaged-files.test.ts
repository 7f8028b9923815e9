import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Segment } from '../segment/segment.ts'
import { ProcessDisk } from '../testing/process-disk.ts'
import { batchesAt, type Files, SegmentFiles } from '../testing/segment-files.ts'
import { DamagedFiles } from './damaged-files.ts'

const VALID = batchesAt(10)
const TORN = batchesAt(11).subarray(0, -1)
const HOLE = Buffer.concat([Buffer.alloc(30), batchesAt(12)])
const LARGE = Buffer.alloc(2 ** 20 + 7, 'abc')
const COPY = `10-at-${VALID.length}`

/** Returns the files and log events after a power failure that follows `keep`. The log ends at offset 11. */
async function after(
  files: Files,
  recoveryPoint: number,
  keep: (damaged: DamagedFiles, segment: Segment) => Promise<void>,
) {
  const fixture = new SegmentFiles(files)
  const disk = new ProcessDisk(fixture.disk)
  const segment = Segment.existing(fixture.logFiles, 10)
  await fixture.finished(keep(new DamagedFiles({ ...fixture.options, disk, recoveryPoint }), segment))
  assert.deepEqual([disk.openFiles, segment.isPinned], [0, false])
  fixture.disk.crash()
  return [fixture.files, fixture.events]
}

test('a copy reads a mebibyte at a time', async (t) => {
  await after({ '10.log': LARGE }, 12, async (damaged, segment) => {
    const file = segment.open()
    const read = file.read.bind(file)
    const sizes = [2 ** 20, 7]
    t.mock.method(file, 'read', (into: Uint8Array, position: number) => {
      assert.equal(into.length, sizes.shift() ?? 0)
      return read(into, position)
    })
    await damaged.keepEnd(segment, { from: 0, to: LARGE.length }, 11)
    assert.deepEqual(sizes, [])
  })
})

// biome-ignore format: a table
const ROWS: [name: string, bytes: Buffer, recoveryPoint: number, event: string | null][] = [
  ['a torn write at the recovery point is discarded', TORN, 11, null],
  ['invalid bytes below the recovery point are preserved', TORN, 12, 'log.corruption-truncated'],
  ['a valid batch after a hole is preserved', HOLE, 11, 'log.unflushed-records-lost'],
  ['more than a megabyte is preserved whole', LARGE, 12, 'log.corruption-truncated'],
]

for (const [name, bytes, recoveryPoint, event] of ROWS) {
  test(`${name}, at the end of a segment`, async () => {
    const files = { '10.log': Buffer.concat([VALID, bytes]) }
    const found = await after(files, recoveryPoint, (damaged, segment) =>
      damaged.keepEnd(segment, { from: VALID.length, to: segment.bytes }, 11),
    )
    assert.deepEqual(
      found,
      event === null ? [files, ['log.torn-write-truncated']] : [{ ...files, [`${COPY}.damaged`]: bytes }, [event]],
    )
  })

  test(`${name}, as a whole segment`, async () => {
    const found = await after({ '10.log': bytes }, recoveryPoint, (damaged, segment) =>
      damaged.keepSegment(segment, 11),
    )
    assert.deepEqual(found, event === null ? [{ '10.log': bytes }, []] : [{ '10-at-0.damaged': bytes }, [event]])
  })
}

test('an empty segment is not preserved', async () => {
  const files = { '10.log': batchesAt() }
  assert.deepEqual(await after(files, 12, (damaged, segment) => damaged.keepSegment(segment, 11)), [files, []])
})

test('a copy overwrites no earlier copy, and has only the bytes of the segment', async () => {
  const files = { '10.log': Buffer.concat([VALID, TORN]), [`${COPY}.damaged`]: HOLE, [`${COPY}.1.damaged`]: HOLE }
  const [found] = await after({ ...files, '10.damaged.tmp': HOLE }, 12, (damaged, segment) =>
    damaged.keepEnd(segment, { from: VALID.length, to: segment.bytes + 9 }, 11),
  )
  assert.deepEqual(found, { ...files, [`${COPY}.2.damaged`]: TORN })
})

test('a copy whose fsync fails does not get its final name', async () => {
  const fixture = new SegmentFiles({ '10.log': HOLE })
  const damaged = new DamagedFiles({ ...fixture.options, recoveryPoint: 12 })
  fixture.disk.failNext({ operation: 'sync', code: 'EIO' })
  const copying = damaged.keepEnd(Segment.existing(fixture.logFiles, 10), { from: 0, to: HOLE.length }, 11)
  await assert.rejects(fixture.finished(copying), { code: 'EIO' })
  assert.equal('10-at-0.damaged' in fixture.files, false)
})

test('a copy ends with the given range', async () => {
  const files = { '10.log': Buffer.concat([VALID, TORN, HOLE]) }
  const span = { from: VALID.length, to: VALID.length + TORN.length }
  const [found] = await after(files, 12, (damaged, segment) => damaged.keepEnd(segment, span, 11))
  assert.deepEqual(found, { ...files, [`${COPY}.damaged`]: TORN })
})
