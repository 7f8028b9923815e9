/** Measures and pads text in terminal columns. The text has no control characters (see `printable`). */
import { LazyModule } from '@ottla/base'
import type stringWidth from 'string-width'

/**
 * The library is loaded lazily, because loading takes about 40 ms and a command that prints only ASCII does not need
 * it.
 */
const library = new LazyModule<{ default: typeof stringWidth }>('string-width')

const ASCII = /^[ -~]*$/

export function widthOf(text: string): number {
  return ASCII.test(text) ? text.length : library.load().default(text)
}

/** Pads the text with spaces to the given display width. */
export function padded(text: string, width: number, { toTheRight = false } = {}): string {
  const space = ' '.repeat(Math.max(0, width - widthOf(text)))
  return toTheRight ? `${space}${text}` : `${text}${space}`
}

/**
 * The grapheme clusters, such as a letter with its accents or an emoji sequence. Text may be split only between them.
 */
export function* graphemes(text: string): Iterable<string> {
  if (ASCII.test(text)) yield* text
  else for (const { segment } of new Intl.Segmenter().segment(text)) yield segment
}
