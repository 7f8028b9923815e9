/**
 * Keeps the periods that running brokers have witnessed (README.md). Pure. The last period of a list ends at the time
 * of the broker that has the list.
 */
import { CLOCK_ERROR_MS_MAX, CLOCK_STEP_MS_MAX, type Span } from '@ottla/base/time'

/** Beyond this number, the oldest periods are forgotten, which only delays deletion. */
export const SPANS_MAX = 4096

/** Returns the periods after `ranMs` of running time, at the end of which the time is `nowMs`. */
export function advanced(spans: readonly Span[], { ranMs, nowMs }: { ranMs: number; nowMs: number }): readonly Span[] {
  const last = spans.at(-1)
  if (last === undefined) return [{ fromMs: nowMs, toMs: nowMs }]
  const endMs = last.toMs + ranMs
  // The usual case needs no sorting. While the clock is corrected, each timestamp comes here.
  if (Math.abs(nowMs - endMs) <= CLOCK_STEP_MS_MAX && last.fromMs <= nowMs)
    return spans.with(-1, { ...last, toMs: nowMs })
  return joined([...spans.with(-1, { ...last, toMs: endMs }), { fromMs: nowMs, toMs: nowMs }], nowMs)
}

/** Adds what another broker has witnessed. The periods of a broker with another time would be in the wrong place. */
export function united(own: readonly Span[], others: readonly Span[]): readonly Span[] {
  const nowMs = own.at(-1)!.toMs
  const agrees = Math.abs((others.at(-1)?.toMs ?? Number.POSITIVE_INFINITY) - nowMs) <= CLOCK_ERROR_MS_MAX
  return agrees ? joined([...own, ...others], nowMs) : own
}

function joined(spans: readonly Span[], nowMs: number): readonly Span[] {
  const result: Span[] = []
  for (const { fromMs, toMs } of spans.filter((one) => one.fromMs <= nowMs).sort((a, b) => a.fromMs - b.fromMs)) {
    const before =
      fromMs - (result.at(-1)?.toMs ?? Number.NEGATIVE_INFINITY) <= CLOCK_STEP_MS_MAX ? result.pop()! : null
    result.push({ fromMs: before?.fromMs ?? fromMs, toMs: Math.min(nowMs, Math.max(toMs, before?.toMs ?? toMs)) })
  }
  return result.slice(-SPANS_MAX)
}
