/**
 * Converts settings in milliseconds or bytes to and from human-readable forms, so that users can type `2h` or `10 GiB`,
 * and can see that 604800000 means 7 days.
 */
import { DAY_MS, type Format } from './format.ts'

const SECOND_MS = 1_000
const TIMES: Readonly<Record<string, number>> = {
  ms: 1,
  s: SECOND_MS,
  sec: SECOND_MS,
  min: 60 * SECOND_MS,
  m: 60 * SECOND_MS,
  h: 3_600 * SECOND_MS,
  d: DAY_MS,
  w: 7 * DAY_MS,
  second: SECOND_MS,
  minute: 60 * SECOND_MS,
  hour: 3_600 * SECOND_MS,
  day: DAY_MS,
  week: 7 * DAY_MS,
}
/** The size units are powers of 1024, consistent with how the pages display sizes. */
const SIZES: Readonly<Record<string, number>> = { b: 1, k: 2 ** 10, m: 2 ** 20, g: 2 ** 30, t: 2 ** 40 }

/**
 * Returns the value in the setting's unit. Input that is not a duration or size is unchanged, and the server validates
 * it.
 */
export function plainValue(name: string, text: string): string {
  const [, number, unit = ''] = /^\s*(\d+(?:\.\d+)?)\s*([a-z]+)\s*$/i.exec(text) ?? []
  if (number === undefined) return text
  const unitName = unit.toLowerCase()
  const size = name.endsWith('.ms')
    ? (TIMES[unitName] ?? TIMES[unitName.replace(/s$/, '')])
    : name.endsWith('.bytes')
      ? SIZES[unitName.replace(/(?<=.)i?b$/, '')]
      : undefined
  return size === undefined ? text : String(Math.round(Number(number) * size))
}

/**
 * Returns a human-readable form of the value, such as `7 days` for 604800000, or null if the number is already easy to
 * read.
 */
export function readableValue(
  name: string,
  value: string | null,
  format: Pick<Format, 'span' | 'bytes'>,
): string | null {
  const number = Number(value)
  if (value === null || value === '' || !(number >= SECOND_MS) || number >= Number.MAX_SAFE_INTEGER) return null
  if (name.endsWith('.ms')) return format.span(number)
  return name.endsWith('.bytes') ? format.bytes(number) : null
}
