import assert from 'node:assert/strict'
import { test } from 'node:test'
import { crc32 } from 'node:zlib'
import { type Segment, segmentPath } from './manifest.ts'
import { DiskSink } from './segment-sink.ts'
import { SegmentWriter } from './segment-writer.ts'
import { SimulatedDisk } from './testing/simulated-backups.ts'

async function write(disk: SimulatedDisk, text: string, fields: Pick<Segment, 'endOffset' | 'oldestMs' | 'schemaIds'>) {
  using writer = new SegmentWriter(new DiskSink(disk, '/t'), text, fields.endOffset - 1)
  writer.append(Buffer.from(text), fields)
  return await writer.finish()
}

test('a merged segment has the bytes, the oldest time and the schema ids of its parts', async () => {
  const disk = new SimulatedDisk()
  const parts = {
    ab: await write(disk, 'ab', { endOffset: 4, oldestMs: 9, schemaIds: [1, 2] }),
    c: await write(disk, 'c', { endOffset: 5, oldestMs: 7, schemaIds: [2, 3] }),
    d: await write(disk, 'd', { endOffset: 6, oldestMs: null }),
  }
  const merge = async (...names: (keyof typeof parts)[]) => {
    using writer = new SegmentWriter(new DiskSink(disk, '/merged'), `${names}`, 3)
    for (const name of names)
      await writer.appendFile(disk, segmentPath(`/t/${name}`, parts[name].baseOffset), parts[name])
    return await writer.finish()
  }
  assert.deepEqual(await merge('ab', 'c'), {
    baseOffset: 3,
    endOffset: 5,
    bytes: 3,
    crc32: crc32('abc'),
    modifiedMs: disk.stat(segmentPath('/merged/ab,c', 3))!.modifiedMs,
    oldestMs: 7,
    schemaIds: [1, 2, 3],
  })
  assert.equal(`${disk.readFile(segmentPath('/merged/ab,c', 3))}`, 'abc')
  const { schemaIds, oldestMs } = await merge('ab', 'd', 'c')
  assert.deepEqual([schemaIds, oldestMs], [undefined, 7])
  disk.replaceFile(segmentPath('/t/c', 4), Buffer.from('x'))
  await assert.rejects(merge('c'), /c.0+4.log is damaged: its checksum is wrong/)
  assert.equal(disk.openFiles, 0)
})

test('an existing file is never written, because an earlier backup may share it', async () => {
  const disk = new SimulatedDisk()
  await write(disk, 'a', { endOffset: 1, oldestMs: null })
  assert.throws(() => new SegmentWriter(new DiskSink(disk, '/t'), 'a', 0), /already exists/)
})
