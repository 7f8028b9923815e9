/**
 * A reader's position in a topic, as text: the topic id, and the next offset of each partition, separated by dots. A
 * partition that is not read has an empty offset. The cursor is a reader's entire state, so any broker can resume from
 * it.
 */
import { invalid } from '../route.ts'

export interface Cursor {
  /** Used to detect a recreated topic, in which the same offsets refer to different records. */
  readonly topicId: string
  /** The next offset of each partition, or null if the partition is not read. */
  readonly offsets: readonly (number | null)[]
}

export function cursorText({ topicId, offsets }: Cursor): string {
  return `${topicId}.${offsets.join('.')}`
}

/** Throws HttpError if the text is not a valid cursor. */
export function parseCursor(text: string): Cursor {
  const [topicId = '', ...parts] = text.split('.')
  const offsets = parts.map((part) => (part === '' ? null : /^\d+$/.test(part) ? Number(part) : Number.NaN))
  const areValid = offsets.length > 0 && offsets.every((offset) => offset === null || Number.isSafeInteger(offset))
  if (/^[\w-]{22}$/.test(topicId) && areValid) return { topicId, offsets }
  throw invalid('Invalid cursor: pass an unmodified event id or Ottla-Cursor response header')
}
