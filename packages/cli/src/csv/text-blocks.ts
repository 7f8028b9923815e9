/** Turns the bytes of a CSV file into blocks of whole lines in UTF-8. A line ends with LF, CR LF or CR. */
import { isUtf8 } from 'node:buffer'
import { InputError } from '@ottla/insight/record-json'
import { textInput } from '../input/input-text.ts'
import type { LineRanges } from '../input/line-ranges.ts'
import { bytesText } from '../output/output.ts'

/** The limit of a row. It is reached if a quote is never closed, or if the file is no text. */
export const ROW_BYTES_MAX = 8 * 1024 * 1024
export const LF = 10
export const CR = 13
export const NOT_UTF8 = "is not UTF-8. Specify the file's encoding, such as --encoding windows-1252"
export const ZERO_BYTES = "zero bytes, as UTF-16 has. Specify the file's encoding: --encoding utf-16le or utf-16be"
/** The rows of a block are in memory together. */
const BLOCK_BYTES = 64 * 1024
const AFTER_LINE = /(?<=\n|\r(?!\n))/
/** The first bytes of ZIP, which is also the format of .xlsx, and of .xls. */
const ARCHIVE = /^(504b0304|d0cf11e0)/
const START_BYTES = 4

export interface TextOptions {
  readonly encoding?: string | undefined
  readonly ignored?: LineRanges | undefined
  /** Such a file may have binary cells, so its encoding is checked for each cell instead. */
  readonly backslashEscapes?: boolean | undefined
}

/** An ignored line is yielded as an empty one, so that the others keep their numbers. Throws InputError. */
export async function* textBlocks(chunks: AsyncIterable<Buffer>, options: TextOptions): AsyncGenerator<Buffer> {
  const { ignored, backslashEscapes = false } = options
  let line = 1
  const checked = (block: Buffer): Buffer => {
    const first = line
    line += lineEndsIn(block)
    const text = ignored?.has(first, line) ? without(ignored, { block, first }) : block
    if (!backslashEscapes && !isUtf8(text)) throw encodingError(text, first)
    return text
  }
  let rest: Buffer = Buffer.alloc(0)
  for await (const chunk of textInput(chunks, options.encoding)) {
    if (line === 1 && rest.length < START_BYTES) checkStart(Buffer.concat([rest, chunk.subarray(0, START_BYTES)]))
    for (let at = 0; at < chunk.length; at += BLOCK_BYTES) {
      const bytes = Buffer.concat([rest, chunk.subarray(at, at + BLOCK_BYTES)])
      // A CR at the very end may be the first half of CR LF.
      const end = Math.max(bytes.lastIndexOf(LF), bytes.subarray(0, -1).lastIndexOf(CR)) + 1
      rest = bytes.subarray(end)
      if (end > 0) yield checked(bytes.subarray(0, end))
      if (rest.length > ROW_BYTES_MAX) throw new InputError(line, `the line is longer than ${bytesText(ROW_BYTES_MAX)}`)
    }
  }
  if (rest.length > 0) yield checked(rest)
}

function checkStart(start: Buffer): void {
  if (ARCHIVE.test(start.toString('hex')))
    throw new InputError(1, 'the file is a workbook or an archive. Save it as CSV, or unpack it')
  if (start.subarray(0, 2).includes(0)) throw new InputError(1, `the file begins with ${ZERO_BYTES}`)
}

function lineEndsIn(bytes: Buffer): number {
  let count = 0
  for (let at = bytes.indexOf(LF); at >= 0; at = bytes.indexOf(LF, at + 1)) count++
  for (let at = bytes.indexOf(CR); at >= 0; at = bytes.indexOf(CR, at + 1)) if (bytes[at + 1] !== LF) count++
  return count
}

/** Latin-1 preserves every byte. CR LF cannot merge with the end of the line before it, as LF could. */
function without(ignored: LineRanges, { block, first }: { block: Buffer; first: number }): Buffer {
  const lines = block.toString('latin1').split(AFTER_LINE)
  return Buffer.from(lines.map((text, i) => (ignored.has(first + i) ? '\r\n' : text)).join(''), 'latin1')
}

function encodingError(block: Buffer, first: number): InputError {
  const lines = block.toString('latin1').split(AFTER_LINE)
  const line = first + lines.findIndex((text) => !isUtf8(Buffer.from(text, 'latin1')))
  return new InputError(line, `the text ${NOT_UTF8}`)
}
