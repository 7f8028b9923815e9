/** Splits input into its JSON values, for `--split-json`. An array at the top level stands for its items. */
import { errorMessageOf } from '@ottla/base'
import { InputError } from '@ottla/insight/record-json'
import { CommandError } from '../exit-codes.ts'
import type { LineParser } from './input-records.ts'
import { LINE_BYTES_MAX } from './lines.ts'

export const SPLIT_ADVICE = 'If the input is a JSON array, or its values are not one on each line, add --split-json'

/** A string, which may be incomplete, a sign, or a word. */
const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"?|[[\]{},]|[^\t\n\r "[\]{},]+/gs
const SCANNED_BYTES_MAX = 1024 * 1024

/** Yields the values as `splitLines` yields lines. It finds their ends, and `onlyJson` validates them. */
export async function* jsonValues(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer[]> {
  // In Latin-1, each character is a byte.
  let state: Split = { values: [], rest: '', isInArray: false }
  let text = ''
  for await (const chunk of chunks) {
    text += chunk.toString('latin1')
    // A long value is scanned again only when it has doubled, so that its cost stays linear.
    if (state.rest.length > SCANNED_BYTES_MAX && text.length < 2 * state.rest.length) continue
    state = split(text, state.isInArray)
    text = state.rest
    yield state.values
    if (text.length > LINE_BYTES_MAX) throw new RangeError(`Cannot read a value of more than ${LINE_BYTES_MAX} bytes`)
  }
  const { values, rest, isInArray } = split(`${text} `, state.isInArray)
  yield values
  if (isInArray || /[^\t\n\r ]/.test(rest)) throw new CommandError('The input ends within a JSON value or array')
}

interface Split {
  readonly values: Buffer[]
  /** The text after the last whole value. */
  readonly rest: string
  readonly isInArray: boolean
}

function split(text: string, wasInArray: boolean): Split {
  const values: Buffer[] = []
  let isInArray = wasInArray
  let [depth, start, end] = [0, 0, 0]
  for (const { 0: token, index } of text.matchAll(TOKEN)) {
    const after = index + token.length
    // A string or a word may continue in the next chunk.
    if (after >= text.length - Number(text.endsWith('\\')) && !'[]{},'.includes(token)) break
    if (depth === 0 && (isInArray ? ',]' : '[').includes(token)) isInArray = token !== ']'
    else {
      if (depth === 0) start = index
      depth = '[{'.includes(token) ? depth + 1 : ']}'.includes(token) ? Math.max(0, depth - 1) : depth
      if (depth > 0) continue
      values.push(Buffer.from(text.slice(start, after), 'latin1'))
    }
    end = after
  }
  return { values, rest: text.slice(end), isInArray }
}

/** Extends a parser of lines, so that it throws InputError for one that is not JSON. */
export function onlyJson(parse: LineParser): LineParser {
  return (line, number) => {
    try {
      JSON.parse(line.toString())
    } catch (error) {
      throw new InputError(number, `it is not JSON: ${errorMessageOf(error)}. With --split-json, each value is a line`)
    }
    return parse(line, number)
  }
}
