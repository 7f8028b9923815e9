/** Exports search results as files: JSON Lines, which `ottla produce --json` reads, and CSV. */
import { csvCell } from '@ottla/insight/csv-cell'
import type { Content, RecordRow } from '../api.ts'

/**
 * Formats a record as `ottla consume --json` does. The value remains a string, so that numbers do not lose precision.
 */
export function jsonLine(topic: string, row: RecordRow): string {
  const { partition, offset, timestampMs: timestamp } = row
  const headers = row.headers.map(({ name, value }) => ({ key: name, value: jsonContent(value) }))
  const [key, value] = [jsonContent(row.key), jsonContent(row.value)]
  return `${JSON.stringify({ topic, partition, offset, timestamp, key, value, headers })}\n`
}

export function jsonContent(content: Content): string | null | { readonly base64: string } {
  if (content.as === 'null') return null
  // Use the original bytes, because the displayed text of a format such as Avro differs from the bytes to send.
  if (content.original !== undefined) return { base64: content.original }
  return content.as === 'hex' ? { base64: base64OfHex(content.text) } : content.text
}

export function csvOf(rows: readonly RecordRow[], timeOf: (row: RecordRow) => string): string {
  const names = ['partition', 'offset', 'time', 'key', 'value', 'headers']
  const lines = rows.map((row) => {
    const headers = row.headers.map(({ name, value }) => `${name}=${value.text}`).join('\n')
    const cells = [
      String(row.partition),
      String(row.offset),
      timeOf(row),
      cellOf(row.key),
      cellOf(row.value),
      csvCell(headers),
    ]
    return cells.join(',')
  })
  // Without a byte order mark, spreadsheets assume the machine's code page.
  return `\ufeff${[names.join(','), ...lines].join('\r\n')}\r\n`
}

function cellOf(content: Content): string {
  return content.as === 'null' ? '' : csvCell(content.text)
}

export function base64OfHex(hex: string): string {
  const bytes = hex.replaceAll(/\s/g, '').match(/../g) ?? []
  return btoa(bytes.map((byte) => String.fromCharCode(Number.parseInt(byte, 16))).join(''))
}

/** Formats bytes as a hex dump. Each row shows the offset, 16 bytes in hex, and their text. */
export function hexDump(bytes: Uint8Array, bytesMax: number): string {
  const lines: string[] = []
  for (let at = 0; at < Math.min(bytes.length, bytesMax); at += 16) {
    const row = [...bytes.subarray(at, at + 16)]
    const digits = row.map((byte) => byte.toString(16).padStart(2, '0')).join(' ')
    const text = row.map((byte) => (byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : '·')).join('')
    lines.push(`${at.toString(16).padStart(6, '0')}  ${digits.padEnd(47)}  ${text}`)
  }
  return lines.join('\n')
}

export function bytesOfBase64(base64: string): Uint8Array {
  return Uint8Array.from(atob(base64), (character) => character.charCodeAt(0))
}

export function hexOf(bytes: Uint8Array): string {
  return [...bytes].map((byte) => byte.toString(16).padStart(2, '0')).join('')
}

export function bytesOfHex(hex: string): Uint8Array {
  return Uint8Array.from(hex.match(/../g) ?? [], (byte) => Number.parseInt(byte, 16))
}
