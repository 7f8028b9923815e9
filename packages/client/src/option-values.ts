/**
 * Names the option or argument whose value the protocol cannot carry. The encoder would reject it too, but only when a
 * request is sent, often in the background, and its EncodeError names nothing that the caller wrote.
 *
 * Only values that cannot be sent are rejected: applications may pass others that merely happen to work, such as
 * `lingerMs: '5'`.
 */
import { type AnyApi, EncodeError } from '@ottla/protocol'

const INT32_MAX = 0x7fff_ffff
const EXPECTED: Readonly<Record<string, string>> = {
  bool: 'true or false',
  int8: 'an integer of at most 127',
  int16: 'an integer of at most 32,767',
  int32: 'an integer of at most 2,147,483,647',
  int64: 'an integer',
  array: 'an array',
  float64: 'a number',
  string: 'a string',
  'short string': 'a string of at most 32,767 bytes',
}

export const DRAIN_MS_MAX = 24 * 86_400_000

type Options = Readonly<Record<string, unknown>>
/** Returns what was expected, or null if the value can be sent. */
type Check = (value: unknown, options: Options) => string | null

const int32: Check = (value) => (value === (numberOf(value) | 0) ? null : EXPECTED['int32']!)
const text: Check = (value) => (typeof value === 'string' ? null : EXPECTED['string']!)
const texts: Check = (value) =>
  !Array.isArray(value) || value.every((item) => typeof item === 'string') ? null : "an array of strings: ['NAME', …]"
const count: Check = (value) => (Number.isSafeInteger(value) && Number(value) >= 1 ? null : 'a positive integer')
const duration: Check = (value) =>
  typeof value === 'number' && value >= 0 && value <= DRAIN_MS_MAX ? null : 'a number from 0 ms to 24 days'
const drainTimeoutMs: Check = (value, options) =>
  value === Number.POSITIVE_INFINITY || duration(value, options) === null
    ? null
    : 'a number from 0 ms to 24 days, or Infinity'

const CLIENT = { clientId: text }
const FETCH: Readonly<Record<string, Check>> = {
  fetchWaitMs: int32,
  fetchBytesMin: int32,
  fetchBytesMax: int32,
  // The fetcher lowers it to a share of its buffer.
  partitionBytesMax: (value, options) => int32(Math.min(numberOf(value), INT32_MAX), options),
  rack: text,
}

const CHECKS: Readonly<Record<string, Readonly<Record<string, Check>>>> = {
  Kafka: CLIENT,
  openClient: CLIENT,
  Producer: {
    requestTimeoutMs: (value, options) => int32(numberOf(value), options),
    transactionalId: text,
    transactionTimeoutMs: (value, options) => (options['transactionalId'] == null ? null : int32(value, options)),
  },
  'AssignedConsumer.open': { ...FETCH, addedPartitionsOf: texts },
  'GroupConsumer.join': {
    ...FETCH,
    topics: texts,
    pattern: text,
    groupInstanceId: text,
    serverAssignor: text,
    rebalanceTimeoutMs: int32,
    batchRecordsMax: (value) =>
      typeof value === 'number' && value >= 1 && value === Math.floor(value) ? null : 'a positive integer',
    drainTimeoutMs,
  },
  'BulkConsumer.join': { recordsMax: count, bytesMax: count, waitMs: duration, drainTimeoutMs },
  'Queue.work': { drainTimeoutMs },
  'ShareConsumer.join': {
    drainTimeoutMs,
    topics: texts,
    recordsMax: (value, options) => (numberOf(value) > INT32_MAX ? int32(value, options) : null),
  },
}

/** Throws RangeError. An option that is undefined or null is treated as omitted. */
export function checkValues(of: string, options: object): void {
  const { topics } = options as Options
  const advice = of === 'ShareConsumer.join' ? 'write topics: [topic.name]' : 'write topics: [topic]'
  for (const topic of [topics].flat()) rejectTypedTopic(topic, advice)
  for (const [name, check] of Object.entries(CHECKS[of] ?? {})) checkValue(name, options as Options, check)
}

/** Throws TypeError for a TypedTopic in the place of a name. It may be of another copy of this package. */
export function rejectTypedTopic(given: unknown, advice: string): void {
  if (isTypedTopic(given)) throw new TypeError(`Expected a name, but got the TypedTopic "${given.name}": ${advice}`)
}

