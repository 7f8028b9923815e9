/** Turns the bytes of a file or of a request into text. No encoding is guessed, because a wrong guess changes data. */
import { isUtf8 } from 'node:buffer'

export class TextDecodingError extends Error {
  override readonly name = 'TextDecodingError'
}

/** Returns the encoding that the byte order mark at the start indicates, or null if there is no such mark. */
export function markedEncoding(start: Uint8Array): 'utf-8' | 'utf-16le' | 'utf-16be' | null {
  if (start[0] === 0xef && start[1] === 0xbb && start[2] === 0xbf) return 'utf-8'
  if (start[0] === 0xff && start[1] === 0xfe) return 'utf-16le'
  return start[0] === 0xfe && start[1] === 0xff ? 'utf-16be' : null
}

/**
 * Decodes by the byte order mark, or else as UTF-8. Throws TextDecodingError, which names the `source`, for invalid
 * bytes, and for NUL: without its mark, UTF-16 is often valid UTF-8.
 */
export function decodeText(bytes: Uint8Array, source: string): string {
  const encoding = markedEncoding(bytes) ?? 'utf-8'
  const errorAt = (character: string, problem: string): Error => {
    const line =
      decodeAscii(bytes)
        .split(character, 1)[0]!
        .replaceAll(/[^\n]+/g, '').length + 1
    return new TextDecodingError(`Cannot read ${source}: line ${line} ${problem}. Convert it to UTF-8`)
  }
  let text: string
  try {
    text = new TextDecoder(encoding, { fatal: true }).decode(bytes)
  } catch {
    throw errorAt('\ufffd', `is not ${encoding.toUpperCase()} text`)
  }
  if (text.includes('\0')) throw errorAt('\0', 'has a zero byte, as in UTF-16 without a byte order mark')
  return text
}

/**
 * Like `decodeText`, but reads a line that is not UTF-8 as Latin-1, the encoding of Java's properties files. The rule
 * applies to each line, so that a comment cannot change the path of a data directory.
 */
export function decodeProperties(bytes: Buffer, source: string): string {
  if (markedEncoding(bytes) !== null) return decodeText(bytes, source)
  const lines = bytes
    .toString('latin1')
    .split('\n')
    .map((line) => Buffer.from(line, 'latin1'))
  const texts = lines.map((line) => new TextDecoder(isUtf8(line) ? 'utf-8' : 'latin1').decode(line))
  return decodeText(Buffer.from(texts.join('\n')), source)
}

/** For text of which only the ASCII characters matter, such as PEM, whose comments may have any encoding. */
export function decodeAscii(bytes: Uint8Array): string {
  return new TextDecoder(markedEncoding(bytes) ?? 'utf-8').decode(bytes)
}

/**
 * Converts a text whose lines end with CR alone, and keeps its length. Otherwise, its first comment would hide the
 * rest. In a text with line feeds between its lines, a CR may be part of a comment or a value, so it stays.
 */
export function withLineFeeds(text: string): string {
  return text.trimEnd().includes('\n') ? text : text.replaceAll(/\r(?!\n)/g, '\n')
}
