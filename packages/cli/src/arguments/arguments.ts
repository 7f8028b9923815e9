/**
 * Parsers for command-line arguments: positions, partition lists, pairs and numbers. Each parser takes the text as
 * typed and returns a value, or throws a UsageError that describes the expected form. The parsers do not use the
 * network or the clock.
 */
import { errorMessageOf } from '@ottla/base'
import { formatIsoTime, parseIsoTime } from '@ottla/base/time'
import { isLikelySeconds } from '@ottla/insight/record-json'

/** Thrown for invalid arguments. The command exits with code 2. */
export class UsageError extends Error {
  override readonly name = 'UsageError'
}

/** A position in a partition; `before-end` counts records back from the end. */
export type Position =
  | { readonly kind: 'beginning' }
  | { readonly kind: 'end' }
  | { readonly kind: 'offset'; readonly offset: number }
  | { readonly kind: 'before-end'; readonly count: number }
  | { readonly kind: 'time'; readonly timeMs: number }

/** The maximum size of a partition range. A longer range is treated as a typo. */
const PARTITIONS_MAX = 100_000

/** The position keywords. `earliest` and `latest` are accepted for compatibility with the Kafka CLI tools. */
const NAMED_POSITIONS: ReadonlyMap<string, 'beginning' | 'end'> = new Map([
  ['beginning', 'beginning'],
  ['earliest', 'beginning'],
  ['end', 'end'],
  ['latest', 'end'],
])

/**
 * Parses `beginning`, `end`, an offset (`1234`), a distance from the end (`-10`), or a time: `2026-03-01T12:00Z`,
 * `@1767225600000`, or `-1h` for an hour before `nowMs`, which rpk writes as `@-1h`.
 */
export function parsePosition(text: string, nowMs: number): Position {
  const named = NAMED_POSITIONS.get(text.toLowerCase())
  if (named !== undefined) return { kind: named }
  if (/^\d+$/.test(text)) return { kind: 'offset', offset: safeInteger(text) }
  if (/^-\d+$/.test(text)) return { kind: 'before-end', count: safeInteger(text.slice(1)) }
  if (/^@\d+$/.test(text)) return { kind: 'time', timeMs: timeOf(text.slice(1)) }
  const agoMs = /^@?-/.test(text) ? shortDuration(text.replace(/^@?-/, '')) : null
  if (agoMs !== null) return { kind: 'time', timeMs: Math.max(0, nowMs - agoMs) }
  const timeMs = parseIsoTime(text)
  if (timeMs !== null) return { kind: 'time', timeMs }
  throw new UsageError(
    `"${text}" is not a position: expected beginning, end, an offset, -N (N records before the end), an ISO time, @milliseconds, or a time ago such as -1h`,
  )
}

/** Parses a partition list into sorted, distinct numbers. For example, `0,2-4` yields [0, 2, 3, 4]. */
export function parsePartitions(text: string): number[] {
  const partitions = new Set<number>()
  for (const part of text.split(',')) {
    const match = /^(\d+)(?:-(\d+))?$/.exec(part.trim())
    if (match === null)
      throw new UsageError(`"${text}" is not a partition list: expected numbers or ranges, for example 0,2-4`)
    const first = safeInteger(match[1]!)
    const last = match[2] === undefined ? first : safeInteger(match[2])
    if (last < first) throw new UsageError(`"${part}" is not a range: the lower partition must come first`)
    if (last - first >= PARTITIONS_MAX) throw new UsageError(`"${part}" has more than ${PARTITIONS_MAX} partitions`)
    for (let partition = first; partition <= last; partition++) partitions.add(partition)
  }
  return [...partitions].sort((a, b) => a - b)
}

/** Splits `name=value` at the first `=`. The value may be empty, and may contain `=`. */
export function parsePair(text: string): readonly [name: string, value: string] {
  const at = text.indexOf('=')
  if (at <= 0) throw new UsageError(`"${text}" is not a key-value pair: expected NAME=VALUE`)
  return [text.slice(0, at), text.slice(at + 1)]
}

/**
 * Parses one of the known names, case-insensitively. Throws for an unknown name, because filtering by it would silently
 * return nothing.
 */
export function parseKnown(text: string, known: readonly string[], what: string): string {
  const found = known.find((name) => name.toLowerCase() === text.toLowerCase())
  if (found === undefined) throw new UsageError(`"${text}" is not a ${what}: expected one of ${known.join(', ')}`)
  return found
}

const UNIT_MS: Readonly<Record<string, number>> = {
  ms: 1,
  s: 1000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
  w: 604_800_000,
}

/** Parses a duration such as `90s` or `1h30m` to milliseconds. Returns null for any other text. */
function shortDuration(text: string): number | null {
  const parts = Array.from(text.matchAll(/(\d{1,9}(?:\.\d+)?)(ms|[smhdw])/gy))
  if (parts.length === 0 || parts.map(([whole]) => whole).join('') !== text) return null
  return Math.round(parts.reduce((sum, [, count, unit]) => sum + Number(count) * UNIT_MS[unit!]!, 0))
}

/**
 * Parses a duration such as `1h30m`, or one of ISO 8601 without months and years, such as `P1DT2H30M`, to milliseconds.
 */
