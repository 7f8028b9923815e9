/**
 * Replaces a missing or invalid field of a nested option with its default, and warns. Arithmetic would turn such a field
 * into NaN, and a timer into no wait at all. It is no error, because earlier releases accepted it.
 */
import { isObject } from '@ottla/base'
import { TIMER_MS_MAX } from './abort.ts'
import { type Reporter, warnOfOption } from './ignored-options.ts'
import { shown } from './option-values.ts'
import type { Backoff } from './retry.ts'

/** Half the maximum delay of a timer, because jitter can make a backoff longer than `maxMs`. */
const BACKOFF_MS_MAX = Math.floor(TIMER_MS_MAX / 2)

/** Returns a duration in ms. A string with a number is valid, because it may come from an environment variable. */
export function durationOr(
  client: Reporter,
  { of, name, given, byDefault }: { of: string; name: string; given: unknown; byDefault: number },
): number {
  const ms = typeof given === 'string' && given.trim() !== '' ? Number(given) : given
  if (typeof ms === 'number' && ms >= 0) return ms
  const advice = (): string =>
    `it must be a number of milliseconds, but is ${shown(given)}, so the default of ${byDefault} applies`
  warnOfOption(client, { of, name, advice })
  return byDefault
}

/** Returns the option `backoff` with both fields. The default of `maxMs` never shortens the given `firstMs`. */
export function completeBackoff(
  client: Reporter,
  { of, given, defaults }: { of: string; given: unknown; defaults: Backoff },
): Backoff {
  if (given == null) return defaults
  if (!isObject(given)) {
    const advice = (): string => `write { firstMs, maxMs } instead of ${shown(given)}. The default backoff applies`
    warnOfOption(client, { of, name: 'backoff', advice })
    return defaults
  }
  const field = (name: keyof Backoff, byDefault: number): number =>
    Math.min(BACKOFF_MS_MAX, durationOr(client, { of: `"backoff" of ${of}`, name, given: given[name], byDefault }))
  const firstMs = field('firstMs', defaults.firstMs)
  return { firstMs, maxMs: field('maxMs', Math.max(firstMs, defaults.maxMs)) }
}

/**
 * Converts the named options to numbers. Omits one that is no number, such as the NaN from an unset environment variable,
 * so that its default applies.
 */
export function withNumbers<Options extends object>(
  client: Reporter,
  { of, options, names }: { of: string; options: Options; names: readonly (keyof Options & string)[] },
): Options {
  const valid = { ...options }
  for (const name of names) {
    const given: unknown = options[name]
    if (given == null) continue
    const number = given === '' ? Number.NaN : Number(given)
    Object.assign(valid, { [name]: Number.isNaN(number) ? undefined : number })
    const advice = (): string => `it must be a number, but is ${shown(given)}, so the default applies`
    if (Number.isNaN(number)) warnOfOption(client, { of, name, advice })
  }
  return valid
}