export function isTypedTopic(given: unknown): given is { readonly name: string } {
  return typeof given === 'object' && given !== null && 'name' in given && 'formats' in given
}

/** Checks the timeouts that a member sends only with some protocols and options. Throws RangeError. */
export function checkGroupTimeouts(options: object, protocol: 'consumer' | 'classic'): void {
  const given = options as Options
  if (protocol === 'classic') checkValue('sessionTimeoutMs', given, int32)
  // It is the default of rebalanceTimeoutMs. A classic member compares it with a minimum, which converts a string.
  if (given['rebalanceTimeoutMs'] == null)
    checkValue('processingTimeoutMs', given, (value) => int32(protocol === 'classic' ? numberOf(value) : value, given))
}

function checkValue(name: string, options: Options, check: Check): void {
  const value = options[name]
  const expected = value == null ? null : check(value, options)
  if (expected !== null) throw new RangeError(`Invalid ${name} ${shown(value)}: it must be ${expected}`)
}

/** Converts the encoder's error to a RangeError that names the request's field. Returns any other error unchanged. */
export function withFieldName(
  error: unknown,
  { api, value }: { readonly api: AnyApi; readonly value: unknown },
): unknown {
  if (!(error instanceof EncodeError) || error.unsupportedVersion) return error
  const invalid = error.cause instanceof EncodeError ? error.cause.invalid : undefined
  // The encoder does not report the field, and a valid field may have the same value.
  const isWanted = invalid === undefined ? isInconvertible : (item: unknown) => Object.is(item, invalid.value)
  const paths = pathsTo(isWanted, { within: value, path: '', seen: new Set() })
  if (invalid === undefined && paths.length === 0) return error
  const field = paths.length === 0 ? 'value' : paths.slice(0, PATHS_MAX).join(' or ')
  return new RangeError(`Invalid ${field} in ${api.name}: ${ruleOf(invalid)}`, { cause: error })
}

function ruleOf(invalid: EncodeError['invalid']): string {
  if (invalid === undefined) return 'it must not be a bigint, a symbol or an object without a prototype'
  if (isTypedTopic(invalid.value)) return 'it must be a name, not a TypedTopic: write topic.name'
  const expected = EXPECTED[invalid.type] ?? `of type ${invalid.type}`
  return `it must be ${expected}${invalid.type === 'short string' ? '' : `, not ${kindOf(invalid.value)}`}`
}

/** Whether arithmetic with the value throws, so that the encoder fails before it can report the value. */
function isInconvertible(value: unknown): boolean {
  if (typeof value === 'object' && value !== null) return Object.getPrototypeOf(value) === null
  return typeof value === 'bigint' || typeof value === 'symbol'
}

function numberOf(value: unknown): number {
  return typeof value !== 'bigint' && isInconvertible(value) ? Number.NaN : Number(value)
}

const PATHS_MAX = 3

/** `seen` ends the search in a cycle, which any object that the caller has passed by mistake may have. */
function pathsTo(
  isWanted: (value: unknown) => boolean,
  { within, path, seen }: { readonly within: unknown; readonly path: string; readonly seen: Set<object> },
): string[] {
  if (isWanted(within)) return [path]
  if (typeof within !== 'object' || within === null || ArrayBuffer.isView(within) || seen.has(within)) return []
  seen.add(within)
  return Object.entries(within).flatMap(([key, item]) => {
    const step = Array.isArray(within) ? `[${key}]` : path === '' ? key : `.${key}`
    return pathsTo(isWanted, { within: item, path: path + step, seen })
  })
}

/** Formats a value for a message. */
export function shown(value: unknown): string {
  if (typeof value === 'string') return `'${value}'`
  if (typeof value === 'bigint') return `${value}n`
  if (typeof value === 'object' && isInconvertible(value)) return '[object Object]'
  return Array.isArray(value) ? `[${value.map(shown).join(', ')}]` : String(value)
}

/** A string is not shown, because a request may contain a secret. */
function kindOf(value: unknown): string {
  return value === null || ['number', 'boolean', 'undefined'].includes(typeof value)
    ? String(value)
    : `of type ${typeof value}`
}
