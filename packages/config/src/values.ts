/**
 * Validates and parses setting values. Kafka holds, reports and stores configuration as strings, so Ottla also passes
 * strings around, and parses them where they are used.
 */
import { isAddress, parseRange } from '@ottla/base'
import type { ConfigKey, ValidValues, ValueForm } from './key.ts'

const INTEGER = /^[+-]?\d+$/
const DECIMAL = /^[+-]?(\d+\.?\d*|\.\d+)([eE][+-]?\d+)?$/
const INTEGER_BITS = { short: 16n, int: 32n, long: 64n } as const
/** The maximum length of a value. Kafka rejects longer values. */
export const VALUE_LENGTH_MAX = 32767

/**
 * Returns why the text is invalid for the setting, as a sentence fragment that follows the value in an error message.
 * Returns null if it is valid.
 */
export function violation(key: ConfigKey, text: string | null): string | null {
  if (text === null) return mayBeNull(key) ? null : `expected ${expected(key)}`
  const legal = matchesType(key, text) && matchesRules(key, text)
  return legal ? null : `expected ${expected(key)}`
}

/**
 * The canonical form of a valid value, as in Kafka: trimmed and, for a list, without spaces around commas or duplicate
 * items.
 */
export function canonical(key: ConfigKey, text: string): string {
  switch (key.type) {
    case 'list':
      return [...new Set(items(text))].join(',')
    case 'string':
    case 'password':
      return text
    case 'boolean':
      return text.trim().toLowerCase()
    default:
      return text.trim()
  }
}

/** Splits a list into its items. An empty string has no items. */
export function items(text: string): string[] {
  return text.trim() === '' ? [] : text.split(',').map((item) => item.trim())
}

/** Describes the valid values: "a whole number from 1", "one of CreateTime, LogAppendTime" … */
export function expected(key: ConfigKey): string {
  const { oneOf, list, form, nonEmpty } = key.valid
  if (form !== undefined) return FORMS[form].expected
  if (oneOf !== undefined) return `one of ${oneOf.join(', ')}`
  if (list?.itemOneOf !== undefined) return `a comma-separated list of ${list.itemOneOf.join(', ')}`
  if (nonEmpty) return 'a non-empty string'
  if (list !== undefined) return `a${list.emptyAllowed ? '' : ' non-empty'} comma-separated list`
  return `${TYPE_DESCRIPTIONS[key.type]}${describeRange(key.valid)}`
}

const TYPE_DESCRIPTIONS = {
  boolean: 'true or false',
  string: 'a string',
  int: 'a 32-bit integer',
  short: 'a 16-bit integer',
  long: 'a 64-bit integer',
  double: 'a number',
  list: 'a comma-separated list',
  class: 'the name of a class',
  password: 'a string',
} as const

function describeRange({ min, max, also }: ValidValues): string {
  const from = min === undefined ? '' : ` from ${min}`
  const to = max === undefined ? '' : ` to ${max}`
  const or = also === undefined ? '' : `, or ${also.join(', ')}`
  return `${from}${to}${or}`
}

function mayBeNull(key: ConfigKey): boolean {
  if (key.valid.nonNull || key.valid.nonEmpty) return false
  return key.valid.list?.nullAllowed ?? (key.valid.oneOf === undefined && key.defaultValue === null)
}

export function matchesType(key: ConfigKey, text: string): boolean {
  switch (key.type) {
    case 'boolean':
      return /^(true|false)$/i.test(text.trim())
    case 'short':
    case 'int':
    case 'long':
      return isInteger(text.trim(), INTEGER_BITS[key.type])
    case 'double':
      return DECIMAL.test(text.trim())
    default:
      return true
  }
}

function isInteger(text: string, bits: bigint): boolean {
  // 20 characters are enough for any signed 64-bit integer. Longer strings are rejected before parsing.
  if (text.length > 20 || !INTEGER.test(text)) return false
  const value = BigInt(text.startsWith('+') ? text.slice(1) : text)
  const limit = 1n << (bits - 1n)
  return value >= -limit && value < limit
}

