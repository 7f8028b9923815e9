import assert from 'node:assert/strict'
import { mock, test } from 'node:test'
import { MemoryDisk } from '@ottla/base/disk'
import { ProcessDisk } from '../testing/process-disk.ts'
import { BLOCK_BYTES, GroupBuffer } from './journal-format.ts'
import { readGroups } from './journal-reading.ts'

const KEY = Buffer.from('01234567')
const ZEROS = Buffer.alloc(BLOCK_BYTES)
/** The size of a group's header and of its entry's header and key. */
const HEADER_BYTES = 28 + 28 + 5

function group(number: number, { bytes = 100, key = KEY } = {}): Buffer {
  const buffer = new GroupBuffer()
  const range = { segment: 10, position: 70, previousBytes: 70, previousCrc: 9, bytes }
  buffer.add(Buffer.from('t-0/a'), range, (into, at) => into.fill(number, at, at + bytes))
  return Buffer.from(buffer.seal({ key, number }))
}

const corrupt = (number: number) => group(number).fill(0, 90, 91)

/** Returns the group numbers. A `!` marks a group that follows damage. `files` has the groups by file number. */
async function read(files: Record<number, Buffer[]>, isUnreadable = (_path: string) => false): Promise<string> {
  const disk = new ProcessDisk(new MemoryDisk(), { isUnreadable })
  const names = Object.entries(files).map(([number, groups]) => {
    disk.replaceFile(`/${number}`, Buffer.concat(groups))
    return { path: `/${number}`, number: Number(number), key: KEY }
  })
  const open = mock.method(disk, 'open')
  const groups = await Array.fromAsync(readGroups(disk, names))
  assert.equal(disk.openFiles, 0)
  assert.ok(
    open.mock.calls.every((call) => call.arguments[1]?.readOnly),
    'a read-only disk can be inspected',
  )
  return groups.map(({ number, followsDamage }) => `${followsDamage ? '!' : ''}${number}`).join(' ')
}

// biome-ignore format: a table
const ROWS: [name: string, files: Record<number, Buffer[]>, expected: string][] = [
  ['consecutive groups are read, and preallocated zeros are no damage', { 1: [group(5), group(6), ZEROS], 2: [], 3: [group(7)] }, '5 6 7'],
  ['a corrupt last group is a torn write', { 1: [group(5), corrupt(6)], 2: [group(6)] }, '5 6'],
  ['an incomplete last group is a torn write', { 1: [group(5), group(6).subarray(0, HEADER_BYTES + 99)] }, '5'],
  ['a last group without its padding is complete', { 1: [group(5), group(6).subarray(0, HEADER_BYTES + 100)] }, '5 6'],
  ['a group of another file is not read', { 1: [group(5), group(6, { key: Buffer.from('76543210') })] }, '5'],
  ['a valid group after a corrupt one shows damage', { 1: [corrupt(5), group(6), group(7)] }, '!6 7'],
  ['a valid group after zeros shows damage', { 1: [group(5), ZEROS, group(6)] }, '5 !6'],
  ['a skipped number shows damage', { 1: [group(5), group(7)] }, '5 !7'],
  ['a skipped number between consecutive files shows damage', { 1: [group(5)], 2: [group(7)] }, '5 !7'],
  ['the numbers of a removed file are no damage', { 1: [group(5)], 3: [group(9)] }, '5 9'],
  ['a number may repeat after a failed fsync', { 1: [group(5)], 2: [group(5)] }, '5 5'],
  ['a group may be larger than a read', { 1: [group(5), group(6, { bytes: 300_000 }), group(7)] }, '5 6 7'],
]

for (const [name, files, expected] of ROWS) test(name, async () => assert.equal(await read(files), expected))

test('an unreadable file is an error, not an empty file', async () => {
  await assert.rejects(
    read({ 1: [group(5)], 2: [group(6)] }, (path) => path === '/2'),
    { code: 'EIO' },
  )
})

test('small groups share a read, and a corrupt size causes no large read', async () => {
  const SIZE_AT = 24
  let reads = 0
  const count = () => ++reads < 0
  const exact = group(7, { bytes: BLOCK_BYTES - HEADER_BYTES })
  const files = {
    1: [group(5), group(6).fill(1, SIZE_AT, SIZE_AT + 1), group(6).fill(0x21, SIZE_AT + 2, SIZE_AT + 3), exact],
  }
  assert.deepEqual([await read(files, count), reads], ['5 !7', 1])
})
