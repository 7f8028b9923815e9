/**
 * Splits a byte stream into lines at each line feed. All other bytes are unchanged, including `\r` and invalid UTF-8. A
 * last line without a newline is yielded too.
 */

/**
 * The maximum line length in bytes. A longer line probably means that the wrong file was given, because the default of
 * message.max.bytes is far below this limit.
 */
export const LINE_BYTES_MAX = 64 * 1024 * 1024

const NEWLINE = 10

/**
 * Yields the completed lines of each chunk as one array, to avoid the overhead of yielding each line. The lines are
 * views of the chunk where possible.
 */
export async function* splitLines(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer[]> {
  let pieces: Buffer[] = []
  let piecesBytes = 0
  for await (const chunk of chunks) {
    const end = chunk.lastIndexOf(NEWLINE)
    if (end < 0 || pieces.length > 0) piecesBytes += end < 0 ? chunk.length : chunk.indexOf(NEWLINE)
    if (piecesBytes > LINE_BYTES_MAX) throw new RangeError(`Cannot read a line of more than ${LINE_BYTES_MAX} bytes`)
    if (end < 0) {
      pieces.push(chunk)
      continue
    }
    yield linesOf(chunk, end, pieces)
    const rest = chunk.subarray(end + 1)
    pieces = rest.length > 0 ? [rest] : []
    piecesBytes = rest.length
  }
  if (pieces.length > 0) yield [Buffer.concat(pieces)]
}

/**
 * Returns the lines that end in this chunk. `pieces` holds the beginning of the first line, which was read from earlier
 * chunks.
 */
function linesOf(chunk: Buffer, end: number, pieces: Buffer[]): Buffer[] {
  const lines: Buffer[] = []
  let at = 0
  if (pieces.length > 0) {
    const first = chunk.indexOf(NEWLINE)
    lines.push(Buffer.concat([...pieces, chunk.subarray(0, first)]))
    at = first + 1
  }
  while (at <= end) {
    const newline = chunk.indexOf(NEWLINE, at)
    lines.push(chunk.subarray(at, newline))
    at = newline + 1
  }
  return lines
}