function matchesRules(key: ConfigKey, text: string): boolean {
  const { min, max, also, oneOf, caseInsensitive, nonEmpty, list, form } = key.valid
  if (form !== undefined) return FORMS[form].matches(text)
  if (oneOf !== undefined) {
    return caseInsensitive ? oneOf.some((option) => option.toLowerCase() === text.toLowerCase()) : oneOf.includes(text)
  }
  if (nonEmpty && text === '') return false
  if (list !== undefined) return matchesList(items(text), key)
  const value = Number(text)
  if (also?.includes(value)) return true
  return (min === undefined || value >= min) && (max === undefined || value <= max)
}

function matchesList(found: string[], key: ConfigKey): boolean {
  const { emptyAllowed, itemOneOf } = key.valid.list!
  if (found.length === 0) return emptyAllowed
  if (found.includes('')) return false
  return itemOneOf === undefined || found.every((item) => itemOneOf.includes(item))
}

const CLIENT_MATCH_KEYS = [
  'client_instance_id',
  'client_id',
  'client_software_name',
  'client_software_version',
  'client_source_address',
  'client_source_port',
]

const FORMS: { readonly [F in ValueForm]: { expected: string; matches: (text: string) => boolean } } = {
  'host:port list': {
    expected: 'an empty list or items like host:9093',
    matches: (text) => items(text).every((item) => /^\S+:\d{1,5}$/.test(item)),
  },
  'voter list': {
    expected: 'an empty list or items like 1@host:9093',
    matches: (text) => items(text).every((item) => /^\d+@\S+:\d{1,5}$/.test(item)),
  },
  'origin list': {
    expected: 'an empty list or origins like https://shop.example.com, without a path or a wildcard',
    matches: (text) => items(text).every((item) => /^https?:\/\/[^\s/*?#@]+\/?$/i.test(item) && URL.canParse(item)),
  },
  'host list': {
    expected: 'an empty list or host names like kafka.example.com, without a port or a wildcard',
    matches: (text) => items(text).every((item) => /^[\w.-]+$/.test(item)),
  },
  'address list': {
    expected: 'an empty list or IP addresses and ranges like 10.0.0.5 and 10.1.0.0/16',
    matches: (text) => items(text).every((item) => isAddress(item) || parseRange(item) !== null),
  },
  'topic pattern list': {
    expected: 'an empty list or topic names, and prefixes that end in *',
    matches: (text) => items(text).every((item) => /^[\w.-]*\*?$/.test(item)),
  },
  'signing secret': { expected: 'at least 32 characters', matches: (text) => text.trim().length >= 32 },
  'user info': { expected: 'USER:PASSWORD', matches: (text) => /^[^:]+:./.test(text) },
  'throttled replicas': {
    expected: 'an empty list, a single *, or items like 0:1 (partition:broker)',
    matches: (text) => text.trim() === '*' || items(text).every((item) => /^\d+:\d+$/.test(item)),
  },
  'share offset reset': {
    expected: 'latest, earliest, or by_duration: followed by a non-negative duration like PT1H',
    matches: (text) => text === 'latest' || text === 'earliest' || isByDuration(text),
  },
  'client metrics match': {
    expected: `items like client_id=orders.*, where the key is one of ${CLIENT_MATCH_KEYS.join(', ')}`,
    matches: (text) => items(text).every(isClientMatch) && new Set(items(text)).size === items(text).length,
  },
}

/** An ISO 8601 duration with at least one of days, hours, minutes and seconds. */
const DURATION = /^by_duration:P(?=\d|T\d)(\d+D)?(T(?=\d)(\d+H)?(\d+M)?(\d+(\.\d+)?S)?)?$/i

function isByDuration(text: string): boolean {
  return DURATION.test(text)
}

function isClientMatch(item: string): boolean {
  const at = item.indexOf('=')
  return at > 0 && at < item.length - 1 && CLIENT_MATCH_KEYS.includes(item.slice(0, at).trim())
}
