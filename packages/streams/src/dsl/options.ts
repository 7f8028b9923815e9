/** Checks the arguments of the DSL, which a JavaScript application can get wrong without a compiler error. */
import { checkNames, TypedTopic } from '@ottla/client'
import { type Duration, durationMs, positiveMs } from '../duration.ts'
import type { FailureOptions, FailurePolicy } from '../operators/attempts.ts'
import type { AnyTopic } from '../operators/stateless.ts'

const CONCURRENCY_MAX = 10_000
const BACKOFF_MS = 100
/** The longest delay of a timer in Node.js, which is about 24 days. */
const DELAY_MS_MAX = 2 ** 31 - 1

export const HANDLER_OPTIONS = ['concurrency', 'timeout', 'retries', 'backoff']

export function checkOptions(of: string, options: unknown, known: readonly string[]): void {
  if (typeof options !== 'object' || options === null)
    throw new TypeError(`${of} needs an object with ${known.join(', ')}`)
  checkNames(of, options, Object.fromEntries(known.map((name) => [name, true])))
}

/** Throws TypeError if a call has received an object beyond its `count` parameters, such as options that it lacks. */
export function checkArguments(
  call: string,
  [given, count]: readonly [given: ArrayLike<unknown>, count: number],
): void {
  if (Array.from(given).some((one, at) => at >= count && typeof one === 'object' && one !== null))
    throw new TypeError(`${call} takes ${count} argument${count === 1 ? '' : 's'}, and has no options`)
}

/** Whether a boolean option is true. Throws TypeError for a value of another type. */
export function isSet({ of, name, value }: { of: string; name: string; value: unknown }): boolean {
  if (typeof (value ?? false) !== 'boolean') throw new TypeError(`The option "${name}" of ${of} must be true or false`)
  return value === true
}

/** Validates the function and erases its types, which only the DSL's signatures need. */
export function checkedFunction(value: unknown, what: string): (...values: unknown[]) => unknown {
  if (typeof value !== 'function')
    throw new TypeError(`${what} must be a function, not a value of type ${typeof value}`)
  return value as (...values: unknown[]) => unknown
}

export function checkedTopic(topic: unknown, of: string): AnyTopic {
  if (topic instanceof TypedTopic) return topic
  throw new TypeError(`${of} needs a TypedTopic, such as new TypedTopic('orders', { value: formats.json() })`)
}

export function checkedConcurrency(concurrency = 1): number {
  if (Number.isInteger(concurrency) && concurrency >= 1 && concurrency <= CONCURRENCY_MAX) return concurrency
  throw new RangeError(`concurrency must be a whole number from 1 to ${CONCURRENCY_MAX}, not ${concurrency}`)
}

export function checkedPolicy({ timeout, retries = 0, backoff = BACKOFF_MS }: FailureOptions): FailurePolicy {
  if (retries !== Infinity && !(Number.isInteger(retries) && retries >= 0))
    throw new RangeError(`retries must be a whole number or Infinity, not ${retries}`)
  const timeoutMs = timeout === undefined ? null : Math.min(positiveMs(timeout, 'timeout'), DELAY_MS_MAX)
  return { timeoutMs, retries, backoffMs: Math.min(durationMs(backoff, 'backoff'), DELAY_MS_MAX) }
}

export function loadsFirstOf(
  name: string,
  { loadTableFirst }: { readonly loadTableFirst?: unknown },
): boolean | undefined {
  if (loadTableFirst === undefined || typeof loadTableFirst === 'boolean') return loadTableFirst
  throw new TypeError(`"loadTableFirst" of "${name}" must be true or false`)
}

/** Returns Infinity if state does not expire. */
export function ttlMsOf({ ttl }: { readonly ttl?: Duration }): number {
  return ttl === undefined ? Infinity : positiveMs(ttl, 'ttl')
}
