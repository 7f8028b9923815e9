/**
 * Owns the real data that goes through brokers and clients: at least the first 10,000 lines and 1 MB of a file from a
 * small Debian package. It is the Japanese-English dictionary EDICT (4 MB to download, 19 MB, 267,381
 * lines). It is encoded in EUC-JP, so most of its lines are not UTF-8. Code that takes bytes for text damages them.
 */
import { readFileSync } from 'node:fs'
import { needs } from './debian.ts'

const PACKAGE = 'edict'
const PATH = '/usr/share/edict/edict'
const LINES_MIN = 10_000
const BYTES_MIN = 1_000_000
const NEWLINE = 10

export interface DataFile {
  readonly path: string
  /** The Debian package that contains the file. */
  readonly package: string
  /** The first lines of the file: at least LINES_MIN lines and BYTES_MIN bytes. */
  readonly content: Buffer
  /** The lines without their newlines. Each character is one byte (Latin-1). */
  readonly lines: readonly string[]
}

/** The file, or the reason why it is missing, in the form that `test` takes. Throws if it is missing and CI=true. */
export async function dataFile(): Promise<DataFile | { readonly skip: string }> {
  const { skip } = await needs(PACKAGE)
  return skip === undefined ? read(PATH, PACKAGE) : { skip }
}

/** Every line ends in a newline, and none is empty: some producers that read lines drop empty lines. */
function read(path: string, tool: string): DataFile {
  const whole = readFileSync(path)
  let [lineCount, end] = [0, 0]
  for (; lineCount < LINES_MIN || end < BYTES_MIN; lineCount++) {
    const next = whole.indexOf(NEWLINE, end) + 1
    if (next === 0) break
    if (next === end + 1) throw new Error(`Cannot use ${path}: it has empty lines`)
    end = next
  }
  const content = whole.subarray(0, end)
  return { path, package: tool, content, lines: content.toString('latin1', 0, end - 1).split('\n') }
}
