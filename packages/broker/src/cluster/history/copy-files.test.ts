import assert from 'node:assert/strict'
import { test } from 'node:test'
import { crc32 } from 'node:zlib'
import { DiskError, MemoryDisk } from '@ottla/base/disk'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { DocumentError } from '@ottla/metadata'
import { CopyFile, readCopies } from './copy-files.ts'

const [PATH, OTHER_PATH] = ['/d/.ottla_metadata_0', '/d/.ottla_metadata_1']
const [MIB, RESERVED_BYTES] = [1024 * 1024, 128 * 1024]

const entry = (key: string, value: string, revision: number) => ({ key, value, revision })
const frame = (revision: number, changes: unknown[][], isLast = true) => ({
  v: 1,
  sequence: 7,
  revision,
  changes,
  isLast,
})

/** Encodes the documented format. */
function fileOf(...frames: object[]): Buffer {
  let checksum = 0
  const parts = frames.flatMap((fields) => {
    const [header, payload] = [Buffer.alloc(8), Buffer.from(JSON.stringify(fields))]
    checksum = crc32(payload, checksum)
    header.writeUInt32BE(payload.length, 0)
    header.writeUInt32BE(checksum, 4)
    return [header, payload]
  })
  return Buffer.concat(parts)
}

function diskWith(files: Record<string, Buffer> = {}): MemoryDisk {
  const disk = new MemoryDisk()
  disk.makeDirectory('/d')
  for (const [path, bytes] of Object.entries(files)) disk.replaceFile(path, bytes)
  return disk
}

const FIRST = frame(20, [
  ['a', '1', 10],
  ['b', '2', 20],
])
const NEXT = frame(30, [
  ['a', null, 30],
  ['c', '3', 30],
])
const UNFINISHED = { ...NEXT, isLast: false }
const AT_20 = { revision: 20, entries: [entry('a', '1', 10), entry('b', '2', 20)] }
const AT_30 = { revision: 30, entries: [entry('b', '2', 20), entry('c', '3', 30)] }
const SECOND_AT = fileOf(FIRST).length

/** Three batches, or two, in which one byte is incremented. */
function damaged(at: number, ...later: object[]): Buffer {
  const bytes = fileOf(FIRST, NEXT, ...later)
  bytes[at]!++
  return bytes
}

const FILES: [rule: string, bytes: Buffer, snapshot: typeof AT_20 | null][] = [
  ['an empty file has no copy', Buffer.alloc(0), null],
  ['a preallocated file has no copy', Buffer.alloc(64), null],
  ['an unfinished first batch is no copy', fileOf(UNFINISHED), null],
  ['the first batch has all documents', fileOf(FIRST), AT_20],
  ['a later batch adds and deletes documents', fileOf(FIRST, NEXT), AT_30],
  ['a batch may span frames', fileOf(FIRST, UNFINISHED, frame(30, [])), AT_30],
  ['zeros end the file', Buffer.concat([fileOf(FIRST), Buffer.alloc(64)]), AT_20],
  ['an unfinished batch is ignored', fileOf(FIRST, UNFINISHED), AT_20],
  ['a torn header is ignored', fileOf(FIRST, NEXT).subarray(0, SECOND_AT + 3), AT_20],
  ['a torn payload is ignored', fileOf(FIRST, NEXT).subarray(0, -1), AT_20],
  ['a frame whose length exceeds the file is ignored', damaged(SECOND_AT + 3), AT_20],
  ['a corrupt frame ends the file', damaged(SECOND_AT + 20, frame(40, [])), AT_20],
  [
    'an intact frame from an earlier use of the file is ignored',
    Buffer.concat([fileOf(FIRST), fileOf({ ...FIRST, sequence: 5 }, NEXT).subarray(SECOND_AT)]),
    AT_20,
  ],
]

for (const [rule, bytes, snapshot] of FILES) {
  test(rule, () => {
    const copies = snapshot === null ? [] : [{ path: OTHER_PATH, sequence: 7, snapshot }]
    assert.deepEqual(readCopies(diskWith({ [OTHER_PATH]: bytes }), '/d'), copies)
  })
}

test('a file of a later version, or one that cannot be read, is not treated as absent', () => {
  const disk = diskWith({ [PATH]: fileOf(FIRST, { ...NEXT, v: 2 }) })
  assert.throws(() => readCopies(disk, '/d'), DocumentError)
  disk.failNext({ operation: 'read', code: 'EIO' })
  assert.throws(() => readCopies(disk, '/d'), DiskError)
})

