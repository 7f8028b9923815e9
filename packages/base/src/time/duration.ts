/** Durations in options: a number of ms, or text with a unit. */

/** A number of milliseconds, or a number with a unit, such as `'500ms'`, `'10s'`, `'5m'`, `'1.5h'` or `'7d'`. */
export type Duration = number | `${number}${'ms' | 's' | 'm' | 'h' | 'd'}`

const UNIT_MS: Readonly<Record<string, number>> = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 }

/** Returns NaN for anything but a duration. */
export function msOfDuration(duration: Duration): number {
  if (typeof duration === 'number') return duration
  const [, amount, unit] = /^(\d+(?:\.\d+)?)(ms|s|m|h|d)$/.exec(String(duration)) ?? []
  // Rounding to microseconds removes the floating-point error of a product such as 1.1 × 1000.
  return unit === undefined ? Number.NaN : Math.round(Number(amount) * UNIT_MS[unit]! * 1000) / 1000
}