export function parseDuration(text: string): number {
  const shortMs = shortDuration(text)
  if (shortMs !== null) return shortMs
  const match = /^P(?:(\d+)W)?(?:(\d+)D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:\.\d{1,3})?)S)?)?$/.exec(text)
  const parts = match?.slice(1).filter((part) => part !== undefined) ?? []
  if (match === null || parts.length === 0)
    throw new UsageError(
      `"${text}" is not a duration: expected for example 90s, 1h30m or 2d, or ISO 8601 such as PT1H30M`,
    )
  const [weeks = 0, days = 0, hours = 0, minutes = 0, seconds = 0] = match.slice(1).map((part) => Number(part ?? 0))
  return ((((weeks * 7 + days) * 24 + hours) * 60 + minutes) * 60 + seconds) * 1000
}

/** Parses an integer from `min` to `max`, inclusive. */
export function parseWhole(text: string, bounds: { min: number; max?: number }): number {
  const max = bounds.max ?? Number.MAX_SAFE_INTEGER
  const value = /^-?\d+$/.test(text) ? Number(text) : Number.NaN
  if (!(value >= bounds.min && value <= max)) {
    const range = bounds.max === undefined ? `of at least ${bounds.min}` : `from ${bounds.min} to ${bounds.max}`
    throw new UsageError(`"${text}" is not a whole number ${range}`)
  }
  return value
}

const RATE_UNITS: Readonly<Record<string, number>> = {
  '': 1,
  b: 1,
  kb: 1e3,
  mb: 1e6,
  gb: 1e9,
  kib: 1024,
  mib: 1024 ** 2,
  gib: 1024 ** 3,
}

/**
 * Parses a rate such as `50MB` (50 million), `20MiB`, `1.5GB/s` or `1000000` to bytes per second, an integer of at
 * least 1.
 */
export function parseRate(text: string): number {
  const match = /^(\d+(?:\.\d+)?) ?([a-z]*)(?:\/s)?$/i.exec(text)
  const unit = RATE_UNITS[match?.[2]?.toLowerCase() ?? '']
  const rate = match === null || unit === undefined ? Number.NaN : Math.round(Number(match[1]) * unit)
  if (!(rate >= 1 && Number.isSafeInteger(rate))) {
    throw new UsageError(`"${text}" is not a rate: expected bytes per second, for example 50MB or 20MiB`)
  }
  return rate
}

/**
 * Decodes the escape sequences `\n \t \r \0 \\ \xHH`. Throws on any other backslash, so that a typo is not taken as
 * data.
 */
export function parseEscapes(text: string): Buffer {
  const parts: Buffer[] = []
  const pattern = /\\(x[0-9a-fA-F]{2}|[\s\S]?)/g
  let from = 0
  for (let match = pattern.exec(text); match !== null; match = pattern.exec(text)) {
    parts.push(Buffer.from(text.slice(from, match.index)), Buffer.of(escapedByte(match[1]!, text)))
    from = pattern.lastIndex
  }
  parts.push(Buffer.from(text.slice(from)))
  return Buffer.concat(parts)
}

const ESCAPES: Readonly<Record<string, number>> = { n: 10, t: 9, r: 13, '0': 0, '\\': 92 }

function escapedByte(sequence: string, text: string): number {
  if (sequence.startsWith('x')) return Number.parseInt(sequence.slice(1), 16)
  const byte = ESCAPES[sequence]
  if (byte === undefined)
    throw new UsageError(`Unknown escape sequence "\\${sequence}" in "${text}": use \\n \\t \\r \\0 \\\\ or \\xHH`)
  return byte
}

/**
 * The maximum timestamp (end of year 9999). A larger value is probably in the wrong unit, and would resolve to the log
 * end offset.
 */
const TIME_MS_MAX = 253_402_300_799_999

function timeOf(digits: string): number {
  const timeMs = safeInteger(digits)
  if (isLikelySeconds(timeMs)) {
    const meant = `For ${formatIsoTime(timeMs * 1000)}, write @${timeMs}000`
    throw new UsageError(`@${digits} looks like seconds, but expected milliseconds since 1970. ${meant}`)
  }
  if (timeMs > TIME_MS_MAX)
    throw new UsageError(`@${digits} is later than the year 9999: expected milliseconds since 1970`)
  return timeMs
}

function safeInteger(digits: string): number {
  const value = Number(digits)
  if (!Number.isSafeInteger(value)) throw new UsageError(`${digits} is too large`)
  return value
}

const PORT_MAX = 65_535

export function parseListenAddress(text: string): { host: string; port: number } {
  const [, bracketed, plain, port] = /^(?:\[([^\]]+)\]|([^:]+)):(\d+)$/.exec(text) ?? []
  if (port === undefined) throw new UsageError(`Invalid --listen "${text}": expected HOST:PORT`)
  return { host: bracketed ?? plain!, port: parseWhole(port, { min: 0, max: PORT_MAX }) }
}

/** Compiles a regular expression that must match a whole name. */
export function parseWholeNamePattern(pattern: string): RegExp {
  try {
    return new RegExp(`^(?:${pattern})$`, 'u')
  } catch (error) {
    throw new UsageError(`"${pattern}" is not a regular expression: ${errorMessageOf(error)}`)
  }
}

/** The limit for a file that lists partitions, offsets or line numbers: enough for over 500,000 partitions. */
export const LIST_FILE_BYTES_MAX = 64 * 1024 * 1024