const create = (disk: MemoryDisk) =>
  CopyFile.create(disk, { directory: '/d', path: PATH, sequence: 7, snapshot: AT_20 })
const CAPACITY_BYTES = 2 * SECOND_AT + RESERVED_BYTES

/** Returns the paths of the files that are open, among those that are opened from now on. */
function openFiles(disk: MemoryDisk): () => string[] {
  const [open, files] = [disk.open.bind(disk), new Set<{ readonly path: string }>()]
  disk.open = (path, options) => {
    const file = open(path, options)
    const close = file.close.bind(file)
    files.add(file)
    return Object.assign(file, { close: () => files.delete(file) && close() })
  }
  return () => Array.from(files, ({ path }) => path)
}

test('a copy is written in the documented format, and both files are preallocated', async () => {
  const disk = diskWith()
  const stillOpen = openFiles(disk)
  {
    using copy = await create(disk)
    await copy.append({ revision: 30, changes: [{ key: 'a', value: null, revision: 30 }, entry('c', '3', 30)] })
  }
  assert.ok(disk.readFile(PATH).equals(Buffer.concat([fileOf(FIRST, NEXT)], CAPACITY_BYTES)))
  assert.deepEqual([disk.stat(OTHER_PATH)!.size, stillOpen()], [CAPACITY_BYTES, []])
})

test('preallocation neither overwrites nor shortens the other file', async () => {
  for (const size of [1_000, CAPACITY_BYTES + 1]) {
    const other = Buffer.concat([fileOf(FIRST, NEXT)], size)
    const disk = diskWith({ [OTHER_PATH]: other })
    using _copy = await create(disk)
    assert.ok(disk.readFile(OTHER_PATH).equals(Buffer.concat([other], Math.max(size, CAPACITY_BYTES))))
  }
})

for (const [rule, operation, path, isCreated] of [
  ['a copy fails if it cannot be written', 'write', PATH, false],
  ['a copy fails if its fsync fails', 'sync', PATH, false],
  ['a copy fails if the fsync of its directory fails', 'syncDirectory', '/d', false],
  ['a copy succeeds if the other file cannot be created', 'create', OTHER_PATH, true],
  ['a copy succeeds if the other file cannot be preallocated', 'write', OTHER_PATH, true],
] as const) {
  test(rule, async () => {
    const disk = diskWith()
    const stillOpen = openFiles(disk)
    disk.failNext({ operation, path, code: 'ENOSPC' })
    const outcome = await create(disk).then(
      () => 'created',
      ({ code }: DiskError) => code,
    )
    assert.deepEqual([outcome, stillOpen()], isCreated ? ['created', [PATH]] : ['ENOSPC', []])
  })
}

test('preallocation does not hide a bug', async () => {
  const disk = diskWith()
  const open = disk.open.bind(disk)
  disk.open = (path, options) => (path === OTHER_PATH ? assert.fail('A bug') : open(path, options))
  await assert.rejects(create(disk), /A bug/)
})

test('a batch is not reported as stored before its fsync', async () => {
  const [disk, time] = [diskWith(), new FakeTime()]
  using copy = await create(disk)
  disk.holdSyncs()
  const appended = copy.append({ revision: 30, changes: [] }).then(() => 'stored')
  assert.equal(await time.until(Promise.race([appended, time.sleep(100)])), undefined)
  disk.releaseSyncs()
  assert.equal(await time.until(appended), 'stored')
})

/** A change that counts as this many bytes: its key, its value and 32 more. */
const sized = (key: string, bytes: number) => entry(key, 'v'.repeat(bytes - key.length - 32), 30)

test('a file has room for a batch that ends within the preallocated bytes', async () => {
  using copy = await create(diskWith())
  const deletion = { key: 'gone', value: null, revision: 30 }
  const hasRoom = (bytes: number) => copy.hasRoomFor({ revision: 30, changes: [deletion, sized('c', bytes - 36)] })
  assert.deepEqual([CAPACITY_BYTES - SECOND_AT - 1, CAPACITY_BYTES - SECOND_AT].map(hasRoom), [true, false])
})

test('a batch continues in another frame after 1 MiB', async () => {
  const disk = diskWith()
  using copy = await create(disk)
  const changes = [sized('c', MIB - 40), sized('d', 40), sized('e', 40)]
  await copy.append({ revision: 30, changes })
  const rows = changes.map(({ key, value, revision }) => [key, value, revision])
  assert.ok(disk.readFile(PATH).equals(fileOf(FIRST, frame(30, rows.slice(0, 2), false), frame(30, rows.slice(2)))))
})
