/**
 * Finds the peaks in the latencies of the soak, and lists what was observed around each. It names no cause: that is for
 * the reader.
 */
import { summarize } from '../statistics.ts'
import { numberText } from '../tables.ts'

/** The time from the due time of each record until its acknowledgement, and until it was sent. */
export interface Latencies {
  /** The due time of the first record, in Unix time. */
  readonly startMs: number
  readonly perSecond: number
  readonly acknowledgedMs: Float64Array
  readonly lateMs: Float64Array
}

/** Something that happened, in Unix time. */
export interface Event {
  readonly text: string
  readonly endMs: number
  /** Null if the start is unknown, as for an upload, which is logged when it ends. */
  readonly durationMs: number | null
}

/** The values of counters, by name. */
export interface Reading {
  readonly atMs: number
  readonly counters: Readonly<Record<string, number>>
}

export interface Observations {
  readonly events: readonly Event[]
  /** The readings of each source, in the order of time. */
  readonly readings: Readonly<Record<string, readonly Reading[]>>
}

export interface Peak {
  /** When its first record was due, since the start. */
  readonly atSeconds: number
  readonly records: number
  readonly latencyMs: number
  /** The most by which the generator itself was late for one of the records. */
  readonly lateMs: number
  /** The events around it, and how much the counters rose. */
  readonly observed: readonly string[]
}

export const PEAK_MS_MIN = 20
/** A slow record belongs to a peak if it was due within this time after that peak's end. */
const GAP_MS_MAX = 50
/** An event is listed if it is this close to a peak. */
const NEAR_MS = 100
/** An event without a known start may have been under way during a peak that ended this long before it. */
const UNKNOWN_DURATION_MS = 1000

export function findPeaks(latencies: Latencies, observations: Observations): Peak[] {
  const { startMs, perSecond, acknowledgedMs, lateMs } = latencies
  const found: { fromMs: number; toMs: number; records: number; latencyMs: number; lateMs: number }[] = []
  for (const [record, ms] of acknowledgedMs.entries()) {
    if (ms <= PEAK_MS_MIN) continue
    const dueMs = startMs + (record * 1000) / perSecond
    if (dueMs > (found.at(-1)?.toMs ?? Number.NEGATIVE_INFINITY) + GAP_MS_MAX)
      found.push({ fromMs: dueMs, toMs: dueMs, records: 0, latencyMs: 0, lateMs: 0 })
    const peak = found.at(-1)!
    peak.records++
    peak.toMs = Math.max(peak.toMs, dueMs + ms)
    peak.latencyMs = Math.max(peak.latencyMs, ms)
    peak.lateMs = Math.max(peak.lateMs, lateMs[record]!)
  }
  return found.map(({ fromMs, toMs, ...peak }) => ({
    atSeconds: (fromMs - startMs) / 1000,
    ...peak,
    observed: [...eventLines(observations, { fromMs, toMs }), ...counterLines(observations, { fromMs, toMs })],
  }))
}

/** Returns the median and the maximum of each second. */
export function bySecond({ perSecond, acknowledgedMs }: Latencies): { p50: number; max: number }[] {
  return Array.from({ length: Math.ceil(acknowledgedMs.length / perSecond) }, (_, second) => {
    const { median, max } = summarize([...acknowledgedMs.subarray(second * perSecond, (second + 1) * perSecond)])
    return { p50: median, max }
  })
}

export function peakText({ atSeconds, latencyMs, records, lateMs, observed }: Peak): string {
  const head = `At ${atSeconds.toFixed(3)} s: ${numberText(latencyMs)} ms, ${records} records, sent up to ${numberText(lateMs)} ms late`
  return [head, ...observed].join('\n  ')
}

interface Span {
  readonly fromMs: number
  readonly toMs: number
}

/** Times are relative to the start of the peak. */
function eventLines({ events }: Observations, { fromMs, toMs }: Span): string[] {
  const relative = (ms: number): string => `${ms < fromMs ? '' : '+'}${Math.round(ms - fromMs)}`
  return events
    .filter(
      ({ endMs, durationMs }) =>
        endMs >= fromMs - NEAR_MS && endMs - (durationMs ?? UNKNOWN_DURATION_MS) <= toMs + NEAR_MS,
    )
    .toSorted((left, right) => left.endMs - right.endMs)
    .map(
      ({ text, endMs, durationMs }) =>
        `${durationMs === null ? '' : `${relative(endMs - durationMs)} to `}${relative(endMs)} ms: ${text}`,
    )
}

/** Compares the last reading before the peak with the first one after it. */
function counterLines({ readings }: Observations, { fromMs, toMs }: Span): string[] {
  return Object.entries(readings).flatMap(([source, series]) => {
    const [before, after] = [series.findLast(({ atMs }) => atMs <= fromMs), series.find(({ atMs }) => atMs >= toMs)]
    if (before === undefined || after === undefined) return []
    const rises = Object.entries(after.counters).flatMap(([name, value]) => {
      const rise = value - (before.counters[name] ?? 0)
      return rise === 0 ? [] : [`${name} ${numberText(rise)}`]
    })
    return [`${source}, in ${Math.round(after.atMs - before.atMs)} ms: ${rises.join(', ')}`]
  })
}
