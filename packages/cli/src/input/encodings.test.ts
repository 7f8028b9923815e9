import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decoderOf } from './encodings.ts'

for (const [encoding, names] of Object.entries({
  'utf-8': 'UTF-8 utf_8_sig U8 cp65001',
  'utf-16le': 'utf_16 UTF16 utf_16_le',
  'utf-16be': 'utf_16_be UTF-16BE',
  shift_jis: 'Shift_JIS shift-jis shiftjis cp932 MS_Kanji mskanji',
  'euc-jp': 'euc_jp eucjp',
  'iso-2022-jp': 'iso2022_jp',
  gbk: 'GBK cp936 MS936 euc_cn',
  'euc-kr': 'cp949 MS949 uhc euckr',
  big5: 'cp950 MS950 big5hkscs',
  'windows-874': 'cp874',
  'windows-1252': 'windows_1252 latin_1 cp1252',
  'iso-8859-15': 'latin9 ISO_8859_15',
  'iso-8859-16': 'iso8859_16 latin10',
  macintosh: 'mac_roman MacRoman',
  'x-mac-cyrillic': 'mac_cyrillic',
})) {
  test(`${encoding} is also found by the names of Python and Java`, () => {
    for (const name of names.split(' ')) assert.equal(decoderOf(name).encoding, encoding, name)
  })
}

test('an unknown encoding is rejected, and so is one that the Standard turns into replacement characters', () => {
  for (const name of ['klingon', '', 'iso-2022-kr'])
    assert.throws(() => decoderOf(name), { name: 'UsageError', message: /is not a known encoding/ })
})

test('invalid bytes are an error', () => {
  assert.throws(() => decoderOf('shift_jis').decode(Buffer.of(0x81, 0x20)), TypeError)
})
