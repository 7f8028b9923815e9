/**
 * Parses the subset of Java's properties format that configuration files use. A line has the form `key=value`,
 * `key: value` or `key value`. Comments start with # or !, and a trailing backslash continues a line. The escapes are
 * \t, \n, \r, \f, \uXXXX, and \ before any other character. If a key is repeated, its last value wins. A byte order
 * mark is skipped.
 */
export interface Property {
  readonly key: string
  readonly value: string
  /** The line where the entry begins, counted from 1. */
  readonly line: number
}

export class PropertiesError extends Error {
  override readonly name = 'PropertiesError'
}

/** Returns the entries in file order, including duplicate keys. */
export function parseProperties(text: string): Property[] {
  return logicalLines(text.replace(/^\uFEFF/, '')).map(parseEntry)
}

interface Line {
  readonly text: string
  readonly number: number
}

function logicalLines(text: string): Line[] {
  const lines: Line[] = []
  let open: { text: string; number: number } | null = null
  for (const [i, natural] of text.split(/\r\n|\r|\n/).entries()) {
    const content = natural.replace(/^[ \t\f]+/, '')
    // A comment or an empty line is skipped, unless it continues the previous line.
    if (open === null && (content === '' || content.startsWith('#') || content.startsWith('!'))) continue
    const line: { text: string; number: number } = open ?? { text: '', number: i + 1 }
    const isContinued = endsWithOddBackslashes(content)
    line.text += isContinued ? content.slice(0, -1) : content
    open = isContinued ? line : null
    if (!isContinued) lines.push(line)
  }
  if (open !== null) lines.push(open)
  return lines
}

function endsWithOddBackslashes(text: string): boolean {
  const backslashes = /\\*$/.exec(text)![0].length
  return backslashes % 2 === 1
}

function parseEntry({ text, number }: Line): Property {
  const key = /^(\\.|[^\\=: \t\f])*/.exec(text)![0]
  const value = text.slice(key.length).replace(/^[ \t\f]*[=:]?[ \t\f]*/, '')
  return { key: resolveEscapes(key, number), value: resolveEscapes(value, number), line: number }
}

const ESCAPES: { readonly [letter: string]: string } = { t: '\t', n: '\n', r: '\r', f: '\f' }

function resolveEscapes(text: string, line: number): string {
  return text.replace(/\\(u([0-9a-fA-F]{4})?|.)/g, (_, escaped: string, digits?: string) => {
    if (digits !== undefined) return String.fromCharCode(Number.parseInt(digits, 16))
    if (escaped === 'u') throw new PropertiesError(`Line ${line}: \\u needs four hexadecimal digits`)
    return ESCAPES[escaped] ?? escaped
  })
}

/** Writes Java's properties format. It is ASCII, because Java reads such a file as Latin-1. */
export function propertiesText(settings: Readonly<Record<string, string>>): string {
  const unicode = (unit: string): string => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`
  const escaped = (value: string): string =>
    value
      .replaceAll('\\', '\\\\')
      .replaceAll(/[^\n -~]/g, unicode)
      .replaceAll('\n', '\\n\\\n  ')
  return Object.entries(settings)
    .map(([name, value]) => `${name}=${escaped(value)}\n`)
    .join('')
}
