import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { unzipped } from './gzip-input.ts'

async function* chunksOf(bytes: Buffer, size: number, failure?: Error): AsyncGenerator<Buffer> {
  yield Buffer.alloc(0)
  for (let at = 0; at < bytes.length; at += size) yield bytes.subarray(at, at + size)
  if (failure !== undefined) throw failure
}

const read = async (...args: Parameters<typeof chunksOf>) =>
  Buffer.concat(await Array.fromAsync(unzipped(chunksOf(...args)))).toString('latin1')
const ZIPPED = gzipSync('a\nb\n')

test('only input that begins with both bytes of the magic number is decompressed, wherever its chunks end', async () => {
  for (const size of [1, 100]) {
    assert.equal(await read(ZIPPED, size), 'a\nb\n')
    for (const text of ['', '\x1f', '\x1fa', 'a\x8b']) assert.equal(await read(Buffer.from(text, 'latin1'), size), text)
  }
})

test('a truncated file is damaged, and an error of reading stays what it is', async () => {
  const start = ZIPPED.subarray(0, 12)
  await assert.rejects(read(start, 5), { name: 'CommandError', message: /The gzip input is damaged: unexpected end/ })
  for (const failure of [new Error('Planted'), Object.assign(new Error('Planted'), { code: 'EIO' })])
    await assert.rejects(read(start, 5, failure), (error) => error === failure)
})

test('the input is closed when its reader leaves', async () => {
  let isClosed = false
  const endless = async function* () {
    try {
      for (;;) yield Buffer.from('a')
    } finally {
      isClosed = true
    }
  }
  for await (const _ of unzipped(endless())) break
  assert.equal(isClosed, true)
})
