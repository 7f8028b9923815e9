import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeAscii, decodeProperties, decodeText, markedEncoding, withLineFeeds } from './text-file-decoding.ts'

const TEXT = 'log.dirs=/data/Bücher\r\n'

/** Encodes text as UTF-16, which PowerShell and Excel use for files. */
function utf16(text: string, { bigEndian = false, mark = true } = {}): Buffer {
  const bytes = Buffer.from(`${mark ? '\uFEFF' : ''}${text}`, 'utf16le')
  return bigEndian ? bytes.swap16() : bytes
}

const GBK = Buffer.from('a\n\nb=\xb1\xb1\xbe\xa9\nc\n', 'latin1')

test('the byte order mark names the encoding, and is no part of the text', () => {
  for (const text of [TEXT, '', 'a', '北京\ufffd'])
    for (const bytes of [
      Buffer.from(text),
      Buffer.from(`\uFEFF${text}`),
      utf16(text),
      utf16(text, { bigEndian: true }),
    ])
      for (const decode of [decodeText, decodeProperties, decodeAscii]) assert.equal(decode(bytes, 'f'), text)
})

test('a part of a byte order mark is none', () => {
  for (const hex of ['efbb41', 'ef41bf', '41bbbf', 'ff41', '41fe', 'fe41', '41ff', '6100'])
    assert.equal(markedEncoding(Buffer.from(hex, 'hex')), null, hex)
})

test('text in another encoding is rejected with its source, its line and the remedy', () => {
  assert.throws(() => decodeText(GBK, 'a.avsc'), {
    name: 'TextDecodingError',
    message: 'Cannot read a.avsc: line 3 is not UTF-8 text. Convert it to UTF-8',
  })
  for (const decode of [decodeText, decodeProperties]) {
    assert.throws(() => decode(Buffer.concat([Buffer.from('\uFEFF'), GBK]), 'f'), /line 3 is not UTF-8/)
    assert.throws(() => decode(utf16('ab\n\ud800'), 'f'), /line 2 is not UTF-16LE/)
    for (const bigEndian of [false, true])
      assert.throws(() => decode(utf16('a=b', { mark: false, bigEndian }), 'f'), /line 1 .*UTF-16 without a byte order/)
  }
  assert.throws(() => decodeText(Buffer.from('a\nb\0'), 'f'), /line 2 has a zero byte/)
  assert.throws(() => decodeProperties(utf16(TEXT, { mark: false }), 'f'), /UTF-16 without a byte order/)
})

test('a Latin-1 line of a properties file does not affect how the other lines are decoded', () => {
  const bytes = Buffer.concat([Buffer.from(TEXT), Buffer.from('# für\n', 'latin1'), Buffer.from(TEXT)])
  assert.equal(decodeProperties(bytes, 'f'), `${TEXT}# für\n${TEXT}`)
})

test('the comments of an ASCII format may have any encoding', () => {
  assert.match(decodeAscii(GBK), /^a\n\nb=.*\nc\n$/)
})

test('CR ends a line only in a text that has no line feed between its lines', () => {
  assert.deepEqual(['a\rb\r', 'a\r\rb\n', 'a\rb\r\n'].map(withLineFeeds), ['a\nb\n', 'a\n\nb\n', 'a\nb\r\n'])
  for (const text of ['', 'a\r\n', 'a\r\nb', 'a\rb\nc']) assert.equal(withLineFeeds(text), text)
})
