/**
 * Formats decoded values as JSON for display: numbers keep all digits, and bytes are shown as text if they are
 * printable.
 */
import { isUtf8 } from 'node:buffer'

const ESCAPE = '\x1b'
/**
 * Matches the control characters that mark bytes as binary. Text may contain tabs, line breaks and ESC, which starts
 * terminal colour codes.
 */
const BINARY = new RegExp(`[^\\P{Cc}\\t\\n\\r${ESCAPE}\\u007f-\\u009f]`, 'u')

/** Returns null if the bytes are not printable text. */
export function plainText(bytes: Buffer): string | null {
  if (!isUtf8(bytes)) return null
  const text = bytes.toString()
  return BINARY.test(text) ? null : text
}

export const HEX_BYTES = /^0x(?:[\da-f]{2})+$/i

/**
 * Bytes that are not text are written as `0x01ff`. So is a text of that form, because it would be read back as other
 * bytes.
 */
export function bytesText(bytes: Buffer): string {
  const text = plainText(bytes)
  return text === null || HEX_BYTES.test(text) ? `0x${bytes.toString('hex')}` : text
}

export function bytesJson(bytes: Buffer): string {
  return JSON.stringify(bytesText(bytes))
}

export function objectJson(fields: readonly (readonly [name: string, json: string])[]): string {
  return `{${fields.map(([name, json]) => `${JSON.stringify(name)}:${json}`).join(',')}}`
}

export function listJson(items: readonly string[]): string {
  return `[${items.join(',')}]`
}

/** NaN and the infinities become strings, because JSON cannot represent them. */
export function numberJson(value: number): string {
  if (!Number.isFinite(value)) return `"${value}"`
  return Object.is(value, -0) ? '-0' : String(value)
}

/** Prints the shortest decimal that round-trips as a 32-bit float: 1.1 rather than 1.100000023841858. */
export function floatJson(value: number): string {
  for (let digits = 6; digits < 10; digits++) {
    const short = Number(value.toPrecision(digits))
    if (Object.is(Math.fround(short), value)) return numberJson(short)
  }
  return numberJson(value)
}

/** The notation of a bytes field, which the encoders read back. */
export function hexJson(bytes: Buffer): string {
  return bytes.length === 0 ? '""' : `"0x${bytes.toString('hex')}"`
}
