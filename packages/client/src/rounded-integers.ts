/** Detects the integers that `JSON.parse` has changed, such as the 64-bit ids that other languages write as numbers. */
// biome-ignore-all lint/style/noRestrictedGlobals: A format has no client, so it emits its process warning itself.

const LONG_INTEGERS = /(?<![\d."])\d{16,}(?![\d.eE])/g
/** The maximum number of fields that a warning names. */
const FIELDS_MAX = 8
const PATH_LENGTH_MAX = 200

/** Emits a process warning if `value`, which was parsed from `text`, has a rounded integer. Returns whether it did. */
export function warnOfRoundedIntegers(value: unknown, text: string): boolean {
  const fields = roundedPaths(value, text).map((path) =>
    path === '' ? 'the key or value itself' : JSON.stringify(path.replace(/^\./, '').slice(0, PATH_LENGTH_MAX)),
  )
  if (fields.length === 0) return false
  const message =
    `formats.json() has rounded an integer beyond 2^53 in ${fields.join(', ')}, so different ids can become equal. ` +
    'Use formats.exactJson(), which reads them as bigint, or write them as strings. This format will not warn again'
  process.emitWarning(message, 'OttlaWarning', 'OTTLA_ROUNDED_INTEGER')
  return true
}

function roundedPaths(value: unknown, text: string): string[] {
  try {
    // A reviver makes parsing several times slower, so two cheaper checks come first.
    return hasUnsafeNumber(value) && hasRoundedLiteral(text) ? JSON.parse(text, toRoundedPaths) : []
  } catch {
    // The value is nested too deeply for the stack, which must not make its record unreadable.
    return []
  }
}

function hasUnsafeNumber(value: unknown): boolean {
  if (typeof value === 'number') return Math.abs(value) > Number.MAX_SAFE_INTEGER
  if (typeof value !== 'object') return false
  if (Array.isArray(value)) return value.some(hasUnsafeNumber)
  for (const name in value) if (hasUnsafeNumber((value as Record<string, unknown>)[name])) return true
  return false
}

/** Whether the text has an integer that would be written back with other significant digits. */
function hasRoundedLiteral(text: string): boolean {
  const isRounded = (digits: string): boolean =>
    digits !== `${Number(digits)}`.replace(/\.|e.*/g, '').padEnd(digits.length, '0')
  return text.match(LONG_INTEGERS)?.some(isRounded) ?? false
}

/** A reviver that replaces each value with the paths of its rounded integers, such as `.items[].id`. */
function toRoundedPaths(_name: string, value: unknown, { source = '' }: { source?: string } = {}): string[] {
  if (typeof value === 'number') return hasRoundedLiteral(source) ? [''] : []
  if (typeof value !== 'object' || value === null) return []
  const paths = Object.entries(value as Record<string, string[]>).flatMap(([name, inner]) =>
    inner.map((path) => (Array.isArray(value) ? `[]${path}` : `.${name}${path}`)),
  )
  return [...new Set(paths)].slice(0, FIELDS_MAX)
}
