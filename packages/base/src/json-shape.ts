/**
 * Measures JSON without building its values, so that a caller can reject a text whose values would take too much
 * memory.
 */

export interface JsonShape {
  /** The deepest nesting of arrays and objects. */
  readonly depth: number
  /** An upper bound of the number of values and member names that a parser builds, also if the text is malformed. */
  readonly values: number
}

const [QUOTE, BACKSLASH, COMMA, COLON] = [0x22, 0x5c, 0x2c, 0x3a]
const [OPEN_ARRAY, CLOSE_ARRAY, OPEN_OBJECT, CLOSE_OBJECT] = [0x5b, 0x5d, 0x7b, 0x7d]

/** `bytes` must be in UTF-8, or in another encoding that extends ASCII. */
export function jsonShape(bytes: Uint8Array): JsonShape {
  let [level, depth, values] = [0, 0, 1]
  for (let at = 0; at < bytes.length; at++) {
    const byte = bytes[at]
    if (byte === QUOTE) {
      for (at++; at < bytes.length && bytes[at] !== QUOTE; at++) if (bytes[at] === BACKSLASH) at++
    } else if (byte === COMMA || byte === COLON) values++
    else if (byte === OPEN_ARRAY || byte === OPEN_OBJECT) {
      depth = Math.max(depth, ++level)
      if (bytes[at + 1] !== CLOSE_ARRAY && bytes[at + 1] !== CLOSE_OBJECT) values++
    } else if (byte === CLOSE_ARRAY || byte === CLOSE_OBJECT) level--
  }
  return { depth, values }
}
