/**
 * Shows bytes as people read them. The text of a value is never parsed and written again, so each digit stays as it was sent.
 */

import { plainText } from '../formats/json-values.ts'
import type { Content } from '../views.ts'

/** Larger values count as JSON by their first and last character. */
const PARSED_BYTES_MAX = 262_144

export function contentOf(all: Buffer | null, bytesMax: number = Number.POSITIVE_INFINITY): Content {
  if (all === null) return { as: 'null', text: '', bytes: 0, cut: false }
  const cut = all.length > bytesMax
  const shown = cut ? all.subarray(0, characterStart(all, bytesMax)) : all
  const size = { bytes: all.length, cut }
  const text = plainText(shown)
  if (text !== null) return { as: isJson(all, text) ? 'json' : 'text', text, ...size }
  const hex = (cut ? all.subarray(0, bytesMax) : all).toString('hex')
  return { as: 'hex', text: hex, ...size, ...numberOf(all) }
}

/** As Java's serializers write an int and a long. */
function numberOf(bytes: Buffer): Pick<Content, 'number'> {
  if (bytes.length === 4) return { number: String(bytes.readInt32BE()) }
  return bytes.length === 8 ? { number: String(bytes.readBigInt64BE()) } : {}
}

/** The last place at or before `at` where no character is cut in two. */
function characterStart(bytes: Buffer, at: number): number {
  let start = at
  while (start > 0 && start > at - 4 && (bytes[start]! & 0xc0) === 0x80) start--
  return start
}

/** Only objects and lists: a number or a word is as well a text. `shown` is the beginning of the text, or all of it. */
export function isJson(all: Buffer, shown: string): boolean {
  const first = /^\s*([{[])/.exec(shown)?.[1]
  if (first === undefined) return false
  if (all.length > PARSED_BYTES_MAX)
    return all
      .subarray(-16)
      .toString('latin1')
      .trimEnd()
      .endsWith(first === '{' ? '}' : ']')
  try {
    JSON.parse(shown.length === all.length ? shown : all.toString())
    return true
  } catch {
    return false
  }
}
