import assert from 'node:assert/strict'
import { test } from 'node:test'
import { AssertionError, os } from '@ottla/base'
import { bytesSource } from '@ottla/base/objects'
import { copyLogs, MemoryBucket, segmentsOf } from '../testing/memory-buckets.ts'
import { SimulatedDisk } from '../testing/simulated-backups.ts'
import { Verifier } from '../verification.ts'

/** The backup has two segments for each of its two partitions, and 420 bytes. */
async function start() {
  const bucket = new MemoryBucket()
  bucket.nowMs = 7
  await copyLogs(bucket.open(), { startOffset: 0, endOffset: 2 })
  const { backup } = await copyLogs(bucket.open(), { startOffset: 0, endOffset: 3 })
  const disk = new SimulatedDisk()
  disk.makeDirectory(os.tmpdir())
  const reader = bucket.open({ disk })
  await reader.refresh({ withSegments: true })
  const segment = segmentsOf(backup)[0]!
  return { bucket, backup, disk, reader, segment, path: reader.fileOf(backup.id, 'a-0', segment) }
}

test('a segment is a file with the size and time of its object, and cannot be written', async () => {
  const { reader, path } = await start()
  const { size, modifiedMs, modifiedNs } = reader.disk.stat(path)!
  assert.deepEqual([size, modifiedMs, modifiedNs], [140, 7, 7_000_000n])
  assert.throws(() => reader.disk.open(path).write(Buffer.of(1), 0), AssertionError)
  assert.throws(() => reader.disk.open(`${path}.old`), { code: 'ENOENT' })
})

test('each segment has its own checksum', async () => {
  const { bucket, backup, reader, segment, path } = await start()
  const verifier = new Verifier(reader, { signal: new AbortController().signal })
  const other = segmentsOf(backup)[2]!
  await bucket.store.put(other.key!, bytesSource(Buffer.alloc(other.bytes)))
  assert.equal(await verifier.problemOf(path, segment), null)
  assert.match(`${await verifier.problemOf(reader.fileOf(backup.id, 'b-0', other), other)}`, /checksum is wrong/)
})

test('a segment is read from its download, and from the bucket again afterwards', async () => {
  const { bucket, backup, reader, segment, path } = await start()
  const serving = reader.beginReading(backup.id, 'one')
  await serving.download(backup)
  const file = reader.disk.open(path, { readOnly: true })
  const content = Buffer.alloc(file.size())
  file.readSync(content, 0)
  assert.deepEqual(content, await bucket.get(segment.key!))
  await serving[Symbol.asyncDispose]()
  assert.equal(reader.disk.stat(path)?.modifiedMs, 7)
})

test('the scratch space counts each segment, and includes that of a download that could not be removed', async () => {
  const { backup, disk, reader } = await start()
  const serving = reader.beginReading(backup.id, 'one')
  const [{ name }] = disk.list(os.tmpdir()) as unknown as [{ name: string }]
  disk.replaceFile(`${os.tmpdir()}/${name}/.lock`, Buffer.of())
  disk.failNext({ operation: 'remove', code: 'EIO' })
  await assert.rejects(async () => serving[Symbol.asyncDispose](), { code: 'EIO' })
  const fitsInto = async (bytes: number) => {
    disk.space = () => ({ totalBytes: bytes, usableBytes: disk.list(os.tmpdir()).length === 0 ? bytes : 0 })
    return (await reader.scratchFor(backup))!.isAvailable
  }
  assert.deepEqual([await fitsInto(66_000), await fitsInto(65_000)], [true, false])
})
