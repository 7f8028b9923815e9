import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryDisk } from '@ottla/base/disk'
import { BLOCK_BYTES, GroupBuffer, journalFileName, parseJournalFileName } from './journal-format.ts'
import { readGroups } from './journal-reading.ts'

const KEY = Buffer.from('0123456789abcdef', 'hex')
const RANGE = { segment: 7, position: 4096, previousBytes: 70, previousCrc: 0xfedc_ba98 }

/** Builds a journal file with one entry per group. */
function fileOf(contents: readonly (number | Buffer)[], { key = KEY, firstNumber = 0 } = {}): Buffer {
  const group = new GroupBuffer()
  const groups = contents.map((content, index) => {
    const batches = typeof content === 'number' ? Buffer.alloc(content, index + 1) : content
    group.add(Buffer.from(`t-${index}/id`), { ...RANGE, bytes: batches.length }, (into, at) => batches.copy(into, at))
    const sealed = Buffer.from(group.seal({ key, number: firstNumber + index }))
    group.clear()
    return sealed
  })
  return Buffer.concat(groups)
}

/** Reads journal files with the given contents, keyed by file number. */
async function read(contents: Readonly<Record<number, Buffer>>) {
  const disk = new MemoryDisk()
  const files = Object.entries(contents).map(([number, content]) => {
    disk.replaceFile(`/${number}`, content)
    return { number: Number(number), key: KEY, path: `/${number}` }
  })
  const groups = await Array.fromAsync(readGroups(disk, files))
  const entries = groups.flatMap((group) => group.entries)
  const damage = groups.filter(({ followsDamage }) => followsDamage).map(({ position }) => position)
  return { entries, keys: entries.map(({ logKey }) => logKey), damage }
}

test('the name of a journal file encodes its number and key', () => {
  const name = journalFileName({ number: 12, key: KEY })
  assert.equal(name, '.ottla_journal_12_0123456789abcdef')
  assert.deepEqual(parseJournalFileName(name), { number: 12, key: KEY })
  const reused = journalFileName({ number: 12, key: KEY }, { isReused: true })
  assert.deepEqual(
    [reused, parseJournalFileName(reused)],
    ['.ottla_journal_012_0123456789abcdef', { number: 12, key: KEY }],
  )
  for (const other of ['.ottla_journal_12', `${name}.damaged`, '.ottla_logs', 't-0'])
    assert.equal(parseJournalFileName(other), null)
})

test('a journal entry round-trips through encoding and decoding', async () => {
  const batches = Buffer.from('batches')
  const content = fileOf([batches])
  assert.equal(content.length, BLOCK_BYTES)
  assert.deepEqual((await read({ 1: content })).entries, [{ ...RANGE, logKey: 't-0/id', bytes: 7, batches }])
})

test('the journal write buffer grows to fit large batches, and shrinks again for the next write', async () => {
  const content = fileOf([10, 300_000, 10])
  assert.equal(content.length, 76 * BLOCK_BYTES)
  assert.deepEqual((await read({ 1: content })).keys, ['t-0/id', 't-1/id', 't-2/id'])
})

test('ignores a torn write at the end of a journal file, wherever the write was cut off', async () => {
  const whole = fileOf([5000, 5000])
  for (let end = 2 * BLOCK_BYTES; end < whole.length; end += 512) {
    for (const torn of [whole.subarray(0, end), Buffer.from(whole).fill(0, end)]) {
      const { entries, damage } = await read({ 1: torn })
      assert.deepEqual([entries.length, damage], [end >= 2 * BLOCK_BYTES + 5100 ? 2 : 1, []], `${end}`)
    }
  }
})

test('the journal reader reports a corrupt sector and reads the entries after it', async () => {
  const content = fileOf([5000, 5000, 10])
  for (const [bad, left, position] of [
    [0, ['t-1/id', 't-2/id'], 2 * BLOCK_BYTES],
    [2 * BLOCK_BYTES + 600, ['t-0/id', 't-2/id'], 4 * BLOCK_BYTES],
  ] as const) {
    const { keys, damage } = await read({ 1: Buffer.from(content).fill(0, bad, bad + 512) })
    assert.deepEqual([keys, damage], [left, [position]])
  }
})

test('detects entries missing from the end of a journal file when the next file is read', async () => {
  const first = fileOf([10])
  const damageOf = async (number: number, firstNumber: number) =>
    (await read({ 1: first, [number]: fileOf([10], { firstNumber }) })).damage
  assert.deepEqual([await damageOf(2, 1), await damageOf(2, 2)], [[], [0]])
  assert.deepEqual(await damageOf(2, 0), [], 'the fsync of the last group has failed')
  assert.deepEqual(await damageOf(3, 9), [], 'the file between them was removed')
})

test('a record value that mimics the journal format is not parsed as journal data', async () => {
  const forged = fileOf([10], { key: Buffer.alloc(8, 1) })
  const headerBytes = fileOf([Buffer.from('here')]).indexOf('here')
  const content = fileOf([Buffer.concat([Buffer.alloc(BLOCK_BYTES - headerBytes), forged])])
  assert.deepEqual((await read({ 1: content.fill(0, 0, 512) })).keys, [])
})
