/**
 * Keeps the periods that running brokers have witnessed (README.md). Pure. The last period of a list ends at the time
 * of the broker that has the list.
 */
import { CLOCK_ERROR_MS_MAX, CLOCK_STEP_MS_MAX, type Span } from '@ottla/base/time'

/** Beyond this number, the oldest periods are forgotten, which only delays deletion. */
export const SPANS_MAX = 4096
/** Beyond this number, all brokers forget the steps to the earliest times. */
export const STEPS_MAX = 256

export interface Witness {
  readonly witnessed: readonly Span[]
  /**
   * The times to which a broker has stepped back by over an hour, in ascending order. Records were dated there again,
   * so a list of periods that does not know of a step is valid only up to that time.
   */
  readonly stepsBackMs: readonly number[]
}

/** Returns the state after `ranMs` of running time, at the end of which the time is `nowMs`. */
export function advanced(own: Witness, { ranMs, nowMs }: { ranMs: number; nowMs: number }): Witness {
  const last = own.witnessed.at(-1)
  if (last === undefined) return { ...own, witnessed: [{ fromMs: nowMs, toMs: nowMs }] }
  const endMs = last.toMs + ranMs
  // The usual case needs no sorting. While the clock is corrected, each timestamp comes here.
  if (Math.abs(nowMs - endMs) <= CLOCK_STEP_MS_MAX && last.fromMs <= nowMs)
    return { ...own, witnessed: own.witnessed.with(-1, { ...last, toMs: nowMs }) }
  return {
    witnessed: joined(own.witnessed.with(-1, { ...last, toMs: endMs }), nowMs),
    stepsBackMs: endMs - nowMs > CLOCK_ERROR_MS_MAX ? withSteps(own, [nowMs]) : own.stepsBackMs,
  }
}

/** Adds what another broker has witnessed. The periods of a broker with another time would be in the wrong place. */
export function united(own: Witness, other: Witness): Witness {
  const nowMs = own.witnessed.at(-1)!.toMs
  if (Math.abs((other.witnessed.at(-1)?.toMs ?? Number.POSITIVE_INFINITY) - nowMs) > CLOCK_ERROR_MS_MAX) return own
  const stepsBackMs = withSteps(own, other.stepsBackMs)
  const validOf = (one: Witness): Span[] =>
    upTo(one.witnessed, Math.min(...stepsBackMs.filter((timeMs) => !one.stepsBackMs.includes(timeMs))))
  return { witnessed: joined([...validOf(own), ...validOf(other)], nowMs), stepsBackMs }
}

function withSteps({ stepsBackMs }: Witness, more: readonly number[]): readonly number[] {
  if (more.every((timeMs) => stepsBackMs.includes(timeMs))) return stepsBackMs
  return [...new Set([...stepsBackMs, ...more])].sort((a, b) => a - b).slice(-STEPS_MAX)
}

function upTo(spans: readonly Span[], endMs: number): Span[] {
  return spans
    .filter(({ fromMs }) => fromMs <= endMs)
    .map(({ fromMs, toMs }) => ({ fromMs, toMs: Math.min(toMs, endMs) }))
}

/** The result ends at `nowMs`. */
function joined(spans: readonly Span[], nowMs: number): readonly Span[] {
  const result: Span[] = []
  const all = [...upTo(spans, nowMs), { fromMs: nowMs, toMs: nowMs }]
  for (const { fromMs, toMs } of all.sort((a, b) => a.fromMs - b.fromMs)) {
    const before =
      fromMs - (result.at(-1)?.toMs ?? Number.NEGATIVE_INFINITY) <= CLOCK_STEP_MS_MAX ? result.pop()! : null
    result.push({ fromMs: before?.fromMs ?? fromMs, toMs: Math.max(toMs, before?.toMs ?? toMs) })
  }
  return result.slice(-SPANS_MAX)
}
