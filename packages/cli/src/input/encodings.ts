/**
 * Finds the decoder for `--encoding`. Node's own departs from the Encoding Standard, and turns rare Korean and Cantonese
 * characters into other text.
 */
import { normalizeEncoding, TextDecoder } from '@exodus/bytes/encoding.js'
import { UsageError } from '../arguments/arguments.ts'

export type Decoder = InstanceType<typeof TextDecoder>

/** Python's and Java's names that the Standard lacks, without their punctuation. */
const ALIASES = new Map(
  Object.entries({
    'utf-8': ['utf8sig', 'u8', 'cp65001'],
    'utf-16le': ['utf16', 'utf16le'],
    'utf-16be': ['utf16be'],
    shift_jis: ['cp932', 'shiftjis', 'mskanji'],
    'euc-jp': ['eucjp'],
    'iso-2022-jp': ['iso2022jp'],
    gbk: ['cp936', 'ms936', 'euccn'],
    'euc-kr': ['cp949', 'ms949', 'uhc', 'euckr'],
    big5: ['cp950', 'ms950', 'big5hkscs'],
    'windows-874': ['cp874'],
    'iso-8859-15': ['latin9'],
    'iso-8859-16': ['iso885916', 'latin10'],
    macintosh: ['macroman'],
    'x-mac-cyrillic': ['maccyrillic'],
  }).flatMap(([encoding, names]) => names.map((name) => [name, encoding] as const)),
)

/** Throws UsageError. */
export function decoderOf(name: string): Decoder {
  const bare = name.toLowerCase().replaceAll(/[-_ ]/g, '')
  const labels = [name, name.replaceAll('_', '-'), ALIASES.get(bare) ?? bare]
  const encoding = labels.map(normalizeEncoding).find((one) => one !== null && one !== 'replacement')
  if (encoding != null) return new TextDecoder(encoding, { fatal: true })
  throw new UsageError(
    `"${name}" is not a known encoding: use a name such as windows-1252, utf-16le, shift_jis, or raw`,
  )
}
