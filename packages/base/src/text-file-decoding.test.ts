import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeText, markedEncoding } from './text-file-decoding.ts'

const TEXT = 'log.dirs=/data/Bücher\r\n'

/** As PowerShell and Excel write it. */
function utf16(text: string, { bigEndian = false, mark = true } = {}): Buffer {
  const bytes = Buffer.from(`${mark ? '\uFEFF' : ''}${text}`, 'utf16le')
  return bigEndian ? bytes.swap16() : bytes
}

test('a file reads the same in UTF-8, UTF-16 and Latin-1, with a byte order mark and without', () => {
  const files: [string, Buffer][] = [
    ['utf-8', Buffer.from(TEXT)],
    ['utf-8', Buffer.from(`\uFEFF${TEXT}`)],
    ['utf-16le', utf16(TEXT)],
    ['utf-16be', utf16(TEXT, { bigEndian: true })],
    ['utf-16le', utf16(TEXT, { mark: false })],
    ['utf-16be', utf16(TEXT, { mark: false, bigEndian: true })],
    ['windows-1252', Buffer.from(TEXT, 'latin1')],
  ]
  for (const [encoding, bytes] of files) assert.deepEqual(decodeText(bytes), { text: TEXT, encoding })
})

test('an empty file and a single byte are text', () => {
  assert.equal(decodeText(Buffer.alloc(0)).text, '')
  assert.equal(decodeText(Buffer.from('a')).text, 'a')
})

test('markedEncoding checks only the byte order mark', () => {
  assert.equal(markedEncoding(Buffer.from('a\0b\0')), null)
  assert.equal(markedEncoding(utf16('ab')), 'utf-16le')
})

test('a line in Latin-1 does not change the other lines', () => {
  const comment = Buffer.from('# für\n', 'latin1')
  assert.equal(decodeText(Buffer.concat([Buffer.from(TEXT), comment, Buffer.from(TEXT)])).text, `${TEXT}# für\n${TEXT}`)
})
