/**
 * Handles the encoding of the input. Files written on Windows may contain a byte order mark, UTF-16 text or carriage
 * returns. These are removed or converted before lines become records, and gzip is decompressed.
 */
import { markedEncoding } from '@ottla/base'
import { CommandError } from '../exit-codes.ts'
import type { Decoder } from './encodings.ts'
import { unzipped } from './gzip-input.ts'
import { LINE_BYTES_MAX, splitLines } from './lines.ts'

const RAW = 'raw'
const MARK_BYTES_MAX = 3
/** The first byte of each byte order mark. */
const MARK_STARTS: readonly (number | undefined)[] = [0xef, 0xfe, 0xff]
const RETURN = 13

/** Rejects with UsageError if the name is unknown. Without this check, the first read would. */
export async function checkEncoding(encoding: string | undefined): Promise<void> {
  if (encoding !== undefined && encoding !== RAW) await decoderNamed(encoding)
}

/**
 * Yields lines as `splitLines` does, converted to UTF-8 if their encoding is known. A byte order mark takes precedence
 * over `encoding`, unless that is `raw`.
 */
export function inputLines(chunks: AsyncIterable<Buffer>, encoding: string | undefined): AsyncGenerator<Buffer[]> {
  return encoding === RAW ? splitLines(chunks) : withoutReturns(splitLines(textInput(chunks, encoding)))
}

/** Yields the whole input as one line. It may be any binary file, so it is converted only if it is known to be text. */
export function wholeInput(
  chunks: AsyncIterable<Buffer>,
  { encoding, isText }: { readonly encoding: string | undefined; readonly isText: boolean },
): AsyncGenerator<Buffer[]> {
  if (encoding === RAW || (encoding === undefined && !isText)) return joined(chunks)
  return joined(textInput(chunks, encoding))
}

async function* joined(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer[]> {
  const pieces: Buffer[] = []
  let bytes = 0
  for await (const chunk of chunks) {
    bytes += chunk.length
    if (bytes > LINE_BYTES_MAX) throw new RangeError(`Cannot send more than ${LINE_BYTES_MAX} bytes as one record`)
    pieces.push(chunk)
  }
  yield [Buffer.concat(pieces)]
}

/** Returns null for UTF-8, which needs no decoder. Its byte order mark is removed elsewhere. */
async function decoderFor(start: Buffer, encoding: string | undefined): Promise<Decoder | null> {
  const marked = markedEncoding(start)
  const name = marked ?? encoding
  return name === undefined || marked === 'utf-8' ? null : await decoderNamed(name)
}

/** The tables of the encodings have 300 KB, which UTF-8 does not need. */
async function decoderNamed(name: string): Promise<Decoder> {
  return (await import('./encodings.ts')).decoderOf(name)
}

/** Yields text in UTF-8, without validating it. */
export async function* textInput(chunks: AsyncIterable<Buffer>, encoding: string | undefined): AsyncGenerator<Buffer> {
  let start: Buffer | null = Buffer.alloc(0)
  let decoder: Decoder | null = null
  for await (const chunk of unzipped(chunks)) {
    if (start === null) {
      yield* decoded(chunk, decoder)
      continue
    }
    start = Buffer.concat([start, chunk])
    // Wait for more bytes only if the input so far may be the start of a byte order mark, so that a line typed
    // interactively is processed immediately.
    if (start.length === 0 || (start.length < MARK_BYTES_MAX && MARK_STARTS.includes(start[0]))) continue
    decoder = await decoderFor(start, encoding)
    yield* decoded(withoutMark(start, decoder), decoder)
    start = null
  }
  if (start !== null && start.length > 0) {
    decoder = await decoderFor(start, encoding)
    yield* decoded(start, decoder)
  }
  yield* decoded(null, decoder)
}

function withoutMark(start: Buffer, decoder: Decoder | null): Buffer {
  return decoder === null && markedEncoding(start) === 'utf-8' ? start.subarray(MARK_BYTES_MAX) : start
}

/**
 * Decodes one chunk. `bytes` is null at the end of the input. Never yields an empty buffer, which would be treated as a
 * line.
 */
function* decoded(bytes: Buffer | null, decoder: Decoder | null): Generator<Buffer> {
  if (decoder === null) {
    if (bytes !== null && bytes.length > 0) yield bytes
    return
  }
  try {
    const text = bytes === null ? decoder.decode() : decoder.decode(bytes, { stream: true })
    if (text.length > 0) yield Buffer.from(text)
  } catch (error) {
    throw new CommandError(`The input is not valid ${decoder.encoding}: specify another --encoding`, { cause: error })
  }
}

/**
 * Removes the `\r` at the end of each line if the first line is text and ends in `\r\n`. Otherwise, carriage returns
 * are preserved.
 */
async function* withoutReturns(chunks: AsyncIterable<Buffer[]>): AsyncGenerator<Buffer[]> {
  let isOfWindows: boolean | null = null
  for await (const lines of chunks) {
    isOfWindows ??= isWindowsLine(lines[0])
    yield isOfWindows ? lines.map((line) => (line.at(-1) === RETURN ? line.subarray(0, -1) : line)) : lines
  }
}

function isWindowsLine(line: Buffer | undefined): boolean {
  if (line?.at(-1) !== RETURN) return false
  return line.subarray(0, -1).every((byte) => byte >= 32 || byte === 9)
}
