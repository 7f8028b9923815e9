import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import * as fc from '@ottla/base/testing/fast-check.ts'
import { checkEncoding, inputLines, wholeInput } from './input-text.ts'
import { splitLines } from './lines.ts'

async function* streamOf(bytes: Buffer, chunkBytes: number): AsyncGenerator<Buffer> {
  for (let at = 0; at < bytes.length; at += chunkBytes) yield bytes.subarray(at, at + chunkBytes)
}

async function linesOf(bytes: Buffer, encoding?: string, chunkBytes = 1): Promise<string[]> {
  const lines = await Array.fromAsync(inputLines(streamOf(bytes, chunkBytes), encoding))
  return lines.flat().map((line) => line.toString('latin1'))
}

const utf8 = (text: string): string => Buffer.from(text).toString('latin1')

test('reads the same lines from text files saved by Windows, PowerShell and Linux', async () => {
  const expected = [utf8('k\tÄ€'), '', 'b']
  for (const end of ['\n', '\r\n']) {
    const text = ['k\tÄ€', '', 'b', ''].join(end)
    const utf16 = Buffer.from(`\uFEFF${text}`, 'utf16le')
    for (const bytes of [Buffer.from(text), Buffer.from(`\uFEFF${text}`), utf16, Buffer.from(utf16).swap16()])
      for (const chunkBytes of [1, 7, 100]) assert.deepEqual(await linesOf(bytes, undefined, chunkBytes), expected)
  }
})

test('converts input in a given encoding to UTF-8, and rejects invalid input', async () => {
  assert.deepEqual(await linesOf(Buffer.from('\xc4\n', 'latin1'), 'latin1'), [utf8('Ä')])
  await assert.rejects(linesOf(Buffer.from([0xc4, 10]), 'utf-8'), /not valid utf-8: specify another/)
  await assert.rejects(checkEncoding('x'), /"x" is not a known encoding/)
  for (const name of [undefined, 'raw', 'latin1']) await checkEncoding(name)
})

test('a byte order mark takes precedence over the name of an encoding', async () => {
  const ofJava = Buffer.from('\uFEFFhi\n', 'utf16le').swap16()
  assert.deepEqual(await linesOf(ofJava, 'utf-16'), ['hi'])
})

test('the whole input is converted only if it is known to be text', async () => {
  const bytes = Buffer.from('\uFEFFä\n', 'utf16le')
  const whole = (encoding: string | undefined, isText: boolean) =>
    Array.fromAsync(wholeInput(streamOf(bytes, 1), { encoding, isText }))
  for (const kept of [whole(undefined, false), whole('raw', true)]) assert.deepEqual(await kept, [[bytes]])
  for (const text of [whole(undefined, true), whole('latin1', false)])
    assert.deepEqual(await text, [[Buffer.from('ä\n')]])
})

test('a byte order mark of UTF-8 leaves the check of each line to its reader', async () => {
  assert.deepEqual(await linesOf(Buffer.from('\xef\xbb\xbfa\n\xff\n', 'latin1')), ['a', '\xff'])
})

test('all members of gzip are read, and data after the zeros that end it is an error', async () => {
  const [first, second, zeros] = [gzipSync('a\n'), gzipSync('b\n'), Buffer.alloc(512)]
  for (const size of [1, first.length, 1_000]) {
    assert.deepEqual(await linesOf(Buffer.concat([first, second, zeros]), undefined, size), ['a', 'b'])
    for (const rest of [second, Buffer.of(1)])
      await assert.rejects(linesOf(Buffer.concat([first, zeros, rest]), undefined, size), /gzip input is damaged/)
  }
})

test('the raw encoding preserves the byte order mark and carriage returns', async () => {
  const bytes = Buffer.from('\uFEFFa\r\nb\r\n')
  assert.deepEqual(await linesOf(bytes, 'raw'), [utf8('\uFEFFa\r'), 'b\r'])
})

test('binary input stays unchanged, even if a line ends in a carriage return', async () => {
  assert.deepEqual(await linesOf(Buffer.from('a\nb\r\n')), ['a', 'b\r'])
  assert.deepEqual(await linesOf(Buffer.from('\0\r\nb\r\n')), ['\0\r', 'b\r'])
  const anyBytes = fc.uint8Array({ maxLength: 50 }).map((bytes) => Buffer.from([0, ...bytes]))
  await fc.assert(
    fc.property(anyBytes, async (bytes) => {
      const lines = (await Array.fromAsync(splitLines(streamOf(bytes, 9)))).flat()
      assert.deepEqual(
        await linesOf(bytes, undefined, 5),
        lines.map((line) => line.toString('latin1')),
      )
    }),
    { numRuns: 100 },
  )
})

test('yields an interactively typed line without waiting for the next line', async () => {
  async function* typed(): AsyncGenerator<Buffer> {
    yield Buffer.from('\n')
    throw new Error('The reader must not wait for more input')
  }
  const { value } = await inputLines(typed(), undefined).next()
  assert.deepEqual(value, [Buffer.alloc(0)])
})
