/** Writes the values of cells as JSON, for records without a schema and for the preview. Numbers keep their digits. */
import { hexJson } from '@ottla/schemas/display'

/** Testing for these characters is much faster than `JSON.stringify`. */
const NEEDS_ESCAPE = /[^ !#-[\]-\uffff]/

class Verbatim {
  readonly json: string

  constructor(json: string) {
    this.json = json
  }
}

/** Returns a value that `jsonText` writes unchanged. Throws SyntaxError. */
export function verbatim(json: string): unknown {
  if (/^-?\d+(\.\d+)?$/.test(json)) return new Verbatim(json)
  const value: unknown = JSON.parse(json)
  // In valid JSON, a line break is only whitespace.
  return value === null || typeof value === 'string' ? value : new Verbatim(json.replaceAll(/[\r\n]/g, ' '))
}

export function jsonText(value: unknown): string {
  if (typeof value === 'string') return NEEDS_ESCAPE.test(value) ? JSON.stringify(value) : `"${value}"`
  if (value instanceof Verbatim) return value.json
  if (typeof value !== 'object' || value === null) return String(value)
  if (Buffer.isBuffer(value)) return hexJson(value)
  if (Array.isArray(value)) return `[${value.map(jsonText).join(',')}]`
  return `{${Object.entries(value).map(([name, member]) => `${jsonText(name)}:${jsonText(member)}`)}}`
}
