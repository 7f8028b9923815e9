/** Truncates, wraps and colours text for a terminal, and escapes control characters in user data. */
import { printable } from '@ottla/base'
import { graphemes, padded, widthOf } from '../output/text-width.ts'

export type Style = 'plain' | 'dim' | 'strong' | 'good' | 'warning' | 'bad' | 'chosen'

export interface Span {
  readonly text: string
  readonly style: Style
}

const CODES: Readonly<Record<Style, string>> = {
  plain: '',
  dim: '\x1b[2m',
  strong: '\x1b[1m',
  good: '\x1b[32m',
  warning: '\x1b[33m',
  bad: '\x1b[1;31m',
  chosen: '\x1b[7m',
}

const ELLIPSIS = '…'

/** Truncates or pads the text to exactly this width. Control characters are escaped. */
export function fit(text: string, width: number, { toTheRight = false } = {}): string {
  if (width <= 0) return ''
  return padded(truncate(printable(text), width), width, { toTheRight })
}

function truncate(text: string, width: number): string {
  if (text.length <= width && widthOf(text) <= width) return text
  let [prefix, used] = ['', 0]
  let last = 0
  for (const grapheme of graphemes(text)) {
    const next = used + widthOf(grapheme)
    if (next > width) return `${prefix.slice(0, last)}${ELLIPSIS}`
    prefix += grapheme
    used = next
    // Leave space for the ellipsis.
    if (used < width) last = prefix.length
  }
  return prefix
}

/**
 * Joins the spans and applies their colours. The caller must already have sized the spans to the line width with `fit`.
 */
export function colorized(spans: readonly Span[]): string {
  return spans.map(({ text, style }) => (style === 'plain' ? text : `${CODES[style]}${text}\x1b[0m`)).join('')
}

/** Wraps the text to this width, at word boundaries where possible. */
export function wrapped(text: string, width: number): string[] {
  const lines: string[] = []
  let line: string | null = null
  let used = 0
  for (const word of printable(text).split(' ')) {
    const added: string = line === null ? word : ` ${word}`
    used += widthOf(added)
    if (used <= width) {
      line = `${line ?? ''}${added}`
      continue
    }
    if (line !== null) lines.push(line)
    const pieces = splitWord(word, width)
    lines.push(...pieces.slice(0, -1))
    line = pieces.at(-1) ?? ''
    used = widthOf(line)
  }
  return line === null ? lines : [...lines, line]
}

/** Splits a word that is wider than a line. */
function splitWord(word: string, width: number): string[] {
  const pieces: string[] = []
  let [piece, used] = ['', 0]
  for (const grapheme of graphemes(word)) {
    const next = widthOf(grapheme)
    if (used + next > width && piece !== '') {
      pieces.push(piece)
      piece = ''
      used = 0
    }
    piece += grapheme
    used += next
  }
  return [...pieces, piece]
}
